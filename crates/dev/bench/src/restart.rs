//! Measures snapshot size, write latency during snapshots and master restart time with many tasks in the
//! state.

use crate::control::{Control, TIMEOUT, status_message, until};
use crate::load::{Caller, largest, median, saturate};
use crate::measure::Measure;
use crate::options::BenchOptions;
use crate::peers::{CLUSTER, Masters};
use crate::population::Population;
use anyhow::Context;
use barque_proto::control::v1::ChangeTagsRequest;
use barque_proto::control::v1::tag_service_client::TagServiceClient;
use barque_proto::types::v1::Tag;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tonic::Status;

const CLIENTS: usize = 64;
const WRITE_DURATION: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

struct Writer(Control);

impl Caller for Writer {
    async fn call(&self, number: u64) -> anyhow::Result<()> {
        let set = vec![Tag { key: "value".to_owned(), value: number.to_string() }];
        let request =
            ChangeTagsRequest { arn: CLUSTER.to_owned(), set, removed: Vec::new(), ..Default::default() };
        TagServiceClient::new(self.0.channel.clone())
            .change_tags(request)
            .await
            .map(drop)
            .map_err(status_message)
    }
}

pub(crate) async fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    let default_tasks = if options.quick { 10_000 } else { 100_000 };
    let tasks = options.sizes(&[default_tasks]).into_iter().max().unwrap_or(default_tasks);
    // Enough for a snapshot, which is due when the log reaches 16 MiB and half the size of the state.
    let entries = if options.quick { 30_000 } else { 100_000 };
    let Population { masters, instances, control } = Population::start(options, tasks).await?;
    let applied = async || anyhow::Ok(control.status().await.map_err(status_message)?.applied_index);
    let before = applied().await?;
    let mut written = Vec::new();
    while applied().await? < before + entries {
        let mut writers = Vec::new();
        for address in masters.addresses().iter().cycle().take(CLIENTS) {
            writers.push(Writer(Control::connect(std::slice::from_ref(address)).await?));
        }
        written.push(saturate(writers, WRITE_DURATION).await?);
    }
    let directory = masters.data_dirs().pop().context("no master is running")?;
    let snapshot_mib = newest_snapshot_mib(&directory).context("no snapshot was taken")?;
    let mut restart_times_s = Vec::new();
    for _ in 0..options.rounds() {
        restart_times_s.push(restart(&masters).await?.as_secs_f64());
    }
    drop((instances, control));
    masters.stop().await?;
    let label = |suffix: &str| format!("{tasks} tasks and {entries} entries: {suffix}");
    let (longest_ms, p99_ms) = written.iter().map(|sample| (sample.longest_ms, sample.p99_ms)).unzip();
    Ok(vec![
        Measure::new(label("snapshot"), snapshot_mib, "MiB"),
        Measure::new(label("longest write during snapshots"), largest(longest_ms), "ms"),
        Measure::new(label("p99 write during snapshots"), median(p99_ms), "ms"),
        Measure::new(label("killed master, from restart until caught up"), median(restart_times_s), "s")
            .with_target(2.0),
    ])
}

/// Kills a follower and returns the time from its restart until it has applied all entries that the leader
/// had.
async fn restart(masters: &Masters) -> anyhow::Result<Duration> {
    let leader = masters.leader().await.context("no leader is elected")?;
    let addresses = masters.addresses();
    let follower = (leader + 1) % addresses.len();
    let applied = Control::connect(&addresses[leader..=leader])
        .await?
        .status()
        .await
        .map_err(status_message)?
        .applied_index;
    let former = masters.processes();
    masters.kill(follower)?;
    // Exclude the one-second restart delay of `barque dev`.
    let is_started = async || {
        let pid = masters.processes().get(follower).copied();
        Ok(pid.is_some_and(|pid| pid != 0 && Some(&pid) != former.get(follower)))
    };
    until("the killed master has restarted", (TIMEOUT, POLL_INTERVAL), is_started).await?;
    let has_caught_up = async || {
        // Connections fail until the master is listening again.
        let Ok(control) = Control::connect(&addresses[follower..=follower]).await else { return Ok(false) };
        let status: Result<_, Status> = control.status().await;
        Ok(status.is_ok_and(|status| status.applied_index >= applied))
    };
    until("the master has caught up", (TIMEOUT, POLL_INTERVAL), has_caught_up).await
}

fn newest_snapshot_mib(data_dir: &Path) -> Option<f64> {
    let files = fs::read_dir(data_dir.join("raft/snapshot")).ok()?.flatten().map(|entry| entry.path());
    let snapshots = files.filter(|path| path.extension().is_some_and(|extension| extension == "snapshot"));
    let newest = snapshots.max_by_key(|path| fs::metadata(path).and_then(|file| file.modified()).ok())?;
    #[expect(clippy::cast_precision_loss, reason = "a snapshot is far smaller than 2^52 bytes")]
    let mib = fs::metadata(&newest).ok()?.len() as f64 / (1024.0 * 1024.0);
    Some(mib)
}
