//! Devices, mainly GPUs, that are reserved individually and may be shared in fractions.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::TaskOverride;
use barque_model::container_definition::ResourceType;
use barque_model::device::{Device, WHOLE_DEVICE};
use barque_model::task_definition::TaskDefinitionSpec;

/// A whole device, in thousandths, the unit of all amounts in this module.
pub const WHOLE: u32 = WHOLE_DEVICE;

/// Device amounts by kind, in thousandths: the free amount of each device of an instance, or the amounts that
/// a task requires.
///
/// This module is generic over [`ResourceType`], so a new device kind needs no change here.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Devices(BTreeMap<ResourceType, Vec<u32>>);

impl Devices {
    /// Creates a set of devices of one kind.
    #[must_use]
    pub fn of(kind: ResourceType, parts: impl IntoIterator<Item = u32>) -> Self {
        let mut devices = Self::default();
        devices.add(kind, parts);
        devices
    }

    /// Returns the free amount of each device, given a function that returns its allocated amount.
    #[must_use]
    pub fn remaining(all: &[Device], allocated: impl Fn(&Device) -> u32) -> Self {
        let mut devices = Self::default();
        for device in all {
            devices.add(device.kind, [WHOLE.saturating_sub(allocated(device))]);
        }
        devices
    }

    /// Returns the devices that a task's containers require. A share by memory counts as a whole device,
    /// because device memory is not known yet.
    #[must_use]
    pub fn required_by(spec: &TaskDefinitionSpec, overrides: &TaskOverride) -> Self {
        let mut devices = Self::default();
        for requirement in
            spec.containers.iter().flat_map(|container| overrides.resource_requirements(container))
        {
            let amount = requirement.thousandths().unwrap_or(WHOLE);
            let whole = core::iter::repeat_n(WHOLE, (amount / WHOLE) as usize);
            let part = Some(amount % WHOLE).filter(|part| *part > 0);
            devices.add(requirement.kind, whole.chain(part));
        }
        devices
    }

    /// Adds amounts of one kind.
    pub fn add(&mut self, kind: ResourceType, parts: impl IntoIterator<Item = u32>) {
        let amounts = self.0.entry(kind).or_default();
        amounts.extend(parts);
        // Largest first, because those are the hardest to place.
        amounts.sort_unstable_by(|a, b| b.cmp(a));
    }

    /// Returns the amounts of one kind.
    #[must_use]
    pub fn parts(&self, kind: ResourceType) -> &[u32] {
        self.0.get(&kind).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns whether there are no devices.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Allocates each required amount from the best-fitting device and returns the remainder, or `None` if
    /// one does not fit.
    #[must_use]
    pub fn checked_sub(&self, required: &Self) -> Option<Self> {
        let mut left = self.clone();
        required.0.iter().all(|(kind, parts)| left.allocate(*kind, parts)).then_some(left)
    }

    /// Returns each released amount to the fullest device that could have supplied it, and returns the
    /// result.
    #[must_use]
    pub fn with_released(&self, released: &Self) -> Self {
        let mut left = self.clone();
        for (kind, parts) in &released.0 {
            for part in parts {
                let devices = left.0.entry(*kind).or_default().iter_mut();
                let device = devices.filter(|free| **free + part <= WHOLE).min();
                if let Some(free) = device {
                    *free += part;
                }
            }
        }
        left
    }

    fn allocate(&mut self, kind: ResourceType, parts: &[u32]) -> bool {
        let Some(free) = self.0.get_mut(&kind) else { return parts.is_empty() };
        parts.iter().all(|part| {
            let device = free.iter_mut().filter(|free| **free >= *part).min();
            device.map(|free| *free -= part).is_some()
        })
    }

    /// Returns the first kind for which `required` does not fit.
    pub(crate) fn first_shortage(&self, required: &Self) -> Option<ResourceType> {
        let is_lacking = |(kind, parts): &(&ResourceType, &Vec<u32>)| !self.clone().allocate(**kind, parts);
        required.0.iter().find(is_lacking).map(|(kind, _)| *kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn remaining_after(free: &[u32], required: &[u32]) -> Option<Vec<u32>> {
        let gpus = |parts: &[u32]| Devices::of(ResourceType::Gpu, parts.iter().copied());
        gpus(free).checked_sub(&gpus(required)).map(|left| left.parts(ResourceType::Gpu).to_vec())
    }

    #[test]
    fn fraction_comes_from_single_best_fit_device() {
        assert_eq!(remaining_after(&[1000, 600, 400], &[300]), Some(vec![1000, 600, 100]));
        assert_eq!(remaining_after(&[500, 500], &[600]), None);
        assert_eq!(remaining_after(&[1000, 1000], &[1000, 500]), Some(vec![0, 500]));
        assert_eq!(remaining_after(&[1000, 900], &[1000, 1000]), None);
        assert_eq!(remaining_after(&[], &[1]), None);
    }

    #[test]
    fn released_devices_are_restored() {
        let gpus = |parts: &[u32]| Devices::of(ResourceType::Gpu, parts.iter().copied());
        let all = gpus(&[1000, 1000]);
        let required = gpus(&[1000, 300]);
        assert_eq!(
            all.checked_sub(&required).unwrap().with_released(&required).parts(ResourceType::Gpu),
            [1000, 1000]
        );
    }
}
