//! Writes to and reads from every master during a drill, and verifies the writes afterwards.
//!
//! Each write creates an alarm in state OK with a name of its own, so that no write can mask the loss of
//! another. Such an alarm affects no service, and deleting it leaves nothing behind.

use crate::error::Error;
use barque_client::Channel;
use barque_model::limits::ALARMS_MAX;
use barque_proto::control::v1::alarm_service_client::AlarmServiceClient;
use barque_proto::control::v1::drill_service_client::DrillServiceClient;
use barque_proto::control::v1::{ListAlarmsRequest, WriteProbeRequest, WriteProbeResponse};
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, timeout};
use tonic::{Code, Status};

/// Name prefix of probe alarms. It is followed by the time after which any drill may remove the alarm.
const PREFIX: &str = barque_model::Alarm::DRILL_PREFIX;
/// Number of writes that the request interval is sized for.
const WRITES_TARGET: u32 = 600;
/// Number of writes at which writing stops.
const WRITES_MAX: usize = 1000;
/// Minimum interval between requests to one master.
const INTERVAL_MIN: Duration = Duration::from_millis(100);
/// Maximum interval between reads, by which a drill notices that the masters are down.
const READ_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// Timeout of one probe request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of a request that verifies or removes probe data.
const MAINTENANCE_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of concurrent deletions.
const DELETE_CONCURRENCY: usize = 16;

/// A connection to one master.
pub(super) struct Member {
    pub(super) name: String,
    pub(super) channel: Channel,
    /// Whether the fault affects this master. Its requests are verified, but do not count as downtime.
    pub(super) is_affected: bool,
}

/// One completed or timed-out request.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) sent_at: Instant,
    pub(super) ended_at: Instant,
    pub(super) is_ok: bool,
    pub(super) is_affected: bool,
}

/// Everything that the probe has observed.
#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) writes: Vec<Sample>,
    pub(super) reads: Vec<Sample>,
    /// Names of the acknowledged writes, in order of acknowledgement.
    pub(super) acknowledged: Vec<String>,
    /// Reads that missed a write acknowledged before they began.
    pub(super) stale_reads: usize,
    issued: usize,
    /// Time of the first write, on the masters' clock.
    started_at_ms: Option<u64>,
}

pub(super) struct Probe {
    prefix: String,
    pub(super) interval: Duration,
    pub(super) history: RefCell<History>,
}

impl Probe {
    /// Creates a probe for a fault of `duration`, whose data is needed for at most `lifetime`.
    pub(super) fn new(masters: usize, duration: Duration, lifetime: Duration) -> Self {
        let now = jiff::Timestamp::now();
        let expires_s = now.as_second().unsigned_abs() + lifetime.as_secs();
        let interval = duration * u32::try_from(masters).unwrap_or(1) / WRITES_TARGET;
        Self {
            prefix: format!("{PREFIX}{expires_s}-{:08x}-", now.subsec_nanosecond()),
            interval: interval.max(INTERVAL_MIN),
            history: RefCell::default(),
        }
    }

    /// Removes expired data of earlier drills, and checks that the caller can write and read.
    pub(super) async fn prepare(&self, channel: &Channel) -> Result<(), Error> {
        let now_s = jiff::Timestamp::now().as_second();
        let (expired, kept): (Vec<String>, Vec<String>) =
            list(channel, "").await?.into_iter().partition(|name| is_expired(name, now_s));
        delete(channel, expired).await?;
        if kept.len() + WRITES_MAX > ALARMS_MAX {
            let count = kept.len();
            return Err(Error::CheckFailed(format!(
                "a drill needs room for {WRITES_MAX} alarms, but {count} of {ALARMS_MAX} exist"
            )));
        }
        Ok(self.write(channel).await?)
    }

    /// Writes and reads until the future is dropped.
    pub(super) async fn run(&self, members: &[Member]) {
        let writers = join_all(members.iter().map(|member| self.repeat(member, true)));
        let readers = join_all(members.iter().map(|member| self.repeat(member, false)));
        tokio::join!(writers, readers);
    }

    async fn repeat(&self, member: &Member, is_write: bool) {
        let interval = if is_write { self.interval } else { self.interval.min(READ_INTERVAL_MAX) };
        let mut ticks = tokio::time::interval(interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !is_write || self.can_write() {
            ticks.tick().await;
            let sent_at = Instant::now();
            let request = async {
                if is_write { self.write(&member.channel).await } else { self.read(&member.channel).await }
            };
            let is_ok = matches!(timeout(REQUEST_TIMEOUT, request).await, Ok(Ok(())));
            let sample = Sample { sent_at, ended_at: Instant::now(), is_ok, is_affected: member.is_affected };
            let mut history = self.history.borrow_mut();
            if is_write { history.writes.push(sample) } else { history.reads.push(sample) }
        }
    }

    /// Returns the time of the first write, on the masters' clock.
    pub(super) fn started_at_ms(&self) -> u64 {
        self.history.borrow().started_at_ms.unwrap_or_default()
    }

    fn can_write(&self) -> bool {
        self.history.borrow().issued < WRITES_MAX
    }

    /// Returns how long ago a linearizable read last succeeded.
    pub(super) fn silence(&self) -> Option<Duration> {
        self.history.borrow().reads.iter().rfind(|read| read.is_ok).map(|read| read.ended_at.elapsed())
    }

    async fn write(&self, channel: &Channel) -> Result<(), Status> {
        let name = {
            let mut history = self.history.borrow_mut();
            history.issued += 1;
            format!("{}{:04}", self.prefix, history.issued)
        };
        let response = send(channel, WriteProbeRequest { name: name.clone(), delete: false }).await?;
        let mut history = self.history.borrow_mut();
        history.started_at_ms.get_or_insert(response.written_at_ms);
        history.acknowledged.push(name);
        Ok(())
    }

    /// Checks that a read observes the most recently acknowledged write.
    async fn read(&self, channel: &Channel) -> Result<(), Status> {
        let expected = self.history.borrow().acknowledged.last().cloned().unwrap_or_default();
        // The page token is a name, and a prefix of the expected name sorts just before it.
        let page_token = expected.get(..expected.len().saturating_sub(1)).unwrap_or_default().to_owned();
        let request = ListAlarmsRequest { page_token, ..Default::default() };
        let page = AlarmServiceClient::new(channel.clone()).list_alarms(request).await?.into_inner();
        if !page.alarms.iter().any(|alarm| alarm.name == expected) {
            self.history.borrow_mut().stale_reads += 1;
        }
        Ok(())
    }

    /// Returns the number of acknowledged writes that some master lacks, and the masters that were checked.
    pub(super) async fn verify(&self, members: &[Member]) -> (usize, Vec<String>) {
        let lists = join_all(members.iter().map(|member| list(&member.channel, &self.prefix))).await;
        let checked =
            members.iter().zip(lists).filter_map(|(member, list)| Some((member.name.clone(), list.ok()?)));
        let (names, lists): (Vec<String>, Vec<BTreeSet<String>>) = checked.unzip();
        (count_lost(&self.history.borrow().acknowledged, &lists), names)
    }

    /// Removes this probe's data, including writes that took effect after they timed out.
    pub(super) async fn clean_up(&self, channel: &Channel) -> Result<(), Status> {
        loop {
            let names = list(channel, &self.prefix).await?;
            if names.is_empty() {
                return Ok(());
            }
            delete(channel, names).await?;
        }
    }
}

fn count_lost(acknowledged: &[String], lists: &[BTreeSet<String>]) -> usize {
    acknowledged.iter().filter(|name| lists.iter().any(|list| !list.contains(*name))).count()
}

fn is_expired(name: &str, now_s: i64) -> bool {
    let expires = name.strip_prefix(PREFIX).and_then(|rest| rest.split_once('-'));
    expires.is_some_and(|(expires_s, _)| expires_s.parse().is_ok_and(|expires_s: i64| expires_s < now_s))
}

async fn send(channel: &Channel, request: WriteProbeRequest) -> Result<WriteProbeResponse, Status> {
    bounded(DrillServiceClient::new(channel.clone()).write_probe(request)).await
}

async fn delete(channel: &Channel, names: impl IntoIterator<Item = String>) -> Result<(), Status> {
    let delete_one = async |name: String| loop {
        match send(channel, WriteProbeRequest { name: name.clone(), delete: true }).await {
            Err(status) if is_throttled(&status) => tokio::time::sleep(INTERVAL_MIN).await,
            result => return result.map(drop),
        }
    };
    futures::stream::iter(names).map(Ok).try_for_each_concurrent(DELETE_CONCURRENCY, delete_one).await
}

fn is_throttled(status: &Status) -> bool {
    status.code() == Code::ResourceExhausted
        && status.metadata().get("barque-error").is_some_and(|kind| kind == "ThrottlingException")
}

/// Returns the names of the alarms that start with `prefix`.
async fn list(channel: &Channel, prefix: &str) -> Result<BTreeSet<String>, Status> {
    let request = ListAlarmsRequest { page_token: prefix.to_owned(), ..Default::default() };
    let alarms = bounded(channel.list_with_metadata(request)).await?.alarms;
    Ok(alarms.into_iter().map(|alarm| alarm.name).filter(|name| name.starts_with(prefix)).collect())
}

/// Performs a linearizable read.
pub(super) async fn read_barrier(channel: &Channel) -> Result<(), Status> {
    let request = ListAlarmsRequest { page_token: char::MAX.to_string(), ..Default::default() };
    bounded(AlarmServiceClient::new(channel.clone()).list_alarms(request)).await.map(drop)
}

/// Applies a timeout to a call, because a master that a fault affects never responds.
pub(super) async fn bounded<T>(
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<T, Status> {
    let response = timeout(MAINTENANCE_TIMEOUT, call).await;
    Ok(response.map_err(|_| Status::deadline_exceeded("the master did not respond"))??.into_inner())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_missing_on_any_master_is_lost() {
        let names = |text: &str| text.split(' ').map(str::to_owned).collect::<BTreeSet<_>>();
        let acknowledged = Vec::from_iter(names("a b c"));
        assert_eq!(count_lost(&acknowledged, &[names("a b c unacknowledged"), names("a b c")]), 0);
        assert_eq!(count_lost(&acknowledged, &[names("a b"), names("b"), names("a b c")]), 2);
    }

    #[test]
    fn only_expired_probe_alarms_are_removed() {
        assert!(is_expired("barque-drill-99-0a-0001", 100));
        for name in ["barque-drill-101-0a-0001", "barque-drill-mine-1", "99-cpu"] {
            assert!(!is_expired(name, 100), "{name}");
        }
    }
}
