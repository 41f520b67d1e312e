//! Detects the host's resources and attributes.

use crate::config::{AgentConfig, IngressAddress};
use crate::endpoint::EndpointLocator;
use crate::firelens::LogRouters;
use crate::log_delivery;
use crate::secret_files::SecretFiles;
use crate::task_network::{host_address, source_address};
use barque_model::container_definition::ResourceType;
use barque_model::device::Device;
use barque_model::{Attribute, Resources, attribute, capability, managed};
use barque_proxy_api::INGRESS_ADDRESS_ATTRIBUTE;
use barque_runtime::Runtime;

/// CPU units of one core.
const CPU_UNITS_PER_CORE: u32 = 1024;
/// Maps Rust architecture names to ECS names.
const ARCHITECTURES: [(&str, &str); 2] = [("aarch64", "arm64"), ("x86_64", "x86_64")];

/// The runtime's GPU capability, advertised only if the host has GPUs.
const GPU: &str = "barque.capability.gpu";
/// The privileged container capability, which an operator can disable.
const PRIVILEGED: &str = "com.amazonaws.ecs.capability.privileged-container";

/// Returns the resources offered to tasks: the configured amounts, or else all cores and all unreserved
/// memory.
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

/// Returns the host's GPUs as devices to register with the masters.
pub(crate) fn devices(config: &AgentConfig) -> Vec<Device> {
    config.gpus.iter().map(|gpu| Device { kind: ResourceType::Gpu, id: gpu.id.clone() }).collect()
}

/// Parses `MemTotal` from `/proc/meminfo`, returning 0 if it is missing.
fn memory_mib(meminfo: &str) -> u32 {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib = total.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok()).unwrap_or(0);
    u32::try_from(kib / 1024).unwrap_or(u32::MAX)
}

/// Returns the instance's attributes: zone, platform, capabilities and configured attributes. Configured
/// attributes take precedence.
pub(crate) fn attributes(
    config: &AgentConfig,
    runtime: &dyn Runtime,
    locator: Option<&EndpointLocator>,
) -> Vec<Attribute> {
    let arch = std::env::consts::ARCH;
    let arch = ARCHITECTURES.iter().find(|(rust, _)| *rust == arch).map_or(arch, |(_, ecs)| *ecs);
    let with_value =
        |name: &str, value: &str| Attribute { name: name.to_owned(), value: Some(value.to_owned()) };
    // Added first, because the first attribute with a given name wins and this one must not be overridden.
    let mut attributes = vec![with_value(attribute::INCARNATION, &crate::origin::incarnation(config))];
    attributes.extend_from_slice(&config.attributes);
    let mut add = |attribute: Attribute| {
        if attributes.iter().all(|other| other.name != attribute.name) {
            attributes.push(attribute);
        }
    };
    if !config.zone.is_empty() {
        add(with_value(attribute::AVAILABILITY_ZONE, &config.zone));
    }
    add(with_value(attribute::OS_TYPE, std::env::consts::OS));
    add(with_value(attribute::OS_FAMILY, &std::env::consts::OS.to_ascii_uppercase()));
    add(with_value(attribute::CPU_ARCHITECTURE, arch));
    if config.operators.commands {
        add(Attribute { name: attribute::RUN_COMMAND.to_owned(), value: None });
    }
    if let Some(kind) = instance_type() {
        add(with_value(attribute::INSTANCE_TYPE, &kind));
    }
    for name in capabilities(config, runtime) {
        add(Attribute { name, value: None });
    }
    for name in log_delivery::capabilities(runtime).into_iter().chain(LogRouters::capabilities(config)) {
        add(Attribute { name, value: None });
    }
    for name in config.secrets.capabilities() {
        add(Attribute { name: name.to_owned(), value: None });
    }
    if let Some(address) =
        config.address.or_else(|| source_address(&config.security.next_hops(&config.masters)))
    {
        add(with_value(attribute::ADDRESS, &address.to_string()));
    }
    if let Some(ingress) = config.ingress_address.filter(|_| config.proxy.is_some()) {
        let address = match ingress {
            IngressAddress::Automatic => host_address(config),
            IngressAddress::Fixed(address) => address,
        };
        add(with_value(INGRESS_ADDRESS_ATTRIBUTE, &address.to_string()));
        config.further_addresses.to_attributes().for_each(|(name, value)| add(with_value(&name, &value)));
    }
    if locator.is_some() && config.state.mountable_dir().is_some() {
        add(Attribute { name: barque_model::function::CAPABILITY.to_owned(), value: None });
    }
    for name in locator.into_iter().flat_map(EndpointLocator::capabilities) {
        add(Attribute { name: name.to_owned(), value: None });
    }
    attributes
}

/// Returns the capabilities of the runtime and the host that the configuration allows.
fn capabilities(config: &AgentConfig, runtime: &dyn Runtime) -> Vec<String> {
    let allowed = |name: &String| {
        (config.tasks.allows_privileged() || name != PRIVILEGED) && (!config.gpus.is_empty() || name != GPU)
    };
    let mut capabilities = runtime.capabilities();
    // The proxy needs the same privileges for a task's namespace as the runtime does for a VPC.
    if config.proxy.is_some() && capabilities.iter().any(|name| name == capability::VPCS) {
        capabilities.push(capability::SERVICE_CONNECT.to_owned());
    }
    if config.tasks.allows_kubernetes_nodes() {
        if capabilities.iter().any(|name| name == PRIVILEGED) {
            capabilities.push(managed::NODE_CAPABILITY.to_owned());
        } else {
            tracing::warn!("Kubernetes nodes are allowed, but the runtime cannot run privileged containers");
        }
    }
    if crate::fault::is_supported(config, runtime) {
        capabilities.push(capability::FAULT_INJECTION.to_owned());
    }
    // The masters remove this unless the grant includes the role.
    capabilities.push(barque_model::fargate::POOL_ATTRIBUTE.to_owned());
    if SecretFiles::detect().root().is_some() {
        capabilities.extend([capability::SECRET_FILES, managed::KEYS_CAPABILITY].map(str::to_owned));
        if runtime.name() != "sim" {
            capabilities.extend([capability::EFS, capability::EFS_AUTHORIZATION].map(str::to_owned));
        }
    }
    capabilities.into_iter().filter(allowed).collect()
}

/// Returns the EC2 instance type from the firmware. On other hosts the type can only be configured.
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
    fn parses_total_memory() {
        assert_eq!(memory_mib("MemTotal:       16384000 kB\nMemFree: 1 kB\n"), 16_000);
        assert_eq!(memory_mib(""), 0);
    }

    #[test]
    fn service_connect_requires_a_proxy() {
        let runtime = SimRuntime::new(SimConfig::default());
        let state = StateLocation::Memory(MemoryCheckpoint::default());
        let mut config = AgentConfig::new("default", "vm", "a", Vec::new(), state);
        for proxy in [None, Some(barque_proxy_api::ProxyLink::default())] {
            config.proxy = proxy;
            let offered = attributes(&config, &runtime, None);
            assert_eq!(
                offered.iter().any(|it| it.name == capability::SERVICE_CONNECT),
                config.proxy.is_some()
            );
        }
    }

    #[test]
    fn kubernetes_nodes_require_the_opt_in() {
        let runtime = SimRuntime::new(SimConfig::default());
        let state = StateLocation::Memory(MemoryCheckpoint::default());
        let mut config = AgentConfig::new("default", "vm", "a", Vec::new(), state);
        for (allowed, untrusted, expected) in
            [(false, false, false), (true, false, true), (true, true, false)]
        {
            (config.tasks.kubernetes_nodes, config.tasks.untrusted) = (allowed, untrusted);
            let offered = attributes(&config, &runtime, None);
            assert_eq!(offered.iter().any(|it| it.name == managed::NODE_CAPABILITY), expected);
        }
    }

    /// Placement by attribute is the only thing that keeps such tasks off the host.
    #[test]
    fn policy_can_disable_privileged_capability() {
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
