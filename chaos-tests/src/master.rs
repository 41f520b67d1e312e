//! A master that a test starts directly with `barque server --config FILE`.

use crate::installation::{DevFile, MasterEntry};
use crate::processes::{self, Process};
use crate::wait::{self, TIMEOUT};
use crate::{Installation, binary, command_line};
use nix::sys::signal::Signal;
use std::ffi::OsString;
use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

/// A master process owned by the test. It is killed on drop.
#[derive(Debug)]
pub struct Master {
    /// Master name.
    pub name: String,
    /// Availability zone.
    pub zone: String,
    /// Raft address.
    pub raft: String,
    /// gRPC address.
    pub grpc: String,
    /// AWS address.
    pub aws: String,
    config: PathBuf,
    log: PathBuf,
    environment: Vec<(&'static str, OsString)>,
    process: Option<Child>,
}

impl Master {
    /// Starts a master that waits to be added to the installation. `number` (0 to 5) selects its ports.
    ///
    /// # Panics
    ///
    /// Panics if it cannot be started.
    #[must_use]
    pub fn start(installation: &Installation, cluster_id: &str, name: &str, number: u16) -> Self {
        let extra = format!("{}cluster_id = \"{cluster_id}\"\n", access_key_toml(installation));
        Self::start_with(installation, (name, "us-east-1d"), number, |_| extra)
    }

    /// Starts a master that joins the installation automatically. From now on, spares replace masters that are
    /// unreachable for two seconds.
    ///
    /// # Panics
    ///
    /// Panics if it cannot be started.
    #[must_use]
    pub fn join(installation: &Installation, name: &str, zone: &str, number: u16) -> Self {
        let config = installation.data_dir().join("masters/master-1.toml").display().to_string();
        command_line::text(
            installation,
            &["config", "set", "replace_masters_after_s=2", "--config", &config],
        );

        let masters = installation.file().grpc;
        let masters: Vec<&str> = masters.iter().map(|url| url.trim_start_matches("http://")).collect();
        let extra = format!("{}join = {masters:?}\n", access_key_toml(installation));
        Self::start_with(installation, (name, zone), number, |_| extra)
    }

    /// Starts a master that joins a TLS installation with only a join token.
    ///
    /// # Panics
    ///
    /// Panics if it cannot be started.
    #[must_use]
    pub fn join_with_token(installation: &Installation, name: &str, zone: &str, number: u16) -> Self {
        let masters = installation.file().grpc;
        let masters: Vec<&str> = masters.iter().map(|url| url.trim_start_matches("https://")).collect();
        let authority = installation.data_dir().join("authority.pem");
        let authority = authority.to_str().expect("the path should be UTF-8");
        let token =
            command_line::text(installation, &["authority", "token", "--master", "--authority", authority]);
        let ca_path = installation.scratch_dir().join(name).join("authority.pem");
        let extra = format!(
            "{}join = {masters:?}\nauthority = {ca_path:?}\njoin_token = {:?}\n",
            access_key_toml(installation),
            token.trim()
        );
        Self::start_with(installation, (name, zone), number, |_| extra)
    }

    /// Starts a master that bootstraps a separate installation with the same CA and no configured access key.
    ///
    /// # Panics
    ///
    /// Panics if it cannot be started.
    #[must_use]
    pub fn bootstrap(installation: &Installation, name: &str, number: u16) -> Self {
        let authority = installation.data_dir().join("authority.pem");
        Self::start_with(installation, (name, "us-east-1a"), number, |member_toml| {
            format!("authority = {authority:?}\n\n[[masters]]\n{member_toml}")
        })
    }

    /// Starts a master. `extra` receives the TOML lines with its name and addresses, and returns additional
    /// configuration.
    fn start_with(
        installation: &Installation,
        (name, zone): (&str, &str),
        number: u16,
        extra: impl FnOnce(&str) -> String,
    ) -> Self {
        let address = |kind: u16| format!("127.0.0.1:{}", installation.ports().extra(3 * number + kind));
        let dir = installation.scratch_dir().join(name);
        fs::create_dir_all(&dir).expect("the directory should be created");
        let mut master = Self {
            name: name.into(),
            zone: zone.into(),
            raft: address(0),
            grpc: address(1),
            aws: address(2),
            config: dir.join("server.toml"),
            log: dir.join("log"),
            environment: Vec::new(),
            process: None,
        };
        let member_toml = format!(
            "name = \"{name}\"\nzone = \"{zone}\"\nraft_addr = \"{}\"\ncontrol_addr = \"{}\"\naws_addr = \"{}\"\n",
            master.raft, master.grpc, master.aws
        );
        let mut config = format!("{member_toml}data_dir = {:?}\n", dir.join("data"));
        if installation.listen_address() != Ipv4Addr::LOCALHOST {
            config += &format!("listen = \"{}\"\n", installation.listen_address());
            for address in [&master.raft, &master.grpc, &master.aws] {
                installation.switch().forward(name, processes::port_of(address));
            }
        }
        fs::write(&master.config, config + &extra(&member_toml)).expect("the file should be writable");
        master.run();
        master
    }

    /// Kills the master with `SIGKILL`.
    ///
    /// # Panics
    ///
    /// Panics if it is not running.
    pub fn kill(&mut self) {
        let mut process = self.process.take().expect("the master should be running");
        processes::kill_now(process.id());
        process.wait().expect("the master should be reaped");
    }

    /// Restarts an exited master of the installation with its existing data and configuration.
    ///
    /// # Panics
    ///
    /// Panics if it cannot be started.
    #[must_use]
    pub fn restart(installation: &Installation, name: &str) -> Self {
        Self::restart_with_env(installation, name, Vec::new())
    }

    /// Like [`Self::restart`], with additional environment variables.
    ///
    /// # Panics
    ///
    /// Panics if it cannot be started.
    #[must_use]
    pub fn restart_with_env(
        installation: &Installation,
        name: &str,
        environment: Vec<(&'static str, OsString)>,
    ) -> Self {
        let MasterEntry { zone, raft, grpc, aws, .. } = installation.master(name);
        let config = Self::config_of(installation, name);
        let log = installation.scratch_dir().join(format!("{name}-again.log"));
        // A killed master holds its ports briefly.
        let is_free = |address: &String| {
            TcpListener::bind((installation.listen_address(), processes::port_of(address))).is_ok()
        };
        let are_free = wait::blocking(TIMEOUT, || [&raft, &grpc, &aws].into_iter().all(is_free));
        assert!(are_free, "the ports of {name} are still in use");
        let mut master =
            Self { name: name.into(), zone, raft, grpc, aws, config, log, environment, process: None };
        master.run();
        master
    }

    /// Returns the configuration path of one of the installation's masters.
    #[must_use]
    pub fn config_of(installation: &Installation, name: &str) -> PathBuf {
        installation.data_dir().join("masters").join(format!("{name}.toml"))
    }

    fn run(&mut self) {
        let log = File::options().create(true).append(true).open(&self.log).expect("the file should open");
        let mut command = Command::new(binary::path());
        command.arg("server").arg("--config").arg(&self.config).stdin(Stdio::null());
        command.envs(self.environment.iter().cloned());
        command.stdout(log.try_clone().expect("the file handle should be cloned")).stderr(log);
        self.process = Some(command.spawn().expect("the master should start"));
    }

    /// Kills the master with `SIGKILL` and restarts it on the same data.
    ///
    /// # Panics
    ///
    /// Panics if it is not running.
    pub fn kill_and_restart(&mut self) {
        let mut process = self.process.take().expect("the master should be running");
        processes::kill_now(process.id());
        process.wait().expect("the master should be reaped");
        self.run();
    }

    /// Returns the CLI arguments that specify this master's name, zone and addresses.
    #[must_use]
    pub fn arguments(&self) -> Vec<&str> {
        let Self { name, zone, raft, grpc, aws, .. } = self;
        vec![name, "--zone", zone, "--raft-addr", raft, "--control-addr", grpc, "--aws-addr", aws]
    }

    /// Returns whether the process is running.
    #[must_use]
    pub fn is_running(&self) -> bool {
        let pid = self.process.as_ref().and_then(|process| i32::try_from(process.id()).ok());
        pid.and_then(Process::find).is_some()
    }

    /// Returns the master's complete log.
    #[must_use]
    pub fn full_log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Returns the tail of the master's log.
    #[must_use]
    pub fn log_tail(&self) -> String {
        let text = self.full_log();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

/// Returns the TOML lines with the installation's access key.
fn access_key_toml(installation: &Installation) -> String {
    let DevFile { access_key_id, secret_access_key, .. } = installation.file();
    format!("access_key_id = \"{access_key_id}\"\nsecret_access_key = \"{secret_access_key}\"\n")
}

impl Drop for Master {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- tail of the log of {}\n{}", self.name, self.log_tail());
        }
        if let Some(mut process) = self.process.take() {
            if let Some(process) = i32::try_from(process.id()).ok().and_then(Process::find) {
                process.signal(Signal::SIGKILL);
            }
            let _ = process.wait();
        }
    }
}
