//! Two clients, each of which claims the other's address in every forwarding header.

use std::collections::BTreeSet;

use routewright_e2e::Result;
use routewright_e2e::base::net::Answer;
use routewright_e2e::base::sh;
use routewright_e2e::tools::image;
use serde_json::{Value, json};

use super::{FILES_HOST, PublicGateway};
use crate::chart::release::blocking;
use crate::tyk_access::tally;

/// Enough for the Service to choose each Pod of Tyk.
const REQUESTS: usize = 30;
const RATE: usize = 5;
const ADDRESS_HEADERS: &str = "X-Real-IP X-Forwarded-For x-forwarded-for Client-IP X-Client-IP True-Client-IP \
    X-Original-Forwarded-For X_Real_IP X_Forwarded_For";
/// The ends of the other names with `X-Forwarded-`.
const FORWARDED: &str = "Host Proto Port Prefix Path Uri Method Scheme Protocol Ssl Server By Client-Cert User Email Groups \
    Preferred-Username Access-Token";

/// A Pod that sends requests.
struct Client {
    gateway: PublicGateway,
    name: &'static str,
    address: String,
}

impl Client {
    fn start(gateway: PublicGateway, name: &'static str) -> Result<Self> {
        gateway.kubectl(&format!("-n files run {name} --image={}", image::TESTAPP))?;
        gateway.kubectl(&format!(
            "-n files wait pod/{name} --for=condition=Ready --timeout=3m"
        ))?;
        let address = gateway.kubectl(&format!("-n files get pod {name} -o jsonpath={{.status.podIP}}"))?;
        Ok(Self {
            gateway,
            name,
            address,
        })
    }

    /// Sends each request on a connection of its own.
    fn ask_as(&self, other: &Self, path: &str) -> Result<Vec<Answer>> {
        let forged = &other.address;
        let mut request =
            format!("GET {path} HTTP/1.1\r\nHost: {FILES_HOST}\r\nForwarded: for={forged};host=forged\r\n");
        request.extend(
            ADDRESS_HEADERS
                .split(' ')
                .map(|name| format!("{name}: {forged}\r\n")),
        );
        request.extend(
            FORWARDED
                .split(' ')
                .map(|end| format!("X-Forwarded-{end}: forged\r\n")),
        );
        request.push_str("Connection: close\r\n\r\n");
        let input = format!("{}:80 {}\n{request}", self.gateway.address, request.len());
        let words = ["-n", "files", "exec", "-i", self.name, "--", "/app", "relay"];
        let output = sh::run_with_input(
            self.gateway.cluster.kubectl_command(words)?,
            &input.repeat(REQUESTS),
        )?;
        let (mut rest, mut answers) = (output.as_str(), Vec::new());
        while let Some((line, after)) = rest.split_once('\n') {
            let (answer, after) = after.split_at(line.strip_prefix("ok ").expect(rest).parse().unwrap());
            answers.push(Answer::parse(answer.as_bytes())?);
            rest = after;
        }
        Ok(answers)
    }

    /// Checks what the backend saw. Returns the Pod of Tyk that called it.
    fn check_echo(&self, other: &Self, answer: &Answer) -> String {
        let echo: Value = serde_json::from_slice(&answer.body).unwrap();
        let headers = echo["headers"].to_string();
        let mut words = headers.split(|c: char| !c.is_ascii_alphanumeric() && c != '.');
        assert!(
            !words.any(|word| word == "forged" || word == other.address),
            "{headers}"
        );
        assert_eq!(
            echo["headers"]["X-Forwarded-For"],
            json!([self.address]),
            "{headers}"
        );
        echo["remote"]
            .as_str()
            .unwrap()
            .rsplit_once(':')
            .unwrap()
            .0
            .to_owned()
    }
}

/// Serves the path `/NAME` behind a LimitFilter.
fn add_limit(gateway: PublicGateway, name: &str, spec: &Value) -> Result<()> {
    let metadata = json!({"name": name, "namespace": "files"});
    let filter = json!({"apiVersion": "routewright.dev/v1alpha1", "kind": "LimitFilter", "metadata": metadata, "spec": spec});
    gateway.cluster.apply(&filter.to_string())?;
    gateway.kubectl(&format!(
        "-n files wait limitfilter/{name} --for=condition=Accepted --timeout=3m"
    ))?;
    let rule = json!({
        "matches": [{"path": {"value": format!("/{name}")}}],
        "filters": [{"type": "ExtensionRef", "extensionRef": {"group": "routewright.dev", "kind": "LimitFilter", "name": name}}],
        "backendRefs": [{"name": "web", "port": 80}],
    });
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": metadata,
        "spec": {"parentRefs": [{"name": "public", "namespace": "tyk"}], "hostnames": [FILES_HOST], "rules": [rule]},
    });
    gateway.cluster.apply(&route.to_string())?;
    gateway.await_accepted("files", name)
}

/// A list without entries does not become no list, however the filter is written.
pub(super) fn leave_the_list_blank(gateway: PublicGateway) -> Result<()> {
    let filter = json!({
        "apiVersion": "routewright.dev/v1alpha1", "kind": "LimitFilter", "metadata": {"name": "blank", "namespace": "files"},
        "spec": {"allow": null, "deny": ["192.0.2.1"]},
    });
    let valid = filter.to_string().replace("null", r#"["192.0.2.0/24"]"#);
    for (first, second) in [
        (None, "create --validate=false"),
        (None, "apply"),
        (None, "apply --server-side"),
        (Some("create"), "replace"),
        (Some("apply"), "apply"),
        (Some("apply --server-side"), "apply --server-side"),
    ] {
        let before = first.map(|verb| (verb, valid.clone(), "True"));
        for (verb, object, status) in before.into_iter().chain([(second, filter.to_string(), "False")]) {
            sh::run_with_input(
                gateway
                    .cluster
                    .kubectl_command(verb.split(' ').chain(["-f", "-"]))?,
                &object,
            )?;
            gateway.kubectl(&format!(
                "-n files wait limitfilter/blank --for=condition=Accepted={status} --timeout=1m"
            ))?;
        }
        gateway.kubectl("-n files delete limitfilter blank")?;
    }
    Ok(())
}

/// The lists and the rates hold over both Pods, and the backend sees only the true address.
pub(super) async fn forge_headers(gateway: PublicGateway) -> Result<()> {
    blocking(move || {
        let (office, guest) = (
            Client::start(gateway, "office")?,
            Client::start(gateway, "guest")?,
        );
        let range = [format!("{}/32", office.address)];
        let [each, shared] =
            ["Address", "Route"].map(|by| json!({"rate": {"requests": RATE, "per": "24h", "by": by}}));
        for (name, limit, passed, refusal) in [
            ("open", None, [REQUESTS, REQUESTS], 0),
            ("allow", Some(json!({"allow": range})), [REQUESTS, 0], 403),
            ("deny", Some(json!({"deny": range})), [0, REQUESTS], 403),
            ("each", Some(each), [RATE, RATE], 429),
            ("shared", Some(shared), [RATE, 0], 429),
        ] {
            if let Some(spec) = limit {
                add_limit(gateway, name, &spec)?;
            }
            for (client, other, passed) in [(&office, &guest, passed[0]), (&guest, &office, passed[1])] {
                let answers = client.ask_as(other, &format!("/{name}"))?;
                let wanted = (0..REQUESTS).map(|number| if number < passed { 200 } else { refusal });
                assert_eq!(
                    tally(answers.iter().map(|one| one.status)),
                    tally(wanted),
                    "{} on /{name}",
                    client.name
                );
                let echoes = answers.iter().filter(|one| one.status == 200);
                let pods: BTreeSet<_> = echoes.map(|one| client.check_echo(other, one)).collect();
                assert!(passed < REQUESTS || pods.len() == 2, "{pods:?}");
            }
        }
        Ok(())
    })
    .await
}
