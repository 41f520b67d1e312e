//! Prepares the OCI bundle for libcontainer: the runtime configuration and the root file system.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use barque_host::cgroup::{self, CPU_PERIOD_US, CgroupLayout};
use nix::mount::{MsFlags, mount};
use rustix::fs::{Mode, OFlags, ResolveFlags};
use serde_json::{Value, json};

use super::device::{self, Node};
use super::error::{ShimError, failed};
use super::shared::SharedResources;
use super::sysctl::PING_GROUPS;
use super::user::{self, Identity};
use super::{capabilities, device_filter, limits, mounts, root_files, sysctl};
use crate::cdi::Hook;
use crate::layout::{ContainerDir, Network};
use crate::protocol::CreateContainer;

/// Mounts the image layers with a writable layer on top. The mount is in the shim's mount namespace and
/// disappears with it.
pub(super) fn mount_root(
    dir: &ContainerDir,
    writable: &ContainerDir,
    spec: &CreateContainer,
    is_rootless: bool,
) -> io::Result<()> {
    let empty = dir.0.join("empty");
    let upper = writable.0.join("upper");
    let work = writable.0.join("work");
    let rootfs = dir.rootfs();
    for path in [&empty, &upper, &work, &rootfs] {
        fs::create_dir_all(path)?;
        fs::set_permissions(path, fs::Permissions::from_mode(0o755))?;
    }
    // Refer to paths by descriptor: the names are short (all options must fit in one page) and need no
    // escaping.
    let by_fd = |path: &Path| -> io::Result<(File, String)> {
        let file = File::open(path)?;
        let name = format!("/proc/self/fd/{}", file.as_raw_fd());
        Ok((file, name))
    };
    let (_upper, upper) = by_fd(&upper)?;
    let (_work, work) = by_fd(&work)?;
    let (_empty, empty) = by_fd(&empty)?;
    let mut lower: Vec<&str> = spec.layers.iter().rev().map(String::as_str).collect();
    if lower.is_empty() {
        lower.push(&empty);
    }
    // Matches how layers are unpacked in rootless mode.
    let attributes = if is_rootless { ",userxattr" } else { "" };
    let options = format!("lowerdir={},upperdir={upper},workdir={work}{attributes}", lower.join(":"));
    std::env::set_current_dir(&spec.layers_dir)?;
    // Device nodes in an image must not give access to host devices. The container's own devices are in its
    // `/dev`.
    let mounted = mount(Some("overlay"), &rootfs, Some("overlay"), MsFlags::MS_NODEV, Some(options.as_str()));
    std::env::set_current_dir("/")?;
    Ok(mounted?)
}

/// Resolves the user in the mounted root and creates the working directory and standard files, as Docker
/// does.
pub(super) fn prepare_root(dir: &ContainerDir, spec: &CreateContainer) -> Result<Identity, ShimError> {
    let root = File::open(dir.rootfs()).map_err(failed("open the root file system"))?;
    let root = OwnedFd::from(root);
    let passwd = read_in_root(&root, "etc/passwd");
    let group = read_in_root(&root, "etc/group");
    let identity = user::resolve(&spec.user, &passwd, &group)?;
    let cwd = Path::new(&spec.cwd);
    if !cwd.is_absolute() || may_escape_root(cwd) {
        return Err(ShimError::InvalidWorkingDirectory(cwd.to_owned()));
    }
    // A restarted container keeps its changes to these files.
    if !dir.request().exists() {
        root_files::create(&root).map_err(failed("create /etc/mtab and /.dockerenv"))?;
    }
    // The directory may be behind a link into a volume. The first process tries again after the mounts, and
    // reports any error.
    let _ = root_files::create_directories(&root, cwd);
    Ok(identity)
}

/// Reads a file from the image, resolving symlinks within the image. Returns an empty string if it is
/// unreadable.
fn read_in_root(root: &OwnedFd, path: &str) -> String {
    let resolve = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS;
    // `NONBLOCK` avoids hanging if the file is a FIFO.
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
    let Ok(file) = rustix::fs::openat2(root, path, flags, Mode::empty(), resolve) else {
        return String::new();
    };
    let mut bytes = Vec::new();
    match File::from(file).take(1 << 20).read_to_end(&mut bytes) {
        Ok(_) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(_) => String::new(),
    }
}

/// Returns whether a path may resolve through a process's open files, which could expose the host before the
/// container has closed them.
fn may_escape_root(cwd: &Path) -> bool {
    let parts: Vec<String> = cwd
        .components()
        .filter_map(|component| match component {
            Component::Normal(part) => Some(part.to_string_lossy().into_owned()),
            Component::ParentDir => Some("..".to_owned()),
            Component::RootDir | Component::CurDir | Component::Prefix(_) => None,
        })
        .collect();
    let first = parts.first().map(String::as_str);
    parts.iter().any(|part| part == "..")
        || (first == Some("proc") && parts.iter().any(|part| part == "fd" || part == "cwd" || part == "root"))
        || (first == Some("dev") && parts.get(1).is_some_and(|part| part == "fd"))
}

/// Builds the OCI runtime configuration.
///
/// # Errors
///
/// Returns an error if the container requests something that this host cannot provide.
pub(super) fn config(
    dir: &ContainerDir,
    spec: &CreateContainer,
    user: &Identity,
    cgroups: &CgroupLayout,
    shared: &SharedResources,
) -> Result<Value, ShimError> {
    let is_root = *cgroups != CgroupLayout::Unavailable;
    let has_device_filter = device_filter::is_supported(cgroups);
    if is_root && !has_device_filter && !spec.linux.devices.is_empty() {
        return Err(ShimError::NoDeviceControl);
    }
    let devices = device::nodes(&spec.linux.devices)?;
    let (created, mounted): (Vec<Node>, Vec<Node>) =
        devices.into_iter().partition(|device| device.can_be_created(is_root));
    let host_devices =
        if spec.privileged && is_root { device::remaining_host_devices(&created) } else { Vec::new() };
    let capabilities = capabilities::granted(spec, has_device_filter)?;
    let network = match spec.record.network {
        Network::Host => None,
        Network::Bridge | Network::None => Some(json!({ "type": "network" })),
        Network::Task => Some(json!({ "type": "network", "path": spec.network_path })),
    };
    let mounts = mounts::all(dir, spec, cgroups, shared, mounted.iter().map(Node::mount))?;
    let mut linux = json!({
        "namespaces": shared.namespaces(network),
        "cgroupsPath": spec.record.cgroup,
        "devices": created.iter().chain(&host_devices).map(Node::node).collect::<Vec<Value>>(),
        "resources": resources(spec, &shared.record, cgroups, has_device_filter.then(|| created.iter().chain(&mounted)))?,
        "sysctl": sysctl::at_launch(spec),
    });
    if !spec.privileged {
        linux["maskedPaths"] = json!(masked_paths());
        linux["readonlyPaths"] =
            json!(["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"]);
    }
    let confinement = Confinement::parse(&spec.linux.security_options)?;
    // With the primary group among them, a setgid program cannot drop that group (CVE-2022-36109).
    let groups: Vec<&u32> =
        user.groups.iter().chain([&user.gid]).chain(&spec.gpu_edits.additional_gids).collect();
    let effective = if user.uid == 0 { capabilities.as_slice() } else { &[] };
    Ok(json!({
        "ociVersion": "1.0.2",
        "process": {
            "terminal": spec.pseudo_terminal,
            "user": { "uid": user.uid, "gid": user.gid, "additionalGids": groups },
            "args": spec.args,
            "env": environment(spec, user),
            "cwd": spec.cwd,
            // The empty sets clear capabilities that the agent may have inherited (CVE-2022-29162).
            "capabilities": { "bounding": capabilities, "effective": effective, "permitted": effective,
                "inheritable": [], "ambient": [] },
            "rlimits": limits::rlimits(&spec.linux.ulimits, is_root)?,
            "noNewPrivileges": confinement.no_new_privileges,
            "apparmorProfile": confinement.profile,
        },
        "root": { "path": dir.rootfs(), "readonly": spec.readonly_root },
        "hostname": spec.hostname,
        "mounts": mounts,
        "annotations": spec.labels,
        "hooks": hooks(&spec.gpu_edits.hooks),
        "linux": linux,
    }))
}

/// Returns the kernel paths that are masked in unprivileged containers, as in Docker.
fn masked_paths() -> Vec<PathBuf> {
    let fixed = [
        "/proc/acpi",
        "/proc/asound",
        "/proc/interrupts",
        "/proc/kcore",
        "/proc/keys",
        "/proc/latency_stats",
        "/proc/sched_debug",
        "/proc/scsi",
        "/proc/timer_list",
        "/proc/timer_stats",
        "/sys/devices/virtual/powercap",
        "/sys/firmware",
    ];
    let processors = fs::read_dir("/sys/devices/system/cpu").into_iter().flatten().filter_map(Result::ok);
    let thermal = processors.map(|entry| entry.path().join("thermal_throttle")).filter(|path| path.exists());
    fixed.into_iter().map(PathBuf::from).chain(thermal).collect()
}

/// Builds the rootless OCI runtime configuration, which has no cgroups. With host networking,
/// `/sys` is bind-mounted from the host, because the user namespace may not mount sysfs for that network.
///
/// # Errors
///
/// See [`config`].
pub(super) fn rootless_config(
    dir: &ContainerDir,
    spec: &CreateContainer,
    user: &Identity,
    shared: &SharedResources,
    has_single_user: bool,
) -> Result<Value, ShimError> {
    let mut config = config(dir, spec, user, &CgroupLayout::Unavailable, shared)?;
    if has_single_user {
        config["process"]["user"] = json!({ "uid": 0, "gid": 0 });
    }
    if let Some(linux) = config["linux"].as_object_mut() {
        linux.remove("resources");
        if let Some(sysctl) = linux.get_mut("sysctl").filter(|sysctl| sysctl.get(PING_GROUPS).is_some()) {
            // The kernel compares the host's IDs, in which the mapped groups are not contiguous.
            sysctl[PING_GROUPS] = json!("0 0");
        }
    }
    let Some(mounts) = config["mounts"].as_array_mut() else { return Ok(config) };
    for mount in mounts {
        if let Some(options) = mount["options"].as_array_mut().filter(|_| has_single_user) {
            options.retain(|option| option != "gid=5");
        }
        if mount["type"] == "sysfs" && spec.record.network == Network::Host {
            *mount = json!({ "destination": "/sys", "type": "bind", "source": "/sys",
                "options": ["rbind", "rslave", "nosuid", "noexec", "nodev", "rro"] });
        }
    }
    Ok(config)
}

fn environment(spec: &CreateContainer, user: &Identity) -> Vec<String> {
    let with_value =
        |variable: &String| if variable.contains('=') { variable.clone() } else { format!("{variable}=") };
    let mut env: Vec<String> =
        spec.env.iter().map(with_value).filter(|variable| variable != "HOME=").collect();
    let mut set = |name: &str, value: &str| {
        if !env.iter().any(|variable| variable.split('=').next() == Some(name)) {
            env.push(format!("{name}={value}"));
        }
    };
    set("HOME", &user.home);
    if spec.pseudo_terminal {
        set("TERM", "xterm");
    }
    env
}

/// The parsed security options of a container.
#[derive(Debug, Default, PartialEq, Eq)]
struct Confinement {
    /// Whether to set `no_new_privs`, which disables setuid bits and file capabilities.
    no_new_privileges: bool,
    /// The AppArmor profile.
    profile: Option<String>,
}

impl Confinement {
    fn parse(options: &[String]) -> Result<Self, ShimError> {
        let mut confinement = Self::default();
        for option in options {
            match option.split_once([':', '=']).unwrap_or((option, "")) {
                ("no-new-privileges", "" | "true") => confinement.no_new_privileges = true,
                ("no-new-privileges", "false") => confinement.no_new_privileges = false,
                ("apparmor", profile) if !profile.is_empty() => {
                    confinement.profile = Some(profile.to_owned())
                }
                _ => return Err(ShimError::UnsupportedSecurityOption(option.clone())),
            }
        }
        Ok(confinement)
    }
}

/// Groups hooks by lifecycle stage. Returns `None` if there are none, because even an empty hooks section
/// slows down creation.
fn hooks(hooks: &[Hook]) -> Option<BTreeMap<&str, Vec<Value>>> {
    let mut by_stage: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for Hook { hook_name, path, args, env, timeout } in hooks {
        let hook = json!({ "path": path, "args": args, "env": env, "timeout": timeout });
        by_stage.entry(hook_name).or_default().push(hook);
    }
    (!by_stage.is_empty()).then_some(by_stage)
}

/// Builds the cgroup resource settings. `devices` is `None` if device access cannot be restricted.
fn resources<'a>(
    spec: &CreateContainer,
    task: &crate::layout::TaskRecord,
    cgroups: &CgroupLayout,
    devices: Option<impl Iterator<Item = &'a Node>>,
) -> Result<Value, ShimError> {
    let limits = &spec.limits;
    let mut resources = json!({});
    if let Some(devices) = devices {
        let default_rule = json!({ "allow": spec.privileged, "access": "rwm" });
        resources["devices"] = std::iter::once(default_rule).chain(devices.map(Node::permission)).collect();
    }
    if cgroups.has_controller("cpu") {
        resources["cpu"] = json!({ "shares": limits.cpu_shares });
        if limits.cpu_quota_us > 0 {
            resources["cpu"]["quota"] = json!(limits.cpu_quota_us);
            resources["cpu"]["period"] = json!(CPU_PERIOD_US);
        }
    }
    if limits.pids > 0 && cgroups.has_controller("pids") {
        resources["pids"] = json!({ "limit": limits.pids });
    }
    if *cgroups == CgroupLayout::V2 {
        let task_limits = task.limits;
        resources["unified"] = json!(cgroup::unified_files(limits, &task.cgroup, &task_limits));
    }
    if !cgroups.has_controller("memory") {
        return Ok(resources);
    }
    if limits.memory_bytes > 0 {
        resources["memory"]["limit"] = json!(limits.memory_bytes);
        if *cgroups != CgroupLayout::V2 && cgroup::accounts_swap(cgroups) {
            // Swap is disabled unless requested, so a container that exceeds its memory limit is killed
            // rather than slowed down.
            resources["memory"]["swap"] = json!(limits.memory_bytes + limits.swap_bytes.unwrap_or_default());
        }
    } else if limits.swap_bytes.is_some_and(|bytes| bytes > 0) {
        return Err(ShimError::SwapWithoutMemoryLimit);
    }
    if limits.memory_reservation_bytes > 0 {
        resources["memory"]["reservation"] = json!(limits.memory_reservation_bytes);
    }
    if let Some(swappiness) = limits.swappiness {
        resources["memory"]["swappiness"] = json!(swappiness);
    }
    Ok(resources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_escaping_working_directories() {
        for bad in
            ["/proc/self/fd/7", "/proc/1/cwd", "/proc/self/root", "/dev/fd/9", "/a/../proc/self/fd/3", "/.."]
        {
            assert!(may_escape_root(Path::new(bad)), "{bad}");
        }
        for good in ["/", "/srv/fd", "/proc", "/root", "/home/web"] {
            assert!(!may_escape_root(Path::new(good)), "{good}");
        }
    }

    #[test]
    fn parses_security_options_like_docker() {
        let of = |options: &[&str]| {
            let options: Vec<String> = options.iter().map(|option| (*option).to_owned()).collect();
            Confinement::parse(&options)
                .map(|confinement| (confinement.no_new_privileges, confinement.profile.unwrap_or_default()))
        };
        assert_eq!(of(&["no-new-privileges", "apparmor:web"]).unwrap(), (true, "web".to_owned()));
        assert_eq!(
            of(&["no-new-privileges=true", "no-new-privileges:false"]).unwrap(),
            (false, String::new())
        );
        assert!(of(&["label:type:x"]).unwrap_err().to_string().contains("label:type:x"));
        of(&["no-new-privileges:maybe"]).unwrap_err();
        of(&["apparmor"]).unwrap_err();
    }

    #[test]
    fn does_not_follow_symlink_to_host_passwd() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/etc/passwd", dir.path().join("passwd")).unwrap();
        let root = OwnedFd::from(File::open(dir.path()).unwrap());
        assert_eq!(read_in_root(&root, "passwd"), "");
    }
}
