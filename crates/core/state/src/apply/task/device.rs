//! Device allocation. It happens only here, so no device is allocated twice.

use crate::rejection::{CapacityRejection, Rejection};
use crate::state::State;
use crate::table::Usage;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::container_definition::ResourceType;
use barque_model::device::{Device, DeviceShare, WHOLE_DEVICE};
use barque_model::{ContainerInstance, TaskDefinition, TaskOverride};
use core::cmp::Reverse;

/// Allocates devices on `instance` to a task's containers.
///
/// Requests are served largest first, each from the device with the least sufficient capacity. Placement uses
/// the same best-fit rule, so a task that it found to fit does fit. Devices of stopping tasks are used only if
/// the free ones do not suffice.
///
/// # Errors
///
/// Returns a rejection naming the device kind of which the instance has too little.
pub(super) fn assign(
    state: &State,
    instance: &ContainerInstance,
    definition: &TaskDefinition,
    overrides: &TaskOverride,
) -> Result<Vec<DeviceShare>, Rejection> {
    let mut requests = device_requests(definition, overrides);
    if requests.is_empty() {
        return Ok(Vec::new());
    }
    requests.sort_by_key(|(_, _, thousandths)| Reverse(*thousandths));
    let mut shares = allocate(instance, state.usage(instance.id), &requests)
        .or_else(|_| allocate(instance, state.claimed_usage(instance).as_deref(), &requests))?;
    // Sort by container order rather than allocation order.
    let position =
        |name: &str| definition.spec.containers.iter().position(|container| container.name == name);
    shares.sort_by(|a, b| (position(&a.container), &a.device).cmp(&(position(&b.container), &b.device)));
    Ok(shares)
}

/// Serves the requests in order, from the devices that `usage` leaves free.
fn allocate(
    instance: &ContainerInstance,
    usage: Option<&Usage>,
    requests: &[(&str, ResourceType, u32)],
) -> Result<Vec<DeviceShare>, Rejection> {
    let allocated = usage.map(|usage| &usage.devices);
    let remaining = |device| {
        WHOLE_DEVICE
            .saturating_sub(allocated.and_then(|allocated| allocated.get(device)).copied().unwrap_or(0))
    };
    let mut free: BTreeMap<&Device, u32> =
        instance.devices.iter().map(|device| (device, remaining(device))).collect();
    let mut shares = Vec::new();
    for &(container, kind, thousandths) in requests {
        let fitting =
            free.iter_mut().filter(|(device, remaining)| device.kind == kind && **remaining >= thousandths);
        let Some((device, remaining)) = fitting.min_by_key(|(_, remaining)| **remaining) else {
            return Err(CapacityRejection::InsufficientDevices(instance.id, kind).into());
        };
        *remaining -= thousandths;
        shares.push(DeviceShare { container: container.into(), device: (*device).clone(), thousandths });
    }
    Ok(shares)
}

/// Returns the containers' device requests, split into at most one device each. A share by memory counts as a
/// whole device, because device memory is unknown.
fn device_requests<'a>(
    definition: &'a TaskDefinition,
    overrides: &'a TaskOverride,
) -> Vec<(&'a str, ResourceType, u32)> {
    let mut requests = Vec::new();
    for container in &definition.spec.containers {
        for requirement in overrides.resource_requirements(container) {
            let amount = requirement.thousandths().unwrap_or(WHOLE_DEVICE);
            let whole = core::iter::repeat_n(WHOLE_DEVICE, (amount / WHOLE_DEVICE) as usize);
            let fraction = Some(amount % WHOLE_DEVICE).filter(|fraction| *fraction > 0);
            let parts = whole.chain(fraction);
            requests
                .extend(parts.map(|thousandths| (container.name.as_str(), requirement.kind, thousandths)));
        }
    }
    requests
}
