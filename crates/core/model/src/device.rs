//! GPUs and other devices of an instance, and their allocation to tasks.

use crate::container_definition::ResourceType;
use alloc::string::String;

/// A whole device, in thousandths, the unit of all shares.
pub const WHOLE_DEVICE: u32 = 1000;

/// A device of an instance.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Device {
    /// Device type.
    pub kind: ResourceType,
    /// ID assigned by the driver, such as `GPU-8d6f2c0e-...`; unique per instance and kind.
    pub id: String,
}

/// A device, or a fraction of one, allocated to a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceShare {
    /// The container.
    pub container: String,
    /// The device.
    pub device: Device,
    /// Fraction of the device; [`WHOLE_DEVICE`] is the whole device.
    pub thousandths: u32,
}
