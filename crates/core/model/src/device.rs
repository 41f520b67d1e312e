//! GPUs and other devices of an instance, and which part of which a task has.

use crate::container_definition::ResourceType;
use alloc::string::String;

/// A whole device, in the unit of all shares: thousandths.
pub const WHOLE_DEVICE: u32 = 1000;

/// A device that an instance has.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Device {
    /// What it is.
    pub kind: ResourceType,
    /// How its driver names it, such as `GPU-8d6f2c0e-...`; unique on its instance among those of its kind.
    pub id: String,
}

/// A device, or a part of one, that a container of a task has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceShare {
    /// The container.
    pub container: String,
    /// The device.
    pub device: Device,
    /// How much of it; [`WHOLE_DEVICE`] is all.
    pub thousandths: u32,
}
