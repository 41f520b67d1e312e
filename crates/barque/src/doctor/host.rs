//! The machine as its `/proc` and `/sys` tell: kernel, control groups, who keeps the clock, who has a port.

use super::finding::Finding;
use barque_host::cgroup::ControlGroups;
use std::fs;
use std::path::{Path, PathBuf};

/// Images are unpacked with `openat2`, which no older kernel has.
const KERNEL_MIN: (u32, u32) = (5, 6);
/// Programs that keep a machine's clock right, by the names that the kernel knows them by (15 bytes).
const TIME_KEEPERS: [&str; 4] = ["chronyd", "ntpd", "systemd-timesyn", "phc2sys"];
/// A listening socket in `/proc/net/tcp`.
const LISTENING: &str = "0A";

/// A machine. Tests make their own.
#[derive(Debug)]
pub(super) struct Host {
    root: PathBuf,
}

/// Who has a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Holder {
    pub(super) pid: u32,
    pub(super) command: Vec<String>,
}

impl Host {
    /// The one that this process is on.
    pub(super) fn this() -> Self {
        Self { root: PathBuf::from("/") }
    }

    /// Whether the kernel is new enough for containers of Barque's own.
    pub(super) fn kernel(&self) -> Finding {
        let release = fs::read_to_string(self.root.join("proc/sys/kernel/osrelease")).unwrap_or_default();
        let found = format!("Linux {}", release.trim());
        if version(&release).is_some_and(|version| version >= KERNEL_MIN) {
            return Finding::ok("kernel", found);
        }
        let (major, minor) = KERNEL_MIN;
        let advice = format!(
            "boot Linux {major}.{minor} or later, or use a Docker Engine: runtime = \"docker\" in the agent's configuration"
        );
        Finding::failure("kernel", found, advice)
    }

    /// Whether CPU, memory and processes of containers can be bounded.
    pub(super) fn control_groups(&self) -> Finding {
        let about = "control groups";
        let Some(ControlGroups { layout, missing }) = ControlGroups::of(&self.root) else {
            let advice = "mount them: mount -t cgroup2 none /sys/fs/cgroup".into();
            return Finding::failure(about, "none are mounted at /sys/fs/cgroup", advice);
        };
        if missing.is_empty() {
            return Finding::ok(about, layout);
        }
        let found = format!("{layout}, without {}: containers have no such limit", missing.join(", "));
        let enabled: Vec<String> = missing.iter().map(|name| format!("cgroup_enable={name}")).collect();
        let advice = format!(
            "add `{}` to GRUB_CMDLINE_LINUX in /etc/default/grub, then `update-grub` and reboot",
            enabled.join(" ")
        );
        Finding::warning(about, found, advice)
    }

    /// Whether something keeps the clock right.
    pub(super) fn time_keeper(&self) -> Finding {
        let keeper = self.pids().find_map(|pid| {
            let name = fs::read_to_string(self.process(pid).join("comm")).ok()?;
            TIME_KEEPERS.into_iter().find(|keeper| *keeper == name.trim())
        });
        match keeper {
            Some(keeper) => Finding::ok("time", format!("{keeper} keeps the clock")),
            None => Finding::warning(
                "time",
                "no program keeps the clock of this machine: it will drift, unless a host machine sets it",
                super::clock::ADVICE.into(),
            ),
        }
    }

    /// Who listens on a TCP port; `None` if nobody does, or only root may know.
    pub(super) fn holder(&self, port: u16) -> Option<Holder> {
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
        let words = line.split(|byte| *byte == 0).filter(|word| !word.is_empty());
        Some(Holder { pid, command: words.map(|word| String::from_utf8_lossy(word).into_owned()).collect() })
    }

    fn process(&self, pid: u32) -> PathBuf {
        self.root.join("proc").join(pid.to_string())
    }

    fn pids(&self) -> impl Iterator<Item = u32> {
        let entries = fs::read_dir(self.root.join("proc")).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().to_string_lossy().parse().ok())
    }
}

impl Holder {
    /// Whether it is `barque` in this role.
    pub(super) fn is(&self, role: &str) -> bool {
        self.command.get(1).is_some_and(|word| word == role)
            && self.command.first().is_some_and(|program| program.ends_with("barque"))
    }
}

/// `6.1` of `6.1.0-18-amd64`.
fn version(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split(|letter: char| !letter.is_ascii_digit()).map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// The socket of a line of `/proc/net/tcp`, as descriptors name it, if it listens on this port.
fn listening(line: &str, port: u16) -> Option<String> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (_, own) = fields.get(1)?.split_once(':')?;
    let is_it = u16::from_str_radix(own, 16) == Ok(port) && *fields.get(3)? == LISTENING;
    is_it.then(|| fields.get(9).map(|inode| format!("socket:[{inode}]")))?
}

#[cfg(test)]
mod tests {
    use super::super::finding::Verdict;
    use super::*;
    use std::os::unix::fs::symlink;
    use tempfile::TempDir;

    /// A machine of these files.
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
    fn an_old_kernel_is_in_the_way() {
        for (release, verdict) in [
            ("6.1.0-18-amd64\n", Verdict::Ok),
            ("5.6.0\n", Verdict::Ok),
            ("5.4.0-150-generic\n", Verdict::Failure),
            ("", Verdict::Failure),
        ] {
            let (_dir, host) = host(&[("proc/sys/kernel/osrelease", release)]);
            assert_eq!(host.kernel().verdict, verdict, "{release}");
        }
    }

    #[test]
    fn every_way_of_having_control_groups_is_told_apart() {
        let mounts = "proc/self/mounts";
        let v1 =
            "cgroup /sys/fs/cgroup/cpu cgroup rw,cpu 0 0\ncgroup /sys/fs/cgroup/pids cgroup rw,pids 0 0\n";
        let memory = "cgroup /sys/fs/cgroup/memory cgroup rw,memory 0 0\n";
        let unified = "cgroup2 /sys/fs/cgroup/unified cgroup2 rw 0 0\n";
        let v2 = "cgroup2 /sys/fs/cgroup cgroup2 rw 0 0\n";
        let check = |files: &[(&str, &str)]| host(files).1.control_groups();
        let found = |mounted: &str| check(&[(mounts, mounted)]).found;
        assert_eq!(found(&[v1, memory].concat()), "version 1");
        assert_eq!(found(&[v1, memory, unified].concat()), "version 1 beside version 2");
        let whole =
            check(&[(mounts, v2), ("sys/fs/cgroup/cgroup.controllers", "cpuset cpu io memory pids\n")]);
        assert_eq!((whole.verdict, whole.found.as_str()), (Verdict::Ok, "version 2"));

        let partly = check(&[(mounts, v2), ("sys/fs/cgroup/cgroup.controllers", "cpu pids\n")]);
        assert_eq!(partly.verdict, Verdict::Warning);
        assert!(partly.advice.contains("`cgroup_enable=memory`"), "{}", partly.advice);
        assert_eq!(check(&[(mounts, "proc /proc proc rw 0 0\n")]).verdict, Verdict::Failure);
    }

    #[test]
    fn who_keeps_the_clock_is_found_among_the_processes() {
        let (_dir, kept) = host(&[("proc/1/comm", "systemd\n"), ("proc/77/comm", "chronyd\n")]);
        assert_eq!(kept.time_keeper(), Finding::ok("time", "chronyd keeps the clock"));
        let (_dir, alone) = host(&[("proc/1/comm", "systemd\n")]);
        assert_eq!(alone.time_keeper().verdict, Verdict::Warning);
    }

    #[test]
    fn the_holder_of_a_port_is_found_by_its_socket() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
             0: 0100007F:1B62 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0 100\n\
             1: 0100007F:1B63 0100007F:1B62 01 00000000:00000000 00:00000000 00000000     0        0 4712 1 0 100\n";
        let line = "/usr/local/bin/barque\0server\0--config\0/etc/barque/server.toml\0";
        let (dir, host) = host(&[("proc/net/tcp", table), ("proc/9/cmdline", line), ("proc/9/fd/0", "")]);
        symlink("socket:[4711]", dir.path().join("proc/9/fd/3")).unwrap();
        symlink("socket:[4712]", dir.path().join("proc/9/fd/4")).unwrap();
        let holder = host.holder(7010).unwrap();
        assert_eq!(holder.pid, 9);
        assert!(holder.is("server") && !holder.is("agent"));
        assert_eq!(host.holder(7011), None, "a connection from a port does not listen on it");
    }
}
