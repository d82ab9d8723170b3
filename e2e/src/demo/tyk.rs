//! `cargo demo tyk`: Gateway API on Tyk on a real cluster, each step said, every line that claims something shown by a
//! command. Ends with a failure when a step does not do what it says.

use std::net::SocketAddr;
use std::time::Instant;

use serde_json::{Value, json};

use crate::base::error::{Error, Result};
use crate::base::net::Answer;
use crate::cluster::Cluster;
use crate::demo::site::{Site, Venue};
use crate::demo::{self, STEPS, note, seconds, step, tell};
use crate::install::operator::Operator;
use crate::install::tyk::{self, Tyk, Which};
use crate::tools::{Part, image};

/// Hostname of the demo's route.
pub const HOST: &str = "shop.example.test";
/// Namespace of the application and its route.
pub const NAMESPACE: &str = "shop";
/// Namespace of Tyk, its connection and the Gateway.
pub const PLATFORM: &str = "tyk";
/// Path of the route.
pub const PATH: &str = "/orders";

/// What it runs on its node, besides a Tyk Gateway that is given.
const PARTS: [Part; 2] = [Part::Helm, Part::TestApp];

/// The GatewayClass is made with the connection; this is what a platform team adds.
const GATEWAY: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: tyk}
spec:
  gatewayClassName: tyk
  listeners:
    - name: http
      protocol: HTTP
      port: PORT
      allowedRoutes: {namespaces: {from: All}}
";

/// The route that an application team writes.
const ROUTE: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, namespace: shop}
spec:
  parentRefs: [{name: public, namespace: tyk}]
  hostnames: [shop.example.test]
  rules:
    - matches: [{path: {type: PathPrefix, value: /orders}}]
      backendRefs: [{name: web, port: PORT}]
";

/// The REST API of the demo's Tyk.
pub(crate) struct ControlApi {
    /// Where the demo reaches it.
    pub(crate) address: SocketAddr,
    /// Where the operator reaches it.
    pub(crate) url: String,
    pub(crate) secret: String,
}

/// Says what comes.
pub(crate) fn introduce() {
    tell(
        "Routewright makes Tyk serve Gateways and HTTPRoutes. You will see one HTTP request, always the same, sent to a",
    );
    tell(
        "Tyk: it fails, then an HTTPRoute makes it work, then a route that Tyk cannot serve is refused, by name.",
    );
}

/// Says what comes and builds what is missing.
///
/// # Errors
/// When something cannot be built, or a Tyk Gateway is given by half.
pub fn prepare() -> Result<()> {
    introduce();
    step(
        1,
        "Programs",
        "Kubernetes, the operator and a Tyk, fetched or built once and kept in a cache.",
    );
    // Envoy ends TLS in front of a real gateway.
    let envoy = Which::given()?.map(|_| Part::Envoy);
    demo::programs(&[&PARTS, envoy.as_slice()].concat())
}

/// Runs the demo on a cluster that has been up since `started`; `keep` leaves the route served. Returns the command that
/// asks for its page.
///
/// # Errors
/// The step that failed.
pub async fn run(cluster: &'static Cluster, started: Instant, keep: bool) -> Result<String> {
    note(format!("up after {}", seconds(started)));

    let which = Which::given()?.unwrap_or(Which::Double);
    let what = match which {
        Which::Double => {
            "The stand-in that the tests use, since no Tyk Gateway is given (TYK_GATEWAY_BIN): it takes the same calls to the\n\
             REST API as an open-source gateway and serves what was written. One Pod behind a Service."
        }
        Which::Real { .. } => {
            "The open-source Tyk Gateway that you gave, with Redis. One Pod behind a Service."
        }
    };
    step(3, "Tyk, and an application", what);
    let begun = Instant::now();
    for namespace in [PLATFORM, NAMESPACE] {
        cluster.apply(&format!(
            "{{apiVersion: v1, kind: Namespace, metadata: {{name: {namespace}}}}}"
        ))?;
    }
    let tyk = Tyk::deploy(cluster, PLATFORM, which).await?;
    cluster.load_part(Part::TestApp).await?;
    cluster.apply(&application().to_string())?;
    cluster.kubectl([
        "-n",
        NAMESPACE,
        "wait",
        "--for=condition=Ready",
        "pod/web",
        "--timeout=120s",
    ])?;
    note(format!(
        "serves on {}, with no APIs, after {}",
        tyk.address,
        seconds(begun)
    ));

    step(
        4,
        "Routewright, from its Helm chart",
        "As a Pod, with the rights that Gateway API on Tyk needs, and nothing else.",
    );
    let begun = Instant::now();
    cluster.gateway_crds("standard").await?;
    note("values: tyk.enabled = true");
    // Its log is read by people here.
    let values = json!({"tyk": {"enabled": true}, "logLevel": "info"});
    let operator = Operator::pod(cluster, values).await?;
    note(format!("ready after {}", seconds(begun)));

    let site = Site {
        venue: Venue::Pods(cluster),
        address: SocketAddr::new(tyk.address, tyk::HTTP),
    };
    let api = ControlApi {
        address: tyk.control_address(),
        url: tyk.url(),
        secret: tyk.secret().to_owned(),
    };
    let outcome = story(&site, &api, 80, keep).await;
    demo::release_operator(cluster, operator, keep);
    outcome?;
    Ok(format!("curl -s -H 'Host: {HOST}' http://{}{PATH}", tyk.address))
}

/// The main job. `backend` is the port of the Service `web`.
pub(crate) async fn story(site: &Site<'_>, api: &ControlApi, backend: u16, keep: bool) -> Result<()> {
    let route = ROUTE.replace("PORT", &backend.to_string());
    step(
        5,
        "The platform's side: how Tyk is reached, and a Gateway",
        "A Secret and an OperatorContext are the connection; a GatewayClass names it; a Gateway is of that class.",
    );
    let class = ("tyk", "routewright.dev/tyk");
    site.apply(&tyk::build_class(PLATFORM, class, (&api.url, &api.secret), json!({})).to_string())?;
    note("The Secret \"tyk\" has TYK_MODE, TYK_URL, TYK_AUTH and TYK_ORG. What refers to it:");
    let spec = [
        "-n",
        PLATFORM,
        "get",
        "operatorcontext/tyk",
        "gatewayclass/tyk",
        "-o",
    ];
    let each = r#"jsonpath={range .items[*]}{.kind}: {.spec}{"\n"}{end}"#;
    kubectl(site, &[&spec[..], &[each]].concat())?;
    apply(site, &GATEWAY.replace("PORT", &site.address.port().to_string()))?;
    says(
        site,
        PLATFORM,
        "gateway/public",
        "/status/conditions",
        "Programmed",
        "True",
    )
    .await?;
    kubectl(site, &["-n", PLATFORM, "get", "gatewayclass,gateway"])?;

    step(
        6,
        "Nothing leads to the application yet",
        "It answers with what it was asked, behind the Service \"web\".",
    );
    let answer = request(site).await?;
    expect(&answer, 404, "before there is a route")?;
    note("FAILS, as it should: Tyk knows no such host and path.");

    step(
        7,
        "An HTTPRoute",
        "Routewright writes one API into Tyk, has it loaded, asks whether it is served, and then says so on the route.",
    );
    let begun = Instant::now();
    apply(site, &route)?;
    accepted(site, "True").await?;
    note(format!("Accepted after {}. What Tyk has now:", seconds(begun)));
    show(site, api).await?;
    kubectl(site, &SAID)?;
    let answer = request(site).await?;
    expect(&answer, 200, "with an accepted route")?;
    note("The application, through Tyk.");

    step(
        8,
        "What Tyk cannot serve is refused, and the refusal names the field",
        "Tyk chooses an API by host and path. A match by header would be served to everybody, so it is not served at all.",
    );
    let headers =
        r#"[{"op":"add","path":"/spec/rules/0/matches/0/headers","value":[{"name":"x-team","value":"a"}]}]"#;
    let patch = [
        "-n",
        NAMESPACE,
        "patch",
        "httproute",
        "shop",
        "--type=json",
        "-p",
        headers,
    ];
    kubectl(site, &patch)?;
    accepted(site, "False").await?;
    kubectl(site, &SAID)?;
    let answer = request(site).await?;
    expect(&answer, 404, "with a refused route")?;
    note("FAILS, as it should. Back to the route as it was:");
    apply(site, &route)?;
    accepted(site, "True").await?;
    let answer = request(site).await?;
    expect(&answer, 200, "with the route as it was")?;

    if keep {
        step(STEPS, "The route stays", "You asked for it (--keep).");
        return Ok(());
    }
    step(
        STEPS,
        "The route is deleted",
        "It stays, by a finalizer, until its API is gone from Tyk.",
    );
    kubectl(
        site,
        &["-n", NAMESPACE, "delete", "httproute", "shop", "--timeout=60s"],
    )?;
    if show(site, api).await? > 0 {
        return Err(Error::other("an API is left in Tyk after its route is gone"));
    }
    let answer = request(site).await?;
    expect(&answer, 404, "after the route is gone")?;
    note("FAILS again, and nothing is left in Tyk.");
    Ok(())
}

/// The kubectl arguments that print the route's conditions for its one Gateway.
const SAID: [&str; 7] = [
    "-n",
    NAMESPACE,
    "get",
    "httproute",
    "shop",
    "-o",
    r#"jsonpath={range .status.parents[0].conditions[*]}{.type}{"\t"}{.status}{"\t"}{.reason}{"\t"}{.message}{"\n"}{end}"#,
];

fn application() -> Value {
    let labels = json!({"app": "web"});
    json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "namespace": NAMESPACE, "labels": labels},
         "spec": {"containers": [{"name": "app", "image": image::TESTAPP, "imagePullPolicy": "Never",
             "readinessProbe": {"httpGet": {"path": "/readyz", "port": 8080}, "periodSeconds": 1}}]}},
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web", "namespace": NAMESPACE},
         "spec": {"selector": labels, "ports": [{"port": 80, "targetPort": 8080}]}},
    ]})
}

/// Applies a manifest, shown as it is.
fn apply(site: &Site<'_>, manifest: &str) -> Result<()> {
    note("$ kubectl apply -f - <<'END'");
    note(manifest);
    note("END");
    site.apply(manifest).map(drop)
}

/// Runs kubectl, and shows command and output.
fn kubectl(site: &Site<'_>, words: &[&str]) -> Result<()> {
    let shown: Vec<String> = words
        .iter()
        .map(|word| match word.contains(['{', '[', ' ']) {
            true => format!("'{word}'"),
            false => (*word).to_owned(),
        })
        .collect();
    note(format!("$ kubectl {}", shown.join(" ")));
    note(site.kubectl(words)?);
    Ok(())
}

/// The request of the demo, shown with its answer.
async fn request(site: &Site<'_>) -> Result<Answer> {
    note(format!("$ curl -H 'Host: {HOST}' http://{}{PATH}", site.address));
    let answer = site.fetch(HOST, PATH).await?;
    note(format!("HTTP {} {}", answer.status, answer.text().trim()));
    Ok(answer)
}

fn expect(answer: &Answer, status: u16, when: &str) -> Result<()> {
    if answer.status == status && (status != 200 || answer.text().contains(PATH)) {
        return Ok(());
    }
    Err(Error::other(format!(
        "HTTP {} {when}, and not {status}",
        answer.status
    )))
}

/// Shows the APIs that Tyk has, with what they listen on and lead to. Returns their number.
async fn show(site: &Site<'_>, control: &ControlApi) -> Result<usize> {
    note(format!(
        "$ curl -H \"x-tyk-authorization: $SECRET\" {}/tyk/apis/oas",
        control.url
    ));
    let headers = [("Host", "tyk"), ("X-Tyk-Authorization", &control.secret)];
    let answer = site.request(control.address, "/tyk/apis/oas", &headers).await?;
    let apis = tyk::read_apis(&answer)?;
    if apis.is_empty() {
        note("[]");
    }
    for (id, api) in &apis {
        let text = |pointer: &str| api.pointer(pointer).and_then(Value::as_str).unwrap_or("-");
        note(format!(
            "{id}: {}{} -> {}",
            text("/x-tyk-api-gateway/server/customDomain/name"),
            text("/x-tyk-api-gateway/server/listenPath/value"),
            text("/x-tyk-api-gateway/upstream/url"),
        ));
    }
    Ok(apis.len())
}

async fn accepted(site: &Site<'_>, status: &str) -> Result<()> {
    let conditions = "/status/parents/0/conditions";
    says(site, NAMESPACE, "httproute/shop", conditions, "Accepted", status).await
}

/// Waits until an object says this of its present generation.
async fn says(
    site: &Site<'_>,
    namespace: &'static str,
    object: &'static str,
    conditions: &str,
    type_: &str,
    status: &str,
) -> Result<()> {
    let is_said = |found: &Value| {
        let mut list = found
            .pointer(conditions)
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        list.any(|c| {
            c.get("type").is_some_and(|t| t == type_)
                && c.get("status").is_some_and(|s| s == status)
                && c.get("observedGeneration") == found.pointer("/metadata/generation")
        })
    };
    site.until(
        &format!("{type_} {status} of {object}"),
        (namespace, object),
        is_said,
    )
    .await
}
