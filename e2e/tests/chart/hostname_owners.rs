//! The policy of `tyk.hostnameOwners` on a real API server, as the production values render it.

use routewright_e2e::base::{sh, wait};
use routewright_e2e::install::operator::chart;
use routewright_e2e::{Cluster, Result, scenario};

use crate::chart::TURN;
use crate::chart::release::SOON;

const ADMITTED: &str = "created";
const FOREIGN: &str = "is not allowed here: ask an administrator for the label hostnames.routewright.dev/";
const UNSET: &str = "must be set";
const OURS: &str = "{name: public, namespace: tyk}";

/// The namespace, the parents, the hostnames, and a part of the answer.
#[rustfmt::skip]
const ROUTES: [(&str, &str, &str, &str); 18] = [
    ("shop", OURS, "[shop.test, a.b.shop.test, '*.shop.test']", ADMITTED),
    ("shop", OURS, "[shop.test, bank.test]", "spec.hostnames: bank.test is not allowed"),
    ("shop", OURS, "[myshop.test]", FOREIGN),
    ("shop", OURS, "['*.test']", FOREIGN),
    ("shop", OURS, "[off.test]", FOREIGN),
    ("shop", OURS, "[]", UNSET),
    ("shop", OURS, "null", UNSET),
    ("team-a", OURS, "[shop.test]", FOREIGN),
    ("team-a", "{name: other, namespace: contour}, {name: public, namespace: tyk}", "[shop.test]", FOREIGN),
    ("team-a", "{kind: ListenerSet, name: more, namespace: shop}", "[shop.test]", FOREIGN),
    ("team-a", "{kind: ListenerSet, name: own}", "null", ADMITTED),
    ("team-a", "{name: other, namespace: contour}", "null", ADMITTED),
    ("team-a", "{group: '', kind: Service, name: mesh, namespace: tyk}", "null", ADMITTED),
    ("team-a", "{name: own}", "null", ADMITTED),
    ("team-a", "", "null", ADMITTED),
    // The platform's redirect for all hosts, and the solver of a certificate of the Gateway.
    ("tyk", "{name: public}", "null", ADMITTED),
    ("tyk", OURS, "null", ADMITTED),
    ("tyk", OURS, "[shop.test]", ADMITTED),
];

fn build_object(kind: &str, namespace: &str, spec: &str) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/v1\nkind: {kind}\nmetadata: {{name: probe, namespace: {namespace}}}\nspec: {{{spec}}}"
    )
}

/// Returns the answer to a dry run.
fn try_to_create(cluster: &Cluster, object: &str) -> String {
    let command = cluster
        .kubectl_command(["create", "--dry-run=server", "-f", "-"])
        .unwrap();
    sh::run_with_input(command, object).unwrap_or_else(|refusal| refusal.to_string())
}

/// Lists objects, each with a part of its answer.
fn list_cases() -> Vec<(String, &'static str)> {
    let mut cases = Vec::new();
    for (namespace, parents, hosts, wanted) in ROUTES {
        let spec = format!("parentRefs: [{parents}], hostnames: {hosts}");
        cases.extend(["HTTPRoute", "GRPCRoute"].map(|kind| (build_object(kind, namespace, &spec), wanted)));
    }
    for (parent, host, wanted) in [
        (OURS, "www.shop.test", ADMITTED),
        (
            OURS,
            "bank.test",
            "spec.listeners[].hostname: bank.test is not allowed",
        ),
        (OURS, "null", UNSET),
        ("{name: other, namespace: contour}", "bank.test", ADMITTED),
    ] {
        let listeners = format!(
            "[{{name: a, port: 80, protocol: HTTP, hostname: shop.test}}, {{name: b, port: 80, protocol: HTTP, hostname: {host}}}]"
        );
        cases.push((
            build_object(
                "ListenerSet",
                "shop",
                &format!("parentRef: {parent}, listeners: {listeners}"),
            ),
            wanted,
        ));
    }
    // A stranger's solver would get it a certificate for the host.
    let challenge = "[{matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}]}]";
    let solver = format!("parentRefs: [{OURS}], hostnames: [shop.test], rules: {challenge}");
    for (namespace, wanted) in [("tyk", ADMITTED), ("shop", ADMITTED), ("team-a", FOREIGN)] {
        cases.push((build_object("HTTPRoute", namespace, &solver), wanted));
    }
    cases
}

fn render_policy(cluster: &Cluster, set: &str) -> Result<String> {
    let mut helm = cluster.helm_command([
        "template",
        "-s",
        "templates/hostname-owners.yaml",
        "--set",
        set,
        "-f",
    ])?;
    helm.arg(chart().join("values-production.yaml")).arg(chart());
    sh::run(helm)
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn only_the_owner_of_a_hostname_may_name_it() {
    let _turn = TURN.lock().await;
    scenario("only_the_owner_of_a_hostname_may_name_it", async |s| {
        // Given a labelled namespace, and a stranger's route from before the policy
        s.cluster.require_disposable()?;
        s.cluster.gateway_crds("standard").await?;
        let kubectl = |words: &str| s.cluster.kubectl(words.split(' '));
        for namespace in ["tyk", "shop", "team-a"] {
            kubectl(&format!("create namespace {namespace}"))?;
        }
        kubectl("label namespace shop hostnames.routewright.dev/Shop.test=true hostnames.routewright.dev/off.test=false")?;
        let stranger = build_object("HTTPRoute", "team-a", &format!("parentRefs: [{OURS}], hostnames: [shop.test]"));
        s.cluster.apply(&stranger.replace("name: probe", "name: old, finalizers: [example.com/hold]"))?;
        // When the policy is in force
        let policy = render_policy(s.cluster, "")?;
        s.cluster.apply(&policy)?;
        wait::eventually("the policy", SOON, || async {
            let answer = try_to_create(s.cluster, &stranger);
            answer.contains(FOREIGN).then_some(()).ok_or(answer)
        })
        .await?;
        // Then each object gets its answer
        for (object, wanted) in list_cases() {
            let answer = try_to_create(s.cluster, &object);
            assert!(answer.contains(wanted), "{object}\n{answer}");
        }
        // And the old route can take no further path, but can be finished
        let edit = kubectl(r#"-n team-a patch httproute old --type=merge -p {"spec":{"rules":[{"matches":[{"path":{"value":"/api"}}]}]}}"#);
        assert!(edit.unwrap_err().to_string().contains(FOREIGN));
        kubectl("-n team-a delete httproute old --wait=false")?;
        kubectl(r#"-n team-a patch httproute old --type=merge -p {"metadata":{"finalizers":null}}"#)?;
        // And the chart renders no policy that covers no Gateway
        let empty = render_policy(s.cluster, "tyk.managed.gatewayNamespaces=null");
        assert!(empty.unwrap_err().to_string().contains("needs the namespaces of the Gateways"));
        sh::run_with_input(s.cluster.kubectl_command(["delete", "-f", "-"])?, &policy)?;
        kubectl("delete namespace tyk shop team-a --wait=false").map(drop)
    })
    .await;
}
