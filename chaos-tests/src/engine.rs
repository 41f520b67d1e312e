//! A Docker Engine of a test's own: one that may be killed.

use crate::processes::{self, Process};
use crate::{image, wait};
use nix::sys::signal::Signal;
use serde_json::json;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// How long an Engine may take to answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// The plugin that gives volumes, as `docker plugin ls` shows it.
pub const VOLUME_PLUGIN: &str = "barque/volumes:latest";
/// What stands for NVIDIA's runtime: it notes which GPUs a container is to have, and leaves the rest to the usual one.
const GPU_RUNTIME: &str = r#"#!/bin/sh
for word; do
    [ "$before" = --bundle ] && grep -o 'NVIDIA_VISIBLE_DEVICES=[^"]*' "$word/config.json" >> "${0%/*}/gpus"
    before=$word
done
exec runc "$@"
"#;

/// An Engine that ends with the test, with all its containers.
#[derive(Debug)]
pub struct Engine {
    dir: TempDir,
    /// Whether its containers outlive it (`live-restore`).
    keeps_containers: bool,
    daemon: Option<Child>,
}

impl Engine {
    /// Starts one without networks of its own, and waits until it answers.
    ///
    /// # Panics
    /// If it does not.
    pub async fn start(keeps_containers: bool) -> Self {
        let dir =
            tempfile::Builder::new().prefix("barque-engine-").tempdir().expect("a directory can be made");
        let mut engine = Self { dir, keeps_containers, daemon: None };
        let program = engine.gpu_runtime();
        fs::write(&program, GPU_RUNTIME).expect("the directory is ours");
        fs::set_permissions(program, fs::Permissions::from_mode(0o755)).expect("the file is ours");
        engine.start_again().await;
        engine
    }

    /// Its address, as `DOCKER_HOST` has it.
    #[must_use]
    pub fn host(&self) -> String {
        format!("unix://{}", self.dir.path().join("docker.sock").display())
    }

    fn gpu_runtime(&self) -> PathBuf {
        self.dir.path().join("nvidia")
    }

    /// The GPUs of each container that has gone through NVIDIA's runtime, a line each.
    #[must_use]
    pub fn gpus(&self) -> String {
        fs::read_to_string(self.dir.path().join("gpus")).unwrap_or_default()
    }

    /// Installs [`VOLUME_PLUGIN`]. Each of its volumes has a file `greeting` with what the option of this name says.
    ///
    /// # Panics
    /// If the Engine does not take it.
    pub fn install_volume_plugin(&self) {
        let made = self.dir.path().join("plugin");
        let program = made.join("rootfs").join(image::PROGRAM.trim_start_matches('/'));
        fs::create_dir_all(made.join("rootfs")).expect("the directory is ours");
        fs::write(&program, image::program()).expect("the directory is ours");
        fs::set_permissions(program, fs::Permissions::from_mode(0o755)).expect("the file is ours");
        let config = json!({
            "description": "Directories as volumes", "documentation": "none", "workdir": "/",
            "entrypoint": [image::PROGRAM, "plugin", "/run/docker/plugins/volumes.sock"],
            "interface": { "types": ["docker.volumedriver/1.0"], "socket": "volumes.sock" },
            "network": { "type": "none" },
            "linux": { "capabilities": [] },
        });
        fs::write(made.join("config.json"), config.to_string()).expect("the directory is ours");
        let _ = self.ask(&["plugin", "create", VOLUME_PLUGIN, &made.display().to_string()]);
        let _ = self.ask(&["plugin", "enable", VOLUME_PLUGIN]);
        let enabled = self.ask(&["plugin", "ls", "--filter", "enabled=true", "--format", "{{.Name}}"]);
        assert_eq!(enabled.trim(), VOLUME_PLUGIN);
    }

    /// What it answers to a command of Docker's.
    #[must_use]
    pub fn ask(&self, arguments: &[&str]) -> String {
        processes::docker(Some(&self.host()), arguments)
    }

    /// Lets it hang: it takes calls and answers none, until it goes on.
    pub fn hang(&self) {
        self.signal(Signal::SIGSTOP);
    }

    /// Lets it go on after it has hung.
    pub fn go_on(&self) {
        self.signal(Signal::SIGCONT);
    }

    fn signal(&self, signal: Signal) {
        let pid = self.daemon.as_ref().map(|daemon| daemon.id().cast_signed());
        if let Some(process) = pid.and_then(Process::of) {
            process.signal(signal);
        }
    }

    /// `kill -9`. Nothing is told to its containers.
    ///
    /// # Panics
    /// If it does not run.
    pub fn kill(&mut self) {
        let mut daemon = self.daemon.take().expect("it runs");
        daemon.kill().expect("it is ours");
        daemon.wait().expect("it is ours");
    }

    /// Starts it on what it has left.
    ///
    /// # Panics
    /// If it does not get ready.
    pub async fn start_again(&mut self) {
        let path = |name: &str| self.dir.path().join(name);
        // Those of one that was killed tell the next one that it runs already, and its containerd too if nobody has reaped that.
        for left in ["pid", "run/containerd/containerd.pid"] {
            let _ = fs::remove_file(path(left));
        }
        let output =
            File::options().create(true).append(true).open(path("log")).expect("the directory is ours");
        // In a network of its own: one without a bridge removes that of the machine's Engine.
        let mut command = Command::new("unshare");
        command.args(["--net", "dockerd"]);
        command.arg("--host").arg(self.host()).arg("--data-root").arg(path("data"));
        command.arg("--exec-root").arg(path("run")).arg("--pidfile").arg(path("pid"));
        command.args(["--bridge=none", "--iptables=false", "--ip6tables=false"]);
        command.arg("--add-runtime").arg(format!("nvidia={}", self.gpu_runtime().display()));
        if self.keeps_containers {
            command.arg("--live-restore");
        }
        let shared = output.try_clone().expect("a file can be shared");
        command.stdin(Stdio::null()).stdout(shared).stderr(output);
        self.daemon = Some(command.spawn().expect("dockerd can be run"));
        let host = self.host();
        wait::until("the Engine answers", PATIENCE, async || {
            let said = processes::docker(Some(&host), &["version", "--format", "{{.Server.Version}}"]);
            if said.trim().is_empty() { Err(tail(&path("log"))) } else { Ok(()) }
        })
        .await;
    }
}

fn tail(log: &Path) -> String {
    let text = fs::read_to_string(log).unwrap_or_default();
    text.lines().rev().take(3).collect::<Vec<_>>().join("\n")
}

impl Drop for Engine {
    fn drop(&mut self) {
        // One that hangs would let this wait for ever.
        self.go_on();
        let all = self.ask(&["ps", "--all", "--quiet"]);
        let ids: Vec<&str> = all.split_whitespace().collect();
        processes::remove_containers(Some(&self.host()), &ids);
        // A plugin runs on without its Engine, as a container does.
        let _ = self.ask(&["plugin", "rm", "--force", VOLUME_PLUGIN]);
        if let Some(mut daemon) = self.daemon.take() {
            let _ = daemon.kill();
            let _ = daemon.wait();
        }
        processes::clear_up(self.dir.path());
    }
}
