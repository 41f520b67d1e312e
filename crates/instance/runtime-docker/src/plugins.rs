//! Plugins that give volumes.
//!
//! What an Engine says of itself leaves out those that it manages, and those that others run until somebody has asked for volumes.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use barque_runtime::RuntimeError;
use bollard::Docker;
use bollard::errors::Error;
use bollard::models::SystemInfo;
use bollard::query_parameters::{ListPluginsOptionsBuilder, ListVolumesOptions};

use super::failure::within;

/// What an Engine gives volumes with itself.
const OWN_DRIVER: &str = "local";
/// The tag of a plugin that Docker adds where a name has none.
const USUAL_TAG: &str = ":latest";

/// Names of the plugins that an Engine manages and that give volumes. What it says of itself afterwards has the others.
pub(super) async fn managed(client: &Docker, deadline: Duration) -> Vec<String> {
    let volumes = within(deadline, "listed", client.list_volumes(None::<ListVolumesOptions>)).await;
    answer(volumes, "volumes");
    let filters = HashMap::from([("capability", vec!["volumedriver".to_owned()])]);
    let options = ListPluginsOptionsBuilder::new().filters(&filters).build();
    let plugins = within(deadline, "listed", client.list_plugins(Some(options))).await;
    let plugins = answer(plugins, "plugins").unwrap_or_default();
    plugins.into_iter().filter(|plugin| plugin.enabled).map(|plugin| plugin.name).collect()
}

/// An agent does without plugins rather than without its Engine.
fn answer<T>(answer: Result<Result<T, Error>, RuntimeError>, what: &str) -> Option<T> {
    let why = match answer {
        Ok(Ok(answer)) => return Some(answer),
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    tracing::warn!(why, "the Docker Engine does not list its {what}: tasks cannot use those of its plugins");
    None
}

/// Attributes for the drivers of an Engine that are not its own: each as task definitions may name it. Attributes have no colons.
pub(super) fn abilities(info: &SystemInfo, managed: &[String]) -> BTreeSet<String> {
    let told = info.plugins.as_ref().and_then(|plugins| plugins.volume.as_deref()).unwrap_or_default();
    let all = told.iter().chain(managed).map(String::as_str).filter(|driver| *driver != OWN_DRIVER);
    let names = all.flat_map(|driver| [Some(driver), driver.strip_suffix(USUAL_TAG)]).flatten();
    names.map(|name| format!("ecs.capability.docker-plugin.{}", name.replace(':', "."))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bollard::models::PluginsInfo;

    #[test]
    fn a_plugin_is_advertised_by_every_name_that_it_has() {
        let volume = Some(vec!["local".to_owned(), "convoy".to_owned()]);
        let plugins = Some(PluginsInfo { volume, ..PluginsInfo::default() });
        let info = SystemInfo { plugins, ..SystemInfo::default() };
        let managed = ["rexray/ebs:latest", "store/nfs:2"].map(str::to_owned);
        let names: Vec<String> = abilities(&info, &managed).into_iter().collect();
        let names: Vec<&str> =
            names.iter().filter_map(|name| name.strip_prefix("ecs.capability.docker-plugin.")).collect();
        assert_eq!(names, ["convoy", "rexray/ebs", "rexray/ebs.latest", "store/nfs.2"]);
    }
}
