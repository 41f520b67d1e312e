//! A private Docker daemon that a test can kill.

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

/// Timeout for the daemon to become ready.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Name of the volume plugin, as shown by `docker plugin ls`.
pub const VOLUME_PLUGIN: &str = "barque/volumes:latest";
/// Stand-in for the NVIDIA runtime. Records the GPUs requested for each container and delegates to `runc`.
const GPU_RUNTIME: &str = r#"#!/bin/sh
for word; do
    [ "$before" = --bundle ] && grep -o 'NVIDIA_VISIBLE_DEVICES=[^"]*' "$word/config.json" >> "${0%/*}/gpus"
    before=$word
done
exec runc "$@"
"#;

/// A Docker daemon that is stopped on drop, together with its containers.
#[derive(Debug)]
pub struct Engine {
    dir: TempDir,
    /// Whether containers outlive the daemon (`live-restore`).
    live_restore: bool,
    daemon: Option<Child>,
}

impl Engine {
    /// Starts a daemon without a bridge network and waits until it responds.
    ///
    /// # Panics
    ///
    /// Panics if it does not become ready.
    pub async fn start(live_restore: bool) -> Self {
        let dir = tempfile::Builder::new()
            .prefix("barque-engine-")
            .tempdir()
            .expect("a temporary directory should be created");
        let mut engine = Self { dir, live_restore, daemon: None };
        let program = engine.gpu_runtime();
        fs::write(&program, GPU_RUNTIME).expect("the file should be writable");
        fs::set_permissions(program, fs::Permissions::from_mode(0o755))
            .expect("the script should be made executable");
        engine.restart().await;
        engine
    }

    /// Returns the daemon's address in `DOCKER_HOST` format.
    #[must_use]
    pub fn host(&self) -> String {
        format!("unix://{}", self.dir.path().join("docker.sock").display())
    }

    fn gpu_runtime(&self) -> PathBuf {
        self.dir.path().join("nvidia")
    }

    /// Returns the GPUs of each container that used the NVIDIA runtime, one line per container.
    #[must_use]
    pub fn gpus(&self) -> String {
        fs::read_to_string(self.dir.path().join("gpus")).unwrap_or_default()
    }

    /// Installs [`VOLUME_PLUGIN`]. Each of its volumes contains a file `greeting` with the value of the
    /// `greeting` option.
    ///
    /// # Panics
    ///
    /// Panics if the plugin cannot be enabled.
    pub fn install_volume_plugin(&self) {
        let plugin_dir = self.dir.path().join("plugin");
        let program = plugin_dir.join("rootfs").join(image::PROGRAM.trim_start_matches('/'));
        fs::create_dir_all(plugin_dir.join("rootfs")).expect("the directory should be created");
        fs::write(&program, image::program()).expect("the file should be writable");
        fs::set_permissions(program, fs::Permissions::from_mode(0o755))
            .expect("the plugin should be made executable");
        let config = json!({
            "description": "Directories as volumes", "documentation": "none", "workdir": "/",
            "entrypoint": [image::PROGRAM, "plugin", "/run/docker/plugins/volumes.sock"],
            "interface": { "types": ["docker.volumedriver/1.0"], "socket": "volumes.sock" },
            "network": { "type": "none" },
            "linux": { "capabilities": [] },
        });
        fs::write(plugin_dir.join("config.json"), config.to_string()).expect("the file should be writable");
        let _ = self.docker(&["plugin", "create", VOLUME_PLUGIN, &plugin_dir.display().to_string()]);
        let _ = self.docker(&["plugin", "enable", VOLUME_PLUGIN]);
        let enabled = self.docker(&["plugin", "ls", "--filter", "enabled=true", "--format", "{{.Name}}"]);
        assert_eq!(enabled.trim(), VOLUME_PLUGIN);
    }

    /// Runs a `docker` command against this daemon and returns its output.
    #[must_use]
    pub fn docker(&self, arguments: &[&str]) -> String {
        processes::docker(Some(&self.host()), arguments)
    }

    /// Suspends the daemon. It accepts connections but does not respond until it is resumed.
    pub fn suspend(&self) {
        self.signal(Signal::SIGSTOP);
    }

    /// Resumes a suspended daemon.
    pub fn resume(&self) {
        self.signal(Signal::SIGCONT);
    }

    fn signal(&self, signal: Signal) {
        let pid = self.daemon.as_ref().map(|daemon| daemon.id().cast_signed());
        if let Some(process) = pid.and_then(Process::find) {
            process.signal(signal);
        }
    }

    /// Kills the daemon with `SIGKILL`, without signalling its containers.
    ///
    /// # Panics
    ///
    /// Panics if it is not running.
    pub fn kill(&mut self) {
        let mut daemon = self.daemon.take().expect("the daemon should be running");
        daemon.kill().expect("the daemon should be killed");
        daemon.wait().expect("the daemon should be reaped");
    }

    /// Starts the daemon on its existing data.
    ///
    /// # Panics
    ///
    /// Panics if it does not become ready.
    pub async fn restart(&mut self) {
        let path = |name: &str| self.dir.path().join(name);
        // Stale PID files make the new daemon assume that it, or an unreaped containerd, is already running.
        for pid_file in ["pid", "run/containerd/containerd.pid"] {
            let _ = fs::remove_file(path(pid_file));
        }
        let output =
            File::options().create(true).append(true).open(path("log")).expect("the file should open");
        // Uses a separate network namespace, because a daemon with `--bridge=none` removes the host daemon's
        // bridge.
        let mut command = Command::new("unshare");
        command.args(["--net", "dockerd"]);
        command.arg("--host").arg(self.host()).arg("--data-root").arg(path("data"));
        command.arg("--exec-root").arg(path("run")).arg("--pidfile").arg(path("pid"));
        command.args(["--bridge=none", "--iptables=false", "--ip6tables=false"]);
        command.arg("--add-runtime").arg(format!("nvidia={}", self.gpu_runtime().display()));
        if self.live_restore {
            command.arg("--live-restore");
        }
        let shared = output.try_clone().expect("the file handle should be cloned");
        command.stdin(Stdio::null()).stdout(shared).stderr(output);
        self.daemon = Some(command.spawn().expect("dockerd should start"));
        let host = self.host();
        wait::until("the Docker daemon responds", START_TIMEOUT, async || {
            let version = processes::docker(Some(&host), &["version", "--format", "{{.Server.Version}}"]);
            if version.trim().is_empty() { Err(tail(&path("log"))) } else { Ok(()) }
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
        // A suspended daemon would block the cleanup forever.
        self.resume();
        let listing = self.docker(&["ps", "--all", "--quiet"]);
        let ids: Vec<&str> = listing.split_whitespace().collect();
        processes::remove_containers(Some(&self.host()), &ids);
        // Plugins, like containers, outlive the daemon.
        let _ = self.docker(&["plugin", "rm", "--force", VOLUME_PLUGIN]);
        if let Some(mut daemon) = self.daemon.take() {
            let _ = daemon.kill();
            let _ = daemon.wait();
        }
        processes::clean_up(self.dir.path());
    }
}
