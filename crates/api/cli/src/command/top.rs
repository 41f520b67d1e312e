//! `barque top`.

use super::task;
use crate::connection::Target;
use crate::error::Error;
use crate::output::{self, Output, table};
use barque_client::Channel;
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{GetUsageRequest, GetUsageResponse, TaskUsage};
use barque_proto::types::v1::Task;
use clap::Args;
use std::io::{IsTerminal as _, stdout};
use std::time::Duration;

/// Screen refresh interval. Agents report usage every ten seconds.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// Moves the cursor to the top left and clears the screen.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[J";

/// Options of `barque top`.
#[derive(Debug, Args)]
pub struct Top {
    /// Only tasks of this service, or only this task
    service: Option<String>,
    /// Cluster name
    #[arg(long)]
    cluster: Option<String>,
    /// Print once and exit; this is the default if the output is not a terminal
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl Top {
    pub(super) async fn run(self) -> Result<(), Error> {
        let channel = self.target.connect().await?;
        let mut client = ClusterServiceClient::new(channel.clone());
        let mut request = GetUsageRequest {
            cluster: self.cluster.unwrap_or_default(),
            service: self.service.unwrap_or_default(),
        };
        let is_live = !self.once && !self.output.is_json() && stdout().is_terminal();
        let mut only_task = None;

        loop {
            let mut usage = match client.get_usage(request.clone()).await {
                Err(status) if only_task.is_none() && is_unknown_service(&status) => {
                    let task = find_task(&channel, &request.cluster, &request.service).await?;
                    request.service = task.service;
                    only_task = Some(task.id);
                    continue;
                }
                usage => usage?.into_inner(),
            };
            usage.tasks.retain(|usage| only_task.as_ref().is_none_or(|id| *id == usage.task));

            if !is_live {
                return self.output.print(&usage, render_usage);
            }
            output::print(&format!("{CLEAR_SCREEN}{}", render_usage(&usage)))?;
            tokio::time::sleep(REFRESH_INTERVAL).await;
        }
    }
}

fn is_unknown_service(status: &tonic::Status) -> bool {
    barque_client::error_type(status).is_some_and(|kind| kind.starts_with("ServiceNotFound"))
}

async fn find_task(channel: &Channel, cluster: &str, name: &str) -> Result<Task, Error> {
    match task::get(&mut TaskServiceClient::new(channel.clone()), cluster, name).await {
        Ok(found) => Ok(found.task.and_then(|view| view.task).unwrap_or_default()),
        Err(error) => Err(task::explain_unknown(channel, cluster, name, error).await),
    }
}

fn render_usage(usage: &GetUsageResponse) -> String {
    let reserved = format!(
        "reserved: {} % of the CPU units, {} % of the memory of all instances",
        usage.cpu_reservation_percent, usage.memory_reservation_percent
    );
    let header = [
        "task",
        "service",
        "instance",
        "cpu",
        "",
        "memory",
        "",
        "received/s",
        "sent/s",
        "read/s",
        "written/s",
    ];
    let omitted = match usage.omitted_task_count {
        0 => String::new(),
        count => format!("{count} more tasks use less CPU and are not shown: select a service to see them\n"),
    };
    format!("{reserved}\n\n{}{omitted}", table(&header, usage.tasks.iter().map(row)))
}

fn row(task: &TaskUsage) -> Vec<String> {
    let short = task.task.get(..8).unwrap_or(&task.task).to_owned();
    let service = if task.service.is_empty() { "-".to_owned() } else { task.service.clone() };
    vec![
        short,
        service,
        task.instance_name.clone(),
        utilization(task.cpu_used_thousandths),
        format!("{} units", task.cpu_units),
        utilization(task.memory_used_thousandths),
        size(task.memory_bytes),
        size(task.received_bytes),
        size(task.sent_bytes),
        size(task.read_bytes),
        size(task.written_bytes),
    ]
}

/// Formats the share of a reservation that is in use. The API reports 0 for a task that reserves nothing.
fn utilization(thousandths: u32) -> String {
    if thousandths == 0 { "-".to_owned() } else { percent(thousandths) }
}

/// Formats thousandths as a percentage, such as `12.5 %`.
fn percent(thousandths: u32) -> String {
    format!("{}.{} %", thousandths / 10, thousandths % 10)
}

/// Formats a byte count, switching to the next unit at 10,240.
fn size(bytes: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut value = bytes;
    let mut unit = 0;
    while value >= 10_240 && unit + 1 < units.len() {
        value /= 1024;
        unit += 1;
    }
    format!("{value} {}", units.get(unit).copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_sizes_and_percentages() {
        assert_eq!(
            [0, 10_239, 10_240, 3 << 20, 20 << 30].map(size),
            ["0 B", "10239 B", "10 KiB", "3072 KiB", "20 GiB"]
        );
        assert_eq!([0, 125, 4000].map(percent), ["0.0 %", "12.5 %", "400.0 %"]);
    }
}
