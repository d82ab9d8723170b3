//! Names in the status of a route the requests for which Tyk departs from Gateway API. Reads the finished plans.

use std::collections::{BTreeMap, BTreeSet};

use reconcile_kit::Condition;
use routewright_crds::authentication::AuthenticationFilterSpec;

use super::{api_memory::validates_unbounded_bodies, unreached_operations::find_unreached};
use crate::{
    access::authentication::{Authentication, find_exemption},
    model::{
        engine::facts::GatewayAnswer,
        precedence::decision_lists::Decisions,
        route::{definition::CHOSEN_ADDRESS, draft::Offer},
    },
    objects::{Key, KeyKind, route::Method},
    translate::needs::DefinitionNeeds,
    verdict::{
        ApiPlan, RouteVerdict,
        ranked::{CallType, Entrance, Leaf, Mirroring, RequestCheck, Role, Scopes, Selector, Transport},
    },
};

/// The type of the condition.
pub const LIMITED: &str = "routewright.dev/Limited";

/// The milliseconds after which Tyk ends a request with the settings that Routewright ships.
const GATEWAY_TIMEOUT: u32 = 3_600_000;

/// A way in which Tyk departs from Gateway API. The name begins its sentence in the condition's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Limit {
    SegmentPrefix,
    MethodFallThrough,
    TrailingSlash,
    RedirectUrl,
    OtherMethods,
    OptionsRequests,
    FormBodies,
    TokensInUrl,
    Streams,
    BoundedStreams,
    WebSockets,
    H2cOffers,
    GrpcCodecs,
    MirroredBodies,
    UpgradeCookie,
    LongTimeout,
    SeparateKeys,
    EncodedSlash,
    AmbiguousScopes,
    Versions,
    BlockedAs404,
    Batches,
    ClientCertificates,
    ClientAddress,
    FormsWithClaims,
    FormsWithRate,
    CredentialInQuery,
    CredentialInCookie,
    CacheOff,
    SharedCache,
    ValidatedBodies,
}

const VALIDATED_BODIES: &str = "Tyk needs up to 40 times the size of a body to validate it, so a large one can end a Pod (give \
    the document a requestSizeLimit, or the Gateway a small maxRequestBytes)";
const BOUNDED_STREAMS: &str = "the Gateway's maxRequestBytes makes Tyk read each gRPC call to its end first, so streams in both \
    directions hang, as does reflection, and all messages of a client's stream count as one upload (serve such calls on a Gateway \
    with maxRequestBytes: 0)";
const UNASKED_CERTIFICATES: &str =
    "Tyk asks no client for the definition's clientCertificates (disable all extensions)";
const CACHE_OFF: &str = "the definition's cache is off for a wildcard, without a hostname, and under a LimitFilter's rate, because \
    Tyk would give one client's answer to another (name each host in the route, and combine a rate with an AuthenticationFilter)";
const SHARED_CACHE: &str = "clients with one address and the same credentials, or none, share cached answers with their \
    Set-Cookie (cache only public operations, or let Tyk authenticate)";
const LOST_FORMS: &str = "form bodies that are chunked, above 10 MiB, or sent with GET or DELETE may be lost or get 500 (pass \
    the token there instead of its claims)";
const COUNTED_FORMS: &str = "with a rate for each address, form bodies that are chunked, above 10 MiB, or sent with GET or DELETE may \
    be lost or get 500 (count by Route there)";
const H2C_OFFERS: &str = "without TLS, a client's offer of h2c reaches a WebSocket backend, which may drop the body (use HTTPS, or a \
    definition without scopeCheck and versioning)";
const MIRRORED_BODIES: &str = "a mirrored rule reads each request whole and passes it through a script, so streams hang, and bodies above \
    1 MiB are not copied and may get 500 (give streams and uploads a rule without a mirror)";
const SORTED_QUERY: &str = "Tyk sorts and re-encodes the query when it removes the credential, and drops parameters with a \
    semicolon (set keepCredential)";
const WRONG_COOKIE: &str = "Tyk removes the first cookie whose name begins with that of the credential, which may be another one \
    (set keepCredential, or choose a name with which no other cookie begins)";

impl Limit {
    /// Says what happens to the requests for `path`, and what ends that.
    fn describe(self, path: &str, is_ranked: bool) -> String {
        let sentence = match self {
            Self::SegmentPrefix => &format!(
                "a path like {path}-x gets 404 instead of a shorter prefix (enable the extension precedence)"
            ),
            Self::MethodFallThrough => &format!(
                "other methods on {path} get 404 instead of a shorter prefix (enable the extension precedence)"
            ),
            Self::TrailingSlash if is_ranked => &format!(
                "{path}/ may arrive without its slash (give the rule one target, and the definition no urlRewrite, to confine \
                 that to methods outside OpenAPI)"
            ),
            Self::TrailingSlash => &describe_lost_slash(path),
            Self::RedirectUrl if is_ranked => {
                "a redirect drops or decodes parts of the URL (set spec.gateway.javascript)"
            }
            Self::RedirectUrl => {
                "a redirect drops or decodes parts of the URL (enable the extension redirect-path, and spec.gateway.javascript)"
            }
            Self::OtherMethods => {
                "methods outside OpenAPI, such as PROPFIND, may miss conditions and filters of this or another route, or get an \
                 error (give such clients a path of their own)"
            }
            Self::OptionsRequests => {
                "with CORS, Tyk answers every OPTIONS request itself (add a match for that method)"
            }
            Self::FormBodies => {
                "form bodies that are chunked, above 10 MiB, or sent with GET or DELETE may be lost or get 500 (for backends \
                 with filters set spec.gateway.hopPort, and else keep the conditions of all routes off these paths)"
            }
            Self::TokensInUrl => {
                "a rewrite, or conditions of this or another route, cut a URL at $secret_, $tyk_ or $kv{ (send the $ as %24)"
            }
            Self::Streams => "gRPC streams hang behind a changed hostname or beside HTTP/1.1 backends",
            Self::WebSockets => &format!(
                "on {path}, a WebSocket handshake gets 500, because the backend speaks HTTP/2 (send WebSockets to a port without \
                 that appProtocol)"
            ),
            Self::GrpcCodecs => {
                "every call reaches the backend as application/grpc, so codecs other than Protocol Buffers fail (set \
                 spec.gateway.rawHeaderNames, and use neither a definition nor an AuthenticationFilter)"
            }
            Self::MirroredBodies => MIRRORED_BODIES,
            Self::UpgradeCookie => {
                "a WebSocket handshake follows a session, but begins none (load a page of the rule first)"
            }
            Self::LongTimeout => &format!(
                "requests for {path} end at Tyk's own timeouts, one hour with Routewright's settings (raise proxy_default_timeout, \
                 and read_timeout and write_timeout of http_server_options)"
            ),
            Self::SeparateKeys => &format!(
                "the rules for {path} have several API ids, which keys need and limits count one by one (see \"API ids\" in the \
                 manual)"
            ),
            Self::EncodedSlash => {
                "paths with %2F or %25 get 404, because conditions would hide them from the check of scopes"
            }
            Self::AmbiguousScopes => {
                "requests that pass conditions get 404, because Tyk would check the wrong scopes (match a longer prefix than /)"
            }
            Self::Versions => "the definition's versioning is skipped behind conditions or CORS",
            Self::BlockedAs404 => &format!(
                "on {path}, an operation that the definition blocks gets 404, not 403 (match every method)"
            ),
            Self::Batches => "the definition's batchProcessing has no effect (disable all extensions)",
            Self::ClientCertificates => UNASKED_CERTIFICATES,
            Self::ValidatedBodies => VALIDATED_BODIES,
            Self::BoundedStreams => BOUNDED_STREAMS,
            Self::FormsWithRate => COUNTED_FORMS,
            Self::H2cOffers => H2C_OFFERS,
            Self::CacheOff => CACHE_OFF,
            Self::SharedCache => SHARED_CACHE,
            Self::ClientAddress => CHOSEN_ADDRESS,
            Self::FormsWithClaims => &format!("on {path}, {LOST_FORMS}"),
            Self::CredentialInQuery => &format!("on {path}, {SORTED_QUERY}"),
            Self::CredentialInCookie => &format!("on {path}, {WRONG_COOKIE}"),
        };
        format!("{self:?}: {sentence}")
    }
}

fn describe_lost_slash(path: &str) -> String {
    let folder = path.trim_end_matches('/');
    format!("{folder}/ arrives without its slash (enable the extension precedence)")
}

/// The Gateways on which a route's requests may pass a selector, each with whether such a selector reads forms.
pub(super) type Passing = BTreeMap<Key, bool>;

pub(super) fn find_passing(offers: &[Offer], decisions: &Decisions) -> Passing {
    let mut passing = Passing::new();
    for own in offers
        .iter()
        .filter(|offer| offer.claim.is_some())
        .map(|offer| &offer.contribution)
    {
        // The route's own selector, if the place needs one, is among its plans.
        for passage in decisions.list_passages(&own.place, !own.has_selector) {
            *passing.entry(own.claimant.gateway.clone()).or_default() |=
                passage.reads_forms || own.pattern.is_some();
        }
    }
    passing
}

/// Adds the condition to each accepted parent whose APIs meet a limit. `of_others` are its selectors that other routes write.
pub(super) fn declare(
    verdict: &mut RouteVerdict,
    of_others: &[ApiPlan],
    passing: &Passing,
    gateways: &BTreeMap<Key, GatewayAnswer>,
) {
    for parent in &mut verdict.parents {
        if parent
            .conditions
            .first()
            .is_none_or(|accepted| accepted.reason != "Accepted")
        {
            continue;
        }
        let plans: Vec<&ApiPlan> = verdict
            .apis
            .iter()
            .chain(of_others)
            .filter(|plan| plan.gateway == parent.gateway)
            .collect();
        let is_ranked = plans.iter().any(|plan| plan.ranked.is_some());
        let mut limits = find_limits(&plans, passing.get(&parent.gateway).copied());
        let is_bounded = gateways
            .get(&parent.gateway)
            .is_some_and(|one| one.facts.bounds_uploads);
        if is_bounded && plans.iter().copied().any(carries_calls) {
            limits.insert(Limit::BoundedStreams, "");
        }
        let mut sentences: Vec<String> = limits
            .iter()
            .map(|(limit, path)| limit.describe(path, is_ranked))
            .collect();
        if let Some(unreached) = find_unreached(&plans) {
            sentences.push(unreached.sentence);
            let new = unreached
                .notice
                .filter(|notice| !verdict.notices.contains(notice));
            verdict.notices = verdict.notices.iter().cloned().chain(new).collect();
        }
        if !sentences.is_empty() {
            parent.conditions.reserve_exact(1);
            parent
                .conditions
                .push(Condition::new(LIMITED, true, "TykLimit", sentences.join("; ")));
        }
    }
}

/// An HTTPRoute carries gRPC calls to a backend that speaks h2c.
fn carries_calls(plan: &ApiPlan) -> bool {
    let leaf = plan.ranked.as_ref().and_then(|ranked| ranked.role.as_leaf());
    leaf.is_some_and(|leaf| {
        leaf.grpc.is_some() || (leaf.transport == Transport::H2c && leaf.mirroring.is_none())
    })
}

/// Returns each limit with the first path that meets it.
fn find_limits<'a>(plans: &[&'a ApiPlan], passing: Option<bool>) -> BTreeMap<Limit, &'a str> {
    let (mut found, mut is_selected) = (BTreeMap::new(), passing.is_some());
    let mut add = |limits: &[(Limit, bool)], path: &'a str| {
        for (limit, _) in limits.iter().filter(|(_, is_met)| *is_met) {
            found.entry(*limit).or_insert(path);
        }
    };
    let (mut places, mut protocols) = (BTreeSet::new(), BTreeSet::new());
    let mut answers_options = BTreeMap::new();
    for plan in plans {
        match plan
            .ranked
            .as_ref()
            .map(|ranked| (&ranked.role, &ranked.entrance))
        {
            None => add(&judge_unranked(plan), &plan.path),
            Some((Role::Leaf(leaf), entrance)) => {
                let is_hop = matches!(entrance, Entrance::Hop(..));
                add(&judge_leaf(plan, leaf, is_hop), &plan.path);
                let filter = plan.base.as_ref().and_then(|base| base.filter.as_deref());
                let place = (
                    &plan.host,
                    &plan.path,
                    leaf.protocol,
                    filter.map(|one| &one.meta.key),
                );
                let is_second = plan.base.is_some() && !places.insert(place);
                add(&[(Limit::SeparateKeys, is_second)], &plan.path);
                protocols.extend(
                    (leaf.mirroring != Some(Mirroring::Sink))
                        .then_some((is_hop, leaf.transport == Transport::H2c)),
                );
                if (leaf.cors.is_some() || leaf.preflight.is_some())
                    && plan.operations.contains_key(&Method::Options)
                {
                    // A leaf for OPTIONS alone comes first, and has no CORS of Tyk's.
                    *answers_options.entry((&plan.host, &plan.path)).or_insert(true) &= leaf.cors.is_some();
                }
            }
            Some((Role::Selector(selector), _)) => {
                add(&judge_selector(selector), &plan.path);
                is_selected = true;
            }
            Some(_) => {}
        }
    }
    let of_all = [
        (
            Limit::OptionsRequests,
            answers_options.values().any(|answers| *answers),
        ),
        (Limit::TokensInUrl, is_selected),
        (Limit::FormBodies, passing == Some(true)),
        // A selector that tests the path refuses these methods.
        (Limit::OtherMethods, passing == Some(true)),
        (
            Limit::Streams,
            protocols.contains(&(true, true)) && !protocols.contains(&(false, true)),
        ),
    ];
    add(&of_all, "");
    for (limit, path) in judge_definition(plans, is_selected) {
        add(&[(limit, true)], path);
    }
    if plans.iter().any(|plan| plan.route.kind == KeyKind::GrpcRoute) {
        // A call is a POST without a form or a query.
        found.retain(|limit, _| {
            !matches!(
                limit,
                Limit::OtherMethods
                    | Limit::FormBodies
                    | Limit::FormsWithClaims
                    | Limit::FormsWithRate
                    | Limit::TokensInUrl
            )
        });
    }
    found
}

/// Whether methods outside OpenAPI reach a leaf, and miss what its operations do.
fn misses_operations(plan: &ApiPlan, is_scripted: bool) -> bool {
    let mut operations = plan.operations.values();
    let first = plan.operations.values().next();
    plan.operations.len() == Method::ALL.len()
        && operations.any(|one| {
            Some(one) != first || one.full_path.is_some() || (one.redirect.is_some() && !is_scripted)
        })
}

fn loses_slash(plan: &ApiPlan) -> bool {
    let is_stripped = plan
        .operations
        .values()
        .any(|one| one.redirect.is_none() && one.full_path.is_none());
    // With extensions, a leaf for `/` keeps its slash.
    let is_kept = plan.path == "/" && (plan.ranked.is_some() || plan.prefix.is_none());
    is_stripped && !is_kept && plan.prefix.as_deref() != Some("/")
}

fn judge_unranked(plan: &ApiPlan) -> [(Limit, bool); 6] {
    let operations = || plan.operations.values();
    [
        (Limit::SegmentPrefix, plan.path != "/"),
        (
            Limit::MethodFallThrough,
            plan.path != "/" && operations().len() < Method::ALL.len(),
        ),
        (Limit::TrailingSlash, loses_slash(plan)),
        (Limit::RedirectUrl, operations().any(|one| one.redirect.is_some())),
        (Limit::OtherMethods, misses_operations(plan, false)),
        (
            Limit::TokensInUrl,
            operations().any(|one| one.full_path.is_some()),
        ),
    ]
}

fn judge_leaf(plan: &ApiPlan, leaf: &Leaf, is_hop: bool) -> [(Limit, bool); 12] {
    let (operations, ways) = (|| plan.operations.values(), || leaf.ways.iter());
    let is_scripted = leaf.is_scripted_redirect();
    let is_rewritten = leaf.rejects_misses || ways().any(|way| way.target.is_some());
    let skips_checks = is_rewritten && ways().any(|way| way.method.is_none() && !way.checks.is_empty());
    let edits_in_hop = is_hop && operations().any(|one| !one.request_headers.is_empty());
    [
        (
            Limit::TrailingSlash,
            !leaf.keeps_path && !is_hop && loses_slash(plan),
        ),
        (
            Limit::RedirectUrl,
            !is_scripted && operations().any(|one| one.redirect.is_some()),
        ),
        (
            Limit::OtherMethods,
            skips_checks || edits_in_hop || misses_operations(plan, is_scripted),
        ),
        (Limit::FormBodies, leaf.needs_variables()),
        (
            Limit::GrpcCodecs,
            leaf.grpc
                .is_some_and(|type_| type_ == CallType::Fixed || plan.base.is_some()),
        ),
        (
            Limit::WebSockets,
            leaf.transport == Transport::H2c
                && leaf.grpc.is_none()
                && leaf.mirroring != Some(Mirroring::Sink),
        ),
        (
            Limit::FormsWithRate,
            plan.find_limits().is_some_and(|limits| limits.counts_addresses()),
        ),
        (
            Limit::H2cOffers,
            leaf.has_websockets
                && leaf.protocol != Some("https")
                && leaf.gating.as_ref().is_none_or(|one| !one.diverts_h2c),
        ),
        (Limit::MirroredBodies, leaf.mirroring.is_some()),
        (Limit::UpgradeCookie, leaf.sessions.is_some()),
        (Limit::LongTimeout, leaf.timeout > Some(GATEWAY_TIMEOUT)),
        (
            Limit::TokensInUrl,
            is_rewritten || operations().any(|one| one.full_path.is_some()),
        ),
    ]
}

fn judge_selector(selector: &Selector) -> [(Limit, bool); 2] {
    let branches = || selector.branches.iter();
    [
        (
            Limit::OtherMethods,
            branches().any(|one| one.method.is_none() && !one.checks.is_empty()),
        ),
        (
            Limit::FormBodies,
            branches()
                .flat_map(|one| &one.checks)
                .any(RequestCheck::needs_variables),
        ),
    ]
}

fn has_query(spec: &AuthenticationFilterSpec) -> bool {
    spec.jwt.iter().any(|jwt| jwt.query.is_some()) || spec.api_key.iter().any(|key| key.query.is_some())
}

fn has_cookie(spec: &AuthenticationFilterSpec) -> bool {
    spec.jwt.iter().any(|jwt| jwt.cookie.is_some()) || spec.api_key.iter().any(|key| key.cookie.is_some())
}

fn admits_strangers(plan: &ApiPlan) -> bool {
    let document = plan
        .base
        .as_ref()
        .map(|base| base.document.value())
        .unwrap_or_default();
    Authentication::of(&document) == Authentication::Open || find_exemption(&document).is_some()
}

/// Returns the limits of the attached definition, each with the first path that meets it.
fn judge_definition<'a>(plans: &[&'a ApiPlan], is_selected: bool) -> Vec<(Limit, &'a str)> {
    let Some(base) = plans.iter().find_map(|plan| plan.base.as_ref()) else {
        return Vec::new();
    };
    let needs = DefinitionNeeds::of(&base.document.value());
    let is_preflight = |plan: &&ApiPlan| {
        plan.ranked
            .as_ref()
            .is_some_and(|one| matches!(one.role, Role::Preflight(..)))
    };
    let skips_versions = needs.versioning.is_some() && (is_selected || plans.iter().any(is_preflight));
    let judge = |plan: &&'a ApiPlan| {
        let (is_ranked, path) = (plan.ranked.is_some(), plan.path.as_str());
        let filter = plan.base.as_ref().and_then(|own| own.filter.as_deref());
        let removed = filter
            .map(|one| &*one.spec)
            .filter(|spec| spec.keep_credential != Some(true));
        let limits = [
            (
                Limit::BlockedAs404,
                needs.blocks && plan.operations.len() < Method::ALL.len(),
            ),
            (Limit::EncodedSlash, is_selected && needs.scopes != Scopes::None),
            (
                Limit::AmbiguousScopes,
                is_selected && needs.scopes_at(path) == Scopes::Ambiguous,
            ),
            (Limit::Versions, skips_versions),
            (Limit::Batches, is_ranked && needs.has_batches),
            (
                Limit::ClientCertificates,
                is_ranked && needs.has_client_certificates,
            ),
            (Limit::ValidatedBodies, validates_unbounded_bodies(plan)),
            (Limit::CacheOff, needs.caches && !plan.caches()),
            (Limit::SharedCache, plan.caches() && admits_strangers(plan)),
            (
                Limit::ClientAddress,
                needs.has_address_lists && !plan.has_true_address(),
            ),
            (
                Limit::FormsWithClaims,
                plan.base.as_ref().is_some_and(|own| own.document.has_claims()),
            ),
            (Limit::TokensInUrl, plan.refuses_damaged_forms()),
            (Limit::CredentialInQuery, removed.is_some_and(has_query)),
            (Limit::CredentialInCookie, removed.is_some_and(has_cookie)),
        ];
        limits
            .into_iter()
            .filter_map(move |(limit, is_met)| is_met.then_some((limit, path)))
    };
    plans
        .iter()
        .filter(|plan| plan.base.is_some())
        .flat_map(judge)
        .collect()
}
