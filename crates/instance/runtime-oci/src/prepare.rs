//! Builds a shim's create request from a container specification and its image. The request is complete, so
//! the shim looks nothing up.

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

/// The `PATH` used if neither the image nor the task definition sets one.
const DEFAULT_PATH: &str = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Builds the create request for a container. Returns an error if there is no command or the log or GPU
/// settings are invalid.
pub(super) fn create_request(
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
    let first_set = |from_spec: &str, from_image: &str, fallback: &str| {
        let set = [from_spec, from_image].into_iter().find(|text| !text.is_empty());
        set.unwrap_or(fallback).to_owned()
    };
    let bind_ip = config.publish_address;
    let ports = match record.network {
        Network::Bridge => {
            spec.port_mappings.iter().map(|mapping| Port::requested(mapping, bind_ip)).collect()
        }
        // With host networking, container ports are host ports and need no forwarding.
        Network::Host => spec
            .port_mappings
            .iter()
            .map(|mapping| Port { host_port: mapping.container_port, ..Port::requested(mapping, bind_ip) })
            .collect(),
        // `awsvpc` tasks are reached at their own address, so no ports are published.
        Network::None | Network::Task => Vec::new(),
    };
    let rotation = rotation(config.log_rotation, &spec.logs)?;
    let gpu_edits = cdi::edits(&config.cdi_directories, &spec.gpus)?;
    let mut linux = spec.linux.clone();
    linux.devices.extend(gpu_edits.device_nodes.iter().map(DeviceNode::device));
    Ok(CreateContainer {
        layers_dir: images.layers_dir(),
        layers: image.layers.clone(),
        args,
        env: environment(spec, defaults, &gpu_edits.env, &hostname),
        secret_names: spec.secret_names.clone(),
        cwd: absolute(&first_set(&spec.working_directory, &defaults.working_dir, "/")),
        user: first_set(&spec.user, &defaults.user, ""),
        hostname,
        readonly_root: spec.readonly_root_filesystem,
        privileged: spec.privileged,
        labels: spec.labels.clone(),
        limits: Limits::from_resources(&spec.limits),
        ports,
        dynamic_ports: config.dynamic_ports,
        excluded_host_ports: spec.excluded_host_ports.clone(),
        nat: config.port_nat(),
        subnet: config.bridge.subnet.to_string(),
        network_path: String::new(),
        log_segment_bytes: rotation.segment_bytes,
        log_segments: rotation.segments,
        log_retains_undelivered: rotation.retains_undelivered,
        tmpfs: spec.tmpfs.clone(),
        linux,
        gpu_edits,
        interactive: spec.interactive,
        pseudo_terminal: spec.pseudo_terminal,
        record,
    })
}

/// Removes `.` and `..` from a path without resolving symbolic links, as Docker does. A relative path starts
/// at the root.
fn absolute(path: &str) -> String {
    let mut names = Vec::new();
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            name => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}

/// Applies the options of Docker's `json-file` driver.
fn rotation(mut rotation: Rotation, logs: &LogSettings) -> Result<Rotation, CreateError> {
    if !matches!(logs.driver.as_str(), "" | "json-file") {
        return Err(CreateError::UnsupportedLogDriver(logs.driver.clone()));
    }
    rotation.retains_undelivered = logs.waits_for_delivery;
    for (name, value) in &logs.options {
        let invalid = || CreateError::InvalidLogOption { name: name.clone(), value: value.clone() };
        match name.as_str() {
            "max-size" => rotation.segment_bytes = parse_bytes(value).ok_or_else(invalid)?,
            "max-file" => {
                rotation.segments = value.parse().ok().filter(|count| *count > 0).ok_or_else(invalid)?;
            }
            // These affect only how Docker stores and buffers its files, not the lines that a reader gets.
            "tag" | "labels" | "labels-regex" | "env" | "env-regex" | "compress" | "mode"
            | "max-buffer-size" => {}
            _ => return Err(CreateError::UnsupportedLogOption(name.clone())),
        }
    }
    Ok(rotation)
}

/// Merges the entry point and command as Docker does: overriding the entry point also discards the image's
/// command, and the entry point `[""]` stands for none.
fn args(spec: &ContainerSpec, defaults: &ProcessDefaults) -> Vec<String> {
    let (entry_point, command) = match (spec.entry_point.is_empty(), spec.command.is_empty()) {
        (true, true) => (&defaults.entrypoint, &defaults.cmd),
        (true, false) => (&defaults.entrypoint, &spec.command),
        (false, _) => (&spec.entry_point, &spec.command),
    };
    let entry_point = if *entry_point == [""] { &[] } else { entry_point.as_slice() };
    [entry_point, command.as_slice()].concat()
}

/// Merges the environment. The task definition overrides device variables, which override the image.
fn environment(
    spec: &ContainerSpec,
    defaults: &ProcessDefaults,
    device_env: &[String],
    hostname: &str,
) -> Vec<String> {
    let name_of = |variable: &str| variable.split('=').next().unwrap_or_default().to_owned();
    let inherited = [DEFAULT_PATH.to_owned(), format!("HOSTNAME={hostname}")];
    let from_task = spec.environment.iter().map(|(name, value)| format!("{name}={value}"));
    let base = defaults.env.iter().chain(device_env).cloned();
    let variables: Vec<String> = inherited.into_iter().chain(base).chain(from_task).collect();
    let mut seen = BTreeSet::new();
    let mut last_wins: Vec<String> =
        variables.into_iter().rev().filter(|variable| seen.insert(name_of(variable))).collect();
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
    fn parses_docker_log_rotation_options() {
        let rotation_with = |options: &[(&str, &str)]| {
            let options = options.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
            rotation(Rotation::default(), &LogSettings { options, ..LogSettings::default() })
        };
        let bounded = rotation_with(&[("max-size", "5k"), ("max-file", "2")]).unwrap();
        assert_eq!((bounded.segment_bytes, bounded.segments), (5120, 2));
        assert_eq!(rotation_with(&[("max-size", "1.5 KiB"), ("tag", "t")]).unwrap().segment_bytes, 1536);
        for invalid in [("max-size", "5x"), ("max-size", "0"), ("max-file", "none"), ("colour", "red")] {
            rotation_with(&[invalid]).unwrap_err();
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

    fn check(task_env: &[(&str, &str)], image: &ProcessDefaults, expect: Expect) {
        let lines = environment(&spec("", "", task_env), image, &["B=device".into()], "web");
        expect.assert_eq(&(lines.join("\n") + "\n"));
    }

    #[test]
    fn task_env_overrides_image_env_and_defaults() {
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
