//! One machine: its power, its disk and its shell.

use super::{Network, Supervisor, base};
use crate::command_timeout::CommandTimeout;
use crate::report;
use crate::wait::{self, TIMEOUT};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Terraform's provider has fixed waits of up to a minute per resource.
const SCRIPT_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(9 * 60);

/// A Debian machine. Dropping it cuts its power and destroys its disk; after a panic, it first prints the end
/// of its journal.
#[derive(Debug)]
pub struct Machine {
    name: String,
    address: String,
    /// Declared before `network`, so that the machine stops before the switch does.
    power: Option<Power>,
    disk: PathBuf,
    network: Network,
}

/// The output and the exit status of a script that failed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Failure(String);

impl std::ops::Deref for Failure {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

#[derive(Debug)]
struct Power {
    /// The host's PID of the machine's systemd.
    init_pid: String,
    _supervisor: Supervisor,
}

impl Machine {
    pub(super) fn boot(network: Network, name: &str, address: &str) -> Self {
        let disk = tempfile::Builder::new().prefix(&format!("{name}-")).tempdir_in(&network.0.dir);
        let disk = disk.expect("the network's directory should be writable").keep();
        let name = name.to_owned();
        let address = address.to_owned();
        let mut machine = Self { name, address, power: None, disk, network };
        machine.power_on();
        machine
    }

    /// Returns the host name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the IPv4 address.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns whether the machine has power.
    #[must_use]
    pub const fn is_on(&self) -> bool {
        self.power.is_some()
    }

    /// Boots the machine from its disk unless it is on, and waits until it accepts commands. Its services can
    /// still be starting.
    ///
    /// # Panics
    ///
    /// Panics if the machine does not boot.
    pub fn power_on(&mut self) {
        if self.is_on() {
            return;
        }
        let console = self.disk.join("console");
        let mut command = self.network.script("power");
        command.arg(&self.disk).arg(&self.name).arg(base::path()).arg(&self.address);
        command.arg(self.network.switch_pid());
        command.stderr(File::create(&console).expect("the disk should be writable"));
        let (supervisor, init_pid) = Supervisor::start(&mut command);
        let output = fs::read_to_string(console).unwrap_or_default();
        assert!(!init_pid.is_empty(), "{} did not boot: {output}", self.name);
        self.power = Some(Power { init_pid, _supervisor: supervisor });
        self.wait_until("systemctl is-active basic.target");
    }

    /// Disconnects the machine and kills its processes. Unsynced writes survive in the host's page cache.
    pub fn power_off(&mut self) {
        self.power = None;
    }

    /// Shuts the machine down through systemd, and boots it again.
    ///
    /// # Panics
    ///
    /// Panics if the machine does not shut down or does not boot.
    pub fn reboot(&mut self) {
        let root = self.path("/");

        // The shutdown can kill the command before it exits.
        let request = self.try_run("systemctl start --no-block reboot.target");
        assert!(wait::blocking(3 * TIMEOUT, || !root.exists()), "{} is still up: {request:?}", self.name);

        self.power_off();
        self.power_on();
    }

    /// Returns a command that runs `script` as root in Bash, which stops at the first failure.
    ///
    /// # Panics
    ///
    /// Panics if the machine is off.
    #[must_use]
    pub fn command(&self, script: &str) -> Command {
        let mut command = self.network.script("enter");
        command.arg(&self.disk).arg(self.init_pid()).args(["bash", "-ec", &format!("exec 2>&1\n{script}")]);
        command
    }

    /// Runs `script` and returns its standard output and standard error, interleaved.
    ///
    /// # Errors
    ///
    /// Returns the output and the exit status if the script fails.
    ///
    /// # Panics
    ///
    /// Panics if the machine is off.
    pub fn try_run(&self, script: &str) -> Result<String, Failure> {
        let output = self.command(script).output_within(SCRIPT_TIMEOUT).expect("bash should start");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(text) } else { Err(Failure(format!("{text}({})", output.status))) }
    }

    /// Like [`Self::try_run`].
    ///
    /// # Panics
    ///
    /// Panics if the script fails.
    #[track_caller]
    pub fn run(&self, script: &str) -> String {
        match self.try_run(script) {
            Ok(output) => output,
            Err(output) => panic!("{}# {script}\n{output}", self.name),
        }
    }

    /// Runs `script` until it succeeds, and returns its output.
    ///
    /// # Panics
    ///
    /// Panics after twice [`TIMEOUT`], with the last output.
    #[track_caller]
    pub fn wait_until(&self, script: &str) -> String {
        let mut result = Ok(String::new());
        wait::blocking(2 * TIMEOUT, || {
            // Each attempt starts several processes, so attempts are further apart than those of `wait`.
            result = self.try_run(&format!("trap '[ $? = 0 ] || sleep 0.3' EXIT\n{script}"));
            result.is_ok()
        });
        match result {
            Ok(output) => output,
            Err(output) => panic!("timed out waiting for {}# {script}\n{output}", self.name),
        }
    }

    /// Returns the host's path of the machine's absolute `path`, which must not contain absolute symlinks.
    ///
    /// # Panics
    ///
    /// Panics if the machine is off.
    #[must_use]
    pub fn path(&self, path: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root{path}", self.init_pid()))
    }

    /// Copies the host's file `from`, with its permissions, to the machine's absolute path `to`.
    ///
    /// # Panics
    ///
    /// Panics if the file cannot be copied.
    pub fn copy_in(&self, from: &Path, to: &str) {
        if let Err(error) = fs::copy(from, self.path(to)) {
            panic!("failed to copy {} to {}:{to}: {error}", from.display(), self.name);
        }
    }

    fn init_pid(&self) -> &str {
        let Some(power) = &self.power else { panic!("{} is off", self.name) };
        &power.init_pid
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if std::thread::panicking() && self.is_on() {
            let journal = self.try_run("journalctl --unit 'barque*' --lines 40 --output cat | cut -c -400");
            report::print(&format!(
                "--- journal of {}\n{}",
                self.name,
                journal.unwrap_or_else(|failure| failure.0)
            ));
        }
        self.power_off();
        if std::env::var_os("BARQUE_TEST_KEEP").is_none() {
            let _ = fs::remove_dir_all(&self.disk);
        }
    }
}
