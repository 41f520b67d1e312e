//! A master on a host with injectable faults.

use super::{Disk, Faults, disk};
use crate::Installation;
use crate::master::Master;
use crate::processes::{self, Process};
use crate::wait::{self, TIMEOUT};

/// A master whose disk, clock and power the test controls.
#[derive(Debug)]
pub struct Machine<'a> {
    /// The master's name.
    pub name: String,
    /// Fault injection controls.
    pub faults: Faults,
    installation: &'a Installation,
    /// Declared before `disk` so that it is dropped first.
    master: Option<Master>,
    disk: Option<Disk>,
}

impl<'a> Machine<'a> {
    /// Kills all masters of an installation and restarts them with fault injection. The installation must not
    /// restart masters itself. With `disk_mib`, each master gets its own disk, which requires root.
    ///
    /// # Panics
    ///
    /// Panics if a master cannot be started.
    #[must_use]
    pub fn take_over(installation: &'a Installation, disk_mib: Option<u32>) -> Vec<Self> {
        let masters = installation.file().masters;
        masters.iter().for_each(|master| kill_and_wait(master.pid));
        let machine = |master: crate::installation::MasterEntry| {
            let dir = installation.scratch_dir();
            let image = dir.join(format!("{}.ext4", master.name));
            let disk = disk_mib.map(|size_mib| Disk::mount_over(&master.data_dir, &image, size_mib));
            // Faults affect only the log, vote and snapshots. Archive failures are handled differently.
            let faults = Faults::new(dir, &master.name, &master.data_dir.join("raft"));
            let mut machine = Self { name: master.name, faults, installation, master: None, disk };
            machine.start();
            machine
        };
        masters.into_iter().map(machine).collect()
    }

    /// Starts the master after it has exited.
    pub fn start(&mut self) {
        self.master = None;
        self.master =
            Some(Master::restart_with_env(self.installation, &self.name, self.faults.environment()));
    }

    /// Kills the master with `SIGKILL`.
    pub fn kill(&mut self) {
        self.master = None;
    }

    /// Returns whether the most recently started master process is still running.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.master.as_ref().is_some_and(Master::is_running)
    }

    /// Waits for the master to exit on its own and returns the tail of its log.
    ///
    /// # Panics
    ///
    /// Panics if it keeps running.
    pub async fn wait_for_exit(&mut self) -> String {
        wait::until(&format!("{} exits", self.name), TIMEOUT, async || {
            if self.is_running() { Err("still running".to_owned()) } else { Ok(()) }
        })
        .await;
        self.log_tail()
    }

    /// Returns the tail of the master's log.
    #[must_use]
    pub fn log_tail(&self) -> String {
        self.master.as_ref().map(Master::log_tail).unwrap_or_default()
    }

    /// Returns the machine's disk.
    ///
    /// # Panics
    ///
    /// Panics if it has no dedicated disk.
    #[must_use]
    pub fn disk(&self) -> &Disk {
        self.disk.as_ref().expect("the machine should have a dedicated disk")
    }
}

/// Kills a process with `SIGKILL` and waits until it has released its files and ports.
///
/// # Panics
///
/// Panics if it is not running or does not exit.
pub fn kill_and_wait(pid: u32) {
    let process = Process::find(pid.cast_signed()).expect("the process should be running");
    processes::kill_now(pid);
    assert!(wait::blocking(TIMEOUT, || !process.is_running()), "the process did not exit after SIGKILL");
}

/// Power-cycles all `machines` simultaneously. Unsynced data is lost, and the masters are left stopped.
pub fn lose_power(machines: &mut [Machine<'_>]) {
    disk::cut_power(machines.iter().map(Machine::disk));
    for machine in machines.iter_mut() {
        machine.kill();
        machine.disk().restore_power();
    }
}
