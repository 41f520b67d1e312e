//! `volumes` and `tmpfs` of a service.

use super::{Translator, units};
use crate::document::{Node, file};
use crate::ecs::push;
use crate::project::Service;
use docker_compose_types::AdvancedVolumes;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The size of a tmpfs that has none. ECS requires one; memory is used only for the files that are written.
const TMPFS_MIB: u32 = 1024;
const TIME_ZONE_FILES: [&str; 2] = ["/etc/localtime", "/etc/timezone"];
/// The directories that every instance has, and that keep nothing.
const SYSTEM_DIRECTORIES: [&str; 6] = ["/dev", "/proc", "/sys", "/run", "/var/run", "/lib/modules"];

/// An item of `volumes`.
pub(super) struct Mount {
    pub(super) node: Node,
    pub(super) source: String,
    pub(super) target: String,
    pub(super) is_read_only: bool,
    is_bind: bool,
}

impl Translator<'_> {
    pub(super) fn mounts(&mut self, node: &mut Node, service: &mut Service) {
        for item in node.take_list("tmpfs") {
            let text: String = item.parse(self.report).unwrap_or_default();
            let (target, options) = text.split_once(':').unwrap_or((&text, ""));
            let (sizes, options): (Vec<_>, Vec<_>) = options
                .split(',')
                .filter(|it| !it.is_empty())
                .partition(|option| option.starts_with("size="));
            let size_mib =
                sizes.last().and_then(|it| units::mebibytes(&it["size=".len()..], &item, self.report));
            add_tmpfs(&mut service.container, target, size_mib, &options);
        }
        let mounts =
            node.take_list("volumes").into_iter().filter_map(|item| self.mount(item, &mut service.container));
        let by_target: BTreeMap<_, _> = mounts.map(|mount| (mount.target.clone(), mount)).collect();
        for mount in by_target.values() {
            let volume = if mount.is_bind {
                self.bind(mount, service)
            } else if mount.source.is_empty() {
                Some(self.anonymous_volume(&mount.target, &mount.node.location, service))
            } else {
                self.named_volume(mount, service)
            };
            if let Some(volume) = volume {
                let point = json!({"sourceVolume": volume, "containerPath": mount.target, "readOnly": mount.is_read_only});
                push(&mut service.container["mountPoints"], point);
            }
        }

        for path in self.options.image_volumes.get(&service.name).into_iter().flatten() {
            let target = file::resolve(Path::new("/"), path).display().to_string();
            let mut tmpfs = service.container["linuxParameters"]["tmpfs"].as_array().into_iter().flatten();
            let is_tmpfs =
                tmpfs.any(|it| it["containerPath"].as_str().map(Path::new) == Some(Path::new(&target)));
            if !is_tmpfs && !by_target.contains_key(&target) {
                let volume = self.anonymous_volume(&target, &node.location, service);
                let point = json!({"sourceVolume": volume, "containerPath": target, "readOnly": false});
                push(&mut service.container["mountPoints"], point);
            }
        }
    }

    /// Finds the local paths that services can write to. Those that only read such a path must see what is written.
    pub(super) fn find_written_paths<'n>(&mut self, services: impl Iterator<Item = &'n Node>) {
        // The translation of each service reports the problems.
        let reported = std::mem::take(self.report);
        for item in services.flat_map(|service| service.clone().take_list("volumes")) {
            let mount = self.mount(item, &mut Value::Null);
            if let Some(mount) = mount.filter(|it| it.is_bind && !it.is_read_only && self.is_local(it)) {
                self.written_paths.insert(self.source_path(&mount));
            }
        }
        *self.report = reported;
    }

    /// Parses an item. A tmpfs is added to the container instead.
    fn mount(&mut self, node: Node, container: &mut Value) -> Option<Mount> {
        let mut mount = match node.as_str() {
            Some(text) => self.short_mount(text, &node)?,
            None => self.long_mount(node, container)?,
        };
        if !mount.target.starts_with('/') {
            return self.report.fail(&mount.node, "the path in the container must be absolute");
        }
        mount.target = file::resolve(Path::new("/"), &mount.target).display().to_string();
        Some(mount)
    }

    fn short_mount(&mut self, text: &str, node: &Node) -> Option<Mount> {
        let (source, target, options) = match *text.split(':').collect::<Vec<_>>() {
            [target] => ("", target, ""),
            [source, target] if !source.is_empty() => (source, target, ""),
            [source, target, options] if !source.is_empty() => (source, target, options),
            _ => return self.report.fail(node, "expected [SOURCE:]TARGET[:OPTIONS]"),
        };
        let mut is_read_only = false;
        for option in options.split(',') {
            match option {
                "ro" | "rw" => is_read_only = option == "ro",
                // These concern only Docker Desktop and SELinux labels of local files, or are the default.
                "" | "cached" | "delegated" | "consistent" | "z" | "Z" | "rprivate" => {}
                _ => self.report.warn(node, format!("ECS has no equivalent of the option '{option}'")),
            }
        }
        let is_bind = source.starts_with(['.', '/', '~']);
        Some(Mount {
            node: node.clone(),
            source: source.into(),
            target: target.into(),
            is_read_only,
            is_bind,
        })
    }

    fn long_mount(&mut self, mut node: Node, container: &mut Value) -> Option<Mount> {
        node.take("consistency");
        let mut tmpfs = node.take_map("tmpfs");
        let long: AdvancedVolumes = node.parse(self.report)?;
        if long.volume.as_ref().is_some_and(|volume| volume.subpath.is_some()) {
            self.report.error(node.at("volume").at("subpath"), "ECS mounts only whole volumes");
        }
        if long.volume.is_some_and(|volume| volume.nocopy == Some(true)) {
            self.report
                .warn(node.at("volume").at("nocopy"), "an empty volume is always filled from the image");
        }
        if long.bind.and_then(|bind| bind.propagation).is_some_and(|mode| mode != "rprivate") {
            self.report.warn(node.at("bind").at("propagation"), "mounts are not propagated");
        }
        let is_bind = match (long._type.as_str(), &long.source) {
            ("bind", Some(_)) => true,
            ("volume", _) => false,
            ("tmpfs", _) => {
                let size_mib = tmpfs.read_mebibytes("size", self.report);
                let mode = tmpfs
                    .read::<String>("mode", self.report)
                    .map(|mode| format!("mode={}", mode.replace("0o", "")));
                let options: Vec<_> =
                    mode.as_deref().into_iter().chain(long.read_only.then_some("ro")).collect();
                add_tmpfs(container, &long.target, size_mib, &options);
                self.report.reject_rest(tmpfs);
                return None;
            }
            _ => return self.report.fail(node.at("type"), "expected volume, tmpfs, or bind with a source"),
        };
        let source = long.source.unwrap_or_default();
        Some(Mount { node, source, target: long.target, is_read_only: long.read_only, is_bind })
    }

    fn source_path(&self, mount: &Mount) -> PathBuf {
        let home = self.variables.get("HOME").map_or("/", String::as_str);
        match mount.source.strip_prefix('~') {
            Some(rest) => file::resolve(Path::new(home), rest.trim_start_matches('/')),
            None => mount.node.resolve(&mount.source),
        }
    }

    /// Returns whether a bind mount names a path on this machine, and not on the task's instance.
    fn is_local(&self, mount: &Mount) -> bool {
        // `$PWD/config` is as local as `./config`.
        let is_in_project =
            self.directory.parent().is_some() && self.source_path(mount).starts_with(&self.directory);
        !mount.source.starts_with('/') || is_in_project
    }

    /// Returns the task's volume for a bind mount, unless the mount becomes files.
    fn bind(&mut self, mount: &Mount, service: &mut Service) -> Option<String> {
        let path = self.source_path(mount);
        if self.is_local(mount) {
            return self.local_path(&path, mount, service);
        }
        // Agents protect /etc, and these files only select a time zone.
        if TIME_ZONE_FILES.contains(&mount.source.as_str()) {
            self.report.warn(
                &mount.node,
                "the container gets this machine's file, if it exists; prefer the variable TZ",
            );
            if path.is_file() {
                self.copy(&path, mount.target.clone(), &mount.node, service);
            }
            return None;
        }
        let is_system = SYSTEM_DIRECTORIES.iter().any(|directory| path.starts_with(directory))
            || path.extension().is_some_and(|extension| extension == "sock");
        let path = path.display().to_string();
        let mut message = format!("{path} is mounted from the task's instance, if its agent allows that");
        if !is_system {
            service.has_host_data |= !mount.is_read_only;
            service.host_paths.insert(path.clone());
            message += "; the service stays on its first instance, which `node.hostname == NAME` can choose";
        }
        self.report.warn(&mount.node, message);

        let volumes = service.definition.entry("volumes").or_insert(Value::Null);
        let name = format!("host-{}", volumes.as_array().map_or(0, Vec::len) + 1);
        push(volumes, json!({"name": name, "host": {"sourcePath": path}}));
        Some(name)
    }
}

pub(super) fn add_tmpfs(container: &mut Value, target: &str, size_mib: Option<u32>, options: &[&str]) {
    let size_mib = size_mib.filter(|size| *size > 0).unwrap_or(TMPFS_MIB);
    let tmpfs = json!({"containerPath": target, "size": size_mib, "mountOptions": options});
    push(&mut container["linuxParameters"]["tmpfs"], tmpfs);
}
