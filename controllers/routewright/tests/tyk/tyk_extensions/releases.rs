//! The same documents on the releases of Tyk that differ. Only the stand-in plays 5.16.

use routewright_tyk::{data_plane::tyk_settings::TYK_SETTINGS, translate::translate};
use serde_json::json;

use super::{
    filters::with_rules,
    site::{Site, on_each_gateway, route, spec},
};

#[test]
fn rewrites_keep_their_meaning_on_tyk_5_16_with_the_shipped_opt_out() {
    let is_shipped = TYK_SETTINGS
        .iter()
        .any(|one| one.variable == "TYK_GW_APPLYSTRIPLISTENPATHTOURLREWRITE");
    on_each_gateway("", |site| {
        site.apply([with_rules(
            "[{matches: [{path: {value: /orders}}], filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /new}}}]},
              {matches: [{path: {value: /old}}], filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}]},
              {matches: [{path: {value: /plain}}]}]",
        )]);
        let list_targets = |site: &Site| {
            ["/orders/1", "/old/1", "/plain/1"]
                .map(|path| site.ask(&format!("GET h{path}"), &[]).echo()["target"].clone())
        };
        assert_eq!(list_targets(site), ["/new", "/v2/1", "/plain/1"]);
        site.move_to_tyk_5_16(is_shipped);
        assert_eq!(list_targets(site), ["/new", "/v2/1", "/plain/1"]);
        site.move_to_tyk_5_16(false);
        assert_eq!(list_targets(site), ["/orders/new", "/v2/1", "/plain/1"]);
    });
}

#[test]
fn a_regular_expression_keeps_its_meaning_where_tyk_cleans_listen_paths() {
    on_each_gateway("all", |site| {
        let patterns = ["/a/./b", "/c/d/../e", "/f/x//?g"];
        let matches =
            patterns.map(|value| json!({"path": {"type": "RegularExpression", "value": value}}).to_string());
        let mut rules: Vec<_> = matches.iter().map(|matched| ("a", matched.as_str())).collect();
        rules.push(("b", "{path: {value: /}}"));
        site.apply([route("red/r", 1, spec(&["h"], &rules))]);
        assert_eq!(site.cluster.list_troubles(), [""; 0]);
        let cases = [
            ("GET h/a/1/b", "a"),
            ("GET h/a/b", "b"),
            ("GET h/c/d/12/e", "a"),
            ("GET h/c/e", "b"),
            ("GET h/f/x/g", "a"),
            ("GET h/f/xg", "b"),
        ];
        site.expect(&[], &cases);
        site.move_to_tyk_5_16(true);
        site.expect(&[], &cases);
        // With plain slashes, the same documents miss their requests there.
        for plan in &site.cluster.verdict("red/r").apis {
            let mut api = translate(plan).unwrap();
            api.document = api.document.to_string().replace(r"\\x2f", "/").parse().unwrap();
            site.gateway.post(&api);
        }
        site.gateway.reload();
        site.expect(&[], &[("GET h/a/1/b", "b"), ("GET h/c/d/12/e", "b")]);
    });
}
