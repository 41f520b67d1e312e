//! A cluster's instances with their free resources, as input to placement.

use crate::candidate::Candidate;
use crate::index::{Index, Partition};
use crate::membership::Memberships;
use crate::request::Request;
use crate::workload::Ranks;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::InstanceId;
use barque_query::Expr;

/// The instances of one cluster. A decision charges each placement to the view before making the next.
///
/// A view for a single decision is scanned. A long-lived view ([`View::indexed`]) that is updated with
/// [`View::put`] and [`View::remove`] has an index, so placing a few tasks examines few instances.
#[derive(Debug, Clone, Default)]
pub struct View {
    /// One entry per instance. Positions are stable, except that the last entry moves into the gap left by a
    /// removal.
    candidates: Vec<Candidate>,
    positions: BTreeMap<InstanceId, usize>,
    index: Option<Index>,
    /// See [`View::ranked_count`].
    pub(crate) ranked_count: usize,
}

impl View {
    /// Creates a view. Of two candidates with the same ID, the later one wins.
    pub fn new(candidates: impl IntoIterator<Item = Candidate>) -> Self {
        let by_id: BTreeMap<InstanceId, Candidate> =
            candidates.into_iter().map(|candidate| (candidate.instance.id, candidate)).collect();
        let positions = by_id.keys().enumerate().map(|(slot, id)| (*id, slot)).collect();
        Self { candidates: by_id.into_values().collect(), positions, ..Self::default() }
    }

    /// Adds an index, for a view that serves many decisions.
    #[must_use]
    pub fn indexed(self) -> Self {
        Self { index: Some(Index::default()), ..self }
    }

    /// Returns a copy without an index in which each position holds its [`Candidate::eventual`].
    pub(crate) fn eventual(&self) -> Self {
        let candidates = self.candidates.iter().map(|candidate| candidate.eventual().clone()).collect();
        Self { candidates, positions: self.positions.clone(), ..Self::default() }
    }

    /// Returns all candidates, in unspecified order.
    #[must_use]
    pub fn candidates(&self) -> &[Candidate] {
        &self.candidates
    }

    /// Returns how many instances the decisions on this view have ranked in total, as a measure of their cost. The
    /// indexed search for a few tasks ranks none.
    #[must_use]
    pub const fn ranked_count(&self) -> usize {
        self.ranked_count
    }

    /// Returns all candidates, sorted by ID.
    pub fn in_order(&self) -> impl Iterator<Item = &Candidate> {
        self.positions.values().filter_map(|slot| self.candidates.get(*slot))
    }

    /// Returns the candidate with the given ID.
    #[must_use]
    pub fn get(&self, id: InstanceId) -> Option<&Candidate> {
        self.position(id).and_then(|slot| self.candidates.get(slot))
    }

    /// Returns a candidate's position in [`View::candidates`].
    pub(crate) fn position(&self, id: InstanceId) -> Option<usize> {
        self.positions.get(&id).copied()
    }

    /// Adds a candidate or replaces the one with the same ID.
    pub fn put(&mut self, candidate: Candidate) {
        let id = candidate.instance.id;
        match self.position(id) {
            Some(slot) => {
                let before = core::mem::replace(&mut self.candidates[slot], candidate);
                if let Some(index) = &mut self.index {
                    index.change(slot, &before, &self.candidates[slot]);
                }
            }
            None => {
                let slot = self.candidates.len();
                if let Some(index) = &mut self.index {
                    index.add(slot, &candidate);
                }
                self.candidates.push(candidate);
                self.positions.insert(id, slot);
            }
        }
    }

    /// Removes a candidate.
    pub fn remove(&mut self, id: InstanceId) {
        let Some(slot) = self.positions.remove(&id) else { return };
        let last = self.candidates.len() - 1;
        if let Some(index) = &mut self.index {
            index.remove(slot, &self.candidates[slot]);
            if slot != last {
                index.remove(last, &self.candidates[last]);
            }
        }
        self.candidates.swap_remove(slot);
        if let Some(moved) = self.candidates.get(slot) {
            self.positions.insert(moved.instance.id, slot);
            if let Some(index) = &mut self.index {
                index.add(slot, moved);
            }
        }
    }

    /// Returns the partition by `attribute` and the cached expression results, or `None` if the view has no
    /// index.
    pub(crate) fn partition(
        &mut self,
        attribute: Option<&str>,
        member_of: &[Expr],
    ) -> Option<(&Partition, &[Candidate], &Memberships)> {
        let index = self.index.as_mut()?;
        index.partition(attribute, &self.candidates);
        index.memberships.ensure_cached(member_of, &self.candidates);
        let index = self.index.as_ref()?;
        Some((index.current()?, &self.candidates, &index.memberships))
    }

    /// Returns the cached fragmentation ranks, or `None` if the view has no index.
    pub(crate) fn ranks(&mut self) -> Option<(&mut Ranks, &[Candidate])> {
        let index = self.index.as_mut()?;
        Some((&mut index.ranks, &self.candidates))
    }

    /// Charges one task of the request to the candidate at this position.
    pub(crate) fn charge(&mut self, slot: usize, request: &Request) {
        let Some(candidate) = self.candidates.get_mut(slot) else { return };
        let free = candidate.free;
        candidate.charge(request);
        if let Some(index) = &mut self.index {
            let staying = candidate.group(&request.group).staying;
            index.charge(slot, candidate, free, (&request.group, staying));
        }
    }
}
