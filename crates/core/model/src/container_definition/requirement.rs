use alloc::string::String;

use crate::status::wire_enum;

/// A device that placement reserves for a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceRequirement {
    /// What it is.
    pub kind: ResourceType,
    /// How many, as written: `2`, or for GPUs also a part of one, `0.5`. Empty if a GPU is shared by [`NvidiaMps`].
    pub value: String,
    /// A share of a GPU by its memory.
    pub sharing: Option<NvidiaMps>,
}

wire_enum!(
    /// Devices that placement knows.
    ResourceType {
        /// A graphics processor.
        Gpu = "GPU",
        /// A Neuron device.
        NeuronDevice = "NeuronDevice",
    }
);

/// A share of a GPU, kept by NVIDIA's Multi-Process Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NvidiaMps {
    /// Memory of the GPU in MiB.
    pub memory_mib: u32,
    /// Most of its processors it may use at once, 1 to 100 percent.
    pub max_compute_percent: Option<u32>,
}

impl ResourceRequirement {
    /// How much of the device is wanted, in thousandths: `2` is 2000, `0.5` is 500. `None` if it is not written as a
    /// number above 0 with at most three decimals.
    #[must_use]
    pub fn thousandths(&self) -> Option<u32> {
        let (whole, decimals) = self.value.split_once('.').unwrap_or((&self.value, "0"));
        let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        if !digits(whole) || !digits(decimals) || decimals.len() > 3 {
            return None;
        }
        let scale = [1000, 100, 10, 1].get(decimals.len()).copied()?;
        let part = decimals.parse::<u32>().ok()? * scale;
        whole.parse::<u32>().ok()?.checked_mul(1000)?.checked_add(part).filter(|amount| *amount > 0)
    }
}
