//! `barque top`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{self, Output, table};
use barque_proto::control::v1::clusters_client::ClustersClient;
use barque_proto::control::v1::{GetUsageRequest, GetUsageResponse, TaskUsage};
use clap::Args;
use std::io::{IsTerminal as _, stdout};
use std::time::Duration;

/// How often the screen is drawn anew. Agents tell what is new every ten seconds.
const EVERY: Duration = Duration::from_secs(2);
/// Goes to the upper left corner and clears what is below.
const ANEW: &str = "\x1b[H\x1b[J";

/// Options of `barque top`.
#[derive(Debug, Args)]
pub struct Top {
    /// Only the tasks of this service
    service: Option<String>,
    /// Their cluster
    #[arg(long)]
    cluster: Option<String>,
    /// Print it once, as always where there is no terminal
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl Top {
    pub(super) async fn run(self) -> Result<(), Error> {
        let mut client = ClustersClient::new(self.target.connect().await?);
        let request = GetUsageRequest {
            cluster: self.cluster.unwrap_or_default(),
            service: self.service.unwrap_or_default(),
        };
        let is_live = !self.once && !self.output.is_json() && stdout().is_terminal();
        loop {
            let usage = client.get_usage(request.clone()).await?.into_inner();
            if !is_live {
                return self.output.print(&usage, people);
            }
            output::print(&format!("{ANEW}{}", people(&usage)))?;
            tokio::time::sleep(EVERY).await;
        }
    }
}

fn people(usage: &GetUsageResponse) -> String {
    let reserved = format!(
        "reserved: {} % of the CPU units, {} % of the memory of all instances",
        usage.cpu_reservation_percent, usage.memory_reservation_percent
    );
    let head =
        ["task", "service", "instance", "cpu", "memory", "", "received/s", "sent/s", "read/s", "written/s"];
    let omitted = match usage.omitted_task_count {
        0 => String::new(),
        count => format!("{count} more tasks use less CPU and are not shown: select a service to see them\n"),
    };
    format!("{reserved}\n\n{}{omitted}", table(&head, usage.tasks.iter().map(row)))
}

fn row(task: &TaskUsage) -> Vec<String> {
    let short = task.task.get(..8).unwrap_or(&task.task).to_owned();
    let service = if task.service.is_empty() { "-".to_owned() } else { task.service.clone() };
    vec![
        short,
        service,
        task.instance_name.clone(),
        percent(task.cpu_used_thousandths),
        percent(task.memory_used_thousandths),
        size(task.memory_bytes),
        size(task.received_bytes),
        size(task.sent_bytes),
        size(task.read_bytes),
        size(task.written_bytes),
    ]
}

/// `12.5 %`.
fn percent(thousandths: u32) -> String {
    format!("{}.{} %", thousandths / 10, thousandths % 10)
}

/// Bytes in the largest unit that leaves a number.
fn size(bytes: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut left = bytes;
    let mut at = 0;
    while left >= 10_240 && at + 1 < units.len() {
        left /= 1024;
        at += 1;
    }
    format!("{left} {}", units.get(at).copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_short() {
        assert_eq!(
            [0, 10_239, 10_240, 3 << 20, 20 << 30].map(size),
            ["0 B", "10239 B", "10 KiB", "3072 KiB", "20 GiB"]
        );
        assert_eq!([0, 125, 4000].map(percent), ["0.0 %", "12.5 %", "400.0 %"]);
    }
}
