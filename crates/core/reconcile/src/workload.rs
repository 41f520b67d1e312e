//! The workload model for the `binpack` strategy on `gpu`, which keeps GPUs usable for the task shapes that
//! the cluster runs (`barque_placement::fragmentation`).

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::ClusterName;
use barque_model::placement::BinpackField;
use barque_model::{PlacementStrategy, Resources};
use barque_placement::{Devices, Request, Workload};
use barque_state::State;
use core::cmp::Reverse;

/// Maximum number of task shapes considered, most frequent first. Each adds a small cost per evaluated
/// instance.
const KINDS_MAX: usize = 64;

/// Estimates the future workload from the cluster's current tasks.
pub(crate) fn for_cluster(state: &State, cluster: &ClusterName) -> Arc<Workload> {
    let mut kinds: BTreeMap<(Resources, Devices), u32> = BTreeMap::new();
    for task in state.tasks_of(cluster).filter(|task| !task.is_stopped()) {
        let mut devices = Devices::default();
        for share in &task.devices {
            devices.add(share.device.kind, [share.thousandths]);
        }
        *kinds.entry((task.reserved, devices)).or_default() += 1;
    }
    let mut kinds: Vec<((Resources, Devices), u32)> = kinds.into_iter().collect();
    kinds.sort_by_key(|(_, count)| Reverse(*count));
    kinds.truncate(KINDS_MAX);
    let kinds = kinds.iter();
    Arc::new(kinds.fold(Workload::default(), |workload, ((resources, devices), count)| {
        workload.with(*resources, devices, *count)
    }))
}

/// Returns the request with the workload attached, if its first strategy is `binpack` on `gpu`.
#[must_use]
pub fn with_gpu_workload(request: &Request, workload: impl FnOnce() -> Arc<Workload>) -> Option<Request> {
    let (first, rest) = request.strategies.split_first()?;
    let is_gpu_binpack = *first == PlacementStrategy::Binpack(BinpackField::Gpu);
    is_gpu_binpack.then(|| Request {
        strategies: rest.to_vec(),
        workload: Some(workload()),
        ..request.clone()
    })
}
