//! Which devices a task gets: decided here and nowhere else, so that none is given twice.

use crate::rejection::{CapacityRejection, Rejection};
use crate::state::State;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::container_definition::ResourceType;
use barque_model::device::{Device, DeviceShare, WHOLE_DEVICE};
use barque_model::{ContainerInstance, TaskDefinition, TaskOverride};
use core::cmp::Reverse;

/// The devices for the containers of a task on an instance. The largest parts choose first, and each takes the device that
/// has the least left of those with enough: as placement counts, so that what it found to fit does fit.
///
/// # Errors
/// A kind of which the instance has not enough left.
pub(super) fn assign(
    state: &State,
    instance: &ContainerInstance,
    definition: &TaskDefinition,
    overrides: &TaskOverride,
) -> Result<Vec<DeviceShare>, Rejection> {
    let mut wishes = wishes(definition, overrides);
    if wishes.is_empty() {
        return Ok(Vec::new());
    }
    wishes.sort_by_key(|(_, _, thousandths)| Reverse(*thousandths));
    let taken = state.tasks.usage(instance.id).map(|usage| &usage.devices);
    let left =
        |device| WHOLE_DEVICE.saturating_sub(taken.and_then(|taken| taken.get(device)).copied().unwrap_or(0));
    let mut free: BTreeMap<&Device, u32> =
        instance.devices.iter().map(|device| (device, left(device))).collect();
    let mut shares = Vec::new();
    for (container, kind, thousandths) in wishes {
        let fitting = free.iter_mut().filter(|(device, left)| device.kind == kind && **left >= thousandths);
        let Some((device, left)) = fitting.min_by_key(|(_, left)| **left) else {
            return Err(CapacityRejection::NoDevice(instance.id, kind).into());
        };
        *left -= thousandths;
        shares.push(DeviceShare { container: container.into(), device: (*device).clone(), thousandths });
    }
    // In the order of the containers, whatever was the order of choosing.
    let position = |name: &str| definition.spec.containers.iter().position(|known| known.name == name);
    shares.sort_by(|a, b| (position(&a.container), &a.device).cmp(&(position(&b.container), &b.device)));
    Ok(shares)
}

/// Every part of a device that a container wants. A share by memory is a whole device: nobody knows how much it has.
fn wishes<'a>(
    definition: &'a TaskDefinition,
    overrides: &'a TaskOverride,
) -> Vec<(&'a str, ResourceType, u32)> {
    let mut wishes = Vec::new();
    for container in &definition.spec.containers {
        for requirement in overrides.resource_requirements(container) {
            let amount = requirement.thousandths().unwrap_or(WHOLE_DEVICE);
            let whole = core::iter::repeat_n(WHOLE_DEVICE, (amount / WHOLE_DEVICE) as usize);
            let part = Some(amount % WHOLE_DEVICE).filter(|part| *part > 0);
            let parts = whole.chain(part);
            wishes.extend(parts.map(|thousandths| (container.name.as_str(), requirement.kind, thousandths)));
        }
    }
    wishes
}
