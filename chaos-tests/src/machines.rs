//! Debian machines on one Linux host, for tests that install Barque as an operator does.
//!
//! Each [`Machine`] runs systemd as PID 1 in its own network, mount, PID, UTS, IPC and cgroup namespaces, on
//! its own writable file system. The machines of a [`Network`] are connected to a bridge in a further
//! namespace, so the host's network is not changed and several networks can use the same addresses at once.
//! All machines mount the same directory at [`SHARED_DIR`].
//!
//! ```no_run
//! # use chaos_tests::machines::Network;
//! let network = Network::start();
//! let machine = network.boot("master-1", "10.0.1.10");
//! machine.copy_in(chaos_tests::binary::path(), "/usr/bin/barque");
//! machine.run("barque init");
//! ```

mod base;
pub mod guide;
mod machine;
mod package;

pub use machine::{Failure, Machine};
pub use package::package;

use crate::command_timeout::CommandTimeout;
use crate::need::Need;
use crate::{need, report};
use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

/// Mount point of the world-writable directory that all machines of a network share.
pub const SHARED_DIR: &str = "/mnt/shared";

/// The network 10.0.0.0/16. Its switch has the address 10.0.0.1, and is every machine's default gateway.
#[derive(Debug, Clone)]
pub struct Network(Arc<Switch>);

#[derive(Debug)]
struct Switch {
    /// Holds the script, the machines' disks and the shared directory. The switch removes it when it exits.
    dir: PathBuf,
    process: Supervisor,
}

impl Network {
    /// Creates a network without machines.
    ///
    /// # Panics
    ///
    /// Panics if the namespace cannot be created.
    #[must_use]
    pub fn start() -> Self {
        need::require(&[Need::Root, Need::Programs(&["nft", "ip", "nsenter", "pgrep", "mmdebstrap"])]);

        let dir = tempfile::Builder::new().prefix("barque-machines-").tempdir();
        let dir = dir.expect("the temporary directory should be writable").keep();
        let script = dir.join("machine.sh");
        let shared = dir.join("shared");
        fs::write(&script, include_str!("machines/machine.sh")).expect("the directory should be writable");
        fs::create_dir(&shared).expect("the directory should be writable");
        fs::set_permissions(&shared, Permissions::from_mode(0o1777)).expect("the directory should exist");
        let mut command = Command::new("unshare");
        command.args(["--net", "bash"]).arg(script).arg("switch").arg(&dir);
        let (process, line) = Supervisor::start(&mut command);
        assert_eq!(line, "ready", "the switch did not start");
        if std::env::var_os("BARQUE_TEST_KEEP").is_some() {
            report::print(&format!("the machines' disks are kept in {}", dir.display()));
        }
        Self(Arc::new(Switch { dir, process }))
    }

    /// Boots a new machine with the host name `name` and an `address` in 10.0.0.0/16.
    ///
    /// # Panics
    ///
    /// Panics if the machine does not boot.
    #[must_use]
    pub fn boot(&self, name: &str, address: &str) -> Machine {
        Machine::boot(self.clone(), name, address)
    }

    /// Returns the host's path of [`SHARED_DIR`].
    #[must_use]
    pub fn shared_dir(&self) -> PathBuf {
        self.0.dir.join("shared")
    }

    /// Returns a command that runs one of the host's programs on the switch, from where it reaches all
    /// machines.
    #[must_use]
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &self.switch_pid()]).arg(program);
        command
    }

    /// Drops all packets between the two groups, in both directions.
    ///
    /// # Panics
    ///
    /// Panics if the rule cannot be added.
    pub fn partition(&self, left: &[&Machine], right: &[&Machine]) {
        let set = |group: &[&Machine]| group.iter().map(|one| one.address()).collect::<Vec<_>>().join(",");
        for (from, to) in [(set(left), set(right)), (set(right), set(left))] {
            self.nft(&format!(
                "add rule bridge faults forward ip saddr {{ {from} }} ip daddr {{ {to} }} drop"
            ));
        }
    }

    /// Removes all partitions.
    ///
    /// # Panics
    ///
    /// Panics if the rules cannot be removed.
    pub fn reconnect(&self) {
        self.nft("flush chain bridge faults forward");
    }

    fn nft(&self, rule: &str) {
        let output = self.command("nft").arg(rule).output_with_timeout().expect("nsenter should start");
        assert!(output.status.success(), "nft {rule}: {}", String::from_utf8_lossy(&output.stderr));
    }

    fn switch_pid(&self) -> String {
        self.0.process.0.id().to_string()
    }

    /// Returns a command that calls `function` in `machine.sh`.
    fn script(&self, function: &str) -> Command {
        let mut command = Command::new("bash");
        command.arg(self.0.dir.join("machine.sh")).arg(function);
        command
    }
}

/// A process that releases its resources when its standard input is closed, even if the test is killed.
#[derive(Debug)]
struct Supervisor(Child);

impl Supervisor {
    /// Starts the process and returns the first line that it prints, which is empty if it failed.
    fn start(command: &mut Command) -> (Self, String) {
        // A separate process group keeps Ctrl-C from interrupting the cleanup.
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        let mut process = Self(command.spawn().expect("bash and unshare should be installed"));
        let stdout = process.0.stdout.take().expect("standard output is a pipe");
        let line = BufReader::new(stdout).lines().next().and_then(Result::ok).unwrap_or_default();
        (process, line)
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        // `wait` closes standard input first.
        let _ = self.0.wait();
    }
}
