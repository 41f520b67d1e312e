//! Inspects the host through `/proc` and `/sys`: kernel version, cgroups, time synchronization and port
//! owners.

use super::finding::Finding;
use barque_host::cgroup::CgroupSupport;
use std::fs;
use std::path::{Path, PathBuf};

/// Minimum kernel version. Image unpacking requires `openat2`.
const KERNEL_MIN: (u32, u32) = (5, 6);
/// Process names of time synchronization daemons, truncated to the kernel's 15 bytes.
const TIME_DAEMONS: [&str; 4] = ["chronyd", "ntpd", "systemd-timesyn", "phc2sys"];
/// State of a listening socket in `/proc/net/tcp`.
const LISTENING: &str = "0A";

/// A host, identified by its root directory so that tests can substitute one.
#[derive(Debug)]
pub(super) struct Host {
    root: PathBuf,
}

/// The process that listens on a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PortOwner {
    pub(super) pid: u32,
    pub(super) command: Vec<String>,
}

impl Host {
    /// Returns the local host.
    pub(super) fn local() -> Self {
        Self { root: PathBuf::from("/") }
    }

    /// Checks that the kernel is new enough for the `oci` runtime.
    pub(super) fn kernel(&self) -> Finding {
        let release = fs::read_to_string(self.root.join("proc/sys/kernel/osrelease")).unwrap_or_default();
        let found = format!("Linux {}", release.trim());
        if version(&release).is_some_and(|version| version >= KERNEL_MIN) {
            return Finding::ok("kernel", found);
        }
        let (major, minor) = KERNEL_MIN;
        let advice = format!(
            "boot Linux {major}.{minor} or later, or use Docker Engine by setting runtime = \
             \"docker\" in the agent's configuration"
        );
        Finding::failure("kernel", found, advice)
    }

    /// Checks that the cgroup controllers for CPU, memory and process limits are available.
    pub(super) fn cgroups(&self) -> Finding {
        let check_name = "cgroups";
        let Some(CgroupSupport { layout, missing }) = CgroupSupport::inspect(&self.root) else {
            let advice = "mount cgroups: mount -t cgroup2 none /sys/fs/cgroup".into();
            return Finding::failure(check_name, "not mounted at /sys/fs/cgroup", advice);
        };
        if missing.is_empty() {
            return Finding::ok(check_name, layout);
        }
        let found = format!(
            "{layout}, without {}: the corresponding container limits are not enforced",
            missing.join(", ")
        );
        let enabled: Vec<String> = missing.iter().map(|name| format!("cgroup_enable={name}")).collect();
        let advice = format!(
            "add `{}` to GRUB_CMDLINE_LINUX in /etc/default/grub, then `update-grub` and reboot",
            enabled.join(" ")
        );
        Finding::warning(check_name, found, advice)
    }

    /// Checks that a time synchronization daemon is running.
    pub(super) fn time_sync(&self) -> Finding {
        let daemon = self.pids().find_map(|pid| {
            let name = fs::read_to_string(self.process(pid).join("comm")).ok()?;
            TIME_DAEMONS.into_iter().find(|daemon| *daemon == name.trim())
        });
        match daemon {
            Some(daemon) => Finding::ok("time", format!("synchronized by {daemon}")),
            None => Finding::warning(
                "time",
                "no time synchronization daemon is running: the clock will drift unless the \
                 hypervisor or container host sets it",
                super::clock::ADVICE.into(),
            ),
        }
    }

    /// Returns the process that listens on a TCP port, or `None` if there is none or it is visible only to
    /// root.
    pub(super) fn port_owner(&self, port: u16) -> Option<PortOwner> {
        let tables = ["proc/net/tcp", "proc/net/tcp6"].map(|table| fs::read_to_string(self.root.join(table)));
        let sockets: Vec<String> = tables
            .into_iter()
            .flatten()
            .flat_map(|table| table.lines().filter_map(|line| listening(line, port)).collect::<Vec<String>>())
            .collect();
        let pid = self.pids().find(|pid| {
            let open = fs::read_dir(self.process(*pid).join("fd")).into_iter().flatten().flatten();
            let mut targets = open.filter_map(|entry| fs::read_link(entry.path()).ok());
            targets.any(|target| sockets.iter().any(|socket| target == Path::new(socket)))
        })?;
        let line = fs::read(self.process(pid).join("cmdline")).unwrap_or_default();
        let args = line.split(|byte| *byte == 0).filter(|arg| !arg.is_empty());
        Some(PortOwner { pid, command: args.map(|arg| String::from_utf8_lossy(arg).into_owned()).collect() })
    }

    fn process(&self, pid: u32) -> PathBuf {
        self.root.join("proc").join(pid.to_string())
    }

    fn pids(&self) -> impl Iterator<Item = u32> {
        let entries = fs::read_dir(self.root.join("proc")).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().to_string_lossy().parse().ok())
    }
}

impl PortOwner {
    /// Returns whether the process is `barque` running the subcommand `role`.
    pub(super) fn is_barque(&self, role: &str) -> bool {
        self.command.get(1).is_some_and(|arg| arg == role)
            && self.command.first().is_some_and(|program| program.ends_with("barque"))
    }
}

/// Parses the major and minor version from a release such as `6.1.0-18-amd64`.
fn version(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split(|letter: char| !letter.is_ascii_digit()).map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// Returns the descriptor link target (`socket:[inode]`) if this line of `/proc/net/tcp` is a socket
/// listening on `port`.
fn listening(line: &str, port: u16) -> Option<String> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (_, local_port) = fields.get(1)?.split_once(':')?;
    let is_match = u16::from_str_radix(local_port, 16) == Ok(port) && *fields.get(3)? == LISTENING;
    is_match.then(|| fields.get(9).map(|inode| format!("socket:[{inode}]")))?
}

#[cfg(test)]
mod tests {
    use super::super::finding::Severity;
    use super::*;
    use std::os::unix::fs::symlink;
    use tempfile::TempDir;

    /// Returns a fake host that consists of `files`.
    fn host(files: &[(&str, &str)]) -> (TempDir, Host) {
        let dir = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let root = dir.path().to_owned();
        (dir, Host { root })
    }

    #[test]
    fn fails_on_old_kernel() {
        for (release, severity) in [
            ("6.1.0-18-amd64\n", Severity::Ok),
            ("5.6.0\n", Severity::Ok),
            ("5.4.0-150-generic\n", Severity::Failure),
            ("", Severity::Failure),
        ] {
            let (_dir, host) = host(&[("proc/sys/kernel/osrelease", release)]);
            assert_eq!(host.kernel().severity, severity, "{release}");
        }
    }

    #[test]
    fn detects_each_cgroup_layout() {
        let mounts = "proc/self/mounts";
        let v1 =
            "cgroup /sys/fs/cgroup/cpu cgroup rw,cpu 0 0\ncgroup /sys/fs/cgroup/pids cgroup rw,pids 0 0\n";
        let memory = "cgroup /sys/fs/cgroup/memory cgroup rw,memory 0 0\n";
        let unified = "cgroup2 /sys/fs/cgroup/unified cgroup2 rw 0 0\n";
        let v2 = "cgroup2 /sys/fs/cgroup cgroup2 rw 0 0\n";
        let check = |files: &[(&str, &str)]| host(files).1.cgroups();
        let found = |mounted: &str| check(&[(mounts, mounted)]).message;
        assert_eq!(found(&[v1, memory].concat()), "version 1");
        assert_eq!(found(&[v1, memory, unified].concat()), "version 1 beside version 2");
        let complete =
            check(&[(mounts, v2), ("sys/fs/cgroup/cgroup.controllers", "cpuset cpu io memory pids\n")]);
        assert_eq!((complete.severity, complete.message.as_str()), (Severity::Ok, "version 2"));

        let partial = check(&[(mounts, v2), ("sys/fs/cgroup/cgroup.controllers", "cpu pids\n")]);
        assert_eq!(partial.severity, Severity::Warning);
        assert!(partial.advice.contains("`cgroup_enable=memory`"), "{}", partial.advice);
        assert_eq!(check(&[(mounts, "proc /proc proc rw 0 0\n")]).severity, Severity::Failure);
    }

    #[test]
    fn detects_time_daemon() {
        let (_dir, synced) = host(&[("proc/1/comm", "systemd\n"), ("proc/77/comm", "chronyd\n")]);
        assert_eq!(synced.time_sync(), Finding::ok("time", "synchronized by chronyd"));
        let (_dir, unsynced) = host(&[("proc/1/comm", "systemd\n")]);
        assert_eq!(unsynced.time_sync().severity, Severity::Warning);
    }

    #[test]
    fn finds_port_owner_by_socket_inode() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
             0: 0100007F:1B62 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0 100\n\
             1: 0100007F:1B63 0100007F:1B62 01 00000000:00000000 00:00000000 00000000     0        0 4712 1 0 100\n";
        let line = "/usr/local/bin/barque\0server\0--config\0/etc/barque/server.toml\0";
        let (dir, host) = host(&[("proc/net/tcp", table), ("proc/9/cmdline", line), ("proc/9/fd/0", "")]);
        symlink("socket:[4711]", dir.path().join("proc/9/fd/3")).unwrap();
        symlink("socket:[4712]", dir.path().join("proc/9/fd/4")).unwrap();
        let holder = host.port_owner(7010).unwrap();
        assert_eq!(holder.pid, 9);
        assert!(holder.is_barque("server") && !holder.is_barque("agent"));
        assert_eq!(host.port_owner(7011), None, "a connected socket is not a listener");
    }
}
