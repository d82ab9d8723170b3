//! Adds up what the routes of each Gateway need of its Tyk: shared APIs, a cache, and memory. Warns before a memory limit is reached.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use reconcile_kit::Condition;

use super::{
    api_memory::{IDLE_KIB, PLAIN_KIB, estimate_kib, validates_unbounded_bodies},
    upload_memory::judge_uploads,
};
use crate::{
    model::{
        common::maps::set_entry,
        engine::facts::{Fault, GatewayAnswer},
        ranked::shared_apis::plan_shared,
    },
    objects::Key,
    verdict::{
        ApiPlan, CacheUse, PlaneDemand, RouteVerdict,
        shared::{MemoryEstimate, SharedUse},
    },
};

/// The type of the condition that a Gateway has while its routes or uploads may exhaust its memory.
pub const MEMORY_LOW: &str = "routewright.dev/MemoryLow";
/// The share of the limit from which a Gateway warns. Requests need the rest.
const WARNING_PERCENT: u64 = 80;

/// The sums over the routes of one Gateway. No entry is zero.
#[derive(Debug, Default)]
struct GatewayLoad {
    uses: BTreeMap<SharedUse, u64>,
    /// The number of APIs with a cache.
    caches: u64,
    /// KiB by namespace.
    memory: BTreeMap<String, u64>,
    /// The number of APIs that validate bodies of any size, by namespace.
    validators: BTreeMap<String, u64>,
}

impl GatewayLoad {
    fn find_cache_use(&self) -> CacheUse {
        match self.caches {
            0 if self.uses.contains_key(&SharedUse::Unknown) => CacheUse::Unknown,
            0 => CacheUse::Unused,
            _ => CacheUse::Used,
        }
    }
}

/// The loads of all Gateways that have routes.
#[derive(Debug, Default)]
pub(super) struct Loads(BTreeMap<Key, GatewayLoad>);

fn add_to<K: Ord>(sums: &mut BTreeMap<K, u64>, key: K, amount: i64) {
    let sum = sums.get(&key).unwrap_or(&0).saturating_add_signed(amount);
    set_entry(sums, key, (sum > 0).then_some(sum));
}

impl Loads {
    /// Adds the verdict of a route with the `sign` 1, or takes it away with -1. Adds its Gateways to `changed`.
    pub(super) fn count(
        &mut self,
        route: &Key,
        verdict: &RouteVerdict,
        sign: i64,
        changed: &mut BTreeSet<Key>,
    ) {
        let written = verdict.apis.iter().map(|plan| (&plan.gateway, Some(plan)));
        let kept = verdict.keep.keys().map(|gateway| (gateway, None));
        for (gateway, plan) in written.chain(kept) {
            let load = self.0.entry(gateway.clone()).or_default();
            let kib = plan.map_or(PLAIN_KIB, estimate_kib);
            add_to(&mut load.memory, route.namespace.clone(), sign * i64::from(kib));
            if plan.is_some_and(ApiPlan::caches) {
                load.caches = load.caches.saturating_add_signed(sign);
            }
            if plan.is_some_and(validates_unbounded_bodies) {
                add_to(&mut load.validators, route.namespace.clone(), sign);
            }
            if let Some(used) = plan.map_or(Some(SharedUse::Unknown), ApiPlan::find_shared_use) {
                add_to(&mut load.uses, used, sign);
            }
            if load.memory.is_empty() {
                self.0.remove(gateway);
            }
            changed.insert(gateway.clone());
        }
    }

    /// Completes the verdict of a Gateway with what follows from its routes.
    pub(super) fn complete(&self, GatewayAnswer { verdict, facts, .. }: &mut GatewayAnswer) {
        let empty = GatewayLoad::default();
        let load = self.0.get(&facts.key).unwrap_or(&empty);
        verdict.shared = plan_shared(facts, &Vec::from_iter(load.uses.keys().copied()));
        if let PlaneDemand::Deploy(plane) = &mut verdict.demand
            && plane.cache != load.find_cache_use()
        {
            Arc::make_mut(plane).cache = load.find_cache_use();
        }
        let settings = match &verdict.demand {
            PlaneDemand::Deploy(plane) => Some(&plane.settings),
            PlaneDemand::None | PlaneDemand::Keep => None,
        };
        let limit = settings.and_then(|settings| settings.tyk.find_memory_limit());
        verdict
            .conditions
            .retain(|condition| condition.type_ != MEMORY_LOW);
        verdict.memory = limit.map(|limit| {
            let shared = verdict.shared.list_plans().iter().map(estimate_kib);
            let fixed = u64::from(IDLE_KIB + shared.sum::<u32>());
            let costliest = load.memory.iter().rev().max_by_key(|(_, kib)| **kib);
            MemoryEstimate {
                needed: (fixed + load.memory.values().sum::<u64>()) >> 10,
                limit: limit >> 20,
                costliest: costliest
                    .map(|(namespace, _)| namespace.clone())
                    .unwrap_or_default(),
            }
        });
        let (memory, validator) = (
            verdict.memory.as_ref(),
            load.validators.keys().next().map(String::as_str),
        );
        let of_routes = memory.and_then(|estimate| judge_routes(estimate, load));
        let of_uploads =
            settings.and_then(|settings| judge_uploads(settings.find_upload_bound(), memory, validator));
        // One condition has both warnings, because the status of a Gateway holds only eight.
        let (reasons, messages): (Vec<_>, Vec<_>) = of_routes.into_iter().chain(of_uploads).unzip();
        let warning = reasons
            .first()
            .map(|reason| Condition::new(MEMORY_LOW, true, reason, messages.join("; ")));
        verdict.conditions.extend(warning);
    }
}

fn judge_routes(
    MemoryEstimate {
        needed,
        limit,
        costliest,
    }: &MemoryEstimate,
    load: &GatewayLoad,
) -> Option<Fault> {
    if needed * 100 < limit * WARNING_PERCENT {
        return None;
    }
    let share = load.memory.get(costliest).map(|kib| {
        format!(
            ", and the routes of namespace {costliest} need most, about {} MiB",
            kib.div_ceil(1 << 10)
        )
    });
    let message = format!(
        "each Pod of Tyk needs about {needed} MiB of its limit of {limit} MiB{}; raise spec.managed.resources.limits.memory of the \
         OperatorContext, or move routes to another Gateway",
        share.unwrap_or_default()
    );
    Some(("NearMemoryLimit", message))
}
