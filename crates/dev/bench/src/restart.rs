//! Masters with many tasks in their state: how large a snapshot is, how long writes wait while one is made, and how soon a master is back.

use crate::control::{Control, PATIENCE, said, until};
use crate::load::{Caller, largest, median, saturate};
use crate::measure::Measure;
use crate::options::Wanted;
use crate::peers::{CLUSTER, Masters};
use crate::population::Population;
use anyhow::Context;
use barque_proto::control::v1::ChangeTagsRequest;
use barque_proto::control::v1::tags_client::TagsClient;
use barque_proto::types::v1::Tag;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tonic::Status;

const CLIENTS: usize = 64;
const WRITES: Duration = Duration::from_secs(4);
const LOOK: Duration = Duration::from_millis(10);

struct Writer(Control);

impl Caller for Writer {
    async fn call(&self, number: u64) -> anyhow::Result<()> {
        let set = vec![Tag { key: "value".to_owned(), value: number.to_string() }];
        let request = ChangeTagsRequest { arn: CLUSTER.to_owned(), set, removed: Vec::new() };
        TagsClient::new(self.0.channel.clone()).change_tags(request).await.map(drop).map_err(said)
    }
}

pub(crate) async fn measure(wanted: &Wanted) -> anyhow::Result<Vec<Measure>> {
    let usual = if wanted.quick { 10_000 } else { 100_000 };
    let tasks = wanted.sizes(&[usual]).into_iter().max().unwrap_or(usual);
    // Each master makes a snapshot after 20 000 entries at the latest.
    let entries = if wanted.quick { 30_000 } else { 100_000 };
    let Population { masters, instances, control } = Population::start(wanted, tasks).await?;
    let applied = async || anyhow::Ok(control.status().await.map_err(said)?.applied_index);
    let (before, mut written) = (applied().await?, Vec::new());
    while applied().await? < before + entries {
        let mut writers = Vec::new();
        for address in masters.addresses().iter().cycle().take(CLIENTS) {
            writers.push(Writer(Control::connect(std::slice::from_ref(address)).await?));
        }
        written.push(saturate(writers, WRITES).await?);
    }
    let directory = masters.data_dirs().pop().context("there is no master")?;
    let snapshot_mib = newest_snapshot_mib(&directory).context("no snapshot was made")?;
    let mut took_s = Vec::new();
    for _ in 0..wanted.rounds() {
        took_s.push(restart(&masters).await?.as_secs_f64());
    }
    drop((instances, control));
    masters.stop().await?;
    let with = |what: &str| format!("{tasks} tasks and {entries} entries: {what}");
    let (longest_ms, p99_ms) = written.iter().map(|sample| (sample.longest_ms, sample.p99_ms)).unzip();
    Ok(vec![
        Measure::new(with("snapshot"), snapshot_mib, "MiB"),
        Measure::new(with("longest write while snapshots are made"), largest(longest_ms), "ms"),
        Measure::new(with("p99 of these writes"), median(p99_ms), "ms"),
        Measure::new(with("killed master, from its start until it has all"), median(took_s), "s")
            .aiming_at(2.0),
    ])
}

/// Kills a follower. Counts from the start of its next process until that has applied all that the leader had.
async fn restart(masters: &Masters) -> anyhow::Result<Duration> {
    let leader = masters.leader().await.context("there is no leader")?;
    let addresses = masters.addresses();
    let follower = (leader + 1) % addresses.len();
    let applied =
        Control::connect(&addresses[leader..=leader]).await?.status().await.map_err(said)?.applied_index;
    let former = masters.processes();
    masters.kill(follower)?;
    // `dev` waits a second before it starts again what has died.
    let is_started = async || {
        let pid = masters.processes().get(follower).copied();
        Ok(pid.is_some_and(|pid| pid != 0 && Some(&pid) != former.get(follower)))
    };
    until("the killed master is started again", (PATIENCE, LOOK), is_started).await?;
    let is_back = async || {
        // Nobody answers until it listens again.
        let Ok(control) = Control::connect(&addresses[follower..=follower]).await else { return Ok(false) };
        let status: Result<_, Status> = control.status().await;
        Ok(status.is_ok_and(|status| status.applied_index >= applied))
    };
    until("the master is back", (PATIENCE, LOOK), is_back).await
}

fn newest_snapshot_mib(data_dir: &Path) -> Option<f64> {
    let files = fs::read_dir(data_dir.join("raft/snapshot")).ok()?.flatten().map(|entry| entry.path());
    let snapshots = files.filter(|path| path.extension().is_some_and(|extension| extension == "snapshot"));
    let newest = snapshots.max_by_key(|path| fs::metadata(path).and_then(|file| file.modified()).ok())?;
    #[expect(clippy::cast_precision_loss, reason = "no snapshot is so large")]
    let mib = fs::metadata(&newest).ok()?.len() as f64 / (1024.0 * 1024.0);
    Some(mib)
}
