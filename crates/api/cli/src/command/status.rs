//! `barque status`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, age, key_values, table};
use barque_client::Channel;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::{ControlLoop, GetStatusRequest, GetStatusResponse, Master};
use clap::Args;
use std::process::ExitCode;
use std::time::Duration;

/// The exit code if the installation is degraded. 1 means that the command failed, and 2 is a usage error.
const DEGRADED: u8 = 3;
/// Timeout of the linearizable read. It expires if the quorum has only just been lost.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Options of `barque status`.
#[derive(Debug, Args)]
pub struct Status {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
    /// Use the master's local state without contacting the leader; this is automatic if there is no leader
    #[arg(long)]
    stale: bool,
    /// Also list the leader's control loops
    #[arg(long)]
    loops: bool,
}

impl Status {
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        let status = read(&self.target, self.stale).await?;
        self.output.print(&status, if self.loops { render_with_loops } else { render_status })?;
        Ok(if status.degraded { ExitCode::from(DEGRADED) } else { ExitCode::SUCCESS })
    }
}

/// Returns the leader's status, or the local one of any master if `stale` is set or there is no quorum.
pub(super) async fn read(target: &Target, stale: bool) -> Result<GetStatusResponse, Error> {
    let mut client = MasterServiceClient::new(target.connect_any().await?);
    let status = fetch(&mut client, true).await?;
    if stale || !status.has_quorum {
        return Ok(status);
    }

    match tokio::time::timeout(READ_TIMEOUT, fetch(&mut client, false)).await {
        Ok(Ok(status)) => Ok(status),
        Ok(Err(_)) | Err(_) => fetch(&mut client, true).await,
    }
}

async fn fetch(client: &mut MasterServiceClient<Channel>, stale: bool) -> Result<GetStatusResponse, Error> {
    Ok(client.get_status(GetStatusRequest { stale }).await?.into_inner())
}

fn render_status(status: &GetStatusResponse) -> String {
    let has_leader = !status.leader.is_empty() && status.has_quorum;
    let leader = if has_leader { &status.leader } else { "none" };
    let mut text: String = status.alarms.iter().map(|alarm| format!("ALARM: {alarm}\n")).collect();
    text += &key_values(&[
        ("health", health(status)),
        ("leader", format!("{leader} (term {})", status.term)),
        ("log", format!("index {}, applied {}", status.last_log_index, status.applied_index)),
        ("clusters", status.cluster_count.to_string()),
        ("services", status.service_count.to_string()),
        ("instances", format!("{} ({} connected)", status.instance_count, status.connected_instance_count)),
        ("tasks", format!("{} running, {} pending", status.running_task_count, status.pending_task_count)),
        (
            "task traffic",
            if status.network_encrypted { "encrypted (WireGuard)" } else { "not encrypted" }.to_owned(),
        ),
        ("answered by", format!("{} ({})", status.answered_by, status.version)),
    ]);
    format!("{text}\n{}", render_masters(status))
}

/// Renders the masters as a table.
pub(super) fn render_masters(status: &GetStatusResponse) -> String {
    let has_leader = !status.leader.is_empty() && status.has_quorum;
    let mut masters: Vec<_> = status.masters.iter().collect();
    masters.sort_by(|a, b| a.name.cmp(&b.name));
    let rows = masters.into_iter().map(|master| row(master, has_leader));
    table(&["master", "role", "state", "lag", "zone", "grpc", "aws", "raft"], rows)
}

fn render_with_loops(status: &GetStatusResponse) -> String {
    let row = |control_loop: &ControlLoop| {
        let last_error = match control_loop.last_error_at_ms {
            0 => "-".to_owned(),
            at_ms => format!("{}: {}", age(at_ms), control_loop.last_error),
        };

        vec![
            control_loop.name.clone(),
            control_loop.queue_depth.to_string(),
            control_loop.failing_count.to_string(),
            age(control_loop.last_success_at_ms),
            last_error,
        ]
    };

    let columns = ["loop", "queued", "failing", "last success", "last error"];
    format!(
        "{}\n\n{}",
        render_status(status).trim_end(),
        table(&columns, status.control_loops.iter().map(row))
    )
}

fn health(status: &GetStatusResponse) -> String {
    let summary = if status.degraded { "degraded" } else { "ok" };
    match status.failure_tolerance {
        _ if !status.has_quorum => format!("{summary}, no quorum"),
        1 => format!("{summary}, tolerates 1 more master failure"),
        count => format!("{summary}, tolerates {count} more master failures"),
    }
}

fn row(master: &Master, has_leader: bool) -> Vec<String> {
    let state = if master.reachable { "reachable" } else { "unreachable" };
    // A voter neither leads nor follows unless it is in contact with a quorum.
    let is_idle_voter = master.role != "LEARNER" && (!has_leader || state == "unreachable");
    vec![
        master.name.clone(),
        if is_idle_voter { "voter".to_owned() } else { master.role.to_lowercase() },
        state.to_owned(),
        if master.matched_index == 0 { "-".to_owned() } else { master.lag_entries.to_string() },
        master.zone.clone(),
        master.grpc.clone(),
        master.aws.clone(),
        master.raft.clone(),
    ]
}
