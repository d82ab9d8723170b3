//! `translate` on the files of a user of managed data planes, which hold nothing that the operator generates.

use std::{fs, path::Path};

use serde_json::{Value, json};

use super::{Pair, program};

/// Needs the extension `exact-path`.
const EXACT: &str = "{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: exact, namespace: shop},
    spec: {parentRefs: [{name: public, namespace: tyk}], rules: [{matches: [{path: {type: Exact, value: /a}}], backendRefs: [{name: web, port: 80}]}]}}";
const CLASS: &str = "{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: tyk-managed},
    spec: {controllerName: routewright.dev/tyk, parametersRef: {group: tyk.tyk.io, kind: OperatorContext, namespace: rw, name: rw}}}";

fn build_context(spec: &str) -> String {
    format!(
        "{{apiVersion: tyk.tyk.io/v1alpha1, kind: OperatorContext, metadata: {{namespace: rw, name: rw}}, spec: {spec}}}"
    )
}

/// Translates the samples of the quick start with further documents. Returns the exit code, the answer and standard error.
fn translate(documents: &[&str], flags: &[&str]) -> (i32, Value, String) {
    let Pair { certificate, key, .. } = Pair::new();
    let secret = format!(
        r#"{{apiVersion: v1, kind: Secret, type: kubernetes.io/tls, metadata: {{name: shop, namespace: tyk}}, stringData: {{tls.crt: "{certificate}", tls.key: "{key}"}}}}"#
    );
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../samples");
    let samples = ["tyk-managed/gateway.yaml", "tyk/shop.yaml"]
        .map(|name| fs::read_to_string(samples.join(name)).unwrap());
    let input = [&[&*samples[0], &*samples[1], &*secret], documents]
        .concat()
        .join("\n---\n");
    let (code, out, errors) = program(
        &[&["translate", "-o", "json", "-f", "-"], flags].concat(),
        Some(input.as_bytes()),
    );
    (code, serde_json::from_str(&out).expect(&errors), errors)
}

fn find_programmed(answer: &Value) -> &Value {
    let mut statuses = answer["statuses"].as_array().unwrap().iter();
    &statuses.find(|one| one["kind"] == "Gateway").unwrap()["status"]["conditions"][1]
}

#[test]
fn the_quick_start_is_judged_with_and_without_the_class_of_the_chart() {
    let (code, assumed, notes) = translate(&[EXACT], &[]);
    assert_eq!((code, &assumed["missing"]), (0, &Value::Null), "{notes}");
    assert_eq!(find_programmed(&assumed)["reason"], "Programmed");
    let ports = assumed["portApis"].as_array().unwrap().iter();
    assert!(
        ports.map(|api| &api["port"]).any(|port| port == 62443),
        "{assumed}"
    );
    let routes = assumed["apis"]
        .as_array()
        .unwrap()
        .iter()
        .map(|api| api["route"].as_str().unwrap());
    assert_eq!(
        routes.collect::<std::collections::BTreeSet<_>>(),
        ["shop/exact", "shop/shop"].into()
    );
    for assumption in [
        "assumed as the chart creates it",
        "extensions of `all`",
        "assumed to be ready",
    ] {
        assert!(notes.contains(assumption), "{notes}");
    }
    for managed in ["{managed: {replicas: 2}}", "{managed: {serviceType: ClusterIP}}"] {
        let (code, rendered, notes) = translate(&[EXACT, CLASS, &build_context(managed)], &[]);
        assert_eq!((code, &rendered), (0, &assumed), "{notes}");
        assert!(!notes.contains("is not in the input"), "{notes}");
    }
}

#[test]
fn the_flag_or_the_rendered_operator_chooses_the_extensions() {
    let env = [
        ("ENABLE_TYK", "true"),
        ("ENABLE_TYK_MANAGED", "true"),
        ("TYK_EXTENSIONS", "cors"),
    ]
    .map(|(name, value)| json!({"name": name, "value": value}));
    let operator = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "rw"},
        "spec": {"template": {"spec": {"containers": [{"name": "routewright", "env": env}]}}}})
    .to_string();
    for (documents, flags, wanted) in [
        (&[EXACT][..], &["--extensions", "cors"][..], 1),
        (&[EXACT, &operator], &[], 1),
        (&[EXACT, &operator], &["--extensions", "exact-path"], 0),
    ] {
        let (code, answer, _) = translate(documents, flags);
        let is_refused = answer.to_string().contains("enable the extension exact-path");
        assert_eq!((code, is_refused), (wanted, wanted == 1), "{flags:?}");
    }
}

#[test]
fn a_mistake_in_a_managed_class_is_named_and_no_generated_object_is_asked_for() {
    let context = build_context("{managed: {env: [{name: TYK_GW_ENABLEJSVM, value: 'false'}]}}");
    let (code, answer, notes) = translate(&[CLASS, &context], &[]);
    assert_eq!((code, &answer["missing"]), (1, &Value::Null), "{notes}");
    let message = find_programmed(&answer)["message"].as_str().unwrap();
    assert!(message.contains("sets TYK_GW_ENABLEJSVM itself"), "{message}");
}

#[test]
fn a_context_that_also_has_a_connection_is_judged_by_that_connection() {
    let context = build_context("{managed: {}, env: {mode: ce, url: 'http://tyk.rw:8080', auth: x}}");
    let (code, answer, notes) = translate(&[CLASS, &context], &[]);
    assert_eq!((code, notes.as_str()), (0, ""), "{answer}");
}

#[test]
fn the_production_values_fit_until_bodies_are_validated_and_a_grpc_route_reports_their_bound() {
    const CALLS: &str = "{apiVersion: gateway.networking.k8s.io/v1, kind: GRPCRoute, metadata: {name: calls, namespace: shop},
        spec: {parentRefs: [{name: public, namespace: tyk}], hostnames: [rpc.test], rules: [{backendRefs: [{name: web, port: 80}]}]}}";
    const PODS: &str = "{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, ports: [{port: 3000}],
        metadata: {name: web, namespace: shop, labels: {kubernetes.io/service-name: web}}, endpoints: [{addresses: [192.0.2.1]}]}";
    const DOCUMENT: &str = r#"{apiVersion: v1, kind: ConfigMap, metadata: {name: api, namespace: shop}, data: {api: "{openapi: 3.0.3,
        info: {title: a, version: a}, paths: {/orders/new: {post: {requestBody: {content: {application/json: {schema: {type: object}}}}}}}}"}}"#;
    const DEFINITION: &str =
        "{apiVersion: tyk.tyk.io/v1alpha1, kind: TykOasApiDefinition, metadata: {name: api, namespace: shop},
        spec: {tykOAS: {configmapRef: {name: api, keyName: api}}, openAPI: {validateRequests: true},
        targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}]}}";
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../charts/routewright/values-production.yaml");
    let values: Value = serde_saphyr::from_str(&fs::read_to_string(file).unwrap()).unwrap();
    let context = build_context(&json!({"managed": values["tyk"]["managed"]["settings"]}).to_string());
    let warnings = [
        "MemoryLow",
        "4000 MiB, 40 times their size",
        "as in namespace shop",
        "BoundedStreams: ",
    ];
    for (more, wanted) in [
        (&[][..], [false; 4]),
        (&[DOCUMENT, DEFINITION], [true, true, true, false]),
        (&[CALLS, PODS], [false, false, false, true]),
    ] {
        let (code, answer, notes) = translate(
            &[&[CLASS, &context], more].concat(),
            &["--extensions", "all,grpc-routes"],
        );
        let statuses = answer["statuses"].to_string();
        assert_eq!(
            (code, warnings.map(|part| statuses.contains(part))),
            (0, wanted),
            "{statuses}\n{notes}"
        );
    }
}
