//! The handle that everybody above consensus holds.

use crate::archive::{Archive, ArchiveLimits};
use crate::digests::Checkpoint;
use crate::disk::{self, Disks};
use crate::error::{ProposeError, ReadError};
use crate::history::{Change, CursorExpired, ENTRIES_MAX};
use crate::machine::{Machine, Shared};
use crate::single_read::SingleRead;
use barque_codec::feature_level::check_proposal;
use barque_codec::{ProposedEntry, encode_entry};
use barque_consensus::{Consensus, ConsensusConfig, LeaderToken, StartError};
use barque_model::{AuditRecord, Timestamp};
use barque_state::{Applied, Command, RequestId, State};
use barque_storage::{FileSystem, Reserve, ReservedDisk};
use bytes::Bytes;
use futures::FutureExt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How long a proposal or a read may take by default. Longer than an election, shorter than a client's patience.
const DEADLINE: Duration = Duration::from_secs(10);

/// How to start a replica.
#[derive(Debug, Clone)]
pub struct ReplicaConfig {
    /// How to start consensus.
    pub consensus: ConsensusConfig,
    /// How much of what leaves the state is kept beside it.
    pub archive: ArchiveLimits,
    /// Nothing new is taken while less of the disk is free.
    pub disk_free_percent_min: u32,
    /// Entries whose changes are kept for watchers.
    pub history_entries_max: usize,
}

impl ReplicaConfig {
    /// A configuration with the usual values.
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

/// What a read must see.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Consistency {
    /// Every write acknowledged before the read began.
    #[default]
    Linearizable,
    /// What this master has applied; answers at once, leader or not.
    Stale,
}

/// A member of the cluster, typed. Cheap to clone.
#[derive(Clone)]
pub struct Replica {
    consensus: Consensus<Machine>,
    pub(crate) shared: Arc<Shared>,
    archive: Archive,
    disks: Arc<Disks>,
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replica").field("applied", &*self.shared.applied.borrow()).finish_non_exhaustive()
    }
}

impl Replica {
    /// Starts from what is on disk: the newest snapshot, then the log after it.
    ///
    /// # Errors
    /// If the disk or the address is not usable, or what is on disk belongs to somebody else or is damaged.
    pub async fn start(config: ReplicaConfig) -> Result<Self, StartError> {
        let data_dir = config.consensus.data_dir.clone();
        let replica = Self::start_on(Arc::new(ReservedDisk::of(&data_dir)), config).await?;
        replica.disks.look_at(Reserve::of(&data_dir))?;
        Ok(replica)
    }

    /// As [`Replica::start`], with the log on any file system. Nobody looks how much room that has.
    ///
    /// # Errors
    /// As [`Replica::start`].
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
            seen: Vec::new(),
            calls: None,
        };
        let disks = Arc::new(Disks::new(config.consensus.node_id, config.disk_free_percent_min));
        let consensus = Consensus::start_on(disk, config.consensus, machine).await?;
        Ok(Self { consensus, shared, archive, disks })
    }

    /// Proposes a command in the name of `principal` and answers with what the state made of it.
    ///
    /// # Errors
    /// See [`ProposeError`]: each says whether anything may have been changed.
    pub async fn propose(&self, principal: &str, command: Command) -> Result<Applied, ProposeError> {
        self.propose_as(RequestId(rand::random()), principal, command, DEADLINE).await
    }

    /// Proposes what calls ask for. Their records are in the audit trail as soon as it is in the state, and not at all if it is
    /// rejected.
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub async fn propose_for(
        &self,
        calls: Vec<AuditRecord>,
        principal: &str,
        command: Command,
    ) -> Result<Applied, ProposeError> {
        let payload = self.encode(RequestId(rand::random()), principal, calls, command)?;
        Ok(self.consensus.propose(payload, DEADLINE).await?.outcome)
    }

    /// Proposes with a request id of the caller's: repeated with the same id, the command is applied once.
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub async fn propose_as(
        &self,
        request: RequestId,
        principal: &str,
        command: Command,
        deadline: Duration,
    ) -> Result<Applied, ProposeError> {
        let payload = self.encode(request, principal, Vec::new(), command)?;
        Ok(self.consensus.propose(payload, deadline).await?.outcome)
    }

    /// Proposes what a leader has decided: only under this leadership, for the next leader decides anew.
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub async fn propose_under(
        &self,
        token: &LeaderToken,
        request: RequestId,
        principal: &str,
        command: Command,
        deadline: Duration,
    ) -> Result<Applied, ProposeError> {
        let payload = self.encode(request, principal, Vec::new(), command)?;
        Ok(self.consensus.propose_under(token, payload, deadline).await?.outcome)
    }

    /// The entry of a command, if it may be proposed now.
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
        check_proposal(&command, self.with_state(State::feature_level))?;
        if *self.disks.is_short().borrow()
            && !self.with_state(|state| disk::goes_on(state, principal, &command))
        {
            return Err(ProposeError::DiskFull(self.disk_alarms().join(", ")));
        }
        let (proposed_at, principal) = (self.now(), principal.to_owned());
        Ok(encode_entry(&ProposedEntry { proposed_at, request, principal, calls, command }))
    }

    /// Waits until a read of the state here satisfies `consistency`; answers with the index that it is true for.
    ///
    /// # Errors
    /// See [`ReadError`]. A stale read fails only where this master has halted.
    pub async fn ready(&self, consistency: Consistency) -> Result<u64, ReadError> {
        if let Some(reason) = self.shared.halt.borrow().clone() {
            return Err(ReadError::Stopped(reason));
        }
        match consistency {
            Consistency::Stale => Ok(*self.shared.applied.borrow()),
            Consistency::Linearizable => Ok(self.consensus.read_barrier(DEADLINE).await?),
        }
    }

    /// The time by which this master proposes and plans: its wall clock, unless the state's clock is ahead of it.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.shared.clock.now()
    }

    /// Reads the state as this master has applied it. Keep it short: applying waits meanwhile. Never read within a read: if
    /// applying asks for the lock between the two, both wait for each other for ever.
    pub fn with_state<R>(&self, read: impl FnOnce(&State) -> R) -> R {
        let _single = cfg!(debug_assertions).then(SingleRead::begin);
        read(&self.shared.state.read())
    }

    /// Index of the last entry applied here, as it grows.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.shared.applied.subscribe()
    }

    /// Changes after `after`, oldest first, at most `count_max`. Empty means: wait for [`Replica::applied`].
    ///
    /// # Errors
    /// [`CursorExpired`] if the history after the cursor is gone.
    pub fn changes_after(&self, after: u64, count_max: usize) -> Result<Vec<Change>, CursorExpired> {
        self.shared.history.read().after(after, count_max)
    }

    /// The newest checkpoint of the state's digest here.
    #[must_use]
    pub fn newest_checkpoint(&self) -> Option<Checkpoint> {
        self.shared.digests.read().newest()
    }

    /// The digest after `index`, if that was a checkpoint and is still known.
    #[must_use]
    pub fn digest_at(&self, index: u64) -> Option<u64> {
        self.shared.digests.read().at(index)
    }

    /// Stopped tasks that have left the state and what happened, as far as this master has them.
    #[must_use]
    pub fn archive(&self) -> &Archive {
        &self.archive
    }

    /// Room on the masters' disks.
    #[must_use]
    pub fn disks(&self) -> &Disks {
        &self.disks
    }

    /// For people: each master whose disk is nearly full. While there is one, nothing new is taken.
    #[must_use]
    pub fn disk_alarms(&self) -> Vec<String> {
        let members = self.consensus.status().members;
        let alarm = |shortage: disk::DiskShortage| {
            let name = members.get(&shortage.node_id).map_or("a master", |node| node.name.as_str());
            let (free_mib, total_mib) = (shortage.free_bytes >> 20, shortage.total_bytes >> 20);
            format!("the disk of {name} is nearly full ({free_mib} of {total_mib} MiB are free)")
        };
        self.disks.shortages().into_iter().map(alarm).collect()
    }

    /// Raft itself: leadership, members, the service for its port.
    #[must_use]
    pub fn consensus(&self) -> &ConsensusHandle {
        &self.consensus
    }

    /// Stops this master for good, because it must not go on: from now on it answers no proposal and no read. The first
    /// reason stays.
    pub fn halt(&self, reason: &str) {
        self.shared.halt.send_if_modified(|halt| {
            let is_first = halt.is_none();
            halt.get_or_insert_with(|| reason.to_owned());
            is_first
        });
    }

    /// Runs a part of this master that must not end before the master does. If it panics, the master halts: one that
    /// goes on without a part looks healthy and is not.
    pub async fn supervise(&self, part: &str, work: impl Future<Output = ()> + Send) {
        if let Err(panic) = AssertUnwindSafe(work).catch_unwind().await {
            let message = panic.downcast_ref::<String>().map(String::as_str);
            let message = message.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
            tracing::error!(part, message, "a part of this master panicked: the master halts");
            self.halt(&format!("its {part} panicked: {message}"));
        }
    }

    /// Returns when this master has stopped for good, with the reason. The process should end then.
    pub async fn halted(&self) -> String {
        let mut halt = self.shared.halt.subscribe();
        tokio::select! {
            halt = self.consensus.halted() => halt.to_string(),
            reason = halt.wait_for(Option::is_some) => {
                reason.ok().and_then(|reason| reason.clone()).unwrap_or_default()
            }
        }
    }

    /// Stops, handing leadership over first.
    pub async fn shutdown(&self) {
        self.consensus.shutdown().await;
    }
}

/// Raft as seen through a replica. The state machine behind it is this crate's own business.
pub type ConsensusHandle = Consensus<Machine>;
