//! The sizes of common EC2 instance types.

use barque_model::Resources;

/// Returns the CPU and memory of an instance type of the `t`, `m`, `c` and `r` families, such as `m7g.2xlarge`.
#[must_use]
pub fn size_of(instance_type: &str) -> Option<Resources> {
    let (family, size) = instance_type.split_once('.')?;
    // A generation follows the letter, which excludes families such as `mac1` and `trn1`.
    let letter =
        family.chars().next().filter(|_| family.chars().nth(1).is_some_and(|c| c.is_ascii_digit()))?;
    // Sixteenths of the size `large`, which has two vCPUs.
    let units: u32 = match size {
        "nano" => 1,
        "micro" => 2,
        "small" => 4,
        "medium" => 8,
        "large" => 16,
        "xlarge" => 32,
        _ => u32::from(size.strip_suffix("xlarge")?.parse::<u8>().ok()?) * 32,
    };
    let (vcpus, mib_per_unit) = match letter {
        't' if family == "t2" && units < 8 => (1, 512),
        't' => ((units / 8).max(2), 512),
        'c' => (units / 8, 256),
        'm' => (units / 8, 512),
        'r' => (units / 8, 1024),
        _ => return None,
    };
    (vcpus > 0).then_some(Resources { cpu_units: vcpus * 1024, memory_mib: units * mib_per_unit })
}
