//! The mix of task sizes against which fragmentation is measured.

use crate::candidate::Candidate;
use crate::devices::Devices;
use crate::request::Request;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::Resources;
use barque_model::container_definition::ResourceType;

/// Kinds of tasks that a fleet is for, and how often each comes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Workload {
    pub(crate) kinds: Vec<Kind>,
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
    pub(crate) fn fragments(&self, free: Resources, devices: &Devices) -> i64 {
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

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Kind {
    pub(crate) resources: Resources,
    pub(crate) gpus: Devices,
    pub(crate) weight: u32,
}

/// A difference that counts, in thousandths of a GPU. The authors round their score to a hundredth of a logistic curve,
/// which near zero is the same step.
pub(crate) const STEP: i64 = 40;

/// The ranks of the instances of a kept view, by what a task takes. A change of an instance concerns only its own.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ranks {
    pub(crate) workload: Arc<Workload>,
    pub(crate) by_shape: BTreeMap<(Resources, Devices), Vec<Option<u32>>>,
}

impl Ranks {
    /// The instance at this place has changed, or is another one.
    pub(crate) fn forget(&mut self, at: usize) {
        for ranks in self.by_shape.values_mut() {
            if let Some(rank) = ranks.get_mut(at) {
                *rank = None;
            }
        }
    }

    pub(crate) fn of(
        &mut self,
        workload: &Arc<Workload>,
        request: &Request,
        places: usize,
    ) -> &mut Vec<Option<u32>> {
        if !Arc::ptr_eq(&self.workload, workload) || self.by_shape.len() > SHAPES_MAX {
            *self = Self { workload: Arc::clone(workload), by_shape: BTreeMap::new() };
        }
        let ranks = self.by_shape.entry((request.resources, request.devices.clone())).or_default();
        ranks.resize(places, None);
        ranks
    }
}

/// Shapes of tasks whose ranks are kept at most; then all are made again. More are seldom in use at once.
pub(crate) const SHAPES_MAX: usize = 1000;

/// Whether each wanted part finds a GPU. The parts wanted of more than one GPU are whole ones.
pub(crate) fn has(free: &[u32], wanted: &[u32]) -> bool {
    let Some(largest) = wanted.first() else { return true };
    free.iter().filter(|free| *free >= largest).count() >= wanted.len()
}
