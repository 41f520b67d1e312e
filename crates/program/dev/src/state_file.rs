//! `dev.json`: lists the running processes and their addresses, for scripts and for the next start.

use super::layout::Layout;
use barque_daemon::error::Error;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::PathBuf;

/// Contents of `dev.json`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StateFile {
    aws: String,
    grpc: Vec<String>,
    masters: Vec<MasterEntry>,
    agents: Vec<AgentEntry>,
    access_key_id: String,
    secret_access_key: String,
    region: String,
    runtime: String,
    /// CA certificate for AWS clients. Set only with `--tls`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ca: Option<PathBuf>,
    /// Client credentials for gRPC. Set only with `--tls`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    identity: Option<PathBuf>,
}

/// A running master.
#[derive(Debug, Serialize, Deserialize)]
struct MasterEntry {
    name: String,
    pid: u32,
    grpc: String,
    aws: String,
    raft: String,
    zone: String,
    data_dir: PathBuf,
}

/// A running agent.
#[derive(Debug, Serialize, Deserialize)]
struct AgentEntry {
    name: String,
    pid: u32,
    zone: String,
    introspection: String,
    monitoring: String,
    data_dir: PathBuf,
}

fn path(layout: &Layout) -> PathBuf {
    layout.data_dir.join("dev.json")
}

/// Writes the file atomically.
pub(super) fn write(layout: &Layout, pid_of: impl Fn(&str) -> u32) -> Result<(), Error> {
    let file = StateFile {
        aws: layout.aws(),
        grpc: layout.grpc(),
        masters: layout
            .masters
            .iter()
            .map(|master| MasterEntry {
                name: master.config.name.clone(),
                pid: pid_of(&master.config.name),
                grpc: layout.url(&master.config.control_addr),
                aws: layout.url(&master.config.aws_addr),
                raft: master.config.raft_addr.clone(),
                zone: master.config.zone.clone(),
                data_dir: master.data_dir.clone(),
            })
            .collect(),
        agents: layout
            .agents
            .iter()
            .map(|agent| AgentEntry {
                name: agent.name.clone(),
                pid: pid_of(&agent.name),
                zone: agent.zone.clone(),
                introspection: format!("http://{}", agent.introspection_addr),
                monitoring: format!("http://{}", agent.monitoring_addr),
                data_dir: agent.data_dir.clone(),
            })
            .collect(),
        access_key_id: layout.access.access_key_id.clone(),
        secret_access_key: layout.access.secret_access_key.clone(),
        region: layout.region.clone(),
        runtime: layout.runtime.as_str().into(),
        ca: layout.tls.as_ref().map(|tls| tls.certificate.clone()),
        identity: layout.tls.as_ref().map(|tls| tls.operator.clone()),
    };
    let temp_path = layout.data_dir.join("dev.json.tmp");
    fs::write(&temp_path, serde_json::to_vec_pretty(&file)?)?;
    Ok(fs::rename(temp_path, path(layout))?)
}

/// Removes the file to indicate that nothing is running.
pub(super) fn remove(layout: &Layout) {
    let _ = fs::remove_file(path(layout));
}
