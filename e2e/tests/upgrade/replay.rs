//! The upgrade from one record, and everything that it promises.

use std::collections::BTreeSet;

use routewright_e2e::Result;
use routewright_e2e::base::audit::Request;
use routewright_e2e::base::{sh, wait};
use routewright_e2e::install::garage::is_prebuilt;
use routewright_e2e::install::operator::Operator;
use routewright_e2e::install::tyk::Which;
use routewright_e2e::scenario::stage::{SOON, looked_by};
use serde_json::{Value, json};

use crate::upgrade::access::{check_key_opens, check_key_revoked};
use crate::upgrade::record::{Record, list_surprises, read_announced};
use crate::upgrade::restore::restore;
use crate::upgrade::site::Site;
use crate::upgrade::state::{self, OPERATOR_NAMESPACE, State, compare, select, text};

/// The controllers that every record enables.
const CONTROLLERS: [&str; 9] = [
    "garage-cluster",
    "garage-bucket",
    "ingress-exposure",
    "httproute-exposure",
    "tyk-operatorcontext",
    "tyk-gatewayclass",
    "tyk-gateway",
    "tyk-httproute",
    "tyk-oas-definition",
];

/// Returns the differences from the record and its announcement.
pub(crate) async fn upgrade_from(site: &Site, name: &str) -> Result<Vec<String>> {
    // Given what an earlier version stored, which today's CRDs return whole
    let record = Record::read(name);
    sh::say(format!("upgrading from the record {name}"));
    let mut operator = site.install_operator(&record.values).await?;
    let mut stored = restore(site, &operator, record.stored).await?;
    if site.tyk.which != Which::Double {
        stored.values_mut().for_each(state::normalize_api);
    }
    let before = state::read(site, &operator).await?;
    let mut differences = compare(&stored, &before);
    // Tyk shows a key with the metadata of its policies.
    differences.remove("changes session storage/ada: .meta_data.routewright-policy");
    if site.tyk.which != Which::Double {
        // Tyk Gateway fills in the fields that the recording stand-in left out.
        differences
            .retain(|line| !line.starts_with("changes policy ") && !line.starts_with("changes session "));
    }
    let mut surprises = Vec::from_iter(differences.iter().map(|line| format!("not restored: {line}")));

    // When today's operator has started and looked at everything, then every condition is healthy
    let mut effects = start_operator(site, &mut operator, &before).await?;
    let after = state::read(site, &operator).await?;
    effects.extend(compare(&before, &after));
    state::omit_slow_answers(&mut effects, &after);

    // And whatever is announced, nothing is deleted, and no credential or id that a key can name is added or changed
    let is_about_open_api = |line: &str| {
        let id = line.split([' ', ':']).find(|word| word.starts_with("gwapi-"));
        let name = format!("api {}", id.unwrap_or_default());
        let api = before.get(&name).or(after.get(&name));
        api.is_some_and(|api| api["x-tyk-api-gateway"]["server"]["authentication"]["enabled"] != true)
    };
    let is_forbidden = |line: &&String| {
        if is_about_open_api(line) {
            return false;
        }
        let starts = [
            "deletes ",
            "adds api ",
            "adds key ",
            "adds bucket ",
            "changes Secret ",
            "changes key ",
        ];
        starts.iter().any(|start| line.starts_with(start))
            || line.ends_with(": .metadata.uid")
            || line.starts_with("writes ") && line.to_lowercase().contains(" delete")
    };
    let forbidden: Vec<_> = effects.iter().filter(is_forbidden).collect();
    assert!(forbidden.is_empty(), "the upgrade from {name}: {forbidden:#?}");

    // And exactly the announced writes and changes happen
    surprises.extend(list_surprises(&effects, &read_announced(name, &site.tyk.which)));

    // And the old key opens its route, and the old objects can be edited and deleted
    check_key_opens(site, &before).await?;
    check_edits(site, &operator, &after).await?;
    site.delete_managed().await?;
    let left = state::read(site, &operator).await?;
    check_remains(&left);
    check_key_revoked(site, &before).await?;
    site.clear(&left).await?;
    Ok(surprises)
}

/// Starts the operator and waits until it has settled. Returns the writes that the three servers logged, as lines `writes SERVER: …`.
async fn start_operator(site: &Site, operator: &mut Operator, state: &State) -> Result<BTreeSet<String>> {
    let mark = site.storage.mark()?;
    let garage_seen = read_garage_calls(site)?.len();
    let tyk_seen = read_tyk_writes(site)?.len();
    operator.restart()?;
    operator.ready().await?;
    // The recorded conditions are healthy already, so they do not show that the operator has looked.
    let buckets = || select(state, "bucket").map(|(alias, bucket)| (text(&bucket["id"]), alias));
    let keys = select(state, "GarageKey").map(|(_, key)| text(&key["status"]["accessKeyId"]));
    // A bucket is read by its id or by its alias.
    let reads = buckets().map(|(id, alias)| vec![id.to_owned(), format!("globalAlias={alias}")]);
    let reads: Vec<_> = reads.chain(keys.map(|id| vec![id.to_owned()])).collect();
    wait::eventually("the operator reads every bucket and key", SOON, || async {
        let calls = read_garage_calls(site).map_err(|e| e.to_string())?;
        let is_called = |name: &String| calls[garage_seen..].iter().any(|call| call.contains(name));
        let unread = reads.iter().find(|names| !names.iter().any(is_called));
        unread.map_or(Ok(()), |names| Err(format!("not {names:?}")))
    })
    .await?;
    let mut controllers = CONTROLLERS.to_vec();
    if select(state, "TykSession").next().is_some() {
        controllers.extend(["tyk-securitypolicy", "tyk-session"]);
    }
    if select(state, "AuthenticationFilter").next().is_some() {
        controllers.push("tyk-authenticationfilter");
    }
    looked_by(operator, &controllers).await?;
    site.settle(operator).await?;
    looked_by(operator, &controllers).await?;

    let mut writes = BTreeSet::new();
    for request in site
        .storage
        .asked(operator, mark)?
        .into_iter()
        .filter(Request::is_write)
    {
        // The audit log cannot tell every apply from a patch.
        let verb = request.verb.replace("apply", "patch");
        // The name of an event is that of its object, and a time.
        let name = match request.name.rsplit_once('.') {
            Some((object, _)) if request.resource == "events" => object,
            _ => request.name.as_str(),
        };
        let path = format!("{}/{name}", request.namespace).replace(operator.ns(), OPERATOR_NAMESPACE);
        writes.insert(format!(
            "writes Kubernetes: {verb} {} {}",
            request.resource,
            path.trim_matches('/')
        ));
    }
    for call in read_garage_calls(site)?.split_off(garage_seen) {
        if !call.starts_with("Get") && !call.starts_with("List") {
            let call = buckets().fold(call, |call, (id, alias)| {
                call.replace(&format!("?id={id}"), &format!(" {alias}"))
            });
            writes.insert(format!("writes Garage: {call}"));
        }
    }
    let tyk_writes = read_tyk_writes(site)?.split_off(tyk_seen);
    writes.extend(tyk_writes.iter().map(|line| format!("writes Tyk: {line}")));
    Ok(writes)
}

/// Returns each call of the Admin API with its query.
fn read_garage_calls(site: &Site) -> Result<Vec<String>> {
    let log = site.cluster.kubectl(["-n", "storage", "logs", "deploy/garage"])?;
    let calls = log
        .lines()
        .filter_map(|line| line.split_once(" /v2/")?.1.split(' ').next());
    Ok(calls.map(str::to_owned).collect())
}

/// The stand-in logs one line for each write.
fn read_tyk_writes(site: &Site) -> Result<Vec<String>> {
    if site.tyk.which != Which::Double {
        return Ok(Vec::new());
    }
    let log = site.cluster.kubectl(["-n", "tyk", "logs", "deploy/tyk"])?;
    Ok(log.lines().map(str::to_owned).collect())
}

/// Each edit makes the operator remove something that only the earlier version's records name as its own.
async fn check_edits(site: &Site, operator: &Operator, before: &State) -> Result<()> {
    let exposure = json!({"ingress": {"annotations": {"example.com/ttl": null}}});
    let edit = json!({"spec": {"globalAlias": "handbook", "websiteExposure": exposure}});
    site.storage.merge("GarageBucket", "docs", edit).await?;
    let edit = json!({"spec": {"lifecycle": null}});
    site.shop.merge("GarageBucket", "uploads", edit).await?;
    let edit = json!({"spec": {"hostnames": ["moved.example.com"]}});
    site.shop.merge("HTTPRoute", "pages", edit).await?;
    let has_site = before.contains_key("GarageBucket storage/www");
    if has_site {
        let edit = json!({"spec": {"websiteExposure": {"redirectHostnames": null}}});
        site.storage.merge("GarageBucket", "www", edit).await?;
        site.storage.gone("HTTPRoute", "www-website-hosts").await?;
        let edit = json!({"spec": {"quotas": {"maxSize": "1Ki"}}});
        site.storage.merge("GarageBucket", "legacy", edit).await?;
    }
    let author = before.get("GarageKey storage/author");
    if author.is_some() {
        let spec = json!({"bucketPermissions": null, "secretTemplate": null, "rotation": {"overlap": "0s"}});
        site.storage
            .merge("GarageKey", "author", json!({"spec": spec}))
            .await?;
    }
    // The old alias outlasts its Ingress by a minute for each record, which only the run on Garage 2.5 waits for.
    if !is_prebuilt()? {
        site.await_free_alias("docs").await?;
    }
    site.settle(operator).await?;
    let after = state::read(site, operator).await?;

    assert_eq!(
        before["bucket docs"]["id"],
        site.garage.bucket_id("handbook").await?
    );
    if !is_prebuilt()? {
        assert_eq!(after["bucket handbook"]["globalAliases"], json!(["handbook"]));
    }
    assert_eq!(after["bucket uploads"].get("lifecycleRules"), None);
    if has_site {
        // The settings from before the adoption outlast an edit of their neighbour.
        let [old, new] = [before, &after].map(|state| &state["bucket legacy"]);
        assert_eq!(new["quotas"], json!({"maxSize": 1024, "maxObjects": 10}));
        assert_eq!(new["websiteConfig"], old["websiteConfig"]);
    }
    let [old, new] = [before, &after].map(|state| &state["Ingress storage/docs-website"]);
    assert_eq!(new["metadata"]["uid"], old["metadata"]["uid"]);
    assert_eq!(new["spec"]["rules"][0]["host"], "handbook.web.example.com");
    assert_eq!(new["metadata"]["annotations"].get("example.com/ttl"), None);

    let [old, new] = [before, &after].map(|state| {
        let is_of_route = |(_, api): &(&str, &Value)| api["x-routewright-owner"]["route"]["name"] == "pages";
        select(state, "api")
            .filter(is_of_route)
            .map(|(id, _)| id)
            .collect::<BTreeSet<_>>()
    });
    assert!(
        !old.is_empty() && old.len() == new.len() && old.is_disjoint(&new),
        "{old:?} became {new:?}"
    );

    if let Some(status) = author.map(|key| &key["status"]) {
        let [current, previous] =
            ["accessKeyId", "previousAccessKeyId"].map(|id| format!("key {}", text(&status[id])));
        assert!(before.contains_key(&previous) && !after.contains_key(&previous));
        let buckets = after[&current]["buckets"].as_object().unwrap();
        assert_eq!(buckets.keys().collect::<Vec<_>>(), ["fonts"]);
    }
    Ok(())
}

/// After the deletion of all objects, only the bucket with `Retain` and the key that Garage had before its import remain.
fn check_remains(left: &State) {
    let names = |kind| select(left, kind).map(|(name, _)| name).collect::<Vec<_>>();
    assert_eq!(names("api"), [""; 0]);
    assert_eq!(names("policy"), [""; 0]);
    assert_eq!(names("bucket"), ["blog"]);
    let keys: Vec<_> = select(left, "key")
        .map(|(_, key)| (text(&key["name"]), &key["buckets"]))
        .collect();
    match left.contains_key("Secret storage/handed-over") {
        true => assert_eq!(keys, [("made by hand", &json!({}))]),
        false => assert_eq!(keys, []),
    }
}
