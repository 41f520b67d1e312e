//! Host paths that give control of the host.

use std::collections::VecDeque;
use std::fs;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Component, Path, PathBuf};

/// Paths that are denied even read-only. They hold credentials, devices, or sockets, which a read-only mount
/// does not protect.
#[rustfmt::skip]
const DENIED: &[&str] = &[
    // The kernel and boot files.
    "/", "/dev", "/proc", "/sys", "/boot", "/efi", "/sysroot", "/ostree", "/swapfile", "/swap.img",
    // Configuration and credentials.
    "/etc", "/root", "/var/backups",
    // Sockets and runtime configuration of daemons: Docker, containerd, systemd, D-Bus and so on.
    "/run", "/var/run",
    // System logs, which may contain a master's initial administrator key.
    "/var/log/journal", "/var/log/syslog", "/var/log/messages", "/var/log/daemon.log", "/var/log/auth.log",
    "/var/log/secure", "/var/log/audit",
    // State of orchestrators, container runtimes and hypervisors.
    "/var/lib/barque", "/var/lib/ecs", "/var/lib/kubelet", "/var/lib/rancher", "/var/lib/etcd", "/var/lib/docker",
    "/var/lib/containerd", "/var/lib/containers", "/var/lib/lxc", "/var/lib/lxd", "/var/lib/incus",
    "/var/lib/libvirt", "/var/lib/machines", "/var/lib/snapd", "/var/snap",
    // State of system services.
    "/var/lib/systemd", "/var/lib/private", "/var/lib/cloud", "/var/lib/amazon", "/var/lib/sss", "/var/lib/sudo",
    "/var/lib/polkit-1", "/var/lib/NetworkManager", "/var/spool/cron", "/var/spool/at", "/var/spool/anacron",
];

/// Code that the host runs as root. It holds no secrets, so it may be mounted read-only.
#[rustfmt::skip]
const WRITE_DENIED: &[&str] = &[
    "/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/libx32", "/snap", "/nix", "/opt/bin", "/opt/cni",
    "/opt/containerd", "/var/lib/dpkg", "/var/lib/apt", "/var/lib/rpm", "/var/lib/dkms", "/var/cache/apt",
    "/var/cache/dnf", "/var/cache/yum", "/var/cache/ldconfig",
];

/// Files that identify the data directory of a master, that of an agent, and a backup destination, wherever they are.
const DATA_DIRECTORY_MARKERS: [&[&str]; 3] =
    [&["raft/node.json"], &["checkpoint/conf", "checkpoint/db"], &[".barque-backups"]];
/// Bounds on the search for data directories below a volume, which may be large or remote.
const SEARCH_DEPTH_MAX: usize = 4;
const SEARCH_ENTRIES_MAX: usize = 4096;

/// Returns the paths that may not be mounted at all, including those found by inspecting the canonical
/// `path`.
pub(super) fn denied(path: &Path) -> Vec<PathBuf> {
    let mut denied: Vec<PathBuf> = DENIED.iter().map(PathBuf::from).collect();
    denied.extend(login_files(path, &fs::read_to_string("/etc/passwd").unwrap_or_default()));
    denied.extend(data_directory(path));
    let is_special = |kind: fs::FileType| kind.is_socket() || kind.is_block_device() || kind.is_char_device();
    if fs::metadata(path).is_ok_and(|metadata| is_special(metadata.file_type())) {
        denied.push(path.to_owned());
    }
    denied
}

/// Returns the paths that may only be mounted read-only, including the running executable.
pub(super) fn write_denied() -> Vec<PathBuf> {
    WRITE_DENIED.iter().map(PathBuf::from).chain(std::env::current_exe().ok()).collect()
}

/// Returns the paths that would let a task log in as a user, who may have `sudo`: root's entire home
/// directory and the dotfiles of other users.
fn login_files(path: &Path, passwd: &str) -> Vec<PathBuf> {
    // Users from a directory service are not in `passwd`.
    let users = resolve_or_keep("/home");
    let mut homes = vec![users.join(first_name_below(path, &users).unwrap_or("*".as_ref()))];
    let mut denied = Vec::new();
    for line in passwd.lines() {
        let [_, _, uid, _, _, home, shell] = line.split(':').collect::<Vec<_>>()[..] else { continue };
        match uid.parse::<u32>() {
            Ok(0) => denied.push(PathBuf::from(home)),
            Ok(1000..) if shell.ends_with("sh") => homes.push(resolve_or_keep(home)),
            Ok(_) | Err(_) => {}
        }
    }
    for home in homes {
        let hidden = first_name_below(path, &home).filter(|name| name.as_encoded_bytes().starts_with(b"."));
        denied.push(home.join(hidden.unwrap_or(".ssh".as_ref())));
    }
    denied
}

fn resolve_or_keep(path: &str) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.into())
}

fn first_name_below<'a>(path: &'a Path, directory: &Path) -> Option<&'a std::ffi::OsStr> {
    path.strip_prefix(directory).ok()?.components().next().map(Component::as_os_str)
}

/// Returns the data directory or backup destination that contains `path`, or else the nearest one inside it.
fn data_directory(path: &Path) -> Option<PathBuf> {
    let is_marked = |directory: &Path| {
        DATA_DIRECTORY_MARKERS.iter().any(|files| files.iter().all(|file| directory.join(file).is_file()))
    };
    if let Some(ancestor) = path.ancestors().find(|ancestor| is_marked(ancestor)) {
        return Some(ancestor.to_owned());
    }
    let mut queue = VecDeque::from([(path.to_owned(), 1)]);
    let mut entries_left = SEARCH_ENTRIES_MAX;
    while let Some((directory, depth)) = queue.pop_front() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            entries_left = entries_left.checked_sub(1)?;
            if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                continue;
            }
            if is_marked(&entry.path()) {
                return Some(entry.path());
            }
            if depth < SEARCH_DEPTH_MAX {
                queue.push_back((entry.path(), depth + 1));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_nonstandard_homes_in_passwd() {
        let passwd = "root:x:0:0::/srv/admin:/bin/sh\n\
                      ann:x:1000:1000::/srv/ann:/bin/bash\n\
                      app:x:1001:1001::/srv/app:/usr/sbin/nologin\n";
        let denied = login_files(Path::new("/srv/ann/.config/systemd"), passwd);
        let found: Vec<&PathBuf> = denied.iter().filter(|path| path.starts_with("/srv")).collect();
        assert_eq!(found, [Path::new("/srv/admin"), Path::new("/srv/ann/.config")]);
    }
}
