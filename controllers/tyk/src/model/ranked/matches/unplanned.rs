//! Lists the APIs of a route on a Gateway without a connection. Plans no document.

use std::sync::Arc;

use super::Matching;
use crate::{
    model::{
        ranked::{
            guards::{name_client_guard, name_guard, name_server_name},
            isolation::Door,
            rule_match::{FORWARDER, append},
            selectors::name_fronts,
        },
        route::{draft::DraftGateway, parent::Parents, protection::Protection},
    },
    verdict::{UnplannedLeaf, ranked::TykPort},
};

impl Matching<'_> {
    /// Lists the APIs that may have been written earlier, and must stay while the connection is missing.
    pub(super) fn list_unplanned(
        &self,
        draft: &mut DraftGateway,
        port: Option<TykPort>,
        door: &Door<'_>,
        protection: &Protection<'_>,
    ) {
        let mut keys = Vec::from_iter(port.filter(|port| port.is_secure).map(|_| name_server_name(port)));
        for choice in self.list_choices(port) {
            self.keep_closures(draft, &choice, door);
            let kept = self.recall(choice, door);
            keys.extend(kept.list_keys());
            keys.extend(name_fronts(&choice.name_front()));
            let spared = protection.find_spared(choice.position.0);
            let hops = spared
                .map(|spared| kept.list_judged_hops(spared))
                .unwrap_or_default();
            for (host, parents) in &door.hosts {
                let describe = |key: String| UnplannedLeaf {
                    id: self.identify(host.as_deref(), &key),
                    gateway: self.gateway.key.clone(),
                    port: port.map(|port| port.number),
                    host: host.clone(),
                    path: choice.matched.path.clone(),
                    spared: spared.cloned(),
                    others: hops
                        .iter()
                        .chain([&append(&key, FORWARDER)])
                        .map(|key| self.identify(host.as_deref(), key))
                        .collect(),
                };
                let leaves = kept.list_leaf_keys().map(describe);
                draft
                    .leaves
                    .extend(leaves.map(|leaf| (leaf, Parents::from(parents.as_slice()))));
            }
        }
        for (host, parents) in &door.hosts {
            let parents = Parents::from(parents.as_slice());
            let ids = keys.iter().map(|key| self.identify(host.as_deref(), key));
            draft
                .unplanned
                .extend(ids.map(|id| (Arc::clone(&parents), id, None)));
        }
        if let Some((key, parents)) = name_client_guard(port, door) {
            draft.unplanned.push((parents, self.identify(None, &key), None));
        }
        for (name, guard) in &door.guards {
            let id = self.identify(Some(name), &name_guard(port));
            draft
                .unplanned
                .push((guard.parents.iter().copied().collect(), id, None));
        }
    }
}
