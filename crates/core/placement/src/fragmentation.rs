//! Keeping GPUs usable: fragmentation gradient descent (Weng et al., "Beware of Fragmentation", USENIX ATC 2023).
//!
//! What is free of the GPUs of an instance is a fragment for a kind of task that cannot use it: because CPU or memory are
//! gone, or because no single GPU has enough left. A task goes where the fragments, weighed by how often each kind of task
//! comes, grow the least. Differences below a step are no differences: there the instance is taken that is fullest
//! afterwards.

use crate::devices::Devices;
use crate::filter::admits;
use crate::request::Request;
use crate::seed::Turns;
use crate::view::{Candidate, View};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::Resources;
use barque_model::container_definition::ResourceType;

/// A difference that counts, in thousandths of a GPU. The authors round their score to a hundredth of a logistic curve,
/// which near zero is the same step.
const STEP: i64 = 40;

/// Kinds of tasks that a fleet is for, and how often each comes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Workload {
    kinds: Vec<Kind>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Kind {
    resources: Resources,
    gpus: Devices,
    weight: u32,
}

impl Workload {
    /// Adds a kind of task that comes `weight` times.
    #[must_use]
    pub fn with(mut self, resources: Resources, devices: &Devices, weight: u32) -> Self {
        let gpus = Devices::of(ResourceType::Gpu, devices.parts(ResourceType::Gpu).iter().copied());
        self.kinds.push(Kind { resources, gpus, weight });
        self
    }

    /// What is free but of no use, in thousandths of a GPU, as a kind of task that comes finds it on the average.
    fn fragments(&self, free: Resources, devices: &Devices) -> i64 {
        let parts = devices.parts(ResourceType::Gpu);
        let all: u64 = parts.iter().map(|part| u64::from(*part)).sum();
        let (mut sum, mut weights) = (0, 0);
        for kind in &self.kinds {
            let wanted = kind.gpus.parts(ResourceType::Gpu);
            let fits = free.covers(kind.resources) && has(parts, wanted);
            let fragments = match wanted.first() {
                Some(wanted) if fits => {
                    parts.iter().filter(|part| *part < wanted).map(|part| u64::from(*part)).sum()
                }
                _ => all,
            };
            sum += fragments * u64::from(kind.weight);
            weights += u64::from(kind.weight);
        }
        i64::try_from(sum / weights.max(1)).unwrap_or(i64::MAX)
    }

    /// The rank of an instance for one more task of the request, which must fit: the smaller the better.
    pub(crate) fn rank(&self, request: &Request, candidate: &Candidate) -> u32 {
        let free = candidate.free.minus(request.resources).unwrap_or_default();
        let left = candidate.devices.minus(&request.devices).unwrap_or_default();
        let growth = self.fragments(free, &left) - self.fragments(candidate.free, &candidate.devices);
        // A GPU weighs as much as sixteen cores, about what machines have for each.
        let gpus: u32 = left.parts(ResourceType::Gpu).iter().sum();
        let fullness = (gpus.saturating_mul(16).saturating_add(free.cpu_units)) >> 4;
        let steps = growth.div_euclid(STEP).clamp(-2048, 2047) + 2048;
        u32::try_from(steps).unwrap_or_default() << 20 | fullness.min((1 << 20) - 1)
    }
}

/// The ranks of the instances of a kept view, by what a task takes. A change of an instance concerns only its own.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ranks {
    workload: Arc<Workload>,
    by_shape: BTreeMap<(Resources, Devices), Vec<Option<u32>>>,
}

/// Shapes of tasks whose ranks are kept at most; then all are made again. More are seldom in use at once.
const SHAPES_MAX: usize = 1000;

impl Ranks {
    /// The instance at this place has changed, or is another one.
    pub(crate) fn forget(&mut self, at: usize) {
        for ranks in self.by_shape.values_mut() {
            if let Some(rank) = ranks.get_mut(at) {
                *rank = None;
            }
        }
    }

    fn of(&mut self, workload: &Arc<Workload>, request: &Request, places: usize) -> &mut Vec<Option<u32>> {
        if !Arc::ptr_eq(&self.workload, workload) || self.by_shape.len() > SHAPES_MAX {
            *self = Self { workload: Arc::clone(workload), by_shape: BTreeMap::new() };
        }
        let ranks = self.by_shape.entry((request.resources, request.devices.clone())).or_default();
        ranks.resize(places, None);
        ranks
    }
}

/// Where the tasks go, as places in the view, each charged. `None` if this is not the way for the request or the view.
pub(crate) fn places(request: &Request, view: &mut View, turns: Turns) -> Option<Vec<usize>> {
    let workload = request.workload.as_ref().filter(|_| request.strategies.is_empty())?;
    let mut places = Vec::new();
    let mut charged: BTreeMap<usize, u32> = BTreeMap::new();
    while places.len() < request.count as usize {
        let (ranks, candidates) = view.ranks()?;
        let ranks = ranks.of(workload, request, candidates.len());
        let mut best: Option<((u32, u32, u64), usize)> = None;
        for (at, candidate) in candidates.iter().enumerate() {
            if !candidate.free.covers(request.resources) {
                continue;
            }
            let rank = *ranks[at].get_or_insert_with(|| match candidate.devices.lacks(&request.devices) {
                None => workload.rank(request, candidate),
                Some(_) => u32::MAX,
            });
            let key = (rank, charged.get(&at).copied().unwrap_or_default(), turns.ties.rank(at));
            let is_better = best.is_none_or(|(best, _)| key < best);
            if rank < u32::MAX && is_better && admits(request, candidate) {
                best = Some((key, at));
            }
        }
        let Some((_, at)) = best else { break };
        view.charge(at, request);
        *charged.entry(at).or_default() += 1;
        places.push(at);
    }
    Some(places)
}

/// Whether each wanted part finds a GPU. The parts wanted of more than one GPU are whole ones.
fn has(free: &[u32], wanted: &[u32]) -> bool {
    let Some(largest) = wanted.first() else { return true };
    free.iter().filter(|free| *free >= largest).count() >= wanted.len()
}
