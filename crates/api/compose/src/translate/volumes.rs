//! The volumes of a project, and the instances to which they bind its services.

use super::mounts::Mount;
use super::{Declaration, Translator};
use crate::document::Node;
use crate::ecs::push;
use crate::names::sanitize;
use crate::project::{Mode, Service, Storage, Volume, merge_overlapping};
use crate::{Location, Severity};
use docker_compose_types::ComposeVolume;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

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
        let volume = Volume { storage, is_external, driver, driver_options, ..local(&node.location) };
        Some(self.add_volume(&name, volume, service))
    }

    /// Adds a volume that replaces the local directory `path`, and returns its name.
    pub(super) fn directory_volume(&mut self, path: &str, mount: &Mount, service: &mut Service) -> String {
        let volume = Volume { is_directory: true, ..local(&mount.node.location) };
        self.add_volume(&format!("{}_dir_{path}", self.project.names.project), volume, service)
    }

    /// Adds the volume that a service has at the container path `target`, and returns its name.
    pub(super) fn anonymous_volume(
        &mut self,
        target: &str,
        location: &Location,
        service: &mut Service,
    ) -> String {
        let volume = Volume { service: Some(service.name.clone()), ..local(location) };
        self.add_volume(&format!("{}_{}_{target}", self.project.names.project, service.name), volume, service)
    }

    /// Checks that the replicas of a service can have its volumes. Must follow the translation of its mode.
    pub(super) fn check_replicas(&mut self, deploy: &Node, service: &Service) {
        if service.mode == Mode::Global || service.replicas <= 1 {
            return;
        }

        let volumes = &self.project.volumes;
        for point in service.container["mountPoints"].as_array().into_iter().flatten() {
            let volume = point["sourceVolume"].as_str().and_then(|name| volumes.get(name));
            if volume.is_some_and(|volume| volume.is_anonymous()) {
                let message = format!(
                    "the replicas cannot each keep their own volume at {}; mount a named volume there to share one, \
                     or a `tmpfs` to keep nothing",
                    point["containerPath"].as_str().unwrap_or_default()
                );
                self.report.error(deploy, message);
            }
        }

        let has_bound_volume = service.volumes.iter().any(|name| volumes[name].storage != Storage::Unbound);
        if has_bound_volume || !service.host_paths.is_empty() {
            self.report.warn(deploy, "all replicas run on the instance that holds the service's volumes");
        }
    }

    /// Binds each service to the instance of its host paths. One that names no host follows those that name the host
    /// of the same data.
    pub(super) fn bind_host_paths(&mut self, services: &mut [Service]) {
        let mut located = Vec::new();
        for service in services.iter() {
            let host = named_host(service);
            located
                .extend(service.host_paths.iter().filter_map(|path| Some((path.clone(), host?.to_owned()))));
        }

        for service in services.iter_mut().filter(|service| service.mode != Mode::Global) {
            let is_mounted = |path: &String| service.host_paths.iter().any(|own| overlaps(own, path));
            let hosts: BTreeSet<_> =
                located.iter().filter(|(path, _)| is_mounted(path)).map(|(_, host)| host).collect();

            match (named_host(service), hosts.first()) {
                (None, Some(host)) if hosts.len() == 1 => {
                    let constraint =
                        json!({"type": "memberOf", "expression": format!("ec2InstanceId == '{host}'")});
                    push(&mut service.settings["placementConstraints"], constraint);
                }
                (None, Some(_)) => {
                    let message = "other services mount its host paths on several hosts; choose one with `node.hostname == NAME`";
                    self.report.add(
                        Severity::Error,
                        &service.location,
                        &format!("services.{}", service.name),
                        message.into(),
                    );
                }
                (Some(_), _) | (None, None) => {}
            }

            // Services that name different hosts mean different directories.
            let host = named_host(service).map(|host| format!("-{host}"));
            for path in service.host_paths.clone() {
                let name = format!("host{}_{path}", host.as_deref().unwrap_or_default());
                let volume = Volume {
                    host_path: Some(path),
                    has_named_host: host.is_some(),
                    is_directory: true,
                    ..local(&service.location)
                };
                self.add_volume(&name, volume, service);
            }
        }
    }

    /// Gives each instance its own copy of the volumes that only global services use, and keeps the others together
    /// if services use them together.
    pub(super) fn group_volumes(&mut self, services: &mut [Service]) {
        for (name, volume) in &mut self.project.volumes {
            if services.iter().filter(|it| it.volumes.contains(name)).all(|it| it.mode == Mode::Global) {
                volume.storage = Storage::Unbound;
            }
        }

        // Anonymous volumes are left out, because only those of the selected services are known.
        let volumes = &self.project.volumes;
        let is_shared =
            |name: &&String| volumes[*name].storage != Storage::Unbound && !volumes[*name].is_anonymous();
        let used = services.iter().map(|service| service.volumes.iter().filter(is_shared).cloned().collect());

        // Host paths can contain or link to each other.
        let anywhere = services.iter().filter(|it| named_host(it).is_none()).flat_map(|it| &it.volumes);
        let host_paths = anywhere.filter(|name| volumes[*name].host_path.is_some()).cloned().collect();

        for group in merge_overlapping(used.chain([host_paths])) {
            let mut members: Vec<_> =
                services.iter_mut().filter(|it| !it.volumes.is_disjoint(&group)).collect();

            // Whichever member is placed first chooses the instance for all.
            let all: BTreeSet<_> =
                members.iter().flat_map(|it| it.constraints()).map(str::to_owned).collect();
            for member in &mut members {
                let missing: Vec<_> =
                    all.iter().filter(|it| !member.constraints().any(|own| own == *it)).collect();
                for expression in missing {
                    let constraint = json!({"type": "memberOf", "expression": expression});
                    push(&mut member.settings["placementConstraints"], constraint);
                }
                member.neighbours = group.difference(&member.volumes).cloned().collect();
            }
        }
    }

    fn add_volume(&mut self, name: &str, volume: Volume, service: &mut Service) -> String {
        let name = sanitize(name, "_-");
        self.project.volumes.entry(name.clone()).or_insert(volume);
        service.volumes.insert(name.clone());
        name
    }
}

/// Returns a volume of the driver `local`, without options.
fn local(location: &Location) -> Volume {
    Volume {
        location: location.clone(),
        storage: Storage::Local,
        is_external: false,
        service: None,
        host_path: None,
        has_named_host: false,
        is_directory: false,
        driver: "local".into(),
        driver_options: BTreeMap::new(),
    }
}

/// Returns the host that the constraint `node.hostname == NAME` names.
fn named_host(service: &Service) -> Option<&str> {
    service.constraints().find_map(|it| it.strip_prefix("ec2InstanceId == '")?.strip_suffix('\''))
}

/// Returns whether one path is the other, or lies below it.
pub(super) fn overlaps(left: impl AsRef<Path>, right: impl AsRef<Path>) -> bool {
    left.as_ref().starts_with(&right) || right.as_ref().starts_with(&left)
}
