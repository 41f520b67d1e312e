//! What the agent finds out about its machine.

use crate::config::AgentConfig;
use crate::endpoint::Directions;
use crate::firelens::LogRouters;
use crate::log_delivery;
use crate::task_network::own_address;
use barque_model::container_definition::ResourceType;
use barque_model::device::Device;
use barque_model::{Attribute, Resources, attribute};
use barque_runtime::Runtime;

/// CPU units of one core.
const CPU_UNITS_PER_CORE: u32 = 1024;
/// Names of ECS for what Rust calls otherwise.
const ARCHITECTURES: [(&str, &str); 2] = [("aarch64", "arm64"), ("x86_64", "x86_64")];

/// What a runtime can do for GPUs if there are any.
const GPU: &str = "barque.capability.gpu";
/// What an operator may take from tasks altogether.
const PRIVILEGED: &str = "com.amazonaws.ecs.capability.privileged-container";

/// What the machine offers to tasks: as configured, else all cores and all memory but what is reserved.
pub(crate) fn resources(config: &AgentConfig) -> Resources {
    config.resources.unwrap_or_else(|| {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let memory_mib = std::fs::read_to_string("/proc/meminfo").map_or(0, |text| memory_mib(&text));
        Resources {
            cpu_units: u32::try_from(cores).unwrap_or(1).saturating_mul(CPU_UNITS_PER_CORE),
            memory_mib: memory_mib.saturating_sub(config.reserved_memory_mib),
        }
    })
}

/// Its GPUs, as the masters know them.
pub(crate) fn devices(config: &AgentConfig) -> Vec<Device> {
    config.gpus.iter().map(|gpu| Device { kind: ResourceType::Gpu, id: gpu.id.clone() }).collect()
}

/// `MemTotal` of `/proc/meminfo`; 0 if it is not there.
fn memory_mib(meminfo: &str) -> u32 {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib = total.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok()).unwrap_or(0);
    u32::try_from(kib / 1024).unwrap_or(u32::MAX)
}

/// The attributes of the instance: its zone, its system, what its runtime can do, and those of the configuration, which win.
pub(crate) fn attributes(
    config: &AgentConfig,
    runtime: &dyn Runtime,
    directions: Option<&Directions>,
) -> Vec<Attribute> {
    let arch = std::env::consts::ARCH;
    let arch = ARCHITECTURES.iter().find(|(rust, _)| *rust == arch).map_or(arch, |(_, ecs)| *ecs);
    let valued = |name: &str, value: &str| Attribute { name: name.to_owned(), value: Some(value.to_owned()) };
    // First, because the first attribute of a name counts and this one must not be configured.
    let mut attributes = vec![valued(attribute::INCARNATION, &crate::origin::incarnation(config))];
    attributes.extend_from_slice(&config.attributes);
    let mut add = |attribute: Attribute| {
        if attributes.iter().all(|other| other.name != attribute.name) {
            attributes.push(attribute);
        }
    };
    if !config.zone.is_empty() {
        add(valued(attribute::AVAILABILITY_ZONE, &config.zone));
    }
    add(valued(attribute::OS_TYPE, std::env::consts::OS));
    add(valued(attribute::OS_FAMILY, &std::env::consts::OS.to_ascii_uppercase()));
    add(valued(attribute::CPU_ARCHITECTURE, arch));
    if let Some(kind) = instance_type() {
        add(valued(attribute::INSTANCE_TYPE, &kind));
    }
    let allowed = |name: &String| {
        (config.tasks.allows_privileged() || name != PRIVILEGED) && (!config.gpus.is_empty() || name != GPU)
    };
    for name in runtime.capabilities().into_iter().filter(allowed) {
        add(Attribute { name, value: None });
    }
    for name in log_delivery::abilities(config, runtime).into_iter().chain(LogRouters::abilities(config)) {
        add(Attribute { name, value: None });
    }
    for name in config.secrets.abilities() {
        add(Attribute { name: name.to_owned(), value: None });
    }
    if let Some(address) = config.address.or_else(|| own_address(&config.masters)) {
        add(valued(attribute::ADDRESS, &address.to_string()));
    }
    for name in directions.into_iter().flat_map(Directions::abilities) {
        add(Attribute { name: name.to_owned(), value: None });
    }
    attributes
}

/// The instance type of a machine of Amazon EC2, whose firmware tells it. Elsewhere only the configuration can.
fn instance_type() -> Option<String> {
    let read = |name: &str| std::fs::read_to_string(format!("/sys/class/dmi/id/{name}")).ok();
    let is_ec2 = read("sys_vendor").is_some_and(|vendor| vendor.trim() == "Amazon EC2");
    read("product_name").filter(|_| is_ec2).map(|kind| kind.trim().to_owned()).filter(|kind| !kind.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemoryCheckpoint, StateLocation};
    use barque_runtime_sim::{SimConfig, SimRuntime};

    #[test]
    fn memory_is_read_from_meminfo() {
        assert_eq!(memory_mib("MemTotal:       16384000 kB\nMemFree: 1 kB\n"), 16_000);
        assert_eq!(memory_mib(""), 0);
    }

    /// What tasks ask for and no instance has is refused when they are placed: nothing else keeps them from a machine.
    #[test]
    fn an_operator_takes_privileged_containers_from_tasks() {
        let runtime = SimRuntime::new(SimConfig::default());
        let state = StateLocation::Memory(MemoryCheckpoint::default());
        let mut config = AgentConfig::new("default", "vm", "a", Vec::new(), state);
        let offers = |config: &AgentConfig| {
            attributes(config, &runtime, None).iter().any(|attribute| attribute.name == PRIVILEGED)
        };
        assert!(offers(&config));
        config.tasks.privileged = false;
        assert!(!offers(&config));
        (config.tasks.privileged, config.tasks.untrusted) = (true, true);
        assert!(!offers(&config));
    }
}
