//! `barque status`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, key_values, table};
use barque_proto::control::v1::masters_client::MastersClient;
use barque_proto::control::v1::{GetStatusRequest, GetStatusResponse};
use clap::Args;

/// Options of `barque status`.
#[derive(Debug, Args)]
pub struct Status {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
    /// Use the master's local state, which works even without a leader
    #[arg(long)]
    stale: bool,
}

impl Status {
    pub(super) async fn run(self) -> Result<(), Error> {
        let mut client = MastersClient::new(self.target.connect().await?);
        let status = client.get_status(GetStatusRequest { stale: self.stale }).await?.into_inner();
        self.output.print(&status, render_status)
    }
}

fn render_status(status: &GetStatusResponse) -> String {
    let leader = if status.leader.is_empty() { "none" } else { &status.leader };
    let mut text: String = status.alarms.iter().map(|alarm| format!("ALARM: {alarm}\n")).collect();
    text += &key_values(&[
        ("leader", format!("{leader} (term {})", status.term)),
        ("log", format!("index {}, applied {}", status.last_log_index, status.applied_index)),
        ("clusters", status.cluster_count.to_string()),
        ("services", status.service_count.to_string()),
        ("instances", format!("{} ({} connected)", status.instance_count, status.connected_instance_count)),
        ("tasks", format!("{} running, {} pending", status.running_task_count, status.pending_task_count)),
        ("answered by", format!("{} ({})", status.answered_by, status.version)),
    ]);
    text.push('\n');
    let mut masters: Vec<_> = status.masters.iter().collect();
    masters.sort_by(|a, b| a.name.cmp(&b.name));
    let rows = masters.into_iter().map(|master| {
        vec![
            master.name.clone(),
            master.role.to_lowercase(),
            master.zone.clone(),
            master.grpc.clone(),
            master.aws.clone(),
            master.raft.clone(),
        ]
    });
    text.push_str(&table(&["master", "role", "zone", "grpc", "aws", "raft"], rows));
    text
}
