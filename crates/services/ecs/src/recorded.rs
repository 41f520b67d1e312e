//! The members of ECS's requests that are only recorded. Their resources store them as [`crate::verbatim`] text.

use barque_model::{Service, ServiceStatus};
use barque_service_kit::recorded::Setting;
use barque_service_kit::{Error, View};
use serde_json::Value;

const ONE_DISK: &str = "The volume has the performance of its host's disk.";

/// Each recorded member, with what does not happen as a result.
const FIELDS: [(&str, &str); 8] = [
    ("serviceConnectConfiguration.accessLogConfiguration", "Service Connect writes no access log."),
    (
        "volumeConfigurations.managedEBSVolume.encrypted",
        "The volume is encrypted only if its host's disk is.",
    ),
    ("volumeConfigurations.managedEBSVolume.filesystemType", "The file system is ext4."),
    ("volumeConfigurations.managedEBSVolume.iops", ONE_DISK),
    ("volumeConfigurations.managedEBSVolume.tagSpecifications", "No EC2 volume exists that could be tagged."),
    ("volumeConfigurations.managedEBSVolume.throughput", ONE_DISK),
    ("volumeConfigurations.managedEBSVolume.volumeInitializationRate", ONE_DISK),
    ("volumeConfigurations.managedEBSVolume.volumeType", ONE_DISK),
];

/// Returns what does not happen as a result of a member, if it is only recorded.
#[cfg(test)]
pub(crate) fn consequence(path: &str) -> Option<&'static str> {
    FIELDS.into_iter().find(|(recorded, _)| *recorded == path).map(|(_, consequence)| consequence)
}

fn is_used(service: &Service, path: &str) -> bool {
    let Some(member) = path.strip_prefix("volumeConfigurations.managedEBSVolume.") else {
        let recorded = service.verbatim.0.get(&format!("/{}", path.replace('.', "/")));
        return recorded.is_some_and(|json| !json.is_empty());
    };

    let mut volumes =
        service.volumes.iter().flat_map(|volume| serde_json::from_str::<Value>(&volume.verbatim));
    volumes.any(|volume| !crate::verbatim::is_empty(&volume[member]) && volume[member] != "ext4")
}

/// Returns the recorded settings of all active services.
///
/// # Errors
///
/// Never fails. The signature is that of [`barque_service_kit::Service::recorded_settings`].
pub fn recorded_settings(view: &View<'_>) -> Result<Vec<Setting>, Error> {
    let services = view.with_state(|state| Vec::from_iter(state.services().cloned())).unwrap_or_default();

    let mut settings = Vec::new();
    for service in services.iter().filter(|service| service.status == ServiceStatus::Active) {
        for (name, consequence) in FIELDS.into_iter().filter(|(path, _)| is_used(service, path)) {
            let id = format!("{}/{}", service.key.cluster, service.key.name);
            settings.push(Setting { kind: "ecs:service", id, name, consequence });
        }
    }
    Ok(settings)
}
