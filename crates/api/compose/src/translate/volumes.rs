//! Named volumes.

use super::mounts::Mount;
use super::{Declaration, Translator};
use crate::names::sanitize;
use crate::project::{Service, Storage, Volume};
use docker_compose_types::ComposeVolume;
use std::collections::BTreeMap;

/// The values of the `local` driver's option `type` whose data is on a file server.
const NETWORK_FILE_SYSTEMS: [&str; 3] = ["nfs", "nfs4", "cifs"];

impl Translator<'_> {
    /// Adds a declared volume to the service, and returns its name on the instances.
    pub(super) fn named_volume(&mut self, mount: &Mount, service: &mut Service) -> Option<String> {
        let Declaration { node, name, is_external } =
            self.declaration("volumes", &mount.source, &mount.node)?;
        let ComposeVolume { driver, driver_opts, .. } = node.parse(self.report)?;
        let driver = driver.unwrap_or_else(|| "local".into());
        let options =
            driver_opts.into_iter().map(|(name, it)| (name, it.map(|it| it.to_string()).unwrap_or_default()));
        let driver_options: BTreeMap<_, _> = options.collect();
        let storage = match driver_options.get("type") {
            Some(kind) if NETWORK_FILE_SYSTEMS.contains(&kind.as_str()) => Storage::Unbound,
            _ if driver == "local" && driver_options.is_empty() => Storage::Local,
            _ => Storage::Driver,
        };
        let volume = Volume { location: node.location, storage, is_external, driver, driver_options };
        Some(self.add_volume(&name, volume, service))
    }

    /// Adds a volume that replaces the local directory `path`, and returns its name.
    pub(super) fn directory_volume(&mut self, path: &str, mount: &Mount, service: &mut Service) -> String {
        let volume = Volume {
            location: mount.node.location.clone(),
            storage: Storage::Local,
            is_external: false,
            driver: "local".into(),
            driver_options: BTreeMap::new(),
        };
        self.add_volume(&format!("{}_dir_{path}", self.project.names.project), volume, service)
    }

    fn add_volume(&mut self, name: &str, volume: Volume, service: &mut Service) -> String {
        let name = sanitize(name, "_-");
        self.project.volumes.entry(name.clone()).or_insert(volume);
        service.volumes.insert(name.clone());
        name
    }
}
