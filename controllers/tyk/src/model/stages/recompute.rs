//! Applies inputs to the model and reruns the stages that they invalidate. The rules of Gateway API live in the stages.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{acceptance, bypass_report, declared_limits, loads::Loads, planning};
use crate::{
    Settings,
    model::{
        common::maps::{regroup, set_entry},
        engine::{
            facts::{Answers, GatewayFacts},
            graph::{Cell, CellKind, Graph, TargetKind},
            store::Store,
            view::View,
        },
        gateway::{class, conditions, listener_sets, shared_hosts},
        precedence::{claims::Claims, decision_lists::Decisions},
        ranked::selectors,
        route::{backend_tls, definition, draft::Draft},
    },
    objects::{Event, Key},
    verdict::{Changes, GatewayVerdict},
};

/// An input of the model.
#[derive(Debug)]
pub enum Input {
    /// A change in the cluster.
    Cluster(Event),
    /// The APIs of a route could not be written for these Gateways, so their listeners do not count the route. Holds until
    /// the next such input for the route, or until the route is deleted.
    Failing(Key, BTreeSet<Key>),
}

impl From<Event> for Input {
    fn from(event: Event) -> Self {
        Self::Cluster(event)
    }
}

/// The working state of one recomputation.
#[derive(Default)]
struct Pass {
    /// The cells to recompute, by stage.
    dirty: BTreeMap<CellKind, BTreeSet<Key>>,
    /// The Tyk installations whose Gateways or listeners changed.
    sites: BTreeSet<Arc<str>>,
    /// Verdicts from before the pass. Several stages edit a Gateway's verdict, so it is compared only at the end.
    old_gateways: BTreeMap<Key, Option<GatewayVerdict>>,
    /// The Gateways whose verdict lacks what follows from their routes.
    loaded: BTreeSet<Key>,
    changes: Changes,
}

impl Pass {
    fn mark(&mut self, cell: Cell) {
        self.dirty.entry(cell.kind).or_default().insert(cell.key);
    }

    fn mark_readers(&mut self, graph: &Graph, cell: &Cell) {
        graph.readers(cell).for_each(|reader| self.mark(reader.clone()));
    }

    fn take_dirty(&mut self, stage: CellKind) -> BTreeSet<Key> {
        self.dirty.remove(&stage).unwrap_or_default()
    }

    fn remember_gateway(&mut self, key: &Key, verdict: Option<&GatewayVerdict>) {
        let old = self.old_gateways.entry(key.clone());
        old.or_insert_with(|| verdict.cloned());
    }
}

/// Objects seen, and the answers that follow from them.
#[derive(Debug, Default)]
pub struct Model {
    pub(in crate::model) settings: Settings,
    pub(in crate::model) store: Store,
    pub(in crate::model) graph: Graph,
    pub(in crate::model) answers: Answers,
    pub(in crate::model) claims: Claims,
    pub(in crate::model) decisions: Decisions,
    /// Gateways by the Tyk that they lead to.
    sites: BTreeMap<Arc<str>, BTreeSet<Key>>,
    /// Messages for Gateways that share hosts with other Gateways.
    shared: BTreeMap<Key, String>,
    /// The number of attached routes, by Gateway and listener index.
    pub(in crate::model) counts: BTreeMap<(Key, usize), u32>,
    /// Gateways through which a route cannot be served just now: it does not count for their listeners.
    pub(in crate::model) failing: BTreeMap<Key, BTreeSet<Key>>,
    /// The number of routes that use a BackendTLSPolicy, by policy and Gateway.
    policy_uses: BTreeMap<(Key, Key), u32>,
    /// The number of routes with a backend that speaks HTTP/2 without TLS, by Gateway.
    h2c_routes: BTreeMap<Key, u32>,
    loads: Loads,
}

impl Model {
    /// An empty model.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            ..Self::default()
        }
    }

    /// Applies an event and returns the objects whose verdict changed.
    pub fn apply(&mut self, event: Event) -> Changes {
        self.apply_all([event])
    }

    /// Applies several inputs and returns the net changes. Cheaper than applying them one by one.
    pub fn apply_all(&mut self, inputs: impl IntoIterator<Item = impl Into<Input>>) -> Changes {
        let mut pass = Pass::default();
        for input in inputs {
            match input.into() {
                Input::Cluster(event) => self.store.apply(event),
                Input::Failing(route, gateways) => self.set_failing(&route, gateways, &mut pass),
            }
            for cell in self.store.changed.drain(..) {
                match cell.kind {
                    CellKind::Object(_) | CellKind::Slices | CellKind::Grants | CellKind::Policies => {
                        pass.mark_readers(&self.graph, &cell)
                    }
                    _ => pass.mark(cell),
                }
            }
        }
        self.recompute(pass)
    }

    fn set_failing(&mut self, route: &Key, gateways: BTreeSet<Key>, pass: &mut Pass) {
        // Keep nothing for a deleted route: the next route of that name has not failed.
        let Some(answer) = self.answers.routes.get(route) else {
            return;
        };
        let had = self.without_failing(route, &answer.counted).into_owned();
        let gateways = (!gateways.is_empty()).then_some(gateways);
        set_entry(&mut self.failing, route.clone(), gateways);
        let has = self.without_failing(route, &answer.counted).into_owned();
        self.recount(&had, &has, pass);
    }

    /// Leaves out the listeners of the Gateways through which the route is failing.
    fn without_failing<'a>(&self, route: &Key, counted: &'a [(Key, usize)]) -> Cow<'a, [(Key, usize)]> {
        match self.failing.get(route) {
            None => Cow::Borrowed(counted),
            Some(failing) => {
                let works = |(gateway, _): &&(Key, usize)| !failing.contains(gateway);
                counted.iter().filter(works).cloned().collect::<Vec<_>>().into()
            }
        }
    }

    /// Recomputes the dirty cells, stage by stage: a stage reads earlier stages only.
    fn recompute(&mut self, mut pass: Pass) -> Changes {
        for key in pass.take_dirty(CellKind::Class) {
            self.recompute_class(key, &mut pass);
        }
        for key in pass.take_dirty(CellKind::Gateway) {
            self.recompute_gateway(&key, &mut pass);
        }
        for site in std::mem::take(&mut pass.sites) {
            self.recompute_shared_hosts(&site, &mut pass);
        }
        for target in [TargetKind::Gateway, TargetKind::Route] {
            for key in pass.take_dirty(CellKind::Attachment(target)) {
                self.recompute_attachment((target, key), &mut pass);
            }
        }
        self.recompute_routes(&mut pass);
        for key in pass.take_dirty(CellKind::Definition) {
            self.recompute_definition(key, &mut pass);
        }
        for key in pass.take_dirty(CellKind::Policy) {
            self.recompute_policy(key, &mut pass);
        }
        for key in std::mem::take(&mut pass.loaded) {
            if let Some(answer) = self.answers.gateways.get_mut(&key) {
                pass.remember_gateway(&key, Some(&answer.verdict));
                self.loads.complete(answer);
            }
        }
        for (key, old) in pass.old_gateways {
            let new = self.answers.gateways.get(&key).map(|new| &new.verdict);
            if new != old.as_ref() {
                pass.changes
                    .listener_sets
                    .extend(listener_sets::find_changed(old.as_ref(), new));
                pass.changes.gateways.insert(key);
            }
        }
        pass.changes
    }

    /// Runs a stage for one cell and records its reads. The stage gets the store only to find its own object.
    fn run_stage<T>(&mut self, kind: CellKind, key: &Key, stage: impl FnOnce(&View<'_>, &Store) -> T) -> T {
        let view = View::new(&self.settings, &self.store, &self.answers);
        let result = stage(&view, &self.store);
        self.graph.record(Cell::new(kind, key), view.into_reads());
        result
    }

    fn recompute_class(&mut self, key: Key, pass: &mut Pass) {
        let new = self.run_stage(CellKind::Class, &key, |view, store| {
            let class = store.classes.get(&key)?;
            let is_ours = class.controller_name == view.settings.controller_name;
            let in_use = store.is_class_in_use(&key.name);
            is_ours.then(|| class::evaluate(view, class, store.bundles.as_ref(), in_use))
        });
        let old = self.answers.classes.get(&key.name);
        if old.map(|old| &old.verdict) != new.as_ref().map(|new| &new.verdict) {
            pass.changes.classes.insert(key.name.clone());
        }
        if old.map(|old| &old.facts) != new.as_ref().map(|new| &new.facts) {
            pass.mark_readers(&self.graph, &Cell::new(CellKind::Class, &key));
        }
        set_entry(&mut self.answers.classes, key.name.clone(), new);
    }

    fn recompute_gateway(&mut self, key: &Key, pass: &mut Pass) {
        let mut new = self.run_stage(CellKind::Gateway, key, |view, store| {
            let gateway = store.gateways.get(key)?;
            Some(conditions::evaluate(view, gateway, view.class(&gateway.class)?))
        });
        let old = self.answers.gateways.get(key);
        pass.remember_gateway(key, old.map(|old| &old.verdict));
        pass.loaded.insert(key.clone());
        let had = old.and_then(|old| old.facts.site.clone());
        let has = new.as_ref().and_then(|new| new.facts.site.clone());
        if has.is_none() {
            self.shared.remove(key);
        }
        if old.map(|old| &old.facts) != new.as_ref().map(|new| &new.facts) {
            pass.mark_readers(&self.graph, &Cell::new(CellKind::Gateway, key));
            pass.sites.extend(regroup(&mut self.sites, key, had, has));
        }
        if let Some(answer) = &mut new {
            for (index, listener) in answer.verdict.merged_listeners_mut().enumerate() {
                let count = self.counts.get(&(key.clone(), index));
                listener.attached_routes = count.copied().unwrap_or_default();
            }
            answer.set_shared(self.shared.get(key));
            answer
                .verdict
                .demand
                .set_h2c_backend(self.h2c_routes.contains_key(key));
        }
        set_entry(&mut self.answers.gateways, key.clone(), new);
    }

    fn recompute_shared_hosts(&mut self, site: &Arc<str>, pass: &mut Pass) {
        let keys = self.sites.get(site).cloned().unwrap_or_default();
        let facts = keys.iter().filter_map(|key| self.answers.gateways.get(key));
        let facts: Vec<&GatewayFacts> = facts.map(|answer| &answer.facts).collect();
        let mut shared = shared_hosts::find_shared_hosts(&facts, self.settings.extensions);
        for key in keys {
            let new = shared.remove(&key);
            if self.shared.get(&key) == new.as_ref() {
                continue;
            }
            if let Some(answer) = self.answers.gateways.get_mut(&key) {
                pass.remember_gateway(&key, Some(&answer.verdict));
                answer.set_shared(new.as_ref());
            }
            set_entry(&mut self.shared, key, new);
        }
    }

    fn recompute_attachment(&mut self, at: (TargetKind, Key), pass: &mut Pass) {
        let (target, key) = &at;
        let kind = CellKind::Attachment(*target);
        let new = self.run_stage(kind, key, |view, _| definition::choose(view, *target, key));
        if self.answers.attached.get(&at) != new.as_ref() {
            pass.mark_readers(&self.graph, &Cell::new(kind, key));
            set_entry(&mut self.answers.attached, at, new);
        }
    }

    /// Drafts the dirty routes and settles the claims. Then finishes those routes, and the routes that won or lost a claim
    /// or whose selectors list a changed match.
    fn recompute_routes(&mut self, pass: &mut Pass) {
        let mut drafts = self.draft_dirty(pass);
        self.settle_bypasses(&mut drafts);
        for (key, draft) in &drafts {
            let new = draft.as_ref().map(Draft::claims).unwrap_or_default();
            let old = self.answers.routes.get(key);
            self.claims.replace(old.map_or(&[], |old| &old.claims), &new);
        }
        for key in self.claims.settle() {
            drafts.entry(key).or_insert_with_key(|key| self.draft(key));
        }
        let mut finished = BTreeMap::new();
        for (key, draft) in drafts {
            let new = draft.map(|draft| acceptance::finish(draft, &self.claims));
            let old = self
                .answers
                .routes
                .get(&key)
                .map_or(&[][..], |old| &old.contributions);
            self.decisions
                .replace(old, new.as_ref().map_or(&[], |(new, _)| &new.contributions));
            finished.insert(key, new);
        }
        for key in self.decisions.settle() {
            let finish = |key: &Key| Some(acceptance::finish(self.draft(key)?, &self.claims));
            finished.entry(key).or_insert_with_key(finish);
        }
        for (key, new) in finished {
            let mut new = new.map(|(mut answer, offers)| {
                let passing = declared_limits::find_passing(&offers, &self.decisions);
                let verdict = Arc::make_mut(&mut answer.verdict);
                let of_others = selectors::add_fronts(verdict, offers, &self.decisions);
                declared_limits::declare(verdict, &of_others, &passing, &self.answers.gateways);
                if let Some(route) = self.store.routes.get(&key) {
                    bypass_report::report_bypasses(verdict, route, self.answers.bypasses.list_bypasses(&key));
                }
                answer
            });
            let old = self.answers.routes.remove(&key);
            match (&old, &mut new) {
                (Some(old), Some(new)) if old.verdict == new.verdict => {
                    new.verdict = Arc::clone(&old.verdict)
                }
                (None, None) => {}
                (old, new) => {
                    pass.changes.routes.insert(key.clone());
                    for (answer, sign) in [(old.as_deref(), -1), (new.as_ref(), 1)] {
                        answer.inspect(|one| self.loads.count(&key, &one.verdict, sign, &mut pass.loaded));
                    }
                }
            }
            if old.is_some() != new.is_some() {
                pass.mark_readers(&self.graph, &Cell::new(CellKind::RouteOurs, &key));
            }
            let had = self.without_failing(&key, old.as_ref().map_or(&[], |old| &old.counted));
            let has = self.without_failing(&key, new.as_ref().map_or(&[], |new| &new.counted));
            self.recount(&had, &has, pass);
            let [had, has] =
                [old.as_deref(), new.as_ref()].map(|answer| answer.map_or(&[][..], |one| &one.policies));
            self.recount_policies(had, has, pass);
            let [had, has] = [old.as_deref(), new.as_ref()].map(|answer| {
                answer
                    .and_then(|one| one.h2c_gateways.as_deref())
                    .map_or(&[][..], Vec::as_slice)
            });
            self.recount_h2c(had, has, pass);
            if new.is_none() {
                self.failing.remove(&key);
            }
            set_entry(&mut self.answers.routes, key, new.map(Box::new));
        }
    }

    /// Drafts the dirty routes, and then those that have won or lost against a route of the other kind.
    fn draft_dirty(&mut self, pass: &mut Pass) -> BTreeMap<Key, Option<Draft>> {
        let mut drafts = BTreeMap::new();
        for key in pass.take_dirty(CellKind::Route) {
            let draft = self.draft(&key);
            let old = self.answers.routes.get(&key).map_or(&[][..], |old| &old.bids);
            self.answers
                .rivals
                .replace(old, draft.as_ref().map_or(&[], |new| &new.bids));
            drafts.insert(key, draft);
        }
        for key in self.answers.rivals.settle() {
            let draft = self.draft(&key);
            drafts.insert(key, draft);
        }
        drafts
    }

    /// Drafts the routes again whose bypasses or closures change. A closure changes no presence, so one round is enough.
    fn settle_bypasses(&mut self, drafts: &mut BTreeMap<Key, Option<Draft>>) {
        if !self.answers.bypasses.has_protected() {
            if !drafts.values().flatten().any(Draft::has_protected) {
                return;
            }
            self.index_presences(drafts);
        }
        for (key, draft) in &*drafts {
            let presences = draft.as_ref().map(Draft::list_presences).unwrap_or_default();
            self.answers.bypasses.replace(key, presences);
        }
        for key in self.answers.bypasses.settle() {
            let draft = self.draft(&key);
            drafts.insert(key, draft);
        }
        if !self.answers.bypasses.has_protected() {
            self.answers.bypasses.clear();
        }
    }

    /// The search holds no route until one is protected, which saves a tenth of the memory. Adds the routes that are not in `drafts`.
    fn index_presences(&mut self, drafts: &BTreeMap<Key, Option<Draft>>) {
        let others = self.answers.routes.keys().filter(|key| !drafts.contains_key(key));
        for key in others.cloned().collect::<Vec<_>>() {
            let presences = self.draft(&key).map(|draft| draft.list_presences());
            self.answers.bypasses.replace(&key, presences.unwrap_or_default());
        }
    }

    fn draft(&mut self, key: &Key) -> Option<Draft> {
        self.run_stage(CellKind::Route, key, |view, store| {
            planning::draft(view, store.routes.get(key)?)
        })
    }

    /// Moves a route from the counts of the listeners that it `had` to those that it `has`.
    fn recount(&mut self, had: &[(Key, usize)], has: &[(Key, usize)], pass: &mut Pass) {
        for (at @ (key, index), step) in list_steps(had, has) {
            let count = self.counts.get(at).unwrap_or(&0).saturating_add_signed(step);
            set_entry(&mut self.counts, at.clone(), (count > 0).then_some(count));
            if let Some(answer) = self.answers.gateways.get_mut(key) {
                pass.remember_gateway(key, Some(&answer.verdict));
                if let Some(listener) = answer.verdict.merged_listeners_mut().nth(*index) {
                    listener.attached_routes = count;
                }
            }
        }
    }

    fn recount_policies(&mut self, had: &[(Key, Key)], has: &[(Key, Key)], pass: &mut Pass) {
        for (used, step) in list_steps(had, has) {
            let count = self
                .policy_uses
                .get(used)
                .unwrap_or(&0)
                .saturating_add_signed(step);
            set_entry(&mut self.policy_uses, used.clone(), (count > 0).then_some(count));
            pass.mark(Cell::new(CellKind::Policy, &used.0));
        }
    }

    fn recount_h2c(&mut self, had: &[Key], has: &[Key], pass: &mut Pass) {
        for (key, step) in list_steps(had, has) {
            let count = self.h2c_routes.get(key).unwrap_or(&0).saturating_add_signed(step);
            set_entry(&mut self.h2c_routes, key.clone(), (count > 0).then_some(count));
            if let Some(answer) = self.answers.gateways.get_mut(key) {
                pass.remember_gateway(key, Some(&answer.verdict));
                answer.verdict.demand.set_h2c_backend(count > 0);
            }
        }
    }

    fn recompute_policy(&mut self, key: Key, pass: &mut Pass) {
        let uses = self
            .policy_uses
            .range((key.clone(), Key::default())..)
            .map(|(used, _)| used);
        let gateways: Vec<Key> = uses
            .map_while(|(policy, gateway)| (*policy == key).then(|| gateway.clone()))
            .collect();
        let new = self.run_stage(CellKind::Policy, &key, |view, store| {
            let policy = store.policies.get(&key).filter(|_| !gateways.is_empty())?;
            Some(backend_tls::evaluate(view, policy, gateways))
        });
        if self.answers.policies.get(&key) != new.as_ref() {
            pass.changes.policies.insert(key.clone());
            set_entry(&mut self.answers.policies, key, new);
        }
    }

    fn recompute_definition(&mut self, key: Key, pass: &mut Pass) {
        let new = self.run_stage(CellKind::Definition, &key, |view, store| {
            definition::evaluate(view, store.definitions.get(&key)?)
        });
        if self.answers.definitions.get(&key) != new.as_ref() {
            pass.changes.definitions.insert(key.clone());
            set_entry(&mut self.answers.definitions, key, new);
        }
    }
}

/// Lists the entries that only `had` has with -1, and those that only `has` has with 1.
fn list_steps<'a, T: PartialEq>(had: &'a [T], has: &'a [T]) -> impl Iterator<Item = (&'a T, i32)> {
    let removed = had.iter().filter(|at| !has.contains(at)).map(|at| (at, -1));
    removed.chain(has.iter().filter(|at| !had.contains(at)).map(|at| (at, 1)))
}
