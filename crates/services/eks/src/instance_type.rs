//! The sizes of nodes, which are named like EC2's instance types.

/// The instance type of a node group that names none.
pub(crate) const DEFAULT: &str = "t3.medium";

/// The resources of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Size {
    pub(crate) vcpus: u32,
    pub(crate) memory_mib: u32,
    /// Whether the type guarantees only a part of its CPUs, as the `t` family does.
    pub(crate) is_burstable: bool,
}

/// Returns the size of a type in the families `t`, `c`, `m` and `r`, such as `t3.small` or `m7i.2xlarge`.
pub(crate) fn size(instance_type: &str) -> Option<Size> {
    let (family, size) = instance_type.split_once('.')?;
    let (class, generation) = family.split_at_checked(1)?;
    let is_family = generation.starts_with(|first: char| first.is_ascii_digit())
        && generation.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if !is_family {
        return None;
    }
    let vcpus = match size {
        "micro" | "small" | "medium" if class == "t" => 2,
        "medium" => 1,
        "large" => 2,
        "xlarge" => 4,
        _ => {
            4 * size.strip_suffix("xlarge")?.parse::<u32>().ok().filter(|factor| (2..=48).contains(factor))?
        }
    };
    let memory_gib = match (class, size) {
        ("t", "micro") => 1,
        ("t", "small") => 2,
        ("t", "medium") => 4,
        ("c", _) => 2 * vcpus,
        ("t" | "m", _) => 4 * vcpus,
        ("r", _) => 8 * vcpus,
        _ => return None,
    };
    Some(Size { vcpus, memory_mib: memory_gib * 1024, is_burstable: class == "t" })
}
