//! Prepares the OCI bundle for libcontainer: the runtime configuration and the root file system.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use barque_files::open_in_root;
use barque_host::cgroup::{self, CPU_PERIOD_US, CgroupLayout};
use nix::mount::{MsFlags, mount};
use rustix::fs::{Mode, OFlags, ResolveFlags};
use serde_json::{Value, json};

use super::device::{self, Node};
use super::error::{ShimError, failed};
use super::shared::SharedResources;
use super::user::{self, Identity};
use super::{capabilities, device_filter, limits, mounts};
use crate::cdi::Hook;
use crate::layout::{ContainerDir, Network};
use crate::protocol::CreateContainer;

/// Mounts the image layers with a writable layer on top. The mount is in the shim's mount namespace and
/// disappears with it.
pub(super) fn mount_root(dir: &ContainerDir, spec: &CreateContainer, is_rootless: bool) -> io::Result<()> {
    let empty = dir.0.join("empty");
    let (upper, work, rootfs) = (dir.0.join("upper"), dir.0.join("work"), dir.rootfs());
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
    let ((_upper, upper), (_work, work), (_empty, empty)) = (by_fd(&upper)?, by_fd(&work)?, by_fd(&empty)?);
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

/// Resolves the user in the mounted root and creates the working directory, as Docker does.
pub(super) fn prepare_root(dir: &ContainerDir, spec: &CreateContainer) -> Result<Identity, ShimError> {
    let root = File::open(dir.rootfs()).map_err(failed("open the root file system"))?;
    let root = OwnedFd::from(root);
    let passwd = read_in_root(&root, "etc/passwd");
    let group = read_in_root(&root, "etc/group");
    let identity = user::resolve(&spec.user, &passwd, &group)?;
    create_working_directory(&root, Path::new(&spec.cwd))?;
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

fn create_working_directory(root: &OwnedFd, cwd: &Path) -> Result<(), ShimError> {
    if !cwd.is_absolute() || may_escape_root(cwd) {
        return Err(ShimError::InvalidWorkingDirectory(cwd.to_owned()));
    }
    let mut prefix = PathBuf::new();
    for component in cwd.components() {
        let Component::Normal(name) = component else { continue };
        let failed = failed(format!("create the working directory \"{}\"", cwd.display()));
        let parent = open_in_root(root, &prefix).map_err(&failed)?;
        match rustix::fs::mkdirat(&parent, name, Mode::from_raw_mode(0o755)) {
            Ok(()) | Err(rustix::io::Errno::EXIST) => {}
            Err(err) => return Err(failed(err)),
        }
        prefix.push(name);
    }
    Ok(())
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
    if shared.pause_pid.is_some() && !spec.privileged {
        reject_ptrace(&capabilities)?;
    }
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
        "resources": resources(spec, cgroups, has_device_filter.then(|| created.iter().chain(&mounted)))?,
        "sysctl": system_controls(spec),
    });
    if !spec.privileged {
        linux["maskedPaths"] = json!(masked_paths());
        linux["readonlyPaths"] =
            json!(["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"]);
    }
    let confinement = Confinement::parse(&spec.linux.security_options)?;
    let groups: Vec<u32> = user.groups.iter().chain(&spec.gpu_edits.additional_gids).copied().collect();
    Ok(json!({
        "ociVersion": "1.0.2",
        "process": {
            "terminal": spec.pseudo_terminal,
            "user": { "uid": user.uid, "gid": user.gid, "additionalGids": groups },
            "args": spec.args,
            "env": environment(spec, user),
            "cwd": spec.cwd,
            // The empty sets clear capabilities that the agent may have inherited (CVE-2022-29162).
            "capabilities": { "bounding": capabilities, "effective": capabilities, "permitted": capabilities,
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

/// Rejects `SYS_PTRACE` in a shared PID namespace. Each new container there starts as a privileged fork of
/// the shim with the host's root directory, which a container with that capability could take over.
fn reject_ptrace(capabilities: &[&str]) -> Result<(), ShimError> {
    if capabilities.contains(&"CAP_SYS_PTRACE") {
        return Err(ShimError::PtraceWithSharedPids);
    }
    Ok(())
}

/// Builds the rootless OCI runtime configuration: no cgroups and a single UID and GID. With host networking,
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
) -> Result<Value, ShimError> {
    let mut config = config(dir, spec, user, &CgroupLayout::Unavailable, shared)?;
    config["process"]["user"] = json!({ "uid": 0, "gid": 0 });
    if let Some(linux) = config["linux"].as_object_mut() {
        linux.remove("resources");
        if let Some(sysctl) = linux.get_mut("sysctl").filter(|sysctl| sysctl.get(PING_GROUPS).is_some()) {
            // Only one group is mapped.
            sysctl[PING_GROUPS] = json!("0 0");
        }
    }
    let Some(mounts) = config["mounts"].as_array_mut() else { return Ok(config) };
    for mount in mounts {
        if let Some(options) = mount["options"].as_array_mut() {
            options.retain(|option| option != "gid=5");
        }
        if mount["type"] == "sysfs" && spec.record.network == Network::Host {
            *mount = json!({ "destination": "/sys", "type": "bind", "source": "/sys",
                "options": ["rbind", "rslave", "nosuid", "noexec", "nodev", "rro"] });
        }
    }
    Ok(config)
}

/// The sysctl that selects which groups may send ICMP echo requests.
const PING_GROUPS: &str = "net.ipv4.ping_group_range";

/// Returns the container's sysctls. With a private network namespace, any user in the container may bind low
/// ports and send pings.
fn system_controls(spec: &CreateContainer) -> BTreeMap<&str, &str> {
    let mut controls = BTreeMap::new();
    if spec.record.network != Network::Host {
        controls.extend([("net.ipv4.ip_unprivileged_port_start", "0"), (PING_GROUPS, "0 2147483647")]);
    }
    controls.extend(spec.linux.system_controls.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    controls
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
    if !cgroups.has_controller("memory") {
        return Ok(resources);
    }
    if limits.memory_bytes > 0 {
        resources["memory"]["limit"] = json!(limits.memory_bytes);
        if cgroup::accounts_swap(cgroups) {
            // Swap is disabled unless requested, so a container that exceeds its memory limit is killed
            // rather than slowed down.
            resources["memory"]["swap"] = json!(limits.memory_bytes + limits.swap_bytes.unwrap_or_default());
        }
    } else if limits.swap_bytes.is_some() {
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
    fn rejects_sys_ptrace_in_shared_pid_namespace() {
        reject_ptrace(&["CAP_CHOWN", "CAP_KILL"]).unwrap();
        reject_ptrace(&["CAP_CHOWN", "CAP_SYS_PTRACE"]).unwrap_err();
    }

    #[test]
    fn creates_working_directory_inside_root() {
        let dir = tempfile::tempdir().unwrap();
        let rootfs = dir.path().join("rootfs");
        fs::create_dir(&rootfs).unwrap();
        fs::create_dir(rootfs.join("real")).unwrap();
        std::os::unix::fs::symlink("/real", rootfs.join("link")).unwrap();
        let root = OwnedFd::from(File::open(&rootfs).unwrap());
        create_working_directory(&root, Path::new("/link/a/b")).unwrap();
        assert!(rootfs.join("real/a/b").is_dir());
        create_working_directory(&root, Path::new("relative")).unwrap_err();
    }

    #[test]
    fn does_not_follow_symlink_to_host_passwd() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/etc/passwd", dir.path().join("passwd")).unwrap();
        let root = OwnedFd::from(File::open(dir.path()).unwrap());
        assert_eq!(read_in_root(&root, "passwd"), "");
    }
}
