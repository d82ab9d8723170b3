//! Records which cell read which, so that a change finds the results that depend on it. Knows no rules of Gateway API.

use std::collections::{BTreeSet, HashMap};

use crate::objects::{Key, Kind};

/// The kinds that a definition may target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(in crate::model) enum TargetKind {
    Gateway,
    Route,
}

/// The first four kinds are inputs from the store; the stages compute the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(in crate::model) enum CellKind {
    /// An object, there or not.
    Object(Kind),
    /// The EndpointSlices of a Service.
    Slices,
    /// The ReferenceGrants of a namespace (the key's namespace).
    Grants,
    /// The BackendTLSPolicies of a Service.
    Policies,
    /// The result for a GatewayClass.
    Class,
    /// The result for a Gateway.
    Gateway,
    /// The definition that counts for a target.
    Attachment(TargetKind),
    /// Whether one of our Gateways is a parent of a route.
    RouteOurs,
    /// The answer for a route.
    Route,
    /// The answer for a definition.
    Definition,
    /// The answer for a BackendTLSPolicy.
    Policy,
}

/// A node of the graph: an input or a computed result.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(in crate::model) struct Cell {
    pub(in crate::model) kind: CellKind,
    pub(in crate::model) key: Key,
}

impl Cell {
    pub(in crate::model) fn new(kind: CellKind, key: &Key) -> Self {
        Self {
            kind,
            key: key.clone(),
        }
    }
}

#[derive(Debug, Default)]
struct Slot {
    cell: Option<Cell>,
    /// Sorted, without duplicates.
    reads: Box<[u32]>,
    readers: BTreeSet<u32>,
}

/// Cells in use, by number. The graph drops a cell that has no readers and reads nothing.
#[derive(Debug, Default)]
pub(in crate::model) struct Graph {
    ids: HashMap<Cell, u32>,
    slots: Vec<Slot>,
    free: Vec<u32>,
    /// Secrets and ConfigMaps among the cells with readers: asked for at each event, and few among many cells.
    contents: BTreeSet<(Kind, Key)>,
}

/// The object that a cell is, if it is one whose content is read on demand.
fn content(cell: &Cell) -> Option<(Kind, Key)> {
    match cell.kind {
        CellKind::Object(kind @ (Kind::Secret | Kind::ConfigMap)) => Some((kind, cell.key.clone())),
        _ => None,
    }
}

fn index(id: u32) -> usize {
    id as usize
}

impl Graph {
    fn intern(&mut self, cell: Cell) -> u32 {
        if let Some(id) = self.ids.get(&cell) {
            return *id;
        }
        let id = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot::default());
            u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX)
        });
        if let Some(slot) = self.slots.get_mut(index(id)) {
            slot.cell = Some(cell.clone());
        }
        self.ids.insert(cell, id);
        id
    }

    fn release(&mut self, id: u32) {
        let Some(slot) = self.slots.get_mut(index(id)) else {
            return;
        };
        if slot.readers.is_empty()
            && slot.reads.is_empty()
            && let Some(cell) = slot.cell.take()
        {
            self.ids.remove(&cell);
            self.free.push(id);
        }
    }

    /// Replaces the reads of `reader`. An empty list removes the reader.
    pub(in crate::model) fn record(&mut self, reader: Cell, reads: Vec<Cell>) {
        if reads.is_empty() && !self.ids.contains_key(&reader) {
            return;
        }
        let reader = self.intern(reader);
        let mut new: Vec<u32> = reads.into_iter().map(|cell| self.intern(cell)).collect();
        new.sort_unstable();
        new.dedup();
        let old = match self.slots.get_mut(index(reader)) {
            Some(slot) if *slot.reads != *new => {
                std::mem::replace(&mut slot.reads, new.clone().into_boxed_slice())
            }
            _ => {
                self.release(reader);
                return;
            }
        };
        for id in &new {
            if old.binary_search(id).is_err()
                && let Some(slot) = self.slots.get_mut(index(*id))
            {
                if slot.readers.is_empty() {
                    self.contents.extend(slot.cell.as_ref().and_then(content));
                }
                slot.readers.insert(reader);
            }
        }
        for id in &*old {
            if new.binary_search(id).is_err() {
                if let Some(slot) = self.slots.get_mut(index(*id)) {
                    slot.readers.remove(&reader);
                    if slot.readers.is_empty()
                        && let Some(content) = slot.cell.as_ref().and_then(content)
                    {
                        self.contents.remove(&content);
                    }
                }
                self.release(*id);
            }
        }
        self.release(reader);
    }

    pub(in crate::model) fn readers(&self, cell: &Cell) -> impl Iterator<Item = &Cell> {
        self.ids
            .get(cell)
            .and_then(|id| self.slots.get(index(*id)))
            .into_iter()
            .flat_map(|slot| &slot.readers)
            .filter_map(|id| self.slots.get(index(*id))?.cell.as_ref())
    }

    /// Returns every cell that has a reader.
    pub(in crate::model) fn read(&self) -> impl Iterator<Item = &Cell> {
        self.slots
            .iter()
            .filter(|slot| !slot.readers.is_empty())
            .filter_map(|slot| slot.cell.as_ref())
    }

    /// Returns the Secrets and ConfigMaps that have readers.
    pub(in crate::model) fn contents(&self) -> &BTreeSet<(Kind, Key)> {
        &self.contents
    }

    #[cfg(test)]
    pub(in crate::model) fn len(&self) -> usize {
        self.ids.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cell(kind: CellKind, name: &str) -> Cell {
        Cell::new(kind, &Key::new("ns", name))
    }

    #[test]
    fn contents_are_the_secrets_and_config_maps_with_readers() {
        let mut graph = Graph::default();
        let (one, two) = (cell(CellKind::Route, "one"), cell(CellKind::Route, "two"));
        let (secret, config) = (
            cell(CellKind::Object(Kind::Secret), "s"),
            cell(CellKind::Object(Kind::ConfigMap), "c"),
        );
        graph.record(
            one.clone(),
            vec![secret.clone(), cell(CellKind::Object(Kind::Service), "x")],
        );
        graph.record(two.clone(), vec![secret.clone(), config]);
        assert_eq!(graph.contents().len(), 2);
        graph.record(two, vec![]);
        assert_eq!(*graph.contents(), [(Kind::Secret, secret.key)].into());
        graph.record(one, vec![]);
        assert!(graph.contents().is_empty());
    }

    #[test]
    fn what_was_read_last_counts_and_nothing_is_left_behind() {
        // given a route that read a Gateway and a Service
        let mut graph = Graph::default();
        let route = cell(CellKind::Route, "r");
        let gateway = cell(CellKind::Gateway, "g");
        let service = cell(CellKind::Object(Kind::Service), "s");
        graph.record(
            route.clone(),
            vec![gateway.clone(), service.clone(), gateway.clone()],
        );
        assert_eq!(graph.readers(&service).collect::<Vec<_>>(), [&route]);
        // when it reads the Gateway alone
        graph.record(route.clone(), vec![gateway.clone()]);
        // then the Service finds it no longer
        assert_eq!(graph.readers(&service).count(), 0);
        assert_eq!(graph.readers(&gateway).count(), 1);
        // and when it reads nothing, the graph is empty, and numbers are used again
        graph.record(route.clone(), vec![]);
        assert_eq!(graph.len(), 0);
        graph.record(route, vec![service]);
        assert_eq!(graph.slots.len(), 3);
    }
}
