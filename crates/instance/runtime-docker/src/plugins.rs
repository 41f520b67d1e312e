//! Discovers Docker volume plugins.
//!
//! The Docker Engine's system information omits managed plugins, and omits legacy plugins until volumes have
//! been listed.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use barque_runtime::RuntimeError;
use bollard::Docker;
use bollard::errors::Error;
use bollard::models::SystemInfo;
use bollard::query_parameters::{ListPluginsOptionsBuilder, ListVolumesOptions};

use super::failure::with_timeout;

/// Docker's built-in volume driver.
const BUILTIN_DRIVER: &str = "local";
/// The tag that Docker appends to an untagged plugin name.
const DEFAULT_TAG: &str = ":latest";

/// Returns the names of the managed volume plugins. Also lists volumes, so that later system information
/// includes the legacy plugins.
pub(super) async fn managed(client: &Docker, timeout: Duration) -> Vec<String> {
    let volumes = with_timeout(timeout, "listed", client.list_volumes(None::<ListVolumesOptions>)).await;
    listing(volumes, "volumes");
    let filters = HashMap::from([("capability", vec!["volumedriver".to_owned()])]);
    let options = ListPluginsOptionsBuilder::new().filters(&filters).build();
    let plugins = with_timeout(timeout, "listed", client.list_plugins(Some(options))).await;
    let plugins = listing(plugins, "plugins").unwrap_or_default();
    plugins.into_iter().filter(|plugin| plugin.enabled).map(|plugin| plugin.name).collect()
}

/// Logs a failed listing and returns `None`: the agent runs without plugins rather than failing to start.
fn listing<T>(answer: Result<Result<T, Error>, RuntimeError>, resource: &str) -> Option<T> {
    let reason = match answer {
        Ok(Ok(answer)) => return Some(answer),
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    tracing::warn!(reason, "failed to list Docker {resource}; tasks cannot use volume plugins");
    None
}

/// Returns capability attributes for the volume plugins, one for each name that a task definition may use.
/// Colons become dots, because attribute names cannot contain colons.
pub(super) fn capabilities(info: &SystemInfo, managed: &[String]) -> BTreeSet<String> {
    let reported = info.plugins.as_ref().and_then(|plugins| plugins.volume.as_deref()).unwrap_or_default();
    let drivers =
        reported.iter().chain(managed).map(String::as_str).filter(|driver| *driver != BUILTIN_DRIVER);
    let names = drivers.flat_map(|driver| [Some(driver), driver.strip_suffix(DEFAULT_TAG)]).flatten();
    names.map(|name| format!("ecs.capability.docker-plugin.{}", name.replace(':', "."))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::models::PluginsInfo;

    #[test]
    fn advertises_plugin_under_every_name() {
        let volume = Some(vec!["local".to_owned(), "convoy".to_owned()]);
        let plugins = Some(PluginsInfo { volume, ..PluginsInfo::default() });
        let info = SystemInfo { plugins, ..SystemInfo::default() };
        let managed = ["rexray/ebs:latest", "store/nfs:2"].map(str::to_owned);
        let names: Vec<String> = capabilities(&info, &managed).into_iter().collect();
        let names: Vec<&str> =
            names.iter().filter_map(|name| name.strip_prefix("ecs.capability.docker-plugin.")).collect();
        assert_eq!(names, ["convoy", "rexray/ebs", "rexray/ebs.latest", "store/nfs.2"]);
    }
}
