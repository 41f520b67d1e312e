//! Tests of the list of what untrusted tasks may request.

use super::*;
use barque_model::container_definition::{Device, LinuxParameters};
use barque_model::{ContainerDefinition, Family};
use barque_runtime::{ContainerSpec, Mount, MountSource};

fn untrusted() -> TaskPolicy {
    TaskPolicy { untrusted: true, ..TaskPolicy::default() }
}

fn spec() -> TaskDefinitionSpec {
    TaskDefinitionSpec::new(Family::new("web").unwrap(), vec![ContainerDefinition::default()])
}

fn linux(spec: &mut TaskDefinitionSpec) -> &mut LinuxParameters {
    spec.containers[0].linux_parameters.get_or_insert_default()
}

fn add_volume(spec: &mut TaskDefinitionSpec, change: fn(&mut DockerVolume)) {
    let mut docker = DockerVolume::default();
    change(&mut docker);
    spec.volumes.push(Volume { name: "data".into(), source: VolumeSource::Docker(docker) });
}

#[test]
fn no_pattern_hides_a_field_or_a_variant() {
    for source in [include_str!("../untrusted.rs"), include_str!("container.rs")] {
        let hiding: Vec<_> =
            source.lines().filter(|line| line.contains("..") || line.contains("_ =>")).collect();
        assert_eq!(hiding, [""; 0], "classify each field and variant by name");
    }
}

#[test]
fn rejects_access_beyond_the_task() {
    type Request = fn(&mut TaskDefinitionSpec);
    let requests: [(&str, Request); 13] = [
        ("privileged", |spec| spec.containers[0].privileged = Some(true)),
        ("capability SYS_ADMIN", |spec| linux(spec).capabilities_add.push("SYS_ADMIN".into())),
        ("capability ALL", |spec| linux(spec).capabilities_add.push("ALL".into())),
        ("apparmor:unconfined", |spec| {
            spec.containers[0].docker_security_options.push("apparmor:unconfined".into())
        }),
        ("credentialSpecs", |spec| {
            spec.containers[0].credential_specs.push("credentialspec:file://a".into())
        }),
        ("devices", |spec| {
            let host_path = "/dev/null".into();
            linux(spec).devices.push(Device {
                host_path,
                container_path: String::new(),
                permissions: Vec::new(),
            });
        }),
        ("a driver", |spec| add_volume(spec, |volume| volume.driver = "sshfs".into())),
        ("driver options", |spec| {
            add_volume(spec, |volume| volume.driver_options = [("type".into(), "nfs".into())].into());
        }),
        ("shared volume", |spec| add_volume(spec, |volume| volume.scope = Some(VolumeScope::Shared))),
        ("type of the volume", |spec| {
            spec.volumes.push(Volume {
                name: "data".into(),
                source: VolumeSource::S3Files(barque_model::volume::S3FilesVolume::default()),
            })
        }),
        ("networkMode host", |spec| spec.network_mode = NetworkMode::Host),
        ("pidMode host", |spec| spec.pid_mode = Some(PidMode::Host)),
        ("ipcMode host", |spec| spec.ipc_mode = Some(IpcMode::Host)),
    ];

    for (expected, request) in requests {
        let mut spec = spec();
        request(&mut spec);
        let error = admit_spec(&spec, false, false).unwrap_err().to_string();
        assert!(error.contains(expected) && error.contains("tasks.untrusted"), "{error}");
    }
}

#[test]
fn admits_an_ordinary_task_and_the_volumes_of_eks() {
    let mut spec = spec();
    linux(&mut spec).capabilities_add.push("NET_BIND_SERVICE".into());
    spec.containers[0].docker_security_options.push("no-new-privileges".into());
    add_volume(&mut spec, |_| {});
    admit_spec(&spec, false, false).unwrap();

    add_volume(&mut spec, |volume| volume.scope = Some(VolumeScope::Shared));
    admit_spec(&spec, true, false).unwrap();
}

#[test]
fn container_gets_only_listed_paths_and_no_raw_sockets() {
    let mount = Mount {
        source: MountSource::Host("/srv/volume".into()),
        container_path: "/v".into(),
        read_only: true,
    };
    let mut container = ContainerSpec { mounts: vec![mount], ..ContainerSpec::default() };
    let error = untrusted().admit(&mut container.clone()).unwrap_err().to_string();
    assert!(error.contains("only listed paths"), "{error}");

    let policy = TaskPolicy { allowed_read_only_paths: vec!["/srv/volume".into()], ..untrusted() };
    policy.admit(&mut container).unwrap();
    assert_eq!(container.linux.capabilities_drop, ["NET_RAW"]);
}

#[test]
fn fargate_allows_only_its_own_exceptions() {
    for (capability, is_allowed) in [("SYS_PTRACE", true), ("NET_ADMIN", false)] {
        let mut spec = spec();
        linux(&mut spec).capabilities_add.push(capability.into());

        assert_eq!(admit_spec(&spec, false, true).is_ok(), is_allowed, "{capability}");
        assert!(admit_spec(&spec, false, false).is_err(), "{capability}");
    }
}
