//! What the GPUs of a cluster are for: the strategy `binpack` over `gpu`, which keeps them usable for the kinds of tasks that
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

/// Kinds of tasks that are weighed, the most frequent ones. Each costs a little for every instance looked at.
const KINDS_MAX: usize = 64;

/// The tasks that a cluster has now, as the kinds that will come.
pub(crate) fn of_cluster(state: &State, cluster: &ClusterName) -> Arc<Workload> {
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

/// The request with what that strategy needs, if it begins with it.
#[must_use]
pub fn packing_gpus(request: &Request, workload: impl FnOnce() -> Arc<Workload>) -> Option<Request> {
    let (first, rest) = request.strategies.split_first()?;
    let packs = *first == PlacementStrategy::Binpack(BinpackField::Gpu);
    packs.then(|| Request { strategies: rest.to_vec(), workload: Some(workload()), ..request.clone() })
}
