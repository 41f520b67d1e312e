//! Instances that have been silent for so long that they are taken to be gone.

use crate::lost::mass_loss;
use alloc::vec::Vec;
use barque_model::{ContainerInstance, Timestamp};
use barque_state::State;
use barque_state::command::DeregisterInstance;

/// Those whose agents have been away for `after_ms`, to be deregistered by force. Where many went silent together, a broken
/// network is more likely than so many dead machines: those stay until a person decides.
#[must_use]
pub fn silent_for_good(state: &State, now: Timestamp, after_ms: u64) -> Vec<DeregisterInstance> {
    let is_gone = |instance: &ContainerInstance| {
        !instance.connected && now.since_ms(instance.connectivity_changed_at) >= after_ms
    };
    let mut gone = Vec::new();
    for cluster in state.clusters().filter(|cluster| cluster.active) {
        let silent: Vec<&ContainerInstance> = state
            .instances_of(&cluster.name)
            .map(AsRef::as_ref)
            .filter(|instance| is_gone(instance))
            .collect();
        if silent.is_empty() {
            continue;
        }
        let mass = mass_loss(state, &cluster.name);
        let is_held = |instance: &ContainerInstance| {
            mass.as_ref().is_some_and(|mass| mass.silent.contains(&instance.id))
        };
        gone.extend(silent.into_iter().filter(|instance| !is_held(instance)).map(|instance| {
            DeregisterInstance { cluster: cluster.name.clone(), instance: instance.id, force: true }
        }));
    }
    gone
}
