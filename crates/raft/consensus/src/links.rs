//! Probes the connections to every other member.
//!
//! The probes keep all lanes connected, so that an election does not wait for name resolution or TLS. They
//! also show what Raft cannot see: whether a peer is too far away, and whether it can connect back to this
//! node.

use crate::core::Core;
use crate::transport::Lane;
use barque_identity::root_cause;
use barque_proto::raft::v1::{ClockReading, PingRequest, PingResponse};
use barque_storage::Node;
use futures::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::Status;

/// Time between probes of the heartbeat lane, and of any lane that is down.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// Time between probes of the other lanes while they are up.
const IDLE_PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// The lanes that must work for a member to lead or to serve. Snapshots connect on demand.
const LANES: [Lane; 4] = [Lane::Heartbeat, Lane::Log, Lane::Forward, Lane::Message];
/// A link's state change is logged once several probes have shown it for this long, so that a flapping link does
/// not flood the log.
const LOG_AFTER: Duration = Duration::from_millis(1400);
/// Time between reminders about a link that stays degraded.
const REMINDER_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// A node offers to lead only over links that have been healthy for this long. When all links or hosts are
/// overloaded, links are healthy intermittently, and elections would only add to the load.
const STABLE_AFTER: Duration = Duration::from_secs(3);

/// The state of the connections from this node to one member.
#[derive(Clone, Debug, Default)]
pub(crate) struct Link {
    /// By lane: the last error, or `None` if it works. A lane that is still connecting is absent.
    lanes: BTreeMap<Lane, Option<String>>,
    /// Whether the latest probe of the heartbeat lane exceeded the round trip limit.
    is_slow: bool,
    /// When the link last became healthy.
    healthy_since: Option<Instant>,
    /// What the member last reported about its own links.
    pub(crate) report: PingResponse,
    /// The last log index that the member reported. Unlike `report`, it is kept during an outage.
    pub(crate) last_log_index: u64,
    /// When the member last responded, less the age of its quorum's acknowledgement if it is the leader.
    pub(crate) confirmed_at: Option<Instant>,
    /// The member's clock, and when the reading arrived. It is kept during an outage.
    pub(crate) clock: Option<(ClockReading, Instant)>,
}

/// The reason a link is unsuitable for a leader.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LinkProblem {
    #[error("the connection is still being established")]
    Connecting,
    #[error("{0}")]
    Down(String),
    #[error("the round trip is too long for the `timing` setting")]
    Slow,
    #[error("the peer cannot connect back to this master")]
    OneWay,
}

impl Link {
    /// Returns whether the heartbeat lane works, in which case `report` is current.
    pub(crate) fn is_responsive(&self) -> bool {
        self.lanes.get(&Lane::Heartbeat) == Some(&None)
    }

    /// Returns whether the member considers itself the leader. Only a leader reports the members.
    pub(crate) fn claims_leadership(&self) -> bool {
        !self.report.members.is_empty()
    }

    /// Returns why requests to the member fail, if they do.
    pub(crate) fn outage(&self) -> Option<LinkProblem> {
        let error = self.lanes.values().flatten().next().cloned().map(LinkProblem::Down);
        error.or_else(|| (self.lanes.len() < LANES.len()).then_some(LinkProblem::Connecting))
    }

    /// Returns `None` if the link is fast and works in both directions.
    pub(crate) fn problem(&self) -> Option<LinkProblem> {
        self.outage()
            .or_else(|| self.is_slow.then_some(LinkProblem::Slow))
            .or_else(|| self.report.cannot_reach_caller.then_some(LinkProblem::OneWay))
    }
}

/// The links of one node, with the membership that they are evaluated against.
#[derive(Debug, Default)]
pub(crate) struct Links {
    node_id: u64,
    /// One set, or two during a joint configuration.
    pub(crate) voters: Vec<BTreeSet<u64>>,
    pub(crate) by_member: BTreeMap<u64, Link>,
}

impl Links {
    fn is_quorum(&self, counts: impl Fn(u64, &Link) -> bool) -> bool {
        let counts = |id: &&u64| {
            **id == self.node_id || self.by_member.get(*id).is_some_and(|link| counts(**id, link))
        };
        self.voters.iter().all(|voters| 2 * voters.iter().filter(counts).count() > voters.len())
    }

    fn reaches_quorum(&self) -> bool {
        self.is_quorum(|_, link| link.problem().is_none())
    }

    /// Returns whether this node, as the leader, lacks healthy links to a quorum while another voter may have
    /// them. If a quorum responds and is equally badly connected, an election would not help.
    pub(crate) fn should_step_down(&self) -> bool {
        let is_voter = |id: &u64| self.voters.iter().any(|voters| voters.contains(id));
        let is_better =
            |(id, link): (&u64, &Link)| is_voter(id) && link.is_responsive() && !link.report.lacks_quorum;
        let lacks_responses = !self.is_quorum(|_, link| link.is_responsive());
        !self.reaches_quorum() && (lacks_responses || self.by_member.iter().any(is_better))
    }

    /// Builds the response to a probe from the member `caller`.
    pub(crate) fn report(&self, caller: u64) -> PingResponse {
        let is_stable = |link: &Link| link.healthy_since.is_some_and(|since| since.elapsed() >= STABLE_AFTER);
        PingResponse {
            cannot_reach_caller: self.by_member.get(&caller).is_some_and(|link| link.outage().is_some()),
            // A node without a membership cannot stand for election. The caller does not count: a link that
            // is too slow for it would be just as slow for this node.
            lacks_quorum: self.voters.iter().all(BTreeSet::is_empty)
                || !self.is_quorum(|id, link| id != caller && is_stable(link)),
            ..PingResponse::default()
        }
    }
}

/// Probes all other members until the node shuts down.
pub(crate) async fn monitor(core: Arc<Core>) {
    let mut metrics = core.raft.server_metrics();
    loop {
        let stored = Arc::clone(&metrics.borrow_and_update().membership_config);
        let membership = stored.membership();
        let peers: Vec<(&u64, &Node)> = membership.nodes().filter(|(id, _)| **id != core.node_id).collect();
        {
            let mut links = core.links.lock();
            let mut known = std::mem::take(&mut links.by_member);
            let by_member =
                peers.iter().map(|(id, _)| (**id, known.remove(*id).unwrap_or_default())).collect();
            *links =
                Links { node_id: core.node_id, voters: membership.get_joint_config().clone(), by_member };
        }
        let mut probes = Vec::new();
        for (id, node) in peers {
            probes.extend(LANES.map(|lane| keep_probing(&core, *id, node, lane)));
        }
        let changed = async {
            while metrics.changed().await.is_ok() {
                if metrics.borrow_watched().membership_config != stored {
                    return true;
                }
            }
            false
        };
        tokio::select! {
            biased;
            has_changed = changed => if !has_changed { return },
            _ = join_all(probes), if membership.nodes().any(|(id, _)| *id != core.node_id) => {}
        }
    }
}

async fn keep_probing(core: &Core, id: u64, node: &Node, lane: Lane) {
    let mut log = LinkLog::default();
    loop {
        let started = Instant::now();
        // While the member is down, only the heartbeat lane retries, so that a struggling peer is not
        // flooded.
        let is_down = |link: &Link| matches!(link.lanes.get(&Lane::Heartbeat), Some(Some(_)));
        if lane != Lane::Heartbeat && core.links.lock().by_member.get(&id).is_some_and(is_down) {
            update(core, id, |link| drop(link.lanes.remove(&lane)));
            sleep_until(started + PROBE_INTERVAL / 4).await;
            continue;
        }
        let result = probe(core, id, node, lane).await;
        let interval =
            if lane == Lane::Heartbeat || result.is_err() { PROBE_INTERVAL } else { IDLE_PROBE_INTERVAL };
        let problem = update(core, id, |link| {
            link.lanes.insert(lane, result.as_ref().err().map(failure_cause));
            if lane == Lane::Heartbeat {
                link.is_slow = started.elapsed() > core.timing.round_trip_limit();
                if let Ok(report) = &result {
                    let age = Duration::from_millis(report.quorum_ack_age_ms.into());
                    link.confirmed_at = Instant::now().checked_sub(age);
                    link.last_log_index = report.last_log_index;

                    // A delayed response would make the member's clock seem late.
                    if link.clock.is_none() || started.elapsed() <= core.timing.silence_max() {
                        link.clock = report.clock.map(|reading| (reading, Instant::now()));
                    }
                }
                link.report = result.unwrap_or_default();
            }
        });
        if lane == Lane::Heartbeat {
            log.record(node, problem, started.elapsed());
        }
        sleep_until(started + interval).await;
    }
}

/// Sends one probe and waits for it to complete, which the connect timeout and the keepalive guarantee.
/// Abandoning the request would suspend a connection attempt that is in progress.
async fn probe(core: &Core, id: u64, node: &Node, lane: Lane) -> Result<PingResponse, Status> {
    let mut call = pin!(async {
        let mut client = core.peers.client(id, &node.raft_addr, lane)?;
        client.ping(PingRequest { node_id: core.node_id }).await
    });
    let result = 'answered: {
        // On the other lanes a probe may queue behind megabytes of entries.
        if lane == Lane::Heartbeat {
            let limit = core.timing.round_trip_limit();
            let silence_max = core.timing.silence_max();
            if let Ok(result) = timeout(limit, &mut call).await {
                break 'answered result;
            }
            update(core, id, |link| link.is_slow = true);
            if let Ok(result) = timeout(silence_max - limit, &mut call).await {
                break 'answered result;
            }
            update(core, id, |link| {
                // A lane that is connecting or has a more specific error keeps its state.
                if let Some(error) = link.lanes.get_mut(&lane) {
                    error.get_or_insert_with(|| format!("no response within {} ms", silence_max.as_millis()));
                }
            });
        }
        call.await
    };
    Ok(result?.into_inner())
}

/// Returns the innermost cause of a failed probe.
fn failure_cause(status: &Status) -> String {
    std::error::Error::source(status).map_or_else(|| status.message().to_owned(), root_cause)
}

/// Updates a link and returns its resulting problem, if any.
fn update(core: &Core, id: u64, change: impl FnOnce(&mut Link)) -> Option<LinkProblem> {
    let mut links = core.links.lock();
    let link = links.by_member.get_mut(&id)?;
    change(link);
    let problem = link.problem();
    link.healthy_since = problem.is_none().then(|| link.healthy_since.unwrap_or_else(Instant::now));
    problem
}

/// Logs one line when a link degrades and one when it recovers, with rare reminders in between.
#[derive(Default)]
struct LinkLog {
    /// When the current outage was logged.
    degraded_since: Option<Instant>,
    reminders: u32,
    /// When the first of the consecutive probes that contradict the logged state was sent.
    differs_since: Option<Instant>,
    /// The result of such a probe that waited for a long time. The next probe after a timeout often fails with
    /// a less useful error, because the connection was closed.
    timeout_cause: Option<LinkProblem>,
}

impl LinkLog {
    fn record(&mut self, node: &Node, problem: Option<LinkProblem>, elapsed: Duration) {
        let is_as_logged = problem.is_some() == self.degraded_since.is_some();
        let is_lasting =
            !is_as_logged && self.differs_since.is_some_and(|since| since.elapsed() >= LOG_AFTER);
        if is_as_logged {
            (self.differs_since, self.timeout_cause) = (None, None);
        } else {
            self.differs_since = self.differs_since.or_else(|| Instant::now().checked_sub(elapsed));
            if elapsed >= 2 * PROBE_INTERVAL {
                self.timeout_cause.clone_from(&problem);
            }
        }
        let master = &node.name;
        let address = &node.raft_addr;
        let probe_ms = elapsed.as_millis();
        let duration = self.degraded_since.map(|since| since.elapsed()).unwrap_or_default();
        let duration_s = duration.as_secs();
        if is_lasting {
            let problem = self.timeout_cause.take().or(problem);
            *self = Self { degraded_since: problem.is_some().then(Instant::now), ..Self::default() };
            match problem {
                Some(cause) => {
                    tracing::warn!(%master, %address, probe_ms, %cause, "link to a master is degraded");
                }
                None => tracing::info!(%master, %address, duration_s, "link to a master has recovered"),
            }
        } else if let Some(cause) = problem
            && duration >= REMINDER_INTERVAL * (self.reminders + 1)
        {
            self.reminders += 1;
            tracing::warn!(%master, %address, duration_s, %cause, "link to a master is still degraded");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a link from words such as `slow lacks-quorum`.
    fn link(words: &str) -> Link {
        let has = |word| words.split(' ').any(|candidate| candidate == word);
        let error =
            |lane| (has("down") || lane == Lane::Log && has("log-down")).then(|| "refused".to_owned());
        Link {
            lanes: LANES.into_iter().map(|lane| (lane, error(lane))).collect(),
            is_slow: has("slow"),
            healthy_since: has("good").then(|| Instant::now() - STABLE_AFTER),
            report: PingResponse {
                cannot_reach_caller: has("one-way"),
                lacks_quorum: has("lacks-quorum"),
                ..PingResponse::default()
            },
            ..Link::default()
        }
    }

    /// Evaluates node 1 as the leader of voters 1 to 3. A third link, if given, goes to a learner.
    fn steps_down(links: &[&str]) -> bool {
        let by_member = (2..).zip(links.iter().copied().map(link)).collect();
        Links { node_id: 1, voters: vec![BTreeSet::from([1, 2, 3])], by_member }.should_step_down()
    }

    #[test]
    fn leader_steps_down_without_healthy_quorum() {
        for problem in ["down", "log-down", "slow", "one-way"] {
            assert!(!steps_down(&[problem, "good"]), "{problem}");
            assert!(steps_down(&[problem, problem]), "{problem}");
            assert!(steps_down(&[problem, problem, "good"]), "{problem}: a learner does not count");
        }
    }

    #[test]
    fn leader_stays_if_no_voter_is_better_connected() {
        assert!(!steps_down(&["slow lacks-quorum", "slow lacks-quorum", "good"]));
        assert!(!steps_down(&["slow lacks-quorum", "down"]));
        assert!(!steps_down(&["log-down lacks-quorum", "log-down lacks-quorum"]));
        assert!(steps_down(&["slow lacks-quorum", "slow"]));
        assert!(Links::default().report(1).lacks_quorum, "a founder that has no log yet");
        let by_member = BTreeMap::from([(2, link("good")), (3, link("just-recovered"))]);
        let links = Links { node_id: 1, voters: vec![BTreeSet::from([1, 2, 3])], by_member };
        assert_eq!([2, 3].map(|caller| links.report(caller).lacks_quorum), [true, false]);
    }
}
