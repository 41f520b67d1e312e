//! The restrictions of `tasks.untrusted` on a container.

use barque_runtime::{ContainerSpec, MountSource, RuntimeError};

/// Docker's default capabilities, without `NET_RAW`. Task definitions commonly drop `ALL` and add some of
/// these again.
const HARMLESS_CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// Checks the container and drops `NET_RAW`, with which it could impersonate its neighbours on the bridge.
///
/// # Errors
///
/// Returns an error if the container requests anything that weakens its isolation.
pub(super) fn confine(container: &mut ContainerSpec) -> Result<(), RuntimeError> {
    let linux = &mut container.linux;
    if container.privileged {
        return Err(untrusted_violation("privileged containers"));
    }
    let is_harmless =
        |name: &str| HARMLESS_CAPABILITIES.contains(&name.to_ascii_uppercase().trim_start_matches("CAP_"));
    if let Some(name) = linux.capabilities_add.iter().find(|name| !is_harmless(name)) {
        return Err(untrusted_violation(&format!("the capability {name}")));
    }
    if let Some(device) = linux.devices.first() {
        return Err(untrusted_violation(&format!("the device {}", device.host_path)));
    }
    if let Some(option) =
        linux.security_options.iter().find(|option| !option.starts_with("no-new-privileges"))
    {
        return Err(untrusted_violation(&format!("the security option {option}")));
    }
    for mount in &container.mounts {
        if let MountSource::Volume(volume) = &mount.source
            && !(matches!(volume.driver.as_str(), "" | "local") && volume.options.is_empty())
        {
            return Err(untrusted_violation(&format!(
                "a driver or driver options for the volume {}",
                volume.name
            )));
        }
    }
    linux.capabilities_drop.push("NET_RAW".to_owned());
    Ok(())
}

pub(super) fn untrusted_violation(feature: &str) -> RuntimeError {
    super::policy_violation(&format!("with `tasks.untrusted`, tasks may not use {feature}"))
}

#[cfg(test)]
mod tests {
    use crate::TaskPolicy;
    use barque_runtime::{
        ContainerSpec, Device, Mount, MountSource, NamespaceMode, NetworkMode, SandboxSpec, Volume,
    };

    fn untrusted() -> TaskPolicy {
        TaskPolicy { untrusted: true, ..TaskPolicy::default() }
    }

    fn mount(container: &mut ContainerSpec, source: MountSource) {
        container.mounts.push(Mount { source, container_path: "/v".into(), read_only: true });
    }

    #[test]
    fn untrusted_rejects_what_default_policy_allows() {
        type Request = fn(&mut ContainerSpec);
        let requests: [(&str, Request); 8] = [
            ("privileged", |spec| spec.privileged = true),
            ("capability SYS_ADMIN", |spec| spec.linux.capabilities_add.push("SYS_ADMIN".into())),
            ("capability ALL", |spec| spec.linux.capabilities_add.push("ALL".into())),
            ("apparmor:unconfined", |spec| spec.linux.security_options.push("apparmor:unconfined".into())),
            ("device /dev/null", |spec| {
                let host_path = "/dev/null".into();
                let container_path = "/dev/other".into();
                spec.linux.devices.push(Device { host_path, container_path, access: "rw".into() });
            }),
            ("only listed paths", |spec| mount(spec, MountSource::Host("/srv/volume".into()))),
            ("a driver", |spec| {
                mount(spec, MountSource::Volume(Volume { driver: "sshfs".into(), ..Volume::default() }))
            }),
            ("driver options", |spec| {
                let options = [("type".into(), "nfs".into()), ("device".into(), ":/export".into())].into();
                mount(spec, MountSource::Volume(Volume { options, ..Volume::default() }));
            }),
        ];
        for (expected_error, request) in requests {
            let mut container = ContainerSpec::default();
            request(&mut container);
            TaskPolicy::default().admit(&mut container.clone()).unwrap();
            let error = untrusted().admit(&mut container).unwrap_err().to_string();
            assert!(error.contains(expected_error), "{error}");
        }
        for sandbox in [
            SandboxSpec { network_mode: NetworkMode::Host, ..SandboxSpec::default() },
            SandboxSpec { pid_mode: NamespaceMode::Host, ..SandboxSpec::default() },
            SandboxSpec { ipc_mode: NamespaceMode::Host, ..SandboxSpec::default() },
        ] {
            assert!(untrusted().admit_sandbox(&sandbox).unwrap_err().to_string().contains("tasks.untrusted"));
        }
    }

    #[test]
    fn admits_ordinary_container_without_raw_sockets() {
        let mut container = ContainerSpec::default();
        container.linux.capabilities_add.push("NET_BIND_SERVICE".into());
        container.linux.security_options.push("no-new-privileges".into());
        mount(&mut container, MountSource::Volume(Volume::default()));
        mount(&mut container, MountSource::Host("/srv/volume".into()));
        let policy = TaskPolicy { allowed_read_only_paths: vec!["/srv/volume".into()], ..untrusted() };
        policy.admit_sandbox(&SandboxSpec::default()).unwrap();
        policy.admit(&mut container).unwrap();
        assert_eq!(container.linux.capabilities_drop, ["NET_RAW"]);
    }
}
