//! The redirects of a website: its routing rules in Garage, the routes beside its own, and its public URL.

use serde_json::{Value, json};

use super::{
    Judgement,
    exposure::{Kind, child_name, is_controlled},
    snapshot::{GATEWAY, GarageBucket, Object, World, at, list, text, texts},
};

/// The endings of the names of the two routes.
pub(crate) const SUFFIXES: [&str; 2] = ["-hosts", "-https"];

pub(crate) fn list_redirect_hostnames(bucket: Object<'_>) -> Vec<String> {
    texts(bucket.spec(), "/websiteExposure/redirectHostnames")
}

fn list_plain_parents<'a>(bucket: Object<'a>) -> &'a [Value] {
    list(bucket.spec(), "/websiteExposure/gateway/httpsRedirect/parentRefs")
}

/// Names the field that makes the redirects impossible. The histories name the parent for plain HTTP without a listener.
pub(crate) fn find_bad_field(bucket: Object<'_>, kind: Kind, hostnames: &[String]) -> Option<&'static str> {
    let redirected = list_redirect_hostnames(bucket);
    if redirected
        .iter()
        .any(|host| kind == Kind::Ingress || hostnames.contains(host))
    {
        return Some("redirectHostnames");
    }
    let secure = list(bucket.spec(), "/websiteExposure/gateway/parentRefs");
    let identify = |parent: &Value| {
        let namespace = text(parent, "/namespace").unwrap_or(bucket.namespace());
        let group = at(parent, "/group").as_str().unwrap_or(GATEWAY);
        json!([
            group,
            text(parent, "/kind").unwrap_or("Gateway"),
            namespace,
            parent["name"]
        ])
    };
    let is_shared = |plain: &Value| secure.iter().any(|parent| identify(parent) == identify(plain));
    list_plain_parents(bucket)
        .iter()
        .any(is_shared)
        .then_some("httpsRedirect")
}

pub(crate) fn expect_url(bucket: Object<'_>, hostnames: &[String]) -> String {
    let exposure = at(bucket.spec(), "/websiteExposure");
    let is_https = text(exposure, "/ingress/tlsSecretName").is_some()
        || !list_plain_parents(bucket).is_empty()
        || list(exposure, "/gateway/parentRefs")
            .iter()
            .any(|parent| parent["port"] == 443 || parent["sectionName"] == "https");
    format!("http{}://{}", if is_https { "s" } else { "" }, hostnames[0])
}

/// Judges the redirects of a website with these hostnames, or of one without a route. Returns those that stand.
pub(crate) fn judge_routes<'a>(
    world: &World<'a>,
    bucket: Object<'_>,
    hostnames: Option<&[String]>,
    judgement: &mut Judgement,
) -> Vec<Object<'a>> {
    let wanted = hostnames.map_or([Value::Null, Value::Null], |hostnames| {
        expect_routes(bucket, hostnames)
    });
    let mut standing = Vec::new();
    for (suffix, expected) in SUFFIXES.into_iter().zip(wanted) {
        let route = world.get(
            GATEWAY,
            "HTTPRoute",
            bucket.namespace(),
            &(child_name(bucket) + suffix),
        );
        let route = route.filter(|route| is_controlled(*route, bucket) && !route.is_deleting());
        let found = route.map_or(Value::Null, |route| {
            json!([
                route.spec()["hostnames"],
                at(route.spec(), "/rules/0/filters/0/requestRedirect")
            ])
        });
        judgement.check("exposure.redirects", bucket, found == expected, &expected, &found);
        standing.extend(route);
    }
    standing
}

/// The hostnames and the filter of each route; `null` for one that must not exist.
fn expect_routes(bucket: Object<'_>, hostnames: &[String]) -> [Value; 2] {
    let code = at(bucket.spec(), "/websiteExposure/redirectStatusCode")
        .as_i64()
        .unwrap_or(301);
    let mut to_main = json!({"hostname": hostnames[0], "statusCode": code});
    if expect_url(bucket, hostnames).starts_with("https") {
        to_main["scheme"] = json!("https");
    }
    let redirected = list_redirect_hostnames(bucket);
    let to_https = json!([hostnames, {"scheme": "https", "statusCode": code}]);
    [
        json!((!redirected.is_empty()).then(|| json!([redirected, to_main]))),
        json!((!list_plain_parents(bucket).is_empty()).then_some(to_https)),
    ]
}

pub(crate) fn has_invalid_rules(spec: &Value) -> bool {
    let mut rules = list(spec, "/website/routingRules").iter();
    rules.any(|rule| text(rule, "/redirect/replaceKeyPrefixWith").is_some())
}

/// A ready website has the routing rules of its spec, and then the fallback.
pub(crate) fn judge_rules(
    world: &World<'_>,
    bucket: Object<'_>,
    found: &GarageBucket,
    judgement: &mut Judgement,
) {
    if found.website.is_none() || world.snapshot.has_lost_records {
        return;
    }
    let spell = |rule: &Value| {
        json!({"Condition": {"KeyPrefixEquals": rule["condition"]["keyPrefixEquals"]},
               "Redirect": {"HttpRedirectCode": 302, "ReplaceKeyWith": rule["redirect"]["replaceKeyWith"]}})
    };
    let mut expected: Vec<Value> = list(bucket.spec(), "/website/routingRules")
        .iter()
        .map(spell)
        .collect();
    expected.extend(text(bucket.spec(), "/website/fallbackDocument").map(|document| {
        json!({"Condition": {"HttpErrorCodeReturnedEquals": 404}, "Redirect": {"HttpRedirectCode": 200, "ReplaceKeyWith": document}})
    }));
    judgement.check(
        "garage.routing",
        bucket,
        expected == found.routing,
        json!(expected),
        json!(found.routing),
    );
}
