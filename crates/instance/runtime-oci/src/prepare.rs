//! From what a task definition and an image say to what a shim is told: everything decided, nothing looked up later.

use std::collections::BTreeSet;

use barque_host::cgroup::Limits;
use barque_image::{ImageStore, ProcessDefaults, StoredImage};
use barque_runtime::{ContainerSpec, LogSettings, parse_bytes};

use super::cdi::{self, DeviceNode};
use super::config::OciConfig;
use super::error::CreateError;
use super::layout::{ContainerRecord, Network, Port};
use super::protocol::CreateContainer;
use crate::logfile::Rotation;

/// What a program is looked up in if neither image nor task definition say.
const DEFAULT_PATH: &str = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The whole request for a container. Fails, in words, if there is nothing to run.
pub(super) fn container(
    config: &OciConfig,
    images: &ImageStore,
    image: &StoredImage,
    spec: &ContainerSpec,
    record: ContainerRecord,
    hostname: String,
) -> Result<CreateContainer, CreateError> {
    let defaults = &image.config.config;
    let args = args(spec, defaults);
    if args.first().is_none_or(String::is_empty) {
        return Err(CreateError::NoCommand);
    }
    let first_set = |ours: &str, theirs: &str, otherwise: &str| {
        let set = [ours, theirs].into_iter().find(|text| !text.is_empty());
        set.unwrap_or(otherwise).to_owned()
    };
    let bind_ip = config.publish_address;
    let ports = match record.network {
        Network::Bridge => spec.port_mappings.iter().map(|mapping| Port::asked(mapping, bind_ip)).collect(),
        // There they are what they are, published by nobody.
        Network::Host => spec
            .port_mappings
            .iter()
            .map(|mapping| Port { host_port: mapping.container_port, ..Port::asked(mapping, bind_ip) })
            .collect(),
        // Whoever wants to reach the task has its address.
        Network::None | Network::Task => Vec::new(),
    };
    let rotation = rotation(config.log_rotation, &spec.logs)?;
    let of_gpus = cdi::edits(&config.cdi_directories, &spec.gpus)?;
    let mut linux = spec.linux.clone();
    linux.devices.extend(of_gpus.device_nodes.iter().map(DeviceNode::device));
    Ok(CreateContainer {
        layers_dir: images.layers_dir(),
        layers: image.layers.clone(),
        args,
        env: environment(spec, defaults, &of_gpus.env, &hostname),
        cwd: first_set(&spec.working_directory, &defaults.working_dir, "/"),
        user: first_set(&spec.user, &defaults.user, ""),
        hostname,
        readonly_root: spec.readonly_root_filesystem,
        privileged: spec.privileged,
        labels: spec.labels.clone(),
        limits: Limits::of(&spec.limits, config.pids_default),
        ports,
        dynamic_ports: config.dynamic_ports,
        subnet: config.bridge.subnet.to_string(),
        network_path: String::new(),
        log_segment_bytes: rotation.segment_bytes,
        log_segments: rotation.segments,
        log_keeps_undelivered: rotation.keeps_undelivered,
        tmpfs: spec.tmpfs.clone(),
        linux,
        of_gpus,
        interactive: spec.interactive,
        pseudo_terminal: spec.pseudo_terminal,
        record,
    })
}

/// Log files as the container wants them: `max-size` and `max-file` of Docker's `json-file`.
fn rotation(mut rotation: Rotation, logs: &LogSettings) -> Result<Rotation, CreateError> {
    if !matches!(logs.driver.as_str(), "" | "json-file") {
        return Err(CreateError::UnsupportedLogDriver(logs.driver.clone()));
    }
    rotation.keeps_undelivered = logs.waits_for_delivery;
    for (name, value) in &logs.options {
        let wrong = || CreateError::InvalidLogOption { name: name.clone(), value: value.clone() };
        match name.as_str() {
            "max-size" => rotation.segment_bytes = parse_bytes(value).ok_or_else(wrong)?,
            "max-file" => {
                rotation.segments = value.parse().ok().filter(|count| *count > 0).ok_or_else(wrong)?;
            }
            _ => return Err(CreateError::UnsupportedLogOption(name.clone())),
        }
    }
    Ok(rotation)
}

/// As Docker merges them: who replaces the entry point does away with the image's command, too.
fn args(spec: &ContainerSpec, defaults: &ProcessDefaults) -> Vec<String> {
    let (entry_point, command) = match (spec.entry_point.is_empty(), spec.command.is_empty()) {
        (true, true) => (&defaults.entrypoint, &defaults.cmd),
        (true, false) => (&defaults.entrypoint, &spec.command),
        (false, _) => (&spec.entry_point, &spec.command),
    };
    [entry_point.as_slice(), command.as_slice()].concat()
}

/// Each variable once: as the task wants it, else as its devices do, else as the image does.
fn environment(
    spec: &ContainerSpec,
    defaults: &ProcessDefaults,
    of_devices: &[String],
    hostname: &str,
) -> Vec<String> {
    let name_of = |variable: &str| variable.split('=').next().unwrap_or_default().to_owned();
    let inherited = [DEFAULT_PATH.to_owned(), format!("HOSTNAME={hostname}")];
    let own = spec.environment.iter().map(|(name, value)| format!("{name}={value}"));
    let given = defaults.env.iter().chain(of_devices).cloned();
    let all: Vec<String> = inherited.into_iter().chain(given).chain(own).collect();
    let mut seen = BTreeSet::new();
    let mut last_wins: Vec<String> =
        all.into_iter().rev().filter(|variable| seen.insert(name_of(variable))).collect();
    last_wins.reverse();
    last_wins
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    fn spec(entry_point: &str, command: &str, environment: &[(&str, &str)]) -> ContainerSpec {
        let words = |text: &str| text.split_whitespace().map(str::to_owned).collect();
        ContainerSpec {
            entry_point: words(entry_point),
            command: words(command),
            environment: environment.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
            ..ContainerSpec::default()
        }
    }

    fn image() -> ProcessDefaults {
        ProcessDefaults {
            entrypoint: vec!["/entry".into()],
            cmd: vec!["image-cmd".into()],
            env: vec!["A=image".into(), "B=image".into()],
            ..ProcessDefaults::default()
        }
    }

    #[test]
    fn log_files_are_bounded_as_docker_bounds_them() {
        let with = |options: &[(&str, &str)]| {
            let options = options.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
            rotation(Rotation::default(), &LogSettings { options, ..LogSettings::default() })
        };
        let bounded = with(&[("max-size", "5k"), ("max-file", "2")]).unwrap();
        assert_eq!((bounded.segment_bytes, bounded.segments), (5120, 2));
        for wrong in [("max-size", "5x"), ("max-size", "0"), ("max-file", "none"), ("tag", "t")] {
            with(&[wrong]).unwrap_err();
        }
    }

    #[test]
    fn entry_point_and_command_merge_as_in_docker() {
        let merged = |entry_point, command| args(&spec(entry_point, command, &[]), &image()).join(" ");
        assert_eq!(merged("", ""), "/entry image-cmd");
        assert_eq!(merged("", "mine"), "/entry mine");
        assert_eq!(merged("/mine", ""), "/mine");
        assert_eq!(merged("/mine", "too"), "/mine too");
    }

    fn check(environment_of_task: &[(&str, &str)], image: &ProcessDefaults, expect: Expect) {
        let lines = environment(&spec("", "", environment_of_task), image, &["B=device".into()], "web");
        expect.assert_eq(&(lines.join("\n") + "\n"));
    }

    #[test]
    fn the_task_definition_wins_over_the_image_and_the_image_over_us() {
        check(
            &[("B", "task"), ("C", "a=b")],
            &image(),
            expect![[r#"
            PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
            HOSTNAME=web
            A=image
            B=task
            C=a=b
        "#]],
        );
        let own_path = ProcessDefaults { env: vec!["PATH=/mine".into()], ..ProcessDefaults::default() };
        check(
            &[("HOSTNAME", "other")],
            &own_path,
            expect![[r#"
            PATH=/mine
            B=device
            HOSTNAME=other
        "#]],
        );
    }
}
