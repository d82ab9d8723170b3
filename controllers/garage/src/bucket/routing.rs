//! Validates `spec.website.routingRules`, `fallbackDocument` and `errorDocument`, and converts them to the form that Garage
//! returns. The steps belong to `rules`.

use routewright_crds::{Open, site};

use super::{
    hazards::{LONGEST_KEY, SERVING_CODES, is_fatal_document},
    rule_values::{Checked, RuleList, read_list, require},
};
use crate::{
    admin::{RoutingCondition, RoutingRedirect, RoutingRule},
    facts::{Bucket, dns_name::check_hostname, reference::name_wanted_alias},
};

pub(super) const ROUTING_FIELD: &str = "spec.website.routingRules";
pub(super) const FALLBACK_FIELD: &str = "spec.website.fallbackDocument";

/// Browsers give up after this many redirects.
const MOST_REDIRECTS: usize = 20;
const REDIRECT_CODES: [i32; 5] = [301, 302, 303, 307, 308];

/// Whether a request for this host comes back to the bucket.
pub(super) fn is_own_host(bucket: &Bucket, web_root: Option<&str>, host: &str) -> bool {
    let alias = name_wanted_alias(bucket);
    let exposure = bucket.spec.website_exposure.as_ref();
    let listed = exposure.and_then(|exposure| exposure.hostnames.as_deref());
    let mut exposed = (listed.unwrap_or_default().iter()).chain(&bucket.extra.additions().redirect_hostnames);
    exposed.any(|own| own == host)
        || web_root.is_some_and(|root| host == format!("{alias}.{}", root.trim_start_matches('.')))
}

pub(super) fn read_routing(open: Option<&Open>, is_own: impl Fn(&str) -> bool) -> RuleList<RoutingRule> {
    let mut so_far = Vec::new();
    let convert = |index, rule| {
        let locate = |detail| format!("[{index}]{detail}");
        let rule = convert_rule(rule).map_err(locate)?;
        let mut local = rule.clone();
        local.redirect.host_name.take_if(|host| is_own(host));
        so_far.push(local.clone());
        let loops =
            ": its target leads back to it, so it redirects without end; narrow condition.keyPrefixEquals";
        require(!starts_loop(&local, &so_far), loops).map_err(locate)?;
        Ok(rule)
    };
    read_list(ROUTING_FIELD, open, Some::<Vec<site::RoutingRule>>, convert)
}

/// Returns the key that a rule redirects to on the same host, whatever the bucket holds.
fn find_sure_target(rule: &RoutingRule) -> Option<&str> {
    let needs_error = (rule.condition.as_ref())
        .is_some_and(|condition| condition.http_error_code_returned_equals.is_some());
    let is_redirect = REDIRECT_CODES.contains(&rule.redirect.http_redirect_code?);
    let is_sure = is_redirect && !needs_error && rule.redirect.host_name.is_none();
    is_sure.then(|| rule.redirect.replace_key_with.as_deref().unwrap_or_default())
}

/// Follows the redirects from a rule as far as a browser does.
fn starts_loop(first: &RoutingRule, rules: &[RoutingRule]) -> bool {
    let follow = |rule: &&RoutingRule| {
        let target = find_sure_target(rule)?;
        rules.iter().find(|next| {
            let prefix = next
                .condition
                .as_ref()
                .and_then(|condition| condition.key_prefix_equals.as_deref());
            target.starts_with(prefix.unwrap_or_default())
        })
    };
    std::iter::successors(Some(first), follow)
        .nth(MOST_REDIRECTS)
        .is_some()
}

/// Returns the fallback as a list of one rule.
pub(super) fn read_fallback(open: Option<&Open>) -> RuleList<RoutingRule> {
    let select = |document: String| (!document.is_empty()).then(|| vec![document]);
    read_list(FALLBACK_FIELD, open, select, |_, document| {
        check_key("", Some(&document))?;
        Ok(build_fallback(document))
    })
}

/// Describes why the name of an error document is refused.
pub(super) fn find_document_fault(name: &str) -> Option<String> {
    is_fatal_document(name).then(|| {
        format!(
            "spec.website.errorDocument: with this name, one request can stop Garage for all buckets; rename the object, \
             for example to not-found.html, with at most {LONGEST_KEY} bytes and no space, control character, <, >, ` or \". \
             Until then Garage keeps the last valid error document"
        )
    })
}

fn build_fallback(document: String) -> RoutingRule {
    RoutingRule {
        condition: Some(RoutingCondition {
            http_error_code_returned_equals: Some(404),
            key_prefix_equals: None,
        }),
        redirect: RoutingRedirect {
            http_redirect_code: Some(200),
            replace_key_with: Some(document),
            ..RoutingRedirect::default()
        },
    }
}

/// Whether a rule in Garage is the one that some `fallbackDocument` makes.
pub(super) fn is_fallback(rule: &RoutingRule) -> bool {
    let document = rule.redirect.replace_key_with.clone();
    document.is_some_and(|document| *rule == build_fallback(document))
}

/// A control character in a redirect would end Garage's process at the first request.
fn check_key(field: &str, key: Option<&str>) -> Checked<()> {
    let key = key.unwrap_or_default();
    let is_key = key.len() <= LONGEST_KEY && !key.starts_with('/') && !key.contains(char::is_control);
    require(
        is_key,
        &format!("{field}: write a key such as docs/page.html, without a leading / or a control character"),
    )
}

fn convert_rule(
    site::RoutingRule {
        condition, redirect, ..
    }: site::RoutingRule,
) -> Checked<RoutingRule> {
    let condition = condition.unwrap_or_default();
    let condition = RoutingCondition {
        http_error_code_returned_equals: condition.http_error_code_returned_equals,
        key_prefix_equals: condition.key_prefix_equals,
    };
    let redirect = RoutingRedirect {
        http_redirect_code: redirect.http_redirect_code.or(Some(302)),
        replace_key_with: redirect.replace_key_with,
        replace_key_prefix_with: redirect.replace_key_prefix_with,
        host_name: redirect.host_name,
        protocol: redirect.protocol,
    };
    require(
        condition
            .http_error_code_returned_equals
            .is_none_or(|code| code == 404),
        ".condition.httpErrorCodeReturnedEquals: Garage knows only 404",
    )?;
    check_key(
        ".condition.keyPrefixEquals",
        condition.key_prefix_equals.as_deref(),
    )?;
    check_key(".redirect.replaceKeyWith", redirect.replace_key_with.as_deref())?;
    check_key(
        ".redirect.replaceKeyPrefixWith",
        redirect.replace_key_prefix_with.as_deref(),
    )?;
    let condition = match redirect.http_redirect_code.unwrap_or_default() {
        code if REDIRECT_CODES.contains(&code) => {
            check_redirect(&redirect)?;
            Some(condition).filter(|condition| *condition != RoutingCondition::default())
        }
        code if SERVING_CODES.contains(&code) => {
            check_substitute(&condition, &redirect)?;
            // Garage serves the other object only for a rule with a condition, even an empty one.
            Some(condition)
        }
        _ => return Err(".redirect.httpRedirectCode: write 301, 302, 303, 307, 308, 200 or 404".to_owned()),
    };
    Ok(RoutingRule { condition, redirect })
}

fn check_substitute(condition: &RoutingCondition, redirect: &RoutingRedirect) -> Checked<()> {
    require(
        redirect.replace_key_prefix_with.is_none() || condition.key_prefix_equals.is_some(),
        ".redirect.replaceKeyPrefixWith: has nothing to replace; set condition.keyPrefixEquals, which may be empty",
    )?;
    require(
        redirect.host_name.is_none() && redirect.protocol.is_none(),
        ".redirect: the codes 200 and 404 serve an object of this bucket; remove hostName and protocol",
    )?;
    require(
        redirect.replace_key_with.is_some() != redirect.replace_key_prefix_with.is_some(),
        ".redirect: set exactly one of replaceKeyWith and replaceKeyPrefixWith",
    )
}

fn check_redirect(redirect: &RoutingRedirect) -> Checked<()> {
    // Garage copies the decoded rest of the path into Location, and a line break there aborts the whole server.
    require(
        redirect.replace_key_prefix_with.is_none(),
        ".redirect.replaceKeyPrefixWith: with a redirect, one request can stop Garage for all buckets; use \
         an HTTPRoute of your own, or replaceKeyWith for each page. The code 200 works too, but not for paths that end \
         in /",
    )?;
    let target = redirect.replace_key_with.as_deref().unwrap_or_default();
    require(
        target.bytes().all(|byte| byte.is_ascii_graphic()),
        ".redirect.replaceKeyWith: becomes part of a URL; percent-encode spaces and characters outside ASCII",
    )?;
    require(
        !target.starts_with("http://") && !target.starts_with("https://"),
        ".redirect.replaceKeyWith: is a path, not a URL; put the rest into hostName and protocol",
    )?;
    require(
        matches!(redirect.protocol.as_deref(), None | Some("http" | "https")),
        ".redirect.protocol: write http or https",
    )?;
    if let Some(host) = &redirect.host_name {
        let port = host
            .rsplit_once(':')
            .filter(|(_, port)| port.parse::<u16>().is_ok());
        return require(
            check_hostname(port.map_or(host, |(name, _)| name)).is_ok(),
            ".redirect.hostName: write a lower-case hostname such as www.example.com, with a port if needed",
        );
    }
    require(
        redirect.protocol.is_none(),
        ".redirect.protocol: Garage ignores it without hostName; for HTTPS use websiteExposure.gateway.httpsRedirect",
    )?;
    require(
        redirect.replace_key_with.is_some(),
        ".redirect: has no target; set replaceKeyWith or hostName",
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(rules: Value) -> RuleList<RoutingRule> {
        read_routing(Some(&Open::from(rules)), |host| host == "own.test")
    }

    #[test]
    fn rules_get_the_spelling_and_the_default_that_garage_returns() {
        let RuleList::Named(rules) = read(json!([
            {"condition": {"keyPrefixEquals": "old"}, "redirect": {"replaceKeyWith": "new.html"}},
            {"condition": {}, "redirect": {"hostName": "a.test:8443", "protocol": "https", "httpRedirectCode": 308}},
        ])) else {
            panic!("refused");
        };
        let expected = json!([
            {"Condition": {"KeyPrefixEquals": "old"}, "Redirect": {"HttpRedirectCode": 302, "ReplaceKeyWith": "new.html"}},
            {"Redirect": {"HostName": "a.test:8443", "Protocol": "https", "HttpRedirectCode": 308}},
        ]);
        assert_eq!(json!(rules), expected);
    }

    #[test]
    fn rules_may_form_a_chain_but_no_circle() {
        let moved =
            |from, to| json!({"condition": {"keyPrefixEquals": from}, "redirect": {"replaceKeyWith": to}});
        assert!(read(json!([moved("b", "c"), moved("a", "b")])).is_named());
        let home = json!({"condition": {"keyPrefixEquals": "old"}, "redirect": {"hostName": "own.test"}});
        assert!(read(json!([home])).is_named());
        let circle = read(json!([moved("b", "c"), moved("a", "b"), moved("c", "a")]));
        assert!(
            circle
                .find_fault()
                .unwrap()
                .contains("[2]: its target leads back")
        );
    }

    #[test]
    fn a_rule_that_would_stop_garage_loop_or_do_nothing_is_refused_by_its_field() {
        let old = json!({"keyPrefixEquals": "old"});
        for (condition, redirect, words) in [
            (
                &old,
                json!({"replaceKeyPrefixWith": "new/"}),
                "replaceKeyPrefixWith: with a redirect",
            ),
            (
                &old,
                json!({"replaceKeyWith": "a\nb"}),
                "replaceKeyWith: write a key",
            ),
            (&old, json!({"hostName": "a.test\n"}), "hostName: write"),
            (
                &old,
                json!({"replaceKeyWith": "/other.test"}),
                "replaceKeyWith: write a key",
            ),
            (&old, json!({"replaceKeyWith": "a b"}), "percent-encode"),
            (&old, json!({"replaceKeyWith": "older.html"}), "without end"),
            (
                &json!({}),
                json!({"hostName": "own.test", "protocol": "https"}),
                "without end",
            ),
            (
                &old,
                json!({"hostName": "own.test", "replaceKeyWith": "older"}),
                "without end",
            ),
            (
                &old,
                json!({"replaceKeyPrefixWith": "new/"}),
                "not for paths that end in /",
            ),
            (&old, json!({}), "has no target"),
            (&old, json!({"replaceKeyWith": "https://a.test/new"}), "not a URL"),
            (
                &json!({}),
                json!({"replaceKeyPrefixWith": "a/", "httpRedirectCode": 200}),
                "nothing to replace",
            ),
            (
                &old,
                json!({"replaceKeyWith": "a", "protocol": "https"}),
                "protocol: Garage ignores",
            ),
            (
                &old,
                json!({"replaceKeyWith": "a", "httpRedirectCode": 410}),
                "httpRedirectCode: write",
            ),
            (
                &old,
                json!({"hostName": "a.test", "httpRedirectCode": 200}),
                "remove hostName",
            ),
            (
                &json!({"keyPrefix": "a"}),
                json!({"replaceKeyWith": "b"}),
                "condition.keyPrefix: correct",
            ),
            (
                &json!({"keyPrefixEquals": "/a"}),
                json!({"replaceKeyWith": "b"}),
                "keyPrefixEquals: write",
            ),
            (
                &json!({"httpErrorCodeReturnedEquals": 403}),
                json!({"replaceKeyWith": "b"}),
                "only 404",
            ),
        ] {
            let found = read(json!([{"condition": condition, "redirect": redirect}]));
            let RuleList::Invalid(message) = &found else {
                panic!("{redirect}: {found:?}");
            };
            assert!(
                message.starts_with("spec.website.routingRules[0]") && message.contains(words),
                "{message}"
            );
        }
    }
}
