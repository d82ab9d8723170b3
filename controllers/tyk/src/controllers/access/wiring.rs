//! Registers both controllers, and connects their triggers. No decision lives here.

use std::{collections::BTreeSet, time::Duration};

use reconcile_kit::{
    ApiKind, Context, Controller, Operator,
    cache::{Listener, Origin},
    operator::ControllerBuilder,
};
use routewright_crds::{SecurityPolicy, TykSession};

use super::{
    board::{PolicyBoard, list_followed},
    cached::{CachedPolicy, CachedSession},
    losses::watch_losses,
    places::AccessPlaces,
    policy::{self, SecurityPolicyController},
    policy_effects::{PolicyEffects, ResultListener},
    session::{self, SessionController},
    session_effects::SessionEffects,
};
use crate::{
    access::{
        admission::Admitted,
        record::name_marker,
        session::{KeySource, list_policies},
    },
    index::{Index, cached::WatchedSecret, watches::REQUIRED},
    objects::Key,
};

/// The flag that enables SecurityPolicies.
pub const POLICIES_FEATURE: &str = "enable-tyk-policies";
/// The flag that enables TykSessions.
pub const SESSIONS_FEATURE: &str = "enable-tyk-sessions";

/// The time between two checks of one key, as that of an API.
const DRIFT_CHECK: Duration = Duration::from_secs(300);

/// Enqueues routes.
type RouteListener = Box<dyn Fn(&[Key]) + Send + Sync>;

/// Returns a listener that enqueues the keys of a policy.
fn follow_with_keys(context: &Context) -> ResultListener {
    let queue = context.queue::<SessionController>();
    let sessions = context.cache::<CachedSession>();
    Box::new(move |policy| {
        queue.push_matching(&sessions.store(), |session| {
            list_policies(session).contains(policy)
        })
    })
}

/// Returns a listener that enqueues the routes of a policy that take tokens.
fn follow_with_routes(board: &PolicyBoard, enqueue: RouteListener) -> ResultListener {
    let postings = board.postings.subscribe();
    Box::new(move |policy| {
        let routes: Vec<Key> = {
            let postings = postings.borrow();
            let apis = postings.get(policy).into_iter().flat_map(|posting| &posting.apis);
            let of_tokens = apis.filter(|api| matches!(api.admission, Admitted::Tokens(_)));
            of_tokens.map(|api| api.route.clone()).collect()
        };
        enqueue(&routes);
    })
}

/// Enqueues the policies of changed routes. A changed class can change the connection of any route.
fn follow_routes(context: &Context, places: &AccessPlaces) {
    let queue = context.queue::<SecurityPolicyController>();
    let policies = context.cache::<CachedPolicy>();
    let controller = places.controller.clone();
    places.index.listen(Box::new(move |changes| {
        let namespaces: BTreeSet<&String> = changes.routes.iter().map(|route| &route.namespace).collect();
        let names_changed = |policy: &CachedPolicy| {
            policy
                .metadata
                .namespace
                .as_ref()
                .is_some_and(|own| namespaces.contains(own))
                && list_followed(policy, &controller)
                    .iter()
                    .any(|route| changes.routes.contains(route))
        };
        if !(changes.routes.is_empty() && changes.classes.is_empty()) {
            queue.push_matching(&policies.store(), |policy| {
                !changes.classes.is_empty() || names_changed(policy)
            });
        }
    }));
}

/// Adds what both controllers have. An edit of a status starts no reconcile, so two installations that both claim an object do not
/// answer each other without end.
fn describe<C: Controller>(
    builder: ControllerBuilder<C>,
    index: &Index,
    feature: &'static str,
) -> ControllerBuilder<C> {
    let index = index.clone();
    builder
        .enabled_by(feature, true)
        .requires(&REQUIRED)
        .requires(&[ApiKind::of::<SecurityPolicy>()])
        .predicate(|_, _| false)
        .resync(DRIFT_CHECK)
        .waits_for(move || {
            let index = index.clone();
            async move {
                index.ready().await;
                index.catch_up().await;
            }
        })
}

fn is_source(secret: &WatchedSecret, session: &CachedSession) -> bool {
    Key::of(secret) == KeySource::of(session).secret
}

/// Registers the controllers.
pub(in crate::controllers) struct AccessWiring<'a> {
    pub places: &'a AccessPlaces,
    pub board: &'a PolicyBoard,
    pub has_sessions: bool,
}

impl AccessWiring<'_> {
    /// `on_policy` learns of every change of a SecurityPolicy, and `on_routes` of the routes whose policy has another result.
    pub(in crate::controllers) fn register(
        &self,
        operator: Operator,
        on_policy: Listener<CachedPolicy>,
        on_routes: impl Fn(&[Key]) + Send + Sync + 'static,
    ) -> Operator {
        let mut on_result = vec![follow_with_routes(self.board, Box::new(on_routes))];
        on_result.extend(self.has_sessions.then(|| follow_with_keys(&operator.context())));
        let effects = PolicyEffects::new(self.places.clone(), self.board.clone(), on_result);
        follow_routes(&operator.context(), self.places);
        let operator = operator.presence(Origin::Crd, &[ApiKind::of::<SecurityPolicy>()]);
        let operator = self.register_policies(operator, on_policy, effects);
        match self.has_sessions {
            true => self.register_sessions(operator),
            false => operator,
        }
    }

    fn register_policies(
        &self,
        operator: Operator,
        on_policy: Listener<CachedPolicy>,
        effects: PolicyEffects,
    ) -> Operator {
        let builder = operator.controller(SecurityPolicyController {
            index: self.places.index.clone(),
            controller: self.places.controller.clone(),
        });
        describe(builder, &self.places.index, POLICIES_FEATURE)
            .listens(&self.board.policies, on_policy)
            .effects(effects)
            .status(policy::CONTRACT)
    }

    fn describe_sessions(
        &self,
        operator: Operator,
        effects: &SessionEffects,
    ) -> ControllerBuilder<SessionController> {
        let queue = operator.context().queue::<SessionController>();
        let losses = watch_losses(effects.ledger.clone(), self.places.clone(), queue);
        let kinds = [ApiKind::of::<TykSession>()];
        let controller = SessionController {
            board: self.board.clone(),
            finalizer: name_marker(&self.places.controller).into_owned(),
        };
        let builder = operator
            .presence(Origin::Crd, &kinds)
            .task(losses)
            .controller(controller);
        describe(builder, &self.places.index, SESSIONS_FEATURE).requires(&kinds)
    }

    fn register_sessions(&self, operator: Operator) -> Operator {
        let effects = SessionEffects::new(&operator.context(), self.places.clone());
        let builder = self.describe_sessions(operator, &effects);
        let on_secret = builder.enqueue_affected(|_: &WatchedSecret, _| false, is_source);
        builder
            .listens(&effects.secrets.metadata, on_secret)
            .effects(effects)
            .status(session::CONTRACT)
    }
}
