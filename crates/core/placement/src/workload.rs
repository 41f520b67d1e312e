//! The mix of task sizes against which fragmentation is measured.

use crate::candidate::Candidate;
use crate::devices::Devices;
use crate::request::Request;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::Resources;
use barque_model::container_definition::ResourceType;

/// The kinds of tasks that a fleet runs, with their frequencies.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Workload {
    pub(crate) kinds: Vec<Kind>,
}

impl Workload {
    /// Adds a kind of task with relative frequency `weight`.
    #[must_use]
    pub fn with(mut self, resources: Resources, devices: &Devices, weight: u32) -> Self {
        let gpus = Devices::of(ResourceType::Gpu, devices.parts(ResourceType::Gpu).iter().copied());
        self.kinds.push(Kind { resources, gpus, weight });
        self
    }

    /// Returns the expected unusable free GPU capacity over all kinds of tasks, in thousandths of a GPU.
    pub(crate) fn fragments(&self, free: Resources, devices: &Devices) -> i64 {
        let parts = devices.parts(ResourceType::Gpu);
        let total: u64 = parts.iter().map(|part| u64::from(*part)).sum();
        let mut sum = 0;
        let mut weights = 0;
        for kind in &self.kinds {
            let required = kind.gpus.parts(ResourceType::Gpu);
            let fits = free.covers(kind.resources) && fits_gpus(parts, required);
            let fragments = match required.first() {
                Some(required) if fits => {
                    parts.iter().filter(|part| *part < required).map(|part| u64::from(*part)).sum()
                }
                _ => total,
            };
            sum += fragments * u64::from(kind.weight);
            weights += u64::from(kind.weight);
        }
        i64::try_from(sum / weights.max(1)).unwrap_or(i64::MAX)
    }

    /// Returns the instance's rank for one more task of the request, which must fit. Lower is better.
    pub(crate) fn rank(&self, request: &Request, candidate: &Candidate) -> u32 {
        let free = candidate.free.checked_sub(request.resources).unwrap_or_default();
        let remaining = candidate.devices.checked_sub(&request.devices).unwrap_or_default();
        let growth = self.fragments(free, &remaining) - self.fragments(candidate.free, &candidate.devices);
        // A GPU is weighted as sixteen cores, a typical ratio for GPU hosts.
        let gpus: u32 = remaining.parts(ResourceType::Gpu).iter().sum();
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

/// The smallest significant difference, in thousandths of a GPU. The authors round their score to a hundredth
/// of a logistic curve, which near zero is the same step.
pub(crate) const STEP: i64 = 40;

/// Cached instance ranks of an indexed view, by task shape. A change to an instance invalidates only its own
/// ranks.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ranks {
    pub(crate) workload: Arc<Workload>,
    pub(crate) by_shape: BTreeMap<(Resources, Devices), Vec<Option<u32>>>,
}

impl Ranks {
    /// Invalidates the ranks of the instance at this position.
    pub(crate) fn invalidate(&mut self, position: usize) {
        for ranks in self.by_shape.values_mut() {
            if let Some(rank) = ranks.get_mut(position) {
                *rank = None;
            }
        }
    }

    pub(crate) fn for_request(
        &mut self,
        workload: &Arc<Workload>,
        request: &Request,
        instance_count: usize,
    ) -> &mut Vec<Option<u32>> {
        if !Arc::ptr_eq(&self.workload, workload) || self.by_shape.len() > SHAPES_MAX {
            *self = Self { workload: Arc::clone(workload), by_shape: BTreeMap::new() };
        }
        let ranks = self.by_shape.entry((request.resources, request.devices.clone())).or_default();
        ranks.resize(instance_count, None);
        ranks
    }
}

/// Maximum number of cached task shapes, beyond which the cache is reset. More are rarely in use at once.
pub(crate) const SHAPES_MAX: usize = 1000;

/// Returns whether each required amount fits on its own GPU. Requests for more than one GPU are for whole
/// GPUs.
pub(crate) fn fits_gpus(free: &[u32], required: &[u32]) -> bool {
    let Some(largest) = required.first() else { return true };
    free.iter().filter(|free| *free >= largest).count() >= required.len()
}
