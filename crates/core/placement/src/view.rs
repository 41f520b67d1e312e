//! Where tasks could go: the instances of a cluster with what is free on them.

use crate::candidate::Candidate;
use crate::index::{Index, Partition};
use crate::membership::Memberships;
use crate::request::Request;
use crate::workload::Ranks;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::InstanceId;
use barque_query::Expr;

/// The instances of one cluster. A decision charges what it places here before it goes on.
///
/// A view that serves one decision is looked through. One that is kept ([`View::kept`]) and brought up to date
/// ([`View::put`], [`View::remove`]) has an index beside it, and a decision for a few tasks looks at few instances.
#[derive(Debug, Clone, Default)]
pub struct View {
    /// Each once; an instance keeps its place while it is here, but for the last one, which fills gaps.
    candidates: Vec<Candidate>,
    places: BTreeMap<InstanceId, usize>,
    index: Option<Index>,
}

impl View {
    /// Gathers candidates; of two with the same id the later one counts.
    pub fn new(candidates: impl IntoIterator<Item = Candidate>) -> Self {
        let by_id: BTreeMap<InstanceId, Candidate> =
            candidates.into_iter().map(|candidate| (candidate.instance.id, candidate)).collect();
        let places = by_id.keys().enumerate().map(|(at, id)| (*id, at)).collect();
        Self { candidates: by_id.into_values().collect(), places, index: None }
    }

    /// For many decisions: with an index beside the instances.
    #[must_use]
    pub fn kept(self) -> Self {
        Self { index: Some(Index::default()), ..self }
    }

    /// All candidates, in no order that means anything.
    #[must_use]
    pub fn candidates(&self) -> &[Candidate] {
        &self.candidates
    }

    /// All candidates in order of their ids.
    pub fn in_order(&self) -> impl Iterator<Item = &Candidate> {
        self.places.values().filter_map(|at| self.candidates.get(*at))
    }

    /// The candidate of this id.
    #[must_use]
    pub fn get(&self, id: InstanceId) -> Option<&Candidate> {
        self.position(id).and_then(|at| self.candidates.get(at))
    }

    /// Where the candidate of this id stands in [`View::candidates`].
    pub(crate) fn position(&self, id: InstanceId) -> Option<usize> {
        self.places.get(&id).copied()
    }

    /// Adds a candidate or replaces the one of its id: how a view is kept up to date.
    pub fn put(&mut self, candidate: Candidate) {
        let id = candidate.instance.id;
        match self.position(id) {
            Some(at) => {
                let before = core::mem::replace(&mut self.candidates[at], candidate);
                if let Some(index) = &mut self.index {
                    index.change(at, &before, &self.candidates[at]);
                }
            }
            None => {
                let at = self.candidates.len();
                if let Some(index) = &mut self.index {
                    index.add(at, &candidate);
                }
                self.candidates.push(candidate);
                self.places.insert(id, at);
            }
        }
    }

    /// Takes a candidate out.
    pub fn remove(&mut self, id: InstanceId) {
        let Some(at) = self.places.remove(&id) else { return };
        let last = self.candidates.len() - 1;
        if let Some(index) = &mut self.index {
            index.remove(at, &self.candidates[at]);
            if at != last {
                index.remove(last, &self.candidates[last]);
            }
        }
        self.candidates.swap_remove(at);
        if let Some(moved) = self.candidates.get(at) {
            self.places.insert(moved.instance.id, at);
            if let Some(index) = &mut self.index {
                index.add(at, moved);
            }
        }
    }

    /// The instances divided by an attribute, and which of them meet the expressions, if this view is kept.
    pub(crate) fn partition(
        &mut self,
        attribute: Option<&str>,
        member_of: &[Expr],
    ) -> Option<(&Partition, &[Candidate], &Memberships)> {
        let index = self.index.as_mut()?;
        index.partition(attribute, &self.candidates);
        index.memberships.learn(member_of, &self.candidates);
        let index = self.index.as_ref()?;
        Some((index.current()?, &self.candidates, &index.memberships))
    }

    /// Ranks that are kept beside the instances, if this view is kept.
    pub(crate) fn ranks(&mut self) -> Option<(&mut Ranks, &[Candidate])> {
        let index = self.index.as_mut()?;
        Some((&mut index.ranks, &self.candidates))
    }

    /// Counts one more task of the request on the candidate at this place.
    pub(crate) fn charge(&mut self, at: usize, request: &Request) {
        let Some(candidate) = self.candidates.get_mut(at) else { return };
        let free = candidate.free;
        candidate.free = free.minus(request.resources).unwrap_or_default();
        if !request.devices.is_empty() {
            candidate.devices = candidate.devices.minus(&request.devices).unwrap_or_default();
        }
        candidate.taken_ports.extend(request.ports.iter().copied());
        candidate.free_interfaces = candidate.free_interfaces.saturating_sub(request.interfaces);
        candidate.task_count += 1;
        let count = candidate.groups.entry(request.group.clone()).or_default();
        count.present += 1;
        count.staying += 1;
        let staying = count.staying;
        if let Some(index) = &mut self.index {
            index.charge(at, candidate, free, (&request.group, staying));
        }
    }
}
