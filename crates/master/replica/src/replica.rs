//! The [`Replica`] handle used by every layer above consensus.

use crate::alarms::Alarms;
use crate::archive::{Archive, ArchiveLimits};
use crate::control_loops::ControlLoops;
use crate::digests::Checkpoint;
use crate::disk::{self, Disks};
use crate::drill::DrillReservation;
use crate::error::{ProposeError, ReadError};
use crate::feed::{FeedGap, FeedItem, FeedPosition};
use crate::history::{Change, CursorExpired, ENTRIES_MAX};
use crate::machine::{Machine, Shared};
use crate::read_guard::ReadGuard;
use barque_codec::feature_level::check_proposal;
use barque_codec::{ProposedEntry, encode_entry};
use barque_consensus::{Consensus, ConsensusConfig, LeaderToken, StartError};
use barque_model::{AuditRecord, Task};
use barque_state::{Applied, Command, RequestId, State};
use barque_storage::{FileSystem, ReservedDisk};
use barque_telemetry::Proposal;
use bytes::Bytes;
use futures::FutureExt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Default timeout of a proposal or read: longer than an election, shorter than a client's timeout.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// Configuration of a replica.
#[derive(Debug, Clone)]
pub struct ReplicaConfig {
    /// Configuration of the Raft node.
    pub consensus: ConsensusConfig,
    /// Retention limits of the archive.
    pub archive: ArchiveLimits,
    /// The disk is nearly full while less than this percentage of it is free.
    pub disk_free_percent_min: u32,
    /// Number of entries whose changes are kept for watchers.
    pub history_entries_max: usize,
}

impl ReplicaConfig {
    /// Creates a configuration with default limits.
    #[must_use]
    pub fn new(consensus: ConsensusConfig) -> Self {
        Self {
            consensus,
            archive: ArchiveLimits::default(),
            disk_free_percent_min: 10,
            history_entries_max: ENTRIES_MAX,
        }
    }
}

/// The consistency level of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Consistency {
    /// Sees every write acknowledged before the read began.
    #[default]
    Linearizable,
    /// Sees what this master has applied. Returns immediately, even without a leader.
    Stale,
}

/// A typed handle to this master's replica of the state. Cheap to clone.
#[derive(Clone)]
pub struct Replica {
    consensus: Consensus<Machine>,
    pub(crate) shared: Arc<Shared>,
    archive: Archive,
    disks: Arc<Disks>,
    drill: Arc<DrillReservation>,
    alarms: Arc<Alarms>,
    control_loops: Arc<ControlLoops>,
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replica").field("applied", &*self.shared.applied.borrow()).finish_non_exhaustive()
    }
}

impl Replica {
    /// Starts the replica from the newest snapshot and the log after it.
    ///
    /// # Errors
    ///
    /// Returns an error if the configuration is invalid, or the data directory is unusable, corrupt or owned
    /// by another node.
    pub async fn start(config: ReplicaConfig) -> Result<Self, StartError> {
        let data_dir = config.consensus.data_dir.clone();
        let replica = Self::start_on(Arc::new(ReservedDisk::for_data_dir(&data_dir)), config).await?;
        replica.disks.start_monitor(data_dir)?;
        Ok(replica)
    }

    /// Like [`Replica::start`], but keeps the log on the given file system and does not monitor free space.
    ///
    /// # Errors
    ///
    /// Same as [`Replica::start`].
    pub async fn start_on<F: FileSystem + 'static>(
        disk: Arc<F>,
        config: ReplicaConfig,
    ) -> Result<Self, StartError> {
        let shared = Arc::new(Shared::default());
        shared.history.write().entries_max = config.history_entries_max;
        let sealer = config.consensus.sealer.clone();
        let archive = Archive::start(config.consensus.data_dir.join("archive"), config.archive, sealer)?;
        let machine = Machine {
            shared: Arc::clone(&shared),
            archive: Some(archive.clone()),
            observed: Vec::new(),
            calls: None,
        };
        let disks = Arc::new(Disks::new(config.consensus.node_id, config.disk_free_percent_min));
        let alarms = Arc::new(Alarms::new(config.consensus.node.name.clone(), Arc::clone(&disks)));
        let control_loops = Arc::new(ControlLoops::new(Arc::clone(&alarms)));
        let consensus = Consensus::start_on(disk, config.consensus, machine).await?;

        let reported = Arc::clone(&shared);
        consensus.set_clock(move || reported.clock.lock().read());

        Ok(Self { consensus, shared, archive, drill: Arc::default(), disks, alarms, control_loops })
    }

    /// Proposes a command on behalf of `principal` and returns the result of applying it.
    ///
    /// # Errors
    ///
    /// Returns a [`ProposeError`], whose variant states whether the command may have been applied.
    pub async fn propose(&self, principal: &str, command: Command) -> Result<Applied, ProposeError> {
        self.propose_with_id(RequestId(rand::random()), principal, command, DEFAULT_TIMEOUT).await
    }

    /// Proposes a command together with the audit records of the calls that requested it. The records enter
    /// the audit trail atomically with the command, and not at all if it is rejected. The entry's ID identifies
    /// the API request that the current task is serving.
    ///
    /// # Errors
    ///
    /// Same as [`Replica::propose`].
    pub async fn propose_audited(
        &self,
        calls: Vec<AuditRecord>,
        principal: &str,
        command: Command,
    ) -> Result<Applied, ProposeError> {
        let request = RequestId(Proposal::next_entry_id().unwrap_or_else(rand::random));
        let deadline = self.wait_for_clocks(DEFAULT_TIMEOUT).await.ok_or(ProposeError::NoLeader)?;
        let payload = self.encode(request, principal, calls, command)?;
        self.commit(None, payload, deadline).await
    }

    /// Proposes a command with the caller's request ID. Retries with the same ID are applied only once.
    ///
    /// # Errors
    ///
    /// Same as [`Replica::propose`].
    pub async fn propose_with_id(
        &self,
        request: RequestId,
        principal: &str,
        command: Command,
        deadline: Duration,
    ) -> Result<Applied, ProposeError> {
        let deadline = self.wait_for_clocks(deadline).await.ok_or(ProposeError::NoLeader)?;
        let payload = self.encode(request, principal, Vec::new(), command)?;
        self.commit(None, payload, deadline).await
    }

    /// Proposes a leader's decision, only under the leadership in `token`. The next leader makes its own
    /// decisions.
    ///
    /// # Errors
    ///
    /// Same as [`Replica::propose`]. Also returns [`ProposeError::NoLeader`] if that leadership has ended.
    pub async fn propose_under(
        &self,
        token: &LeaderToken,
        request: RequestId,
        principal: &str,
        command: Command,
        deadline: Duration,
    ) -> Result<Applied, ProposeError> {
        let deadline = self.wait_for_clocks(deadline).await.ok_or(ProposeError::NoLeader)?;
        let payload = self.encode(request, principal, Vec::new(), command)?;
        self.commit(Some(token), payload, deadline).await
    }

    /// Submits an encoded entry to consensus, and records the proposal's metrics and span.
    async fn commit(
        &self,
        token: Option<&LeaderToken>,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<Applied, ProposeError> {
        let proposal = Proposal::begin();
        let result = match token {
            Some(token) => self.consensus.propose_under(token, payload, deadline).await,
            None => self.consensus.propose(payload, deadline).await,
        };
        let result = result.map(|proposed| proposed.outcome).map_err(ProposeError::from);
        match &result {
            Ok(applied) => proposal.committed(applied.index),
            Err(error) => proposal.failed(error.reason()),
        }
        result
    }

    /// Checks that a command may be proposed now, and encodes its entry.
    fn encode(
        &self,
        request: RequestId,
        principal: &str,
        calls: Vec<AuditRecord>,
        command: Command,
    ) -> Result<Bytes, ProposeError> {
        if let Some(reason) = self.shared.halt.borrow().clone() {
            return Err(ProposeError::Stopped(reason));
        }
        let level = self.with_state(State::feature_level);
        check_proposal(&command, level)?;
        if self.lacks_space()
            && !self.with_state(|state| disk::is_allowed_when_disk_full(state, principal, &command))
        {
            return Err(ProposeError::DiskFull(self.disk_alarms().join(", ")));
        }
        let proposed_at = self.now();
        let principal = principal.to_owned();
        Ok(encode_entry(&ProposedEntry { proposed_at, request, principal, calls, command }))
    }

    /// Waits until a local read satisfies `consistency`, and returns the index that it reflects.
    ///
    /// # Errors
    ///
    /// Returns a [`ReadError`] if no leader confirms the read in time or this master has halted. A stale read
    /// fails only in the latter case.
    pub async fn ready(&self, consistency: Consistency) -> Result<u64, ReadError> {
        if let Some(reason) = self.shared.halt.borrow().clone() {
            return Err(ReadError::Stopped(reason));
        }
        match consistency {
            Consistency::Stale => Ok(*self.shared.applied.borrow()),
            Consistency::Linearizable => {
                let index = self.consensus.read_barrier(DEFAULT_TIMEOUT).await?;

                // Callers compare what they read with the time.
                self.wait_for_clocks(DEFAULT_TIMEOUT).await.ok_or(ReadError::Behind)?;
                Ok(index)
            }
        }
    }

    /// Reads the locally applied state. Keep `read` short, because it blocks apply. Never nest calls: they
    /// deadlock if apply requests the lock in between.
    pub fn with_state<R>(&self, read: impl FnOnce(&State) -> R) -> R {
        let _guard = cfg!(debug_assertions).then(ReadGuard::begin);
        read(&self.shared.state.read())
    }

    /// Returns the API request that caused a task's desired status, while the task has not reached it. The
    /// result is for logs and traces only: a master that has installed a snapshot since does not know it.
    #[must_use]
    pub fn request_of(&self, task: &Task) -> Option<barque_telemetry::RequestId> {
        self.shared.origins.lock().get(task.id, task.desired_status)
    }

    /// Subscribes to the last applied index. A control loop should use [`Replica::subscribe`] instead.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.shared.applied.subscribe()
    }

    /// Returns up to `count_max` changes after index `after`, oldest first. If there are none, wait on
    /// [`Replica::applied`].
    ///
    /// # Errors
    ///
    /// Returns [`CursorExpired`] if some of the changes have been evicted.
    pub fn changes_after(&self, after: u64, count_max: usize) -> Result<Vec<Change>, CursorExpired> {
        self.shared.history.read().after(after, count_max)
    }

    /// Returns up to `count_max` changes of tasks, instances and services that follow `after`, oldest first. They
    /// are recorded only while the store has a row of [`FEED_SUBSCRIPTION_KIND`](crate::FEED_SUBSCRIPTION_KIND).
    ///
    /// # Errors
    ///
    /// Returns [`FeedGap`] if a snapshot covers some of the changes or they have been evicted.
    pub fn feed_after(&self, after: FeedPosition, count_max: usize) -> Result<Vec<FeedItem>, FeedGap> {
        self.shared.feed.lock().after(after, count_max)
    }

    /// Releases the changes up to and including `through`, which no leader will read again.
    pub fn trim_feed(&self, through: FeedPosition) {
        self.shared.feed.lock().trim(through);
    }

    /// Returns the newest local checkpoint of the state digest.
    #[must_use]
    pub fn newest_checkpoint(&self) -> Option<Checkpoint> {
        self.shared.digests.read().newest()
    }

    /// Returns the digest after `index`, if it is a retained checkpoint.
    #[must_use]
    pub fn digest_at(&self, index: u64) -> Option<u64> {
        self.shared.digests.read().at(index)
    }

    /// Returns this master's archive of stopped tasks and events.
    #[must_use]
    pub fn archive(&self) -> &Archive {
        &self.archive
    }

    /// Returns the free space status of the masters' disks.
    #[must_use]
    pub fn disks(&self) -> &Disks {
        &self.disks
    }

    /// Returns this master's reservation for a failover drill.
    #[must_use]
    pub fn drill(&self) -> &DrillReservation {
        &self.drill
    }

    /// Returns whether this master can apply new entries: it is in contact with a quorum, and its disk responds.
    #[must_use]
    pub fn is_applying(&self) -> bool {
        self.consensus.is_ready() && !self.disks.is_stalled()
    }

    /// Returns whether new work is rejected, because every quorum includes a master whose disk is nearly full.
    #[must_use]
    pub fn lacks_space(&self) -> bool {
        let shortages = self.disks.shortages();
        if shortages.is_empty() {
            return false;
        }

        let voters = self.consensus.status().voters;
        let members = self.consensus.member_health();
        let is_short = |id: &u64| shortages.iter().any(|shortage| shortage.node_id == *id);
        let is_usable =
            |id: &&u64| !is_short(id) && members.get(*id).is_some_and(|member| member.is_reachable);

        voters.iter().any(is_short) && voters.iter().filter(is_usable).count() <= voters.len() / 2
    }

    /// Returns one message for each master whose disk is nearly full.
    #[must_use]
    pub fn disk_alarms(&self) -> Vec<String> {
        self.disk_shortages_by_name().into_iter().map(|(_, message)| message).collect()
    }

    /// Returns the name of each master whose disk is nearly full, with the alarm message.
    pub(crate) fn disk_shortages_by_name(&self) -> Vec<(String, String)> {
        let members = self.consensus.status().members;
        let alarm = |shortage: disk::DiskShortage| {
            let name = members.get(&shortage.node_id).map_or("a master", |node| node.name.as_str());
            let free_mib = shortage.free_bytes >> 20;
            let total_mib = shortage.total_bytes >> 20;
            let message =
                format!("the disk of {name} is nearly full ({free_mib} of {total_mib} MiB are free)");
            (name.to_owned(), message)
        };
        self.disks.shortages().into_iter().map(alarm).collect()
    }

    /// Returns the alarms that individual masters raise. [`Replica::health`] includes them.
    #[must_use]
    pub fn alarms(&self) -> &Alarms {
        &self.alarms
    }

    /// Returns the state of the leader's control loops.
    #[must_use]
    pub fn control_loops(&self) -> &ControlLoops {
        &self.control_loops
    }

    /// Returns the Raft node, for leadership, membership and the Raft port.
    #[must_use]
    pub fn consensus(&self) -> &ConsensusHandle {
        &self.consensus
    }

    /// Halts this master permanently, so that it serves no more proposals or reads. The first reason wins.
    pub fn halt(&self, reason: &str) {
        self.shared.halt.send_if_modified(|halt| {
            let is_first = halt.is_none();
            halt.get_or_insert_with(|| reason.to_owned());
            is_first
        });
    }

    /// Runs a component that must live as long as the master. If it panics, the master halts, because it
    /// would otherwise look healthy while not working.
    pub async fn supervise(&self, component: &str, work: impl Future<Output = ()> + Send) {
        if let Err(panic) = AssertUnwindSafe(work).catch_unwind().await {
            let message = panic.downcast_ref::<String>().map(String::as_str);
            let message = message.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
            tracing::error!(component, message, "a component panicked; halting this master");
            self.halt(&format!("its {component} panicked: {message}"));
        }
    }

    /// Waits until this master halts permanently and returns the reason. The process should then exit.
    pub async fn halted(&self) -> String {
        let mut halt = self.shared.halt.subscribe();
        tokio::select! {
            halt = self.consensus.halted() => halt.to_string(),
            reason = halt.wait_for(Option::is_some) => {
                reason.ok().and_then(|reason| reason.clone()).unwrap_or_default()
            }
        }
    }

    /// Transfers leadership if necessary, then stops the replica.
    pub async fn shutdown(&self) {
        self.consensus.shutdown().await;
    }
}

/// The Raft node of a replica. Its state machine is internal to this crate.
pub type ConsensusHandle = Consensus<Machine>;
