use alloc::string::String;

use crate::status::wire_enum;

/// A device that placement reserves for a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceRequirement {
    /// Device type.
    pub kind: ResourceType,
    /// Quantity, as specified: `2` or, for GPUs, also a fraction such as `0.5`. Empty if a GPU is shared
    /// through [`NvidiaMps`].
    pub value: String,
    /// A share of a GPU, specified by memory.
    pub sharing: Option<NvidiaMps>,
}

wire_enum!(
    /// Device types that placement supports.
    ResourceType {
        /// A GPU.
        Gpu = "GPU",
        /// A Neuron device.
        NeuronDevice = "NeuronDevice",
    }
);

/// A share of a GPU, enforced by NVIDIA's Multi-Process Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NvidiaMps {
    /// GPU memory in MiB.
    pub memory_mib: u32,
    /// Maximum share of the GPU's compute capacity: 1 to 100 percent.
    pub max_compute_percent: Option<u32>,
}

impl ResourceRequirement {
    /// Returns the requested quantity in thousandths of a device: `2` is 2000 and `0.5` is 500. Returns
    /// `None` unless the value is a positive number with at most three decimals.
    #[must_use]
    pub fn thousandths(&self) -> Option<u32> {
        let (whole, decimals) = self.value.split_once('.').unwrap_or((&self.value, "0"));
        let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        if !is_digits(whole) || !is_digits(decimals) || decimals.len() > 3 {
            return None;
        }
        let scale = [1000, 100, 10, 1].get(decimals.len()).copied()?;
        let fraction = decimals.parse::<u32>().ok()? * scale;
        whole.parse::<u32>().ok()?.checked_mul(1000)?.checked_add(fraction).filter(|amount| *amount > 0)
    }
}
