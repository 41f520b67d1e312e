//! Automatic deregistration of instances that have been disconnected for a long time.

use crate::lost::mass_loss;
use alloc::vec::Vec;
use barque_model::{ContainerInstance, Timestamp};
use barque_state::State;
use barque_state::command::DeregisterInstance;

/// Returns forced deregistrations for instances whose agents have been disconnected for `after_ms`. If many
/// disconnected together, a network failure is more likely than that many dead hosts, so those are left for
/// an operator. So is the home of a volume, which could not return with its data.
#[must_use]
pub fn instances_to_deregister(state: &State, now: Timestamp, after_ms: u64) -> Vec<DeregisterInstance> {
    let is_expired = |instance: &ContainerInstance| {
        !instance.connected
            && !state.has_volumes(instance.id)
            && now.since_ms(instance.connectivity_changed_at) >= after_ms
    };
    let mut commands = Vec::new();
    for cluster in state.clusters().filter(|cluster| cluster.active) {
        let disconnected: Vec<&ContainerInstance> = state
            .instances_of(&cluster.name)
            .map(AsRef::as_ref)
            .filter(|instance| is_expired(instance))
            .collect();
        if disconnected.is_empty() {
            continue;
        }
        let mass = mass_loss(state, &cluster.name);
        let is_held =
            |instance: &ContainerInstance| mass.as_ref().is_some_and(|mass| mass.includes(instance));
        commands.extend(disconnected.into_iter().filter(|instance| !is_held(instance)).map(|instance| {
            DeregisterInstance { cluster: cluster.name.clone(), instance: instance.id, force: true }
        }));
    }
    commands
}
