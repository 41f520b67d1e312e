//! Devices that are reserved one by one, and of which a task may want a part: GPUs above all.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use barque_model::TaskOverride;
use barque_model::container_definition::ResourceType;
use barque_model::device::{Device, WHOLE_DEVICE};
use barque_model::task_definition::TaskDefinitionSpec;

/// A whole device, in the unit of all amounts here.
pub const WHOLE: u32 = WHOLE_DEVICE;

/// Devices by their kind: of an instance what is free of each, of a task what it wants of each, in thousandths.
///
/// Another kind of device is one more [`ResourceType`]; nothing here names one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Devices(BTreeMap<ResourceType, Vec<u32>>);

impl Devices {
    /// Devices of one kind.
    #[must_use]
    pub fn of(kind: ResourceType, parts: impl IntoIterator<Item = u32>) -> Self {
        let mut devices = Self::default();
        devices.add(kind, parts);
        devices
    }

    /// What is left of the devices of an instance, if so much is taken of each.
    #[must_use]
    pub fn left_of(all: &[Device], taken: impl Fn(&Device) -> u32) -> Self {
        let mut devices = Self::default();
        for device in all {
            devices.add(device.kind, [WHOLE.saturating_sub(taken(device))]);
        }
        devices
    }

    /// What the containers of a task want. A share by memory counts as a whole device: nobody knows yet how much memory
    /// the devices of an instance have.
    #[must_use]
    pub fn wanted_by(spec: &TaskDefinitionSpec, overrides: &TaskOverride) -> Self {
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

    /// More of one kind.
    pub fn add(&mut self, kind: ResourceType, parts: impl IntoIterator<Item = u32>) {
        let known = self.0.entry(kind).or_default();
        known.extend(parts);
        // The largest first: they are the hardest to place.
        known.sort_unstable_by(|a, b| b.cmp(a));
    }

    /// Each part of a kind.
    #[must_use]
    pub fn parts(&self, kind: ResourceType) -> &[u32] {
        self.0.get(&kind).map(Vec::as_slice).unwrap_or_default()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// What is left after taking `wanted`: each part from the device with the least left that has it. `None` if one finds
    /// none.
    #[must_use]
    pub fn minus(&self, wanted: &Self) -> Option<Self> {
        let mut left = self.clone();
        wanted.0.iter().all(|(kind, parts)| left.take(*kind, parts)).then_some(left)
    }

    /// What is left after `given` was given back: each part to the device with the least left that can have given it.
    #[must_use]
    pub fn plus(&self, given: &Self) -> Self {
        let mut left = self.clone();
        for (kind, parts) in &given.0 {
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

    fn take(&mut self, kind: ResourceType, parts: &[u32]) -> bool {
        let Some(free) = self.0.get_mut(&kind) else { return parts.is_empty() };
        parts.iter().all(|part| {
            let device = free.iter_mut().filter(|free| **free >= *part).min();
            device.map(|free| *free -= part).is_some()
        })
    }

    /// The first kind of which `wanted` does not fit.
    pub(crate) fn lacks(&self, wanted: &Self) -> Option<ResourceType> {
        let is_lacking = |(kind, parts): &(&ResourceType, &Vec<u32>)| !self.clone().take(**kind, parts);
        wanted.0.iter().find(is_lacking).map(|(kind, _)| *kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn left(free: &[u32], wanted: &[u32]) -> Option<Vec<u32>> {
        let of = |parts: &[u32]| Devices::of(ResourceType::Gpu, parts.iter().copied());
        of(free).minus(&of(wanted)).map(|left| left.parts(ResourceType::Gpu).to_vec())
    }

    #[test]
    fn a_part_comes_from_the_fullest_device_and_never_from_two() {
        assert_eq!(left(&[1000, 600, 400], &[300]), Some(vec![1000, 600, 100]));
        assert_eq!(left(&[500, 500], &[600]), None);
        assert_eq!(left(&[1000, 1000], &[1000, 500]), Some(vec![0, 500]));
        assert_eq!(left(&[1000, 900], &[1000, 1000]), None);
        assert_eq!(left(&[], &[1]), None);
    }

    #[test]
    fn what_was_taken_can_be_given_back() {
        let of = |parts: &[u32]| Devices::of(ResourceType::Gpu, parts.iter().copied());
        let (all, wanted) = (of(&[1000, 1000]), of(&[1000, 300]));
        assert_eq!(all.minus(&wanted).unwrap().plus(&wanted).parts(ResourceType::Gpu), [1000, 1000]);
    }
}
