//! Adds up what the routes of each Gateway need of its Tyk: shared APIs, a cache, and memory. Warns before a memory limit is reached.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use reconcile_kit::Condition;

use super::api_memory::{IDLE_KIB, PLAIN_KIB, estimate_kib};
use crate::{
    model::{common::maps::set_entry, engine::facts::GatewayAnswer, ranked::shared_apis::plan_shared},
    objects::Key,
    verdict::{
        CacheUse, PlaneDemand, RouteVerdict,
        shared::{MemoryEstimate, SharedUse},
    },
};

/// The type of the condition that a Gateway has while its routes are near the memory limit.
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
        let written = verdict.apis.iter();
        let written = written.map(|plan| {
            (
                &plan.gateway,
                plan.find_shared_use(),
                estimate_kib(plan),
                plan.caches(),
            )
        });
        let kept = verdict.keep.keys();
        let kept = kept.map(|gateway| (gateway, Some(SharedUse::Unknown), PLAIN_KIB, false));
        for (gateway, used, kib, caches) in written.chain(kept) {
            let load = self.0.entry(gateway.clone()).or_default();
            add_to(&mut load.memory, route.namespace.clone(), sign * i64::from(kib));
            load.caches = load.caches.saturating_add_signed(sign * i64::from(caches));
            if let Some(used) = used {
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
        let limit = match &verdict.demand {
            PlaneDemand::Deploy(plane) => plane.settings.tyk.find_memory_limit(),
            PlaneDemand::None | PlaneDemand::Keep => None,
        };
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
        let warning = verdict.memory.as_ref().and_then(|estimate| warn(estimate, load));
        verdict.conditions.extend(warning);
    }
}

fn warn(
    MemoryEstimate {
        needed,
        limit,
        costliest,
    }: &MemoryEstimate,
    load: &GatewayLoad,
) -> Option<Condition> {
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
    Some(Condition::new(MEMORY_LOW, true, "NearMemoryLimit", message))
}
