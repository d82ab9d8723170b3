//! Files as people and their tools save them: each is read as meant, or refused with its cause.

use std::{fs, process::Command};

use serde_json::{Value, json};

use super::{program, story};

fn read_simple() -> String {
    let read = |name| fs::read_to_string(story("01-simple").join(name)).unwrap();
    format!("# Grüße\n{}\n---\n{}", read("platform.yaml"), read("shop.yaml"))
}

fn translate(bytes: impl AsRef<[u8]>) -> (i32, String, String) {
    program(&["translate", "-o", "table", "-f", "-"], Some(bytes.as_ref()))
}

fn build_route(number: usize, spec: &str) -> String {
    format!(
        "{{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {{name: r{number}, namespace: shop}}, \
         spec: {{hostnames: [h{number}.example.com], {spec}}}}}"
    )
}

const PARENTS: &str = "[{name: public, namespace: infra}]";
const RULES: &str = "[{backendRefs: [{name: web, port: 8080}]}]";

#[test]
fn encodings_and_line_ends_change_nothing() {
    let text = read_simple();
    let expected = translate(&text);
    assert!(expected.0 == 0 && expected.1.contains("gwapi-"), "{expected:?}");
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let encode =
        |text: &str, order: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(order).collect::<Vec<u8>>();
    for (name, bytes) in [
        ("PowerShell", encode(&windows, u16::to_le_bytes)),
        ("big-endian", encode(&windows, u16::to_be_bytes)),
        ("no mark", encode(&text, u16::to_le_bytes)),
        ("Notepad", windows.clone().into()),
        ("CR alone", text.replace('\n', "\r").into()),
        ("joined files", text.replace("---\n", "---\n\u{feff}").into()),
    ] {
        assert_eq!(translate(bytes), expected, "{name}");
    }
    let latin: Vec<u8> = format!("\n{text}").chars().map(|c| c as u8).collect();
    let refusal = "routewright: standard input: line 2 is not UTF-8; save the file as UTF-8\n";
    assert_eq!(translate(latin), (2, String::new(), refusal.to_owned()));
}

#[test]
fn a_slip_is_named_and_never_green() {
    let route = build_route(1, &format!("parentRefs: {PARENTS}, rules: {RULES}"));
    let service =
        "{apiVersion: v1, kind: Service, metadata: {name: s}, spec: {ports: [{port: 80, targetPort: http}]}}";
    let gateway = "{apiVersion: gateway.networking.k8s.io/v1beta1, kind: Gateway, metadata: {name: g}, \
                   spec: {gatewayClassName: tyk, listeners: [{name: a, port: 80, protocol: HTTP, hostname: g.test}]}}";
    let right = [&read_simple(), route.as_str(), service, gateway].join("\n---\n");
    assert_eq!(translate(&right).0, 0);
    #[rustfmt::skip]
    let slips = [
        ("k8s.io/v1, kind: HTTPRoute", "k8s.io/v1alpha2, kind: HTTPRoute", 2, "shop/r1: apiVersion: gateway.networking.k8s.io/v1alpha2 is not read"),
        ("networking.k8s.io/v1, kind: HTTPRoute", "network.k8s.io/v1, kind: HTTPRoute", 2, "use gateway.networking.k8s.io/v1"),
        ("kind: HTTPRoute,", "kind: HttpRoute,", 2, "kind: is unknown; did you mean HTTPRoute?"),
        ("kind: Service,", "kind: Sevrice,", 2, "did you mean Service?"),
        (", parentRefs:", ", parentRef:", 2, "spec.parentRef: is unknown; did you mean parentRefs?"),
        ("r1, namespace:", "r1, namepsace:", 2, "metadata.namepsace: is unknown; did you mean namespace?"),
        (", hostname: g.test}]", "}], hostname: g.test", 2, "spec.hostname: is unknown here; check its indentation"),
        ("port: 80, target", "port: '80', target", 2, "Service s: spec.ports[0].port: must be a number, but is a text"),
        ("web, port: 8080}]}]}}", "web, port: 8080.0}]}]}}", 2, "backendRefs[0].port: must be a whole number, without a decimal point"),
        ("web, port: 8080}]}]}}", "web}]}]}}", 2, "shop/r1: spec.rules[0].backendRefs[0].port: must be set for a Service"),
        ("kind: Service,", "kind: Service, kind: Secret,", 2, "kind; remove one, or put a line with --- between two objects"),
        ("[h1.example.com]", "h1.example.com", 2, "spec.hostnames: must be a list"),
        ("spec: {gatewayClassName: tyk, ", "spec: {", 2, "Gateway g: spec.gatewayClassName: must be set"),
        ("spec: {gatewayClassName: tyk, ", "spec: {gatewayClassName: '', ", 2, "spec.gatewayClassName: must be set"),
        (", parentRefs: [{name: public, namespace: infra}]", "", 1, "shop/r1 is not served: name a Gateway in spec.parentRefs"),
        ("kind: HTTPRoute,", "kind: GRPCRoute,", 1, "GRPCRoute shop/r1 is not served: enable the extension grpc-routes"),
        ("kind: HTTPRoute,", "kind: TLSRoute,", 1, "TLSRoute shop/r1 is not served: Gateway infra/public does not take this kind"),
        ("gateway.networking.k8s.io/v1beta1", "networking.istio.io/v1", 0, "Gateway is not handled"),
    ];
    for (from, to, expected, part) in slips {
        let (code, _, errors) = translate(right.replace(from, to));
        assert!(
            code == expected && errors.contains(part) && errors.lines().count() <= 2,
            "{to}: {code} {errors}"
        );
    }
}

#[test]
fn a_fault_in_a_secret_shows_no_value() {
    let (code, _, errors) =
        translate("{apiVersion: v1, kind: Secret, metadata: {name: s}, stringData: {pin: 471108}}");
    assert!(
        code == 2 && errors.contains("stringData.pin: must be a text") && !errors.contains("471108"),
        "{errors}"
    );
}

#[test]
fn a_long_list_may_share_its_parts_by_anchors() {
    // The ignored objects give the List as many values as 1 700 routes from kubectl have.
    let filler = json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": vec![0; 3_000]});
    let first = build_route(0, &format!("parentRefs: &p {PARENTS}, rules: &r {RULES}"));
    let others = (1..60).map(|number| build_route(number, "parentRefs: *p, rules: *r"));
    let items = [first]
        .into_iter()
        .chain(others)
        .chain(vec![Value::to_string(&filler); 90]);
    let items: String = items.map(|item| format!("- {item}\n")).collect();
    let (code, out, errors) = translate(format!(
        "{}\n---\napiVersion: v1\nkind: List\nitems:\n{items}",
        read_simple()
    ));
    assert_eq!((code, out.matches("gwapi-").count()), (0, 61), "{errors}");
}

#[test]
fn input_past_a_limit_is_refused_with_the_limit() {
    let levels = (1..9).map(|level| {
        format!(
            "a{level}: &a{level} [{}]\n",
            format!("*a{}, ", level - 1).repeat(9)
        )
    });
    for (input, limit) in [
        (
            format!("{}\n{}", read_simple(), " ".repeat(64 << 20)),
            "limit of 64 MiB",
        ),
        (
            format!("a0: &a0 x\n{}", levels.collect::<String>()),
            "limit of 1000000 values",
        ),
        (
            format!("a: {}{}", "[".repeat(99), "]".repeat(99)),
            "limit of 64 levels",
        ),
    ] {
        let (code, out, errors) = translate(input);
        assert!(code == 2 && out.is_empty() && errors.contains(limit), "{errors}");
    }
    // A device has no size to ask for.
    let endless = Command::new(env!("CARGO_BIN_EXE_routewright"))
        .args(["translate", "-f", "/dev/zero"])
        .output();
    assert!(
        String::from_utf8(endless.unwrap().stderr)
            .unwrap()
            .contains("limit of 64 MiB")
    );
}

#[test]
fn an_error_document_that_would_stop_garage_is_refused() {
    let read = |name| fs::read_to_string(story("11-garage-bucket").join(name)).unwrap();
    let site = read("site.yaml");
    let first_bucket: Vec<_> = site.split("\n---\n").take(3).collect();
    let text = format!("{}\n---\n{}", read("platform.yaml"), first_bucket.join("\n---\n"));
    let [good, bad] = ["not-found.html", "not found.html"].map(|name| {
        translate(text.replace(
            "{enabled: true}",
            &format!("{{enabled: true, errorDocument: {name}}}"),
        ))
    });
    assert_eq!((good.0, bad.0), (0, 1), "{good:?}\n{bad:?}");
    for words in ["InvalidRules", "spec.website.errorDocument", "blog-website"] {
        assert!(bad.1.contains(words), "{words}: {}", bad.1);
    }
}
