//! The systemd services, their user and their binary.

use super::layout::{self, CONFIG_DIR, STATE_DIR, failed_to};
use super::report;
use barque_daemon::error::Error;
use barque_daemon::paths::{MASTER_CONFIG_FILE, MASTER_DATA_DIR};
use nix::unistd::{Group, User, geteuid};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The user and group of the master.
pub(super) const USER: &str = "barque";
/// The binary's path in the package and in the units.
const PACKAGED_BINARY: &str = "/usr/bin/barque";
/// The binary's path without the package.
const LOCAL_BINARY: &str = "/usr/local/bin/barque";
/// Exists if the installer copied the binary to [`LOCAL_BINARY`].
const COPIED_MARKER: &str = "/var/lib/barque/binary-was-copied";
/// A drop-in for the scopes in which Docker Engine runs containers if it uses the `systemd` cgroup driver.
const DOCKER_DROP_IN: &str = "/etc/systemd/system/docker-.scope.d/barque.conf";
/// Exists only while systemd is the init system.
const SYSTEMD_DIR: &str = "/run/systemd/system";
/// Time for a service to become ready. A master may have to receive a large snapshot.
const READY_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Number of automatic restarts after which a service counts as failing.
const RESTARTS_MAX: u32 = 3;

/// A service that a host can run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Service {
    Master,
    Agent,
}

impl Service {
    pub(super) const fn unit(self) -> &'static str {
        match self {
            Self::Master => "barque-server.service",
            Self::Agent => "barque-agent.service",
        }
    }

    pub(super) fn config_file(self) -> &'static Path {
        Path::new(match self {
            Self::Master => MASTER_CONFIG_FILE,
            Self::Agent => "/etc/barque/agent.toml",
        })
    }

    pub(super) fn default_data_dir(self) -> &'static str {
        match self {
            Self::Master => MASTER_DATA_DIR,
            Self::Agent => "/var/lib/barque/agent",
        }
    }

    /// Returns the unit file that starts `binary`.
    fn unit_text(self, binary: &str) -> String {
        let text = match self {
            Self::Master => include_str!("../../../../deploy/barque-server.service"),
            Self::Agent => include_str!("../../../../deploy/barque-agent.service"),
        };
        text.replace(PACKAGED_BINARY, binary)
    }

    fn local_unit_file(self) -> PathBuf {
        Path::new("/etc/systemd/system").join(self.unit())
    }

    /// Returns whether the package or an earlier run has provided the unit.
    pub(super) fn has_unit(self) -> bool {
        self.local_unit_file().exists() || Path::new("/lib/systemd/system").join(self.unit()).exists()
    }

    fn property(self, name: &str) -> String {
        run("systemctl", &["show", "--value", "--property", name, self.unit()]).unwrap_or_default()
    }

    pub(super) fn is_active(self) -> bool {
        self.property("ActiveState") == "active"
    }

    /// Provides the unit, enables it and starts it without waiting. A running service restarts only if
    /// `is_changed`.
    pub(super) fn start(self, is_changed: bool) -> Result<(), Error> {
        if !self.has_unit() {
            let text = self.unit_text(install_binary()?);
            layout::write(&self.local_unit_file(), text.as_bytes(), 0o644, (0, 0))?;
        }

        if self == Self::Agent {
            let drop_in = Path::new(DOCKER_DROP_IN);
            layout::create_dir(&drop_in.with_file_name(""), 0o755)?;
            layout::write(drop_in, include_bytes!("../../../../deploy/docker-scope.conf"), 0o644, (0, 0))?;
        }

        // This also reloads the unit files.
        run("systemctl", &["enable", self.unit()])?;
        if is_changed || !self.is_active() {
            // Stopping first ensures that no readiness check sees the old process.
            self.stop()?;
            run("systemctl", &["start", "--no-block", self.unit()])?;
            report(&format!("Started {}.", self.unit()));
        }
        Ok(())
    }

    pub(super) fn stop(self) -> Result<(), Error> {
        if self.has_unit() {
            run("systemctl", &["stop", self.unit()])?;
        }
        Ok(())
    }

    /// Stops and disables the service, and removes its unit unless that belongs to the package.
    pub(super) fn remove(self) -> Result<(), Error> {
        if self.has_unit() {
            run("systemctl", &["disable", "--now", self.unit()])?;
            // Fails if the unit is no longer loaded.
            let _ = run("systemctl", &["reset-failed", self.unit()]);
            layout::remove_file(&self.local_unit_file())?;

            if self == Self::Agent {
                let drop_in = Path::new(DOCKER_DROP_IN);
                layout::remove_file(drop_in)?;
                // The directory stays if it has the operator's own drop-ins.
                let _ = fs::remove_dir(drop_in.with_file_name(""));
            }
            run("systemctl", &["daemon-reload"])?;
        }
        Ok(())
    }

    /// Polls `check` until it succeeds while the service is active. `goal` completes "the service failed to".
    ///
    /// # Errors
    ///
    /// Returns the last cause and the end of the service's log if the service keeps exiting or times out.
    pub(super) async fn wait_until<T>(
        self,
        goal: &str,
        check: impl AsyncFn() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let restarts = || self.property("NRestarts").parse::<u32>().unwrap_or_default();
        let deadline = Instant::now() + READY_TIMEOUT;
        let initial_restarts = restarts();
        let cause = loop {
            let cause = match check().await {
                Ok(result) if self.is_active() => return Ok(result),
                Ok(_) => "it is not running".into(),
                Err(error) => error,
            };
            if restarts() >= initial_restarts + RESTARTS_MAX {
                break "it keeps exiting".into();
            }
            if Instant::now() >= deadline {
                break cause;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let unit = self.unit();
        let log =
            run("journalctl", &["--unit", unit, "--lines", "10", "--output", "cat"]).unwrap_or_default();
        Err(format!(
            "{unit} failed to {goal}: {cause}\nThe end of its log:\n{log}\nCorrect the cause and repeat this \
             command, or run `barque uninstall`."
        )
        .into())
    }
}

/// Returns whether this process is root on a host that runs systemd.
pub(super) fn can_manage() -> bool {
    geteuid().is_root() && Path::new(SYSTEMD_DIR).exists()
}

/// Checks that this process can manage systemd services, and excludes other installation commands until the
/// result is dropped.
pub(super) fn lock_host() -> Result<File, Error> {
    if !geteuid().is_root() {
        return Err("this command manages system services: run it as root".into());
    }
    let dir = File::open(SYSTEMD_DIR).map_err(|_| {
        "this host is not running systemd: start `barque server` or `barque agent` with its service manager, \
         or try `barque dev`"
    })?;
    dir.try_lock().map_err(|_| "another `barque init`, `barque join` or `barque uninstall` is running")?;
    Ok(dir)
}

/// Creates the directories that both services share.
pub(super) fn create_directories() -> Result<(), Error> {
    [CONFIG_DIR, STATE_DIR].into_iter().try_for_each(|dir| layout::create_dir(Path::new(dir), 0o755))
}

/// Creates the master's user and group if necessary, and returns their IDs.
pub(super) fn create_user() -> Result<(u32, u32), Error> {
    if Group::from_name(USER)?.is_none() {
        run("groupadd", &["--system", USER])?;
    }
    if User::from_name(USER)?.is_none() {
        let home = STATE_DIR;
        let shell = "/usr/sbin/nologin";
        run(
            "useradd",
            &["--system", "--gid", USER, "--no-create-home", "--home-dir", home, "--shell", shell, USER],
        )?;
    }
    let ids = User::from_name(USER)?.zip(Group::from_name(USER)?);
    let (user, group) = ids.ok_or("failed to look up the new user barque")?;
    Ok((user.uid.as_raw(), group.gid.as_raw()))
}

pub(super) fn remove_user() -> Result<(), Error> {
    if User::from_name(USER)?.is_some() {
        run("userdel", &[USER])?;
    }
    if Group::from_name(USER)?.is_some() {
        run("groupdel", &[USER])?;
    }
    Ok(())
}

/// Returns the path for the units. A binary outside the system directories is copied, because the master
/// may be unable to read home directories, and `/tmp` does not last.
fn install_binary() -> Result<&'static str, Error> {
    let current = std::env::current_exe()?;
    let is_current = |path: &&str| Path::new(path).canonicalize().is_ok_and(|path| path == current);
    let is_system_wide = current.starts_with("/usr") || current.starts_with("/opt");
    if let Some(path) =
        [PACKAGED_BINARY, LOCAL_BINARY].into_iter().find(is_current).filter(|_| is_system_wide)
    {
        return Ok(path);
    }
    let target = Path::new(LOCAL_BINARY);
    let bytes = fs::read(&current).map_err(failed_to("read", &current))?;
    if !target.exists() {
        layout::write(Path::new(COPIED_MARKER), b"", 0o644, (0, 0))?;
    }
    layout::create_dir(target.parent().unwrap_or(target), 0o755)?;
    layout::write(target, &bytes, 0o755, (0, 0))?;
    report(&format!("Installed {LOCAL_BINARY}."));
    Ok(LOCAL_BINARY)
}

/// Removes the binary if the installer copied it.
pub(super) fn remove_binary() -> Result<(), Error> {
    if Path::new(COPIED_MARKER).exists() {
        layout::remove_file(Path::new(LOCAL_BINARY))?;
    }
    layout::remove_file(Path::new(COPIED_MARKER))
}

/// Runs a system tool and returns its trimmed output.
fn run(program: &str, arguments: &[&str]) -> Result<String, Error> {
    // `su` without `-` omits the directories of `useradd`.
    let path =
        format!("{}:/usr/sbin:/usr/bin:/sbin:/bin", std::env::var("PATH").unwrap_or("/usr/bin".into()));
    let output = Command::new(program).args(arguments).env("PATH", path).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("failed to run {program}: {error}"))?;
    if !output.status.success() {
        let cause = String::from_utf8_lossy(&output.stderr);
        return Err(format!("`{program} {}` failed: {}", arguments.join(" "), cause.trim()).into());
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_start_the_installed_binary_with_the_installed_configuration() {
        for (service, command) in [(Service::Master, "server"), (Service::Agent, "agent")] {
            let line = format!(
                "\nExecStart={LOCAL_BINARY} {command} --config {}\n",
                service.config_file().display()
            );
            assert!(service.unit_text(LOCAL_BINARY).contains(&line), "{line}");
        }
    }
}
