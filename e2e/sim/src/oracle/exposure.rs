//! Website exposure: the row of the table of conditions that a GarageBucket falls in, and what the row wants of
//! condition, status block and child.
//!
//! If several rows of refusal hold at once, the oracle accepts each of them. Lenient: the table gives no order.

use serde_json::Value;

use super::{
    Judgement, backends,
    children::{self, Readiness},
    hosts, rivals, rules, sites,
    snapshot::{
        Flags, GARAGE, GATEWAY, NETWORKING, Object, World, at, either, list, selects, text, text_map, texts,
    },
    switches,
};

/// Field manager of the exposure status.
const MANAGER: &str = "routewright-website-exposure";
const CONDITION: &str = "WebsiteExposed";

/// The kind that exposes a website.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Ingress,
    HttpRoute,
}

impl Kind {
    pub(crate) const ALL: [Self; 2] = [Self::Ingress, Self::HttpRoute];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ingress => "Ingress",
            Self::HttpRoute => "HTTPRoute",
        }
    }

    pub(crate) fn group(self) -> &'static str {
        match self {
            Self::Ingress => NETWORKING,
            Self::HttpRoute => GATEWAY,
        }
    }

    /// Value of the component label: the controller.
    pub(crate) fn component(self) -> &'static str {
        match self {
            Self::Ingress => "ingress-exposure",
            Self::HttpRoute => "httproute-exposure",
        }
    }

    pub(crate) fn is_enabled(self, flags: &Flags) -> bool {
        match self {
            Self::Ingress => flags.enable_ingress,
            Self::HttpRoute => flags.enable_gateway_api,
        }
    }

    /// Whether the operator may look at children of this kind.
    fn is_usable(self, world: &World<'_>, flags: &Flags) -> bool {
        self.is_enabled(flags) && world.is_served(self.group(), self.name())
    }

    fn settings(self) -> &'static str {
        match self {
            Self::Ingress => "/websiteExposure/ingress",
            Self::HttpRoute => "/websiteExposure/gateway",
        }
    }
}

/// Port of a backend.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Name(&'static str),
    Number(i64),
}

/// Everything that the child of a bucket is made of.
#[derive(Clone, Debug)]
pub(crate) struct Wanted<'a> {
    pub(crate) kind: Kind,
    pub(crate) bucket: Object<'a>,
    pub(crate) name: String,
    pub(crate) hostnames: Vec<String>,
    pub(crate) backend: Backend,
    /// The canonical host, when some hostname is not one that Garage resolves to the bucket.
    pub(crate) rewrite: Option<String>,
    /// `spec.websiteExposure.ingress` or `.gateway`.
    pub(crate) settings: &'a Value,
}

/// Where the traffic goes.
#[derive(Clone, Debug)]
pub(crate) struct Backend {
    pub(crate) group: String,
    pub(crate) kind: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) port: Port,
}

/// An allowed condition: status, reason, and words of which the message holds one.
#[derive(Clone, Debug)]
struct Said {
    status: &'static str,
    reason: &'static str,
    words: Vec<String>,
    /// The condition may be older than the present generation.
    stale: bool,
}

impl Said {
    fn new(status: &'static str, reason: &'static str, words: &[&str]) -> Self {
        Self {
            status,
            reason,
            words: words.iter().map(|&word| word.to_owned()).collect(),
            stale: false,
        }
    }

    fn failed(words: &[&str]) -> Self {
        Self::new("False", "ReconcileFailed", words)
    }

    fn fits(&self, condition: &Value, generation: i64) -> bool {
        let message = text(condition, "/message").unwrap_or_default();
        text(condition, "/status") == Some(self.status)
            && text(condition, "/reason") == Some(self.reason)
            && (self.words.is_empty() || self.words.iter().any(|word| message.contains(word)))
            && (self.stale || at(condition, "/observedGeneration").as_i64() == Some(generation))
    }

    fn show(&self) -> String {
        let words: Vec<String> = self.words.iter().map(|word| format!("{word:?}")).collect();
        match words.is_empty() {
            true => format!("{}/{}", self.status, self.reason),
            false => format!("{}/{} about {}", self.status, self.reason, words.join(" or ")),
        }
    }
}

/// The effect of a row of refusal on an existing child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Kept,
    Removed,
}

/// A row of refusal.
#[derive(Clone, Debug)]
struct Refusal {
    said: Vec<Said>,
    fate: Fate,
}

impl Refusal {
    fn kept(said: Said) -> Self {
        let said = vec![said];
        Self {
            said,
            fate: Fate::Kept,
        }
    }

    fn removed(said: Said) -> Self {
        let said = vec![said];
        Self {
            said,
            fate: Fate::Removed,
        }
    }
}

/// Why a bucket has no wanted child.
enum NotWanted {
    /// Rows that hold.
    Refused(Vec<Refusal>),
    /// The state forbids a judgement.
    Skipped(&'static str),
}

/// Judges the exposure of every bucket.
pub(crate) fn judge(world: &World<'_>, judgement: &mut Judgement) {
    if !world.is_served(GARAGE, "GarageBucket") {
        return judgement.skip("exposure: GarageBucket is not served");
    }
    for bucket in world.all(GARAGE, "GarageBucket") {
        let installations = world.snapshot.installations.iter();
        let watching: Vec<&Flags> = installations
            .filter(|flags| flags.has_garage_half() && flags.watches(bucket.namespace()))
            .collect();
        match watching.as_slice() {
            [] => judgement.skip("exposure: no installation watches the namespace"),
            [flags] => {
                judge_website_url(bucket, judgement);
                match forbidden(world, bucket) {
                    Some(reason) => judgement.skip(reason),
                    None => judge_bucket(world, flags, bucket, judgement),
                }
            }
            _ => judgement.skip("exposure: several installations watch the bucket"),
        }
    }
}

/// States of a bucket that forbid a judgement.
fn forbidden(world: &World<'_>, bucket: Object<'_>) -> Option<&'static str> {
    // A key that stays the same stays the operator's when another client writes the rest.
    let by_another = |field: &str| {
        let condition = "k:{\"type\":\"WebsiteExposed\"}";
        bucket.is_owned_by_another(MANAGER, &["f:status", "f:conditions", condition, field])
    };
    let namespace = world.get("", "Namespace", "", bucket.namespace());
    if !at(bucket.spec(), "/clusterRef/kubeConfigSecretRef").is_null() {
        Some("exposure: a field that is not supported")
    } else if bucket.is_deleting()
        && texts(bucket.0, "/metadata/finalizers")
            .iter()
            .any(|name| name == "orphan")
    {
        Some("exposure: the deletion orphans the children")
    } else if namespace.is_some_and(Object::is_deleting) {
        Some("exposure: the namespace is being deleted")
    } else if bucket.annotation("routewright.dev/reconcile") == Some("paused") {
        Some("exposure: paused")
    } else if text(bucket.status(), "/bucketId").is_none() {
        // Row "status.bucketId empty": untouched, whatever it was.
        Some("exposure: status.bucketId is empty")
    } else if ["f:status", "f:reason", "f:message"].into_iter().any(by_another) {
        Some("exposure: another manager owns the condition")
    } else {
        None
    }
}

/// I5: status.websiteUrl is never touched by exposure.
fn judge_website_url(bucket: Object<'_>, judgement: &mut Judgement) {
    let managers = bucket.managers_of(&["f:status", "f:websiteUrl"]);
    judgement.check(
        "exposure.I5",
        bucket,
        !managers.contains(&MANAGER),
        "status.websiteUrl not written by exposure",
        managers.join(", "),
    );
}

fn judge_bucket(world: &World<'_>, flags: &Flags, bucket: Object<'_>, judgement: &mut Judgement) {
    let selected = Kind::ALL.map(|kind| at(bucket.spec(), kind.settings()).is_object());
    match selected {
        _ if bucket.is_deleting() || !at(bucket.spec(), "/websiteExposure").is_object() => {
            judge_unset(world, flags, bucket, judgement)
        }
        [true, false] => judge_selected(world, flags, bucket, Kind::Ingress, judgement),
        [false, true] => judge_selected(world, flags, bucket, Kind::HttpRoute, judgement),
        // Decision: neither or both kinds, ingress-exposure says ReconcileFailed. The children's fate is left open.
        _ => judge_condition(bucket, &[Said::failed(&["websiteExposure"])], judgement),
    }
}

/// Rows "unset" and "being deleted": condition and status block are gone, and each controller removes its own kind.
fn judge_unset(world: &World<'_>, flags: &Flags, bucket: Object<'_>, judgement: &mut Judgement) {
    let condition = bucket.condition(CONDITION);
    judgement.check(
        "exposure.unset",
        bucket,
        condition.is_none(),
        "no condition WebsiteExposed",
        condition.unwrap_or(&Value::Null),
    );
    let block = at(bucket.status(), "/websiteExposure");
    judgement.check(
        "exposure.unset",
        bucket,
        block.is_null(),
        "no status.websiteExposure",
        block,
    );
    for kind in Kind::ALL {
        judge_removed(world, flags, bucket, kind, judgement);
    }
}

/// A child of a kind that the bucket does not want is gone, unless the operator has no right to look at the kind.
fn judge_removed(
    world: &World<'_>,
    flags: &Flags,
    bucket: Object<'_>,
    kind: Kind,
    judgement: &mut Judgement,
) {
    if !kind.is_usable(world, flags) {
        return;
    }
    if kind == Kind::HttpRoute {
        sites::judge_routes(world, bucket, None, judgement);
        switches::judge_probe(
            bucket,
            find_beside(world, bucket, switches::PROBE),
            &[],
            judgement,
        );
    }
    let child = own_child(world, bucket, kind);
    // A finalizer of another controller may hold a child that was deleted.
    let stands = child.is_some_and(|child| !child.is_deleting());
    // Nothing says that there is one: its label was taken away, and the record of it.
    let labelled = |child: Object<'_>| {
        at(child.0, "/metadata/labels/app.kubernetes.io~1managed-by") == &Value::from("routewright")
    };
    let object = format!("{}/{}", bucket.namespace(), bucket.name());
    if child.is_some_and(|child| !labelled(child)) && world.snapshot.unrecorded.contains(&object) {
        judgement.skip("exposure: removed, and no label and no record tells of the child");
        return;
    }
    judgement.check(
        "exposure.removed",
        bucket,
        !stands,
        format!("no {} {}", kind.name(), child_name(bucket)),
        "it stands",
    );
}

pub(crate) fn child_name(bucket: Object<'_>) -> String {
    format!("{}-website", bucket.name())
}

/// The child of a bucket: right name, and controlled by the bucket.
pub(super) fn own_child<'a>(world: &World<'a>, bucket: Object<'_>, kind: Kind) -> Option<Object<'a>> {
    let name = child_name(bucket);
    let found = world.get(kind.group(), kind.name(), bucket.namespace(), &name)?;
    is_controlled(found, bucket).then_some(found)
}

/// The child of a bucket that the operator can see, and has not deleted.
fn find_standing<'a>(world: &World<'a>, flags: &Flags, bucket: Object<'_>, kind: Kind) -> Option<Object<'a>> {
    own_child(world, bucket, kind).filter(|child| {
        let is_labelled = child.label("app.kubernetes.io/managed-by") == Some("routewright");
        kind.is_usable(world, flags) && is_labelled && !child.is_deleting()
    })
}

fn find_beside<'a>(world: &World<'a>, bucket: Object<'_>, suffix: &str) -> Option<Object<'a>> {
    let name = child_name(bucket) + suffix;
    let found = world.get(GATEWAY, "HTTPRoute", bucket.namespace(), &name);
    found.filter(|route| is_controlled(*route, bucket) && !route.is_deleting())
}

pub(super) fn is_controlled(child: Object<'_>, bucket: Object<'_>) -> bool {
    child
        .controller()
        .is_some_and(|owner| text(owner, "/uid") == Some(bucket.uid()))
}

fn judge_selected(
    world: &World<'_>,
    flags: &Flags,
    bucket: Object<'_>,
    kind: Kind,
    judgement: &mut Judgement,
) {
    for other in Kind::ALL {
        let standing = find_standing(world, flags, bucket, other);
        if let Some(child) = standing {
            switches::judge_protection(bucket, child, judgement);
        }
        match standing.filter(|_| switches::awaits_new_kind(bucket)) {
            _ if other == kind => {}
            Some(former) => switches::judge_mentioned(bucket, former, judgement),
            None => judge_removed(world, flags, bucket, other, judgement),
        }
    }
    if let Some(said) = switched_off(world, flags, kind) {
        // Rows "flag off" and "API not served": the child is untouched.
        judge_condition(bucket, &[said], judgement);
        judge_block_type(bucket, kind, judgement);
        return;
    }
    match resolve(world, flags, bucket, kind) {
        Err(NotWanted::Skipped(reason)) => judgement.skip(reason),
        Err(NotWanted::Refused(rows)) => judge_refused(world, flags, bucket, kind, &rows, judgement),
        Ok(wanted) => judge_claimed(world, flags, &wanted, judgement),
    }
}

/// Row "hostname taken". A bucket that serves a hostname together with another namespace says so.
fn judge_claimed(world: &World<'_>, flags: &Flags, wanted: &Wanted<'_>, judgement: &mut Judgement) {
    let (bucket, rivalry) = (wanted.bucket, rivals::find_rivalry(world, flags, wanted));
    if !rivalry.taken.is_empty() {
        let hostnames: Vec<&str> = rivalry.taken.iter().map(String::as_str).collect();
        let row = Refusal::kept(Said::new("False", "HostnameTaken", &hostnames));
        return judge_refused(world, flags, bucket, wanted.kind, &[row], judgement);
    }
    if wanted.kind == Kind::Ingress && keeps_class(world, flags, wanted) {
        let row = Refusal::kept(Said::failed(&["no such IngressClass"]));
        return judge_refused(world, flags, bucket, wanted.kind, &[row], judgement);
    }
    let standing = find_standing(world, flags, bucket, wanted.kind).and_then(backends::read_live);
    if wanted.kind == Kind::Ingress
        && backends::is_dead(world, bucket, &wanted.backend)
        && standing.is_some_and(|live| !backends::is_dead(world, bucket, &live))
    {
        let row = Refusal::kept(Said::failed(&["leads nowhere"]));
        return judge_refused(world, flags, bucket, wanted.kind, &[row], judgement);
    }
    if wanted.kind == Kind::HttpRoute {
        let route = find_standing(world, flags, bucket, wanted.kind);
        let awaited = route.map_or_else(Vec::new, |route| {
            let redirect = find_beside(world, bucket, "-https");
            let plain = redirect.map_or_else(Vec::new, |redirect| {
                switches::list_awaited_plain(redirect, bucket)
            });
            [
                switches::list_awaited(route, &children::route_spec(wanted)),
                plain,
            ]
            .concat()
        });
        switches::judge_probe(
            bucket,
            find_beside(world, bucket, switches::PROBE),
            &awaited,
            judgement,
        );
        if let Some(route) = route.filter(|_| !awaited.is_empty()) {
            switches::judge_mentioned(bucket, route, judgement);
            return judge_condition(
                bucket,
                &[Said::new("False", "NotReady", &[switches::PROBE])],
                judgement,
            );
        }
    }
    judge_wanted(world, flags, wanted, judgement);
    let condition = bucket.condition(CONDITION).unwrap_or(&Value::Null);
    let message = text(condition, "/message").unwrap_or_default();
    for hostname in rivalry
        .shared
        .iter()
        .filter(|_| text(condition, "/reason") != Some("ReconcileFailed"))
    {
        let warning = format!("{hostname} is also exposed by");
        judgement.check(
            "exposure.shared",
            bucket,
            message.contains(&warning),
            &warning,
            message,
        );
    }
}

/// Whether the spec names a missing class, while the live Ingress still has one that a controller could serve.
fn keeps_class(world: &World<'_>, flags: &Flags, wanted: &Wanted<'_>) -> bool {
    let named = text(wanted.settings, "/ingressClassName");
    flags.namespaces.is_none()
        && named.is_some_and(|name| world.get(NETWORKING, "IngressClass", "", name).is_none())
        && find_standing(world, flags, wanted.bucket, wanted.kind).is_some_and(|child| {
            has_class(world, child)
                || (is_proven(wanted.bucket, child) && text(child.spec(), "/ingressClassName") != named)
        })
}

fn has_class(world: &World<'_>, child: Object<'_>) -> bool {
    match text(child.spec(), "/ingressClassName") {
        Some(name) => world.get(NETWORKING, "IngressClass", "", name).is_some(),
        None => child.annotation("kubernetes.io/ingress.class").is_some(),
    }
}

/// Whether an address shows that the class is served. Lenient: the past decides whether the address is newer than the class's loss.
fn is_proven(bucket: Object<'_>, child: Object<'_>) -> bool {
    let class = text(child.spec(), "/ingressClassName").unwrap_or_default();
    at(bucket.status(), "/websiteExposure/provenClass") == class && !children::addresses(child).is_empty()
}

fn switched_off(world: &World<'_>, flags: &Flags, kind: Kind) -> Option<Said> {
    if kind.is_usable(world, flags) {
        return None;
    }
    Some(match kind {
        Kind::Ingress => Said::new("False", "IngressDisabled", &["--enable-ingress"]),
        Kind::HttpRoute => Said::new(
            "False",
            "GatewayAPIUnavailable",
            &["--enable-gateway-api", "HTTPRoute"],
        ),
    })
}

/// The condition says one of these.
fn judge_condition(bucket: Object<'_>, allowed: &[Said], judgement: &mut Judgement) {
    let generation = bucket.generation();
    let found = bucket.condition(CONDITION);
    let fits = found.is_some_and(|condition| allowed.iter().any(|said| said.fits(condition, generation)));
    let shown: Vec<String> = allowed.iter().map(Said::show).collect();
    judgement.check(
        "exposure.condition",
        bucket,
        fits,
        format!("{} at generation {generation}", shown.join(", or ")),
        found.unwrap_or(&Value::Null),
    );
}

/// The status block names the selected kind and its child, if it names anything. Lenient: whether a block without a
/// child names one is left open.
fn judge_block_type(bucket: Object<'_>, kind: Kind, judgement: &mut Judgement) {
    let block = at(bucket.status(), "/websiteExposure");
    let name = child_name(bucket);
    // Lenient: a row that keeps the block may keep the one of the kind that was selected before, without a name.
    let kept = text(block, "/name").is_none()
        && bucket
            .condition(CONDITION)
            .is_some_and(|condition| text(condition, "/reason") == Some("ReconcileFailed"));
    let fits = kept
        || text(block, "/type").is_none_or(|type_| type_ == kind.name())
            && text(block, "/name").is_none_or(|found| found == name);
    judgement.check(
        "exposure.block",
        bucket,
        fits,
        format!("type {}, name {name}", kind.name()),
        block,
    );
}

/// Rows of refusal: the condition names one of them; the child is kept or removed.
fn judge_refused(
    world: &World<'_>,
    flags: &Flags,
    bucket: Object<'_>,
    kind: Kind,
    rows: &[Refusal],
    judgement: &mut Judgement,
) {
    let said: Vec<Said> = rows.iter().flat_map(|row| row.said.clone()).collect();
    judge_condition(bucket, &said, judgement);
    judge_block_type(bucket, kind, judgement);
    if rows.iter().all(|row| row.fate == Fate::Removed) {
        judge_removed(world, flags, bucket, kind, judgement);
    }
}

/// The child that a bucket wants, or the rows of refusal that hold.
fn resolve<'a>(
    world: &World<'a>,
    flags: &Flags,
    bucket: Object<'a>,
    kind: Kind,
) -> Result<Wanted<'a>, NotWanted> {
    let mut rows = Vec::new();
    rows.extend(website_off(bucket));
    rows.extend(bad_hostnames(bucket));
    rows.extend(bad_names(bucket, kind));
    rows.extend(two_classes(bucket));
    rows.extend(bad_parents(bucket));
    rows.extend(bad_metadata(bucket, kind));
    rows.extend(bad_backend(bucket, kind));
    rows.extend(bad_filters(world, flags, bucket, kind));
    rows.extend(lost_login(world, flags, bucket));
    if child_name(bucket).len() > 253 {
        rows.push(Refusal::kept(Said::failed(&["name", "253"])));
    }
    let alias = recorded_alias(bucket);
    if alias.is_none() {
        rows.push(Refusal::kept(Said::new("False", "WaitingForAlias", &[])));
    }
    let (namespace, name) = cluster_of(bucket);
    if !flags.watches(namespace) {
        return Err(NotWanted::Skipped(
            "exposure: the cluster's namespace is not watched",
        ));
    }
    if let Some(row) = grant_denied(world, bucket).map_err(NotWanted::Skipped)? {
        rows.push(row);
    }
    let cluster = match usable_cluster(world, namespace, name) {
        Some(cluster) => cluster,
        None => {
            rows.push(cluster_away(world, flags, bucket, kind));
            return Err(NotWanted::Refused(rows));
        }
    };
    let site = Site::of(cluster)?;
    rows.extend(site.web_off());
    rows.extend(cross_namespace(bucket, kind, cluster));
    rows.extend(no_service(world, flags, bucket, &site));
    rows.extend(no_login(bucket, &site));
    let Some(alias) = alias else {
        return Err(NotWanted::Refused(rows));
    };
    let is_allowed = |host: &String| rules::is_host_allowed(world, flags, bucket, host);
    let hosts = site.hosts(bucket, kind, alias);
    if let Ok((hostnames, _)) = &hosts
        && rows.is_empty()
    {
        let redirected = sites::list_redirect_hostnames(bucket);
        let is_guarded = !hostnames.iter().chain(&redirected).all(is_allowed);
        let causes = [
            is_guarded.then_some("hostnames.routewright.dev/"),
            sites::find_bad_field(bucket, kind, hostnames),
        ];
        rows.extend(
            causes
                .into_iter()
                .flatten()
                .map(|words| Refusal::kept(Said::failed(&[words]))),
        );
    }
    match hosts {
        Ok((hostnames, rewrite)) if rows.is_empty() => Ok(Wanted {
            kind,
            bucket,
            name: child_name(bucket),
            hostnames,
            rewrite,
            backend: backend(world, bucket, kind, &site),
            settings: at(bucket.spec(), kind.settings()),
        }),
        Ok(_) => Err(NotWanted::Refused(rows)),
        Err(row) => {
            rows.push(row);
            Err(NotWanted::Refused(rows))
        }
    }
}

/// An ExtensionRef lacks consent under a limit, or a private site has lost the whole field.
fn bad_filters(world: &World<'_>, flags: &Flags, bucket: Object<'_>, kind: Kind) -> Option<Refusal> {
    let is_private = find_standing(world, flags, bucket, kind)
        .is_some_and(|child| child.annotation("routewright.dev/fenced-by").is_some())
        || bucket.annotation("routewright.dev/private-website").is_some();
    let is_lost = is_private
        && kind == Kind::HttpRoute
        && at(bucket.spec(), "/websiteExposure/gateway/filters").is_null();
    let is_refused = flags.require_hostname_labels && switches::wants_protection(bucket);
    (is_lost || is_refused).then(|| Refusal::kept(Said::failed(&["gateway.filters"])))
}

/// A site behind a login has lost the field `private`, or the name or the port of the login.
fn lost_login(world: &World<'_>, flags: &Flags, bucket: Object<'_>) -> Option<Refusal> {
    let mut standing = Kind::ALL
        .into_iter()
        .filter_map(|kind| find_standing(world, flags, bucket, kind));
    let is_lost = match at(bucket.spec(), "/websiteExposure/private").as_bool() {
        Some(private) => private && at(bucket.spec(), "/websiteExposure/backendRef/port").is_null(),
        None => {
            backends::wants_login(bucket) || standing.any(|child| child.annotation(backends::LOGIN).is_some())
        }
    };
    is_lost.then(|| Refusal::kept(Said::failed(&["private: false"])))
}

/// A private site names Garage's web port, or the cluster's Service.
fn no_login(bucket: Object<'_>, site: &Site<'_>) -> Option<Refusal> {
    let reference = at(bucket.spec(), "/websiteExposure/backendRef");
    let is_garage = reference["port"] == site.port
        || ((reference["name"] == site.service() || reference["name"] == site.cluster.name())
            && text(reference, "/namespace").unwrap_or(bucket.namespace()) == site.cluster.namespace());
    (backends::wants_login(bucket) && is_garage).then(|| Refusal::kept(Said::failed(&["straight to Garage"])))
}

/// Row "website.enabled not true".
fn website_off(bucket: Object<'_>) -> Option<Refusal> {
    let on = at(bucket.spec(), "/website/enabled") == &Value::Bool(true);
    (!on).then(|| Refusal::removed(Said::failed(&["website.enabled"])))
}

/// A reference to another object must be a valid name.
fn bad_names(bucket: Object<'_>, kind: Kind) -> Vec<Refusal> {
    let settings = at(bucket.spec(), kind.settings());
    let is_name = |text: &str| {
        let inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.';
        !text.is_empty() && text.len() <= 253 && text.chars().all(inner)
    };
    let wrong = |field: &&str| text(settings, &format!("/{field}")).is_some_and(|found| !is_name(found));
    let fields = ["tlsSecretName", "ingressClassName"];
    let wrong = fields.into_iter().filter(wrong);
    wrong.map(|field| Refusal::kept(Said::failed(&[field]))).collect()
}

/// Keys and label values that the API server would refuse on the child.
fn bad_metadata(bucket: Object<'_>, kind: Kind) -> Option<Refusal> {
    let is_name = |text: &str| {
        let is_edge = |c: char| c.is_ascii_alphanumeric();
        text.len() <= 63
            && text.starts_with(is_edge)
            && text.ends_with(is_edge)
            && text.chars().all(|c| is_edge(c) || "-_.".contains(c))
    };
    let is_key = |key: &String| match key.split_once('/') {
        Some((prefix, name)) => hosts::is_dns_name(prefix) && is_name(name),
        None => is_name(key),
    };
    let settings = at(bucket.spec(), kind.settings());
    let (labels, annotations) = (text_map(settings, "/labels"), text_map(settings, "/annotations"));
    let is_good = labels.keys().chain(annotations.keys()).all(is_key)
        && labels.values().all(|value| value.is_empty() || is_name(value));
    (!is_good).then(|| Refusal::kept(Said::failed(&["labels", "annotations"])))
}

/// Gateway API refuses a parent that is named twice, unless each entry names another part of it.
fn bad_parents(bucket: Object<'_>) -> Option<Refusal> {
    let parents = list(bucket.spec(), "/websiteExposure/gateway/parentRefs");
    let defaults = [
        ("/group", GATEWAY),
        ("/kind", "Gateway"),
        ("/namespace", bucket.namespace()),
        ("/name", ""),
    ];
    let identity = |parent| defaults.map(|(field, default)| at(parent, field).as_str().unwrap_or(default));
    let part = |parent| (text(parent, "/sectionName"), at(parent, "/port").as_i64());
    let clash = |a, b| {
        identity(a) == identity(b) && (part(a) == part(b) || [part(a), part(b)].contains(&(None, None)))
    };
    let is_bad = (0..parents.len()).any(|n| parents[..n].iter().any(|before| clash(before, &parents[n])));
    is_bad.then(|| Refusal::kept(Said::failed(&["parentRefs"])))
}

/// The annotation and the field name different classes.
fn two_classes(bucket: Object<'_>) -> Option<Refusal> {
    let settings = at(bucket.spec(), Kind::Ingress.settings());
    let differ =
        text(settings, "/ingressClassName")? != text(settings, "/annotations/kubernetes.io~1ingress.class")?;
    differ.then(|| Refusal::kept(Said::failed(&["ingressClassName"])))
}

/// Row "bad hostname": lower-case DNS names, no wildcard, no IP address, no duplicates.
fn bad_hostnames(bucket: Object<'_>) -> Option<Refusal> {
    let hosts = texts(bucket.spec(), "/websiteExposure/hostnames");
    let mut seen = std::collections::BTreeSet::new();
    let good = hosts
        .iter()
        .all(|host| hosts::is_dns_name(host) && seen.insert(host.to_ascii_lowercase()));
    (!good).then(|| Refusal::kept(Said::failed(&["hostnames"])))
}

/// Row "bad backendRef": an Ingress takes only a core Service of the bucket's namespace.
fn bad_backend(bucket: Object<'_>, kind: Kind) -> Option<Refusal> {
    let reference = at(bucket.spec(), "/websiteExposure/backendRef");
    let is_service = text(reference, "/group").is_none()
        && text(reference, "/kind").is_none_or(|kind| kind == "Service")
        && text(reference, "/namespace").is_none_or(|namespace| namespace == bucket.namespace());
    let bad = kind == Kind::Ingress && reference.is_object() && !is_service;
    bad.then(|| Refusal::kept(Said::failed(&["backendRef"])))
}

/// Row "cross-namespace Ingress", with `backendRef` or without: the policy of admission asks for no `backendRef` either.
fn cross_namespace(bucket: Object<'_>, kind: Kind, cluster: Object<'_>) -> Option<Refusal> {
    let abroad = kind == Kind::Ingress && cluster.namespace() != bucket.namespace();
    abroad.then(|| Refusal::kept(Said::failed(&["namespace"])))
}

/// A connect-only cluster needs backendRef, unless the Service of its Admin API has the web port and no child leads elsewhere.
fn no_service(world: &World<'_>, flags: &Flags, bucket: Object<'_>, site: &Site<'_>) -> Option<Refusal> {
    let own = !at(bucket.spec(), "/websiteExposure/backendRef").is_object();
    let default = backend(world, bucket, Kind::HttpRoute, site);
    let standing = Kind::ALL
        .into_iter()
        .filter_map(|kind| find_standing(world, flags, bucket, kind));
    let is_usable = !backends::is_dead(world, bucket, &default)
        && (standing.filter_map(backends::read_live)).all(|live| {
            live.name == default.name && (live.port == default.port || live.port == Port::Name("web"))
        });
    (own && site.connect_only && !is_usable).then(|| Refusal::kept(Said::failed(&["backendRef"])))
}

/// The alias that status records; reservations do not count.
fn recorded_alias<'a>(bucket: Object<'a>) -> Option<&'a str> {
    let reserved = |alias: &&str| alias.starts_with("garage-rsv-") || alias.starts_with("cosi-rsv-");
    text(bucket.status(), "/globalAlias").filter(|alias| !reserved(alias))
}

/// Namespace and name of the cluster of a bucket.
pub(crate) fn cluster_of<'a>(bucket: Object<'a>) -> (&'a str, &'a str) {
    let namespace = text(bucket.spec(), "/clusterRef/namespace").unwrap_or(bucket.namespace());
    let name = text(bucket.spec(), "/clusterRef/name").unwrap_or_default();
    (namespace, name)
}

/// A cluster that is there, Running and not being deleted.
pub(crate) fn usable_cluster<'a>(world: &World<'a>, namespace: &str, name: &str) -> Option<Object<'a>> {
    let served = world.is_served(GARAGE, "GarageCluster");
    let cluster = world.get(GARAGE, "GarageCluster", namespace, name)?;
    let running = text(cluster.status(), "/phase") == Some("Running");
    (served && running && !cluster.is_deleting()).then_some(cluster)
}

/// Row "cluster missing, not Running, deleting, not served": what stands is kept. The website is exposed only while its live child
/// serves. Lenient: whether it was exposed before is not known.
fn cluster_away(world: &World<'_>, flags: &Flags, bucket: Object<'_>, kind: Kind) -> Refusal {
    let (namespace, name) = cluster_of(bucket);
    let serves = find_standing(world, flags, bucket, kind).is_some_and(|child| {
        backends::read_live(child).is_some_and(|live| !backends::is_dead(world, bucket, &live))
            && (kind == Kind::Ingress || children::readiness(child) != Readiness::NotReady)
    });
    let child = format!("{} {}/{}", kind.name(), bucket.namespace(), child_name(bucket));
    let stale = |said: Said| Said { stale: true, ..said };
    let cluster = format!("{namespace}/{name}");
    let mut said = vec![
        Said::failed(&[&cluster]),
        stale(Said::new("False", "NotReady", &[])),
    ];
    said.extend(serves.then(|| stale(Said::new("True", "Exposed", &[&child]))));
    Refusal {
        said,
        fate: Fate::Kept,
    }
}

/// Row "grant denied".
fn grant_denied(world: &World<'_>, bucket: Object<'_>) -> Result<Option<Refusal>, &'static str> {
    let granted = is_granted(world, bucket)?;
    let row = || Refusal::kept(Said::failed(&["GarageReferenceGrant"]));
    Ok((!granted).then(row))
}

/// Whether a bucket may use its cluster: the same namespace, or a GarageReferenceGrant there.
pub(crate) fn is_granted(world: &World<'_>, bucket: Object<'_>) -> Result<bool, &'static str> {
    let (namespace, name) = cluster_of(bucket);
    if namespace == bucket.namespace() {
        return Ok(true);
    }
    if !world.is_served(GARAGE, "GarageReferenceGrant") {
        return Err("exposure: GarageReferenceGrant is not served");
    }
    let labels = world.namespace_labels(bucket.namespace());
    let mut granted = false;
    for grant in world.all(GARAGE, "GarageReferenceGrant") {
        if grant.namespace() != namespace {
            continue;
        }
        let to = list(grant.spec(), "/to");
        let covers = |to: &Value| {
            text(to, "/kind") == Some("GarageCluster") && text(to, "/name").is_none_or(|to| to == name)
        };
        if !to.is_empty() && !to.iter().any(covers) {
            continue;
        }
        for from in list(grant.spec(), "/from") {
            let named = text(from, "/namespace");
            let selector = at(from, "/namespaceSelector");
            granted |= text(from, "/kind") == Some("GarageBucket")
                && match (named, selector.is_object()) {
                    (Some(named), false) => named == bucket.namespace(),
                    (None, true) => {
                        selects(selector, &labels).ok_or("exposure: unknown selector operator")?
                    }
                    // Both or neither: matches nothing.
                    _ => false,
                };
        }
    }
    Ok(granted)
}

/// The root domain of a bucket's cluster, if Garage can match it.
pub(super) fn find_root(world: &World<'_>, bucket: Object<'_>) -> Option<String> {
    let (namespace, name) = cluster_of(bucket);
    let root = Site::of(usable_cluster(world, namespace, name)?).ok()?.root()?;
    hosts::is_root_domain(&root).then_some(root)
}

/// The web API of a cluster.
struct Site<'a> {
    cluster: Object<'a>,
    connect_only: bool,
    unified: bool,
    enabled: bool,
    port: i64,
}

impl<'a> Site<'a> {
    fn of(cluster: Object<'a>) -> Result<Self, NotWanted> {
        let has = |field: &str| at(cluster.spec(), field).is_object();
        Ok(Self {
            cluster,
            connect_only: !has("/storage") && !has("/gateway"),
            unified: has("/storage") && has("/gateway"),
            enabled: at(cluster.spec(), "/webApi/enabled") != &Value::Bool(false),
            port: web_port(cluster.spec())?,
        })
    }

    fn service(&self) -> String {
        if self.connect_only {
            return backends::find_admin_service(self.cluster)
                .unwrap_or_default()
                .to_owned();
        }
        [self.cluster.name(), if self.unified { "-gateway" } else { "" }].concat()
    }

    /// Row "webApi.enabled false".
    fn web_off(&self) -> Option<Refusal> {
        (!self.enabled).then(|| Refusal::removed(Said::failed(&["webApi.enabled"])))
    }

    /// The root domain as Garage has it; a connect-only cluster has no default.
    fn root(&self) -> Option<String> {
        let spec = self.cluster.spec();
        let default = || format!(".{}.{}.svc", self.cluster.name(), self.cluster.namespace());
        match at(spec, "/webApi/rootDomain").as_str() {
            Some(root) => Some(root.to_owned()),
            None => (!self.connect_only).then(default),
        }
    }

    /// The hostnames, and the host to rewrite to, if one needs it.
    fn hosts(
        &self,
        bucket: Object<'_>,
        kind: Kind,
        alias: &str,
    ) -> Result<(Vec<String>, Option<String>), Refusal> {
        let explicit = texts(bucket.spec(), "/websiteExposure/hostnames");
        let Some(root) = self.root() else {
            // Without a root domain only a bare alias without a dot is known to resolve.
            let bare =
                !explicit.is_empty() && explicit.iter().all(|host| host == alias && !host.contains('.'));
            return match bare {
                true => Ok((explicit, None)),
                false => Err(Refusal::kept(Said::failed(&["webApi.rootDomain"]))),
            };
        };
        if !hosts::is_root_domain(&root) {
            return Err(Refusal::kept(Said::failed(&["webApi.rootDomain"])));
        }
        let canonical = hosts::canonical(alias, &root);
        if !hosts::is_dns_name(&canonical) {
            // Lenient: alias or root domain, whichever is named.
            return Err(Refusal::kept(Said::failed(&["rootDomain", "lias", "hostname"])));
        }
        let hostnames = match explicit.is_empty() {
            true => vec![canonical.clone()],
            false => explicit,
        };
        let resolves = |host: &String| hosts::garage_alias(host, &root) == alias;
        match (kind, hostnames.iter().all(resolves)) {
            (_, true) => Ok((hostnames, None)),
            (Kind::HttpRoute, false) => Ok((hostnames, Some(canonical))),
            // I3: an Ingress rewrites nothing.
            (Kind::Ingress, false) => Err(Refusal::kept(Said::failed(&["hostnames"]))),
        }
    }
}

/// The port of bindAddress, else bindPort, else 3902.
fn web_port(spec: &Value) -> Result<i64, NotWanted> {
    let bind_port = at(spec, "/webApi/bindPort").as_i64().filter(|port| *port > 0);
    match text(spec, "/webApi/bindAddress") {
        None => Ok(bind_port.unwrap_or(3902)),
        Some(address) => {
            let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
            let port = port.filter(|port| (1..=65535).contains(port));
            // Lenient: what an address without a port means is left open.
            port.ok_or(NotWanted::Skipped("exposure: webApi.bindAddress without a port"))
        }
    }
}

/// The cluster's own Service, or backendRef.
fn backend(world: &World<'_>, bucket: Object<'_>, kind: Kind, site: &Site<'_>) -> Backend {
    let reference = at(bucket.spec(), "/websiteExposure/backendRef");
    let default_port = match kind {
        Kind::Ingress if !site.connect_only => Port::Name("web"),
        _ => Port::Number(site.port),
    };
    if !reference.is_object() {
        return Backend {
            group: String::new(),
            kind: "Service".to_owned(),
            namespace: site.cluster.namespace().to_owned(),
            name: site.service(),
            port: default_port,
        };
    }
    let field = |pointer: &str, default: &str| text(reference, pointer).unwrap_or(default).to_owned();
    Backend {
        group: field("/group", ""),
        kind: field("/kind", "Service"),
        namespace: field("/namespace", bucket.namespace()),
        name: field("/name", ""),
        port: at(reference, "/port").as_i64().map_or_else(
            || backends::choose_port(world, bucket, kind, site.port),
            Port::Number,
        ),
    }
}

/// Rows "ok", "foreign object", "own child terminating", "route parents not ready".
fn judge_wanted(world: &World<'_>, flags: &Flags, wanted: &Wanted<'_>, judgement: &mut Judgement) {
    let (bucket, kind) = (wanted.bucket, wanted.kind);
    let shown = format!("{} {}/{}", kind.name(), bucket.namespace(), wanted.name);
    let Some(child) = world.get(kind.group(), kind.name(), bucket.namespace(), &wanted.name) else {
        return judgement.check("exposure.child", bucket, false, shown, "nothing");
    };
    if !is_controlled(child, bucket) {
        return judge_foreign(wanted, child, &shown, judgement);
    }
    if child.is_deleting() {
        let said = Said::new("False", "NotReady", &[]);
        judge_condition(bucket, &[said], judgement);
        return judge_block_type(bucket, kind, judgement);
    }
    children::judge_child(flags, wanted, child, judgement);
    let exposed = Said::new("True", "Exposed", &[&shown]);
    let not_ready = Said::new("False", "NotReady", &[]);
    let allowed = match kind {
        Kind::Ingress => vec![exposed],
        Kind::HttpRoute => {
            let redirects = sites::judge_routes(world, bucket, Some(&wanted.hostnames), judgement);
            let states: Vec<_> = redirects
                .into_iter()
                .chain([child])
                .map(children::readiness)
                .collect();
            match (
                states.contains(&Readiness::NotReady),
                states.contains(&Readiness::Either),
            ) {
                (true, _) => vec![not_ready],
                (false, true) => vec![exposed, not_ready],
                (false, false) => vec![exposed],
            }
        }
    };
    if backends::is_dead(world, bucket, &wanted.backend) {
        judge_condition(
            bucket,
            &[Said::new("False", "NotReady", &["the backend Service"])],
            judgement,
        );
    } else {
        judge_condition(bucket, &allowed, judgement);
    }
    judge_block(wanted, child, judgement);
    // With a list of namespaces the operator may not read IngressClasses.
    if kind == Kind::Ingress && flags.namespaces.is_none() {
        judge_class(world, bucket, child, judgement);
    }
}

/// The condition warns exactly if the live Ingress has no class that a controller could serve.
fn judge_class(world: &World<'_>, bucket: Object<'_>, child: Object<'_>, judgement: &mut Judgement) {
    let has_class = has_class(world, child) || is_proven(bucket, child);
    let message = bucket
        .condition(CONDITION)
        .and_then(|found| text(found, "/message"))
        .unwrap_or_default();
    let expected = if has_class {
        "no warning about the class"
    } else {
        "a warning about the class"
    };
    judgement.check(
        "exposure.class",
        bucket,
        message.contains("IngressClass") != has_class,
        expected,
        message,
    );
}

/// Row "foreign object": refused, named, and untouched. An object that is handed over by annotation is taken.
fn judge_foreign(wanted: &Wanted<'_>, child: Object<'_>, shown: &str, judgement: &mut Judgement) {
    let bucket = wanted.bucket;
    let handed = child.annotation("routewright.dev/adopt") == Some(bucket.uid());
    if handed && child.controller().is_none() && !child.is_deleting() {
        return judgement.check(
            "exposure.adopt",
            bucket,
            false,
            format!("{shown} taken over"),
            "ownerless",
        );
    }
    judge_condition(bucket, &[Said::failed(&[&wanted.name])], judgement);
    judge_block_type(bucket, wanted.kind, judgement);
}

/// The status block of a child that stands: type, name, hostnames, and addresses or parents.
fn judge_block(wanted: &Wanted<'_>, child: Object<'_>, judgement: &mut Judgement) {
    let block = at(wanted.bucket.status(), "/websiteExposure");
    let mut expected = vec![
        ("type", Value::from(wanted.kind.name())),
        ("name", Value::from(wanted.name.clone())),
        ("hostnames", Value::from(wanted.hostnames.clone())),
        (
            "url",
            Value::from(sites::expect_url(wanted.bucket, &wanted.hostnames)),
        ),
        (
            "redirectHostnames",
            Value::from(sites::list_redirect_hostnames(wanted.bucket)),
        ),
    ];
    match wanted.kind {
        Kind::Ingress => expected.push(("addresses", Value::from(children::addresses(child)))),
        Kind::HttpRoute => expected.push(("parents", children::parents(child))),
    }
    for (field, expected) in expected {
        let found = block.get(field).unwrap_or(&Value::Null);
        let is_empty = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
        let fits = (is_empty(found) && is_empty(&expected)) || fits_block(found, &expected);
        judgement.check(
            "exposure.block",
            wanted.bucket,
            fits,
            format!("{field}: {expected}"),
            found,
        );
    }
}

/// Whether every expected field has its value; lists have equal length. Messages of parents are not compared.
fn fits_block(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (Value::Array(found), Value::Array(expected)) => {
            found.len() == expected.len()
                && found
                    .iter()
                    .zip(expected)
                    .all(|(found, expected)| fits_block(found, expected))
        }
        (Value::Object(_), Value::Object(expected)) => {
            expected.iter().all(|(key, value)| match (value, found.get(key)) {
                // A flag that no entry tells may be left out.
                (Value::Bool(false), None) => true,
                // Lenient: the reading is open.
                (Value::Null, _) => true,
                (value, found) => found.is_some_and(|found| fits_block(found, value)),
            })
        }
        _ => found == expected,
    }
}

/// For messages: the kinds.
pub(crate) fn kinds() -> String {
    either(Kind::ALL.map(Kind::name))
}
