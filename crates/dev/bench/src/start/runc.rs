//! Runs `runc` directly, as Docker does, with one bundle shared by all containers.

use crate::subprocess::run_command;
use anyhow::{Context, anyhow};
use barque_runtime_docker::sleeper;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::process::Command;

pub(super) struct Runc {
    bundle: PathBuf,
    /// State directory of `runc`.
    state: PathBuf,
}

impl Runc {
    /// Creates the bundle from the default `runc spec`.
    pub(super) async fn prepare(directory: &Path, program: &[u8]) -> anyhow::Result<Self> {
        let bundle = directory.join("bundle");
        let state = directory.join("runc");
        let file = bundle.join("rootfs").join(sleeper::PATH.trim_start_matches('/'));
        let written = fs::create_dir_all(bundle.join("rootfs"))
            .and_then(|()| fs::write(&file, program))
            .and_then(|()| fs::set_permissions(&file, fs::Permissions::from_mode(0o755)));
        written?;
        run_command("runc", &["spec", "--bundle", &bundle.display().to_string()]).await?;
        let path = bundle.join("config.json");
        let text = fs::read(&path)?;
        let mut config: Value = serde_json::from_slice(&text)?;
        config["process"]["terminal"] = json!(false);
        config["process"]["args"] = json!([sleeper::PATH]);
        fs::write(&path, config.to_string())?;
        Ok(Self { bundle, state })
    }

    pub(super) async fn start(&self, name: &str) -> anyhow::Result<()> {
        let log = self.state.with_extension("log");
        let mut command = Command::new("runc");
        command.arg("--root").arg(&self.state).arg("--log").arg(&log);
        command.args(["run", "--detach", "--bundle"]).arg(&self.bundle).arg(name);
        // The container inherits these descriptors, so reading a pipe to its end would block until the
        // container exits.
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let status = command.status().await.context("failed to run runc")?;
        if status.success() {
            return Ok(());
        }
        Err(anyhow!("runc: {}", fs::read_to_string(&log).unwrap_or_default().trim()))
    }

    pub(super) async fn remove(&self, name: &str) -> anyhow::Result<()> {
        run_command("runc", &["--root", &self.state.display().to_string(), "delete", "--force", name]).await
    }
}
