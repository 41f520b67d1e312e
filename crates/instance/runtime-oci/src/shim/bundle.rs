//! What libcontainer is told: the OCI runtime configuration, and the root file system it names.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use barque_files::open_in_root;
use barque_host::cgroup::{self, CPU_PERIOD_US, Setup};
use nix::mount::{MsFlags, mount};
use rustix::fs::{Mode, OFlags, ResolveFlags};
use serde_json::{Value, json};

use super::device::{self, Node};
use super::error::{ShimError, failed};
use super::together::Together;
use super::user::{self, Identity};
use super::{capabilities, device_gate, limits, mounts};
use crate::cdi::Hook;
use crate::layout::{ContainerDir, Network};
use crate::protocol::CreateContainer;

/// Mounts the layers with a writable one on top. The mount is in the shim's own namespace and ends with it.
pub(super) fn mount_root(dir: &ContainerDir, spec: &CreateContainer, rootless: bool) -> io::Result<()> {
    let empty = dir.0.join("empty");
    let (upper, work, rootfs) = (dir.0.join("upper"), dir.0.join("work"), dir.rootfs());
    for path in [&empty, &upper, &work, &rootfs] {
        fs::create_dir_all(path)?;
        fs::set_permissions(path, fs::Permissions::from_mode(0o755))?;
    }
    // Descriptors stand for paths here: they are short (all options share one page) and need no escaping.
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
    // As layers are unpacked without root.
    let attributes = if rootless { ",userxattr" } else { "" };
    let options = format!("lowerdir={},upperdir={upper},workdir={work}{attributes}", lower.join(":"));
    std::env::set_current_dir(&spec.layers_dir)?;
    // Devices in an image must not open the host's: a container's own are in its /dev.
    let mounted = mount(Some("overlay"), &rootfs, Some("overlay"), MsFlags::MS_NODEV, Some(options.as_str()));
    std::env::set_current_dir("/")?;
    Ok(mounted?)
}

/// Looks the user up in the mounted root and makes the working directory, as Docker does.
pub(super) fn settle(dir: &ContainerDir, spec: &CreateContainer) -> Result<Identity, ShimError> {
    let root = File::open(dir.rootfs()).map_err(failed("open the root file system"))?;
    let root = OwnedFd::from(root);
    let passwd = read_in_root(&root, "etc/passwd");
    let group = read_in_root(&root, "etc/group");
    let identity = user::resolve(&spec.user, &passwd, &group)?;
    make_working_directory(&root, Path::new(&spec.cwd))?;
    Ok(identity)
}

/// A file of the image, links resolved inside of it; empty if there is none that can be read.
fn read_in_root(root: &OwnedFd, path: &str) -> String {
    let resolve = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS;
    // Not to be held up by a pipe of this name.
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

fn make_working_directory(root: &OwnedFd, cwd: &Path) -> Result<(), ShimError> {
    if !cwd.is_absolute() || leads_to_descriptors(cwd) {
        return Err(ShimError::InvalidWorkingDirectory(cwd.to_owned()));
    }
    let mut known = PathBuf::new();
    for component in cwd.components() {
        let Component::Normal(name) = component else { continue };
        let failed = failed(format!("create the working directory \"{}\"", cwd.display()));
        let parent = open_in_root(root, &known).map_err(&failed)?;
        match rustix::fs::mkdirat(&parent, name, Mode::from_raw_mode(0o755)) {
            Ok(()) | Err(rustix::io::Errno::EXIST) => {}
            Err(err) => return Err(failed(err)),
        }
        known.push(name);
    }
    Ok(())
}

/// Whether a path names somebody's open files, through which the host could be reached before the container has
/// let go of them.
fn leads_to_descriptors(cwd: &Path) -> bool {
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

/// The OCI runtime configuration.
///
/// # Errors
/// In words: what the container asks for and cannot have here.
pub(super) fn config(
    dir: &ContainerDir,
    spec: &CreateContainer,
    user: &Identity,
    setup: &Setup,
    together: &Together,
) -> Result<Value, ShimError> {
    let is_root = *setup != Setup::Absent;
    let has_gate = device_gate::is_possible(setup);
    if is_root && !has_gate && !spec.linux.devices.is_empty() {
        return Err(ShimError::NoDeviceControl);
    }
    let devices = device::nodes(&spec.linux.devices)?;
    let (made, mounted): (Vec<Node>, Vec<Node>) =
        devices.into_iter().partition(|device| device.can_be_made(is_root));
    let others = if spec.privileged && is_root { device::others(&made) } else { Vec::new() };
    let capabilities = capabilities::granted(spec, has_gate)?;
    if together.first_process.is_some() && !spec.privileged {
        keep_from_first_process(&capabilities)?;
    }
    let network = match spec.record.network {
        Network::Host => None,
        Network::Bridge | Network::None => Some(json!({ "type": "network" })),
        Network::Task => Some(json!({ "type": "network", "path": spec.network_path })),
    };
    let mounts = mounts::all(dir, spec, setup, together, mounted.iter().map(Node::mount))?;
    let mut linux = json!({
        "namespaces": together.namespaces(network),
        "cgroupsPath": spec.record.cgroup,
        "devices": made.iter().chain(&others).map(Node::node).collect::<Vec<Value>>(),
        "resources": resources(spec, setup, has_gate.then(|| made.iter().chain(&mounted)))?,
        "sysctl": system_controls(spec),
    });
    if !spec.privileged {
        linux["maskedPaths"] = json!(masked_paths());
        linux["readonlyPaths"] =
            json!(["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"]);
    }
    let confinement = Confinement::of(&spec.linux.security_options)?;
    let groups: Vec<u32> = user.groups.iter().chain(&spec.of_gpus.additional_gids).copied().collect();
    Ok(json!({
        "ociVersion": "1.0.2",
        "process": {
            "terminal": spec.pseudo_terminal,
            "user": { "uid": user.uid, "gid": user.gid, "additionalGids": groups },
            "args": spec.args,
            "env": environment(spec, user),
            "cwd": spec.cwd,
            // The empty sets clear what the agent may have inherited (CVE-2022-29162).
            "capabilities": { "bounding": capabilities, "effective": capabilities, "permitted": capabilities,
                "inheritable": [], "ambient": [] },
            "rlimits": limits::of(&spec.linux.ulimits, is_root)?,
            "noNewPrivileges": confinement.gains_no_rights,
            "apparmorProfile": confinement.profile,
        },
        "root": { "path": dir.rootfs(), "readonly": spec.readonly_root },
        "hostname": spec.hostname,
        "mounts": mounts,
        "annotations": spec.labels,
        "hooks": hooks(&spec.of_gpus.hooks),
        "linux": linux,
    }))
}

/// Files and directories of the kernel that unprivileged containers see as empty, as with Docker.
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

/// In a shared PID namespace, each new container begins as a privileged fork of the shim with the host's root directory.
/// A container with `SYS_PTRACE` could take it over.
fn keep_from_first_process(capabilities: &[&str]) -> Result<(), ShimError> {
    if capabilities.contains(&"CAP_SYS_PTRACE") {
        return Err(ShimError::PtraceWithSharedPids);
    }
    Ok(())
}

/// The OCI runtime configuration without root: no control groups, no ids but one, and the host's view of `/sys` where the
/// network is the host's, which is not ours to show.
///
/// # Errors
/// See [`config`].
pub(super) fn rootless(
    dir: &ContainerDir,
    spec: &CreateContainer,
    user: &Identity,
    together: &Together,
) -> Result<Value, ShimError> {
    let mut config = config(dir, spec, user, &Setup::Absent, together)?;
    config["process"]["user"] = json!({ "uid": 0, "gid": 0 });
    if let Some(linux) = config["linux"].as_object_mut() {
        linux.remove("resources");
        if let Some(sysctl) = linux.get_mut("sysctl").filter(|sysctl| sysctl.get(PING_GROUPS).is_some()) {
            // Groups beyond ours do not exist.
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

/// Which groups may send pings.
const PING_GROUPS: &str = "net.ipv4.ping_group_range";

/// Parameters of the kernel: with a network of its own, whoever runs in the container may listen on low ports and send pings.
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

/// What the security options of a container come to.
#[derive(Debug, Default, PartialEq, Eq)]
struct Confinement {
    /// Its programs stay without rights that their files would give them.
    gains_no_rights: bool,
    /// Of AppArmor.
    profile: Option<String>,
}

impl Confinement {
    fn of(options: &[String]) -> Result<Self, ShimError> {
        let mut confinement = Self::default();
        for option in options {
            match option.split_once([':', '=']).unwrap_or((option, "")) {
                ("no-new-privileges", "" | "true") => confinement.gains_no_rights = true,
                ("no-new-privileges", "false") => confinement.gains_no_rights = false,
                ("apparmor", profile) if !profile.is_empty() => {
                    confinement.profile = Some(profile.to_owned())
                }
                _ => return Err(ShimError::UnsupportedSecurityOption(option.clone())),
            }
        }
        Ok(confinement)
    }
}

/// Programs of the machine that are run while the container is made, by when. Nothing if there are none: to ask for them takes time.
fn hooks(hooks: &[Hook]) -> Option<BTreeMap<&str, Vec<Value>>> {
    let mut by_time: BTreeMap<&str, Vec<Value>> = BTreeMap::new();
    for Hook { hook_name, path, args, env, timeout } in hooks {
        let hook = json!({ "path": path, "args": args, "env": env, "timeout": timeout });
        by_time.entry(hook_name).or_default().push(hook);
    }
    (!by_time.is_empty()).then_some(by_time)
}

/// What its control group lets it have. No `devices` where nobody can keep it from any.
fn resources<'a>(
    spec: &CreateContainer,
    setup: &Setup,
    devices: Option<impl Iterator<Item = &'a Node>>,
) -> Result<Value, ShimError> {
    let limits = &spec.limits;
    let mut resources = json!({});
    if let Some(devices) = devices {
        let nothing = json!({ "allow": spec.privileged, "access": "rwm" });
        resources["devices"] = std::iter::once(nothing).chain(devices.map(Node::permission)).collect();
    }
    if setup.has("cpu") {
        resources["cpu"] = json!({ "shares": limits.cpu_shares });
        if limits.cpu_quota_us > 0 {
            resources["cpu"]["quota"] = json!(limits.cpu_quota_us);
            resources["cpu"]["period"] = json!(CPU_PERIOD_US);
        }
    }
    if limits.pids > 0 && setup.has("pids") {
        resources["pids"] = json!({ "limit": limits.pids });
    }
    if !setup.has("memory") {
        return Ok(resources);
    }
    if limits.memory_bytes > 0 {
        resources["memory"]["limit"] = json!(limits.memory_bytes);
        if cgroup::accounts_swap(setup) {
            // Without a wish no swap beyond the limit: a container that needs more memory is ended and not slowed down.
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
    fn working_directories_that_lead_out_are_known() {
        for bad in
            ["/proc/self/fd/7", "/proc/1/cwd", "/proc/self/root", "/dev/fd/9", "/a/../proc/self/fd/3", "/.."]
        {
            assert!(leads_to_descriptors(Path::new(bad)), "{bad}");
        }
        for good in ["/", "/srv/fd", "/proc", "/root", "/home/web"] {
            assert!(!leads_to_descriptors(Path::new(good)), "{good}");
        }
    }

    #[test]
    fn security_options_are_read_as_docker_reads_them() {
        let of = |options: &[&str]| {
            let options: Vec<String> = options.iter().map(|option| (*option).to_owned()).collect();
            Confinement::of(&options).map(|it| (it.gains_no_rights, it.profile.unwrap_or_default()))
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
    fn nobody_may_look_into_the_process_that_sees_the_machine() {
        keep_from_first_process(&["CAP_CHOWN", "CAP_KILL"]).unwrap();
        keep_from_first_process(&["CAP_CHOWN", "CAP_SYS_PTRACE"]).unwrap_err();
    }

    #[test]
    fn a_working_directory_is_made_inside() {
        let dir = tempfile::tempdir().unwrap();
        let rootfs = dir.path().join("rootfs");
        fs::create_dir(&rootfs).unwrap();
        fs::create_dir(rootfs.join("real")).unwrap();
        std::os::unix::fs::symlink("/real", rootfs.join("link")).unwrap();
        let root = OwnedFd::from(File::open(&rootfs).unwrap());
        make_working_directory(&root, Path::new("/link/a/b")).unwrap();
        assert!(rootfs.join("real/a/b").is_dir());
        make_working_directory(&root, Path::new("relative")).unwrap_err();
    }

    #[test]
    fn a_password_file_of_the_host_is_out_of_reach() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/etc/passwd", dir.path().join("passwd")).unwrap();
        let root = OwnedFd::from(File::open(dir.path()).unwrap());
        assert_eq!(read_in_root(&root, "passwd"), "");
    }
}
