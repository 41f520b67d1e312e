//! Creates backups on schedule while this master is the leader, and on request.

use crate::alarm::Attempts;
use crate::error::BackupError;
use crate::file::Backup;
use crate::name::{self, StoredBackup, outdated};
use crate::store::Store;
use barque_proto::backup::v1::BackupHeader;
use barque_replica::{Replica, StateCopy};
use barque_telemetry::metrics::{self, Timer};
use futures::future::BoxFuture;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Maximum number of callers waiting for the next backup. They all receive the same one.
const QUEUED_REQUESTS_MAX: usize = 64;
/// Retry delay after a failure, and the longest interval between schedule checks. In the meantime another
/// master may have created the backup or become the leader.
const RETRY_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Interval between updates of the alarms, and between a follower's checks whether it has become the leader.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval and timeout of the search for a backup that supersedes a failed request.
const RECOVERY_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Delay after startup, which lets the master serve its clients first and learn the leader.
const STARTUP_DELAY: Duration = Duration::from_secs(3);

/// The backup schedule, retention and secret.
#[derive(Clone)]
pub struct BackupPolicy {
    /// Interval between backups, or `None` to create them only on request.
    pub interval: Option<Duration>,
    /// Maximum number of backups to keep.
    pub count_max: usize,
    /// Maximum age of a backup.
    pub retention: Duration,
    /// A passphrase, or the contents of a key file.
    pub secret: Vec<u8>,
}

/// Data outside the replicated state that is stored next to each backup.
pub trait Attachments: Send + Sync {
    /// Keeps the data that exists from now on available to [`Attachments::save`], until the result is dropped.
    fn retain(&self) -> BoxFuture<'_, Result<Arc<dyn Send + Sync>, BackupError>>;

    /// Stores the data that `state` refers to, for the backup `name`. Returns the number of objects that no master
    /// has any more.
    fn save<'a>(&'a self, name: &'a str, state: &'a StateCopy) -> BoxFuture<'a, Result<usize, BackupError>>;

    /// Forgets which data the backup `name` needs, so that [`Attachments::prune`] can delete it.
    fn discard<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), BackupError>>;

    /// Deletes the data that only backups older than `oldest` need.
    fn prune<'a>(&'a self, oldest: &'a StoredBackup) -> BoxFuture<'a, Result<(), BackupError>>;
}

/// The master that creates the backups.
#[derive(Clone, Default)]
pub struct Origin {
    /// ID of the Raft cluster.
    pub cluster_id: String,
    /// Name of this master.
    pub name: String,
    /// Version of this master's binary.
    pub version: String,
    /// Returns the contents of the CA file, or is `None` if the installation has no CA. It is called for each
    /// backup, because the CA may have been rotated.
    pub ca_pem: Option<Arc<dyn Fn() -> String + Send + Sync>>,
    /// The master's data outside the replicated state.
    pub attachments: Option<Arc<dyn Attachments>>,
}

type Reply = oneshot::Sender<Result<StoredBackup, BackupError>>;

/// A handle for requesting and listing backups. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Backups {
    requests: mpsc::Sender<Reply>,
    store: Store,
    replica: Replica,
    cluster_id: String,
    interval: Option<Duration>,
}

/// Creates backups while [`BackupScheduler::run`] is being polled.
pub struct BackupScheduler {
    requests: mpsc::Receiver<Reply>,
    creator: Creator,
}

struct Creator {
    store: Store,
    policy: BackupPolicy,
    origin: Origin,
    replica: Replica,
    attempts: watch::Sender<Attempts>,
}

/// Returns the name prefix of a cluster's backups. It is recomputed each time, because a new master learns
/// the former cluster IDs from its first snapshot.
pub(crate) fn prefix(replica: &Replica, cluster_id: &str) -> String {
    name::prefix(cluster_id, &replica.consensus().former_cluster_ids())
}

impl std::fmt::Debug for BackupScheduler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BackupScheduler").field("store", &self.creator.store).finish_non_exhaustive()
    }
}

impl Backups {
    /// Creates the handle and the scheduler for backups of `replica` in `store`.
    #[must_use]
    pub fn new(
        replica: Replica,
        store: Store,
        policy: BackupPolicy,
        origin: Origin,
    ) -> (Self, BackupScheduler) {
        let (requests, receiver) = mpsc::channel(QUEUED_REQUESTS_MAX);
        let replicated = replica.clone();
        let cluster_id = origin.cluster_id.clone();
        let backups = Self {
            requests,
            store: store.clone(),
            replica: replicated,
            cluster_id,
            interval: policy.interval,
        };
        let creator = Creator { store, policy, origin, replica, attempts: watch::Sender::default() };
        (backups, BackupScheduler { requests: receiver, creator })
    }

    /// Creates a backup now. It completes even if the caller is dropped.
    ///
    /// # Errors
    ///
    /// Returns an error if the state is unavailable, the store fails, or verification fails.
    pub async fn create(&self) -> Result<StoredBackup, BackupError> {
        let shutting_down = || {
            BackupError::NotReady(
                "this master is shutting down, or the backup settings have changed".to_owned(),
            )
        };
        let (reply, response) = oneshot::channel();
        self.requests.send(reply).await.map_err(|_| shutting_down())?;
        response.await.map_err(|_| shutting_down())?
    }

    /// Lists the stored backups, newest first.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be listed.
    pub async fn list(&self) -> Result<Vec<StoredBackup>, BackupError> {
        self.store.list(&prefix(&self.replica, &self.cluster_id)).await
    }

    /// Returns the interval between scheduled backups, or `None` if there is no schedule.
    #[must_use]
    pub const fn interval(&self) -> Option<Duration> {
        self.interval
    }

    /// Returns the location of the store.
    #[must_use]
    pub fn location(&self) -> &str {
        self.store.location()
    }
}

impl BackupScheduler {
    /// Runs the scheduler forever.
    pub async fn run(self) -> Infallible {
        let Self { requests, creator } = self;
        tokio::select! {
            never = creator.serve(requests) => never,
            never = creator.publish_alarms() => never,
            never = creator.watch_for_recovery() => never,
            never = creator.watch_leader_backups() => never,
        }
    }
}

impl Creator {
    /// Creates backups when they are due or requested.
    async fn serve(&self, mut requests: mpsc::Receiver<Reply>) -> Infallible {
        let mut not_before = Instant::now() + STARTUP_DELAY;
        let mut leadership = self.replica.consensus().watch_leader();
        loop {
            let waiting = tokio::select! {
                waiting = next_requests(&mut requests) => waiting,
                () = self.wait_until_due(not_before) => Vec::new(),
                Ok(()) = leadership.changed() => {
                    // A new leader does not wait out the retry delay of an earlier term.
                    not_before = not_before.min(Instant::now() + STARTUP_DELAY);
                    continue;
                }
            };
            let timer = Timer::start(metrics::master().map(|metrics| metrics.backup_duration.clone()));
            let result = self.create().await;
            drop(timer);
            match &result {
                Ok(stored) => {
                    tracing::info!(name = stored.name, "created a backup");
                    observe_stored(std::slice::from_ref(stored));
                    self.update(|attempts| *attempts = Attempts::default());
                }
                Err(error) => {
                    self.record_failure(error, waiting.is_empty());
                    not_before = Instant::now() + self.retry_backoff();
                }
            }
            for reply in waiting {
                // The caller may have been dropped.
                let _ = reply.send(result.clone());
            }
        }
    }

    /// Keeps the alarms current. It runs beside `serve`, which a store that hangs can block.
    async fn publish_alarms(&self) -> Infallible {
        let consensus = self.replica.consensus();
        loop {
            let is_follower = consensus.leader().is_some_and(|leader| leader != consensus.node_id());
            self.update(|attempts| {
                if is_follower {
                    attempts.clear_scheduled();
                }
            });
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Ends the alarm about a failed request once another master has created a backup.
    async fn watch_for_recovery(&self) -> Infallible {
        loop {
            sleep(RECOVERY_CHECK_INTERVAL).await;
            let has_failed = self.attempts.borrow().has_failed_request();
            if has_failed
                && let Ok(Ok(stored)) =
                    timeout(RECOVERY_CHECK_INTERVAL, self.store.list(&self.prefix())).await
            {
                self.update(|attempts| attempts.observe(&stored, self.replica.wall_clock()));
            }
        }
    }

    /// Checks on a follower that the leader creates the backups, because the leader may have no schedule.
    async fn watch_leader_backups(&self) -> Infallible {
        let Some(interval) = self.policy.interval else { return std::future::pending().await };
        let consensus = self.replica.consensus();
        loop {
            sleep(self.retry_backoff()).await;
            if consensus.leader() == Some(consensus.node_id()) {
                self.update(|attempts| attempts.observe_leader(false, Instant::now()));
            } else if let Ok(Ok(stored)) =
                timeout(RECOVERY_CHECK_INTERVAL, self.store.list(&self.prefix())).await
            {
                // An empty directory may be local to this master, and then shows nothing about the leader.
                let is_due = !stored.is_empty()
                    && name::due_in(&stored, self.replica.wall_clock(), interval).is_zero();
                self.update(|attempts| attempts.observe_leader(is_due, Instant::now()));
            }
        }
    }

    /// Changes the record of attempts and publishes the resulting alarms.
    fn update(&self, change: impl FnOnce(&mut Attempts)) {
        self.attempts.send_modify(change);
        self.attempts.borrow().publish(self.replica.alarms(), &self.origin.name, self.policy.interval);
    }

    fn record_failure(&self, error: &BackupError, is_scheduled: bool) {
        if let Some(metrics) = metrics::master() {
            metrics.backup_failures.inc();
        }
        self.update(|attempts| {
            if attempts.record_failure(error, is_scheduled, self.replica.wall_clock()) {
                tracing::error!(%error, is_scheduled, "failed to create a backup");
            }
        });
    }

    fn retry_backoff(&self) -> Duration {
        self.policy.interval.unwrap_or(RETRY_INTERVAL).min(RETRY_INTERVAL)
    }

    fn prefix(&self) -> String {
        prefix(&self.replica, &self.origin.cluster_id)
    }

    /// Waits until this master should create the next scheduled backup.
    async fn wait_until_due(&self, not_before: Instant) {
        sleep_until(not_before).await;
        loop {
            let delay = match self.due_in().await {
                Ok(Some(Duration::ZERO)) => return,
                Ok(Some(due)) => {
                    self.update(Attempts::clear_scheduled);
                    due.min(RETRY_INTERVAL)
                }
                Ok(None) => CHECK_INTERVAL,
                Err(error) => {
                    self.record_failure(&error, true);
                    self.retry_backoff()
                }
            };
            sleep(delay).await;
        }
    }

    /// Returns the time until the next backup is due, or `None` if there is no schedule or this master is not
    /// the leader.
    async fn due_in(&self) -> Result<Option<Duration>, BackupError> {
        let is_leader = self.replica.consensus().leader_token().is_some();
        let Some(interval) = self.policy.interval.filter(|_| is_leader) else { return Ok(None) };
        self.update(|attempts| attempts.begin_check(Instant::now()));
        let stored = self.store.list(&self.prefix()).await?;
        observe_stored(&stored);
        Ok(Some(name::due_in(&stored, self.replica.wall_clock(), interval)))
    }

    async fn create(&self) -> Result<StoredBackup, BackupError> {
        let _retained = match &self.origin.attachments {
            Some(attachments) => Some(attachments.retain().await?),
            None => None,
        };

        let state = self.replica.copy().await.map_err(|error| BackupError::NotReady(error.to_string()))?;
        let created_at = self.replica.wall_clock();
        let index = state.contents().index;
        let prefix = self.prefix();
        let name = name::name(&prefix, created_at, index);
        let header = BackupHeader {
            format: 0,
            cluster_id: self.origin.cluster_id.clone(),
            former_cluster_ids: self.replica.consensus().former_cluster_ids(),
            created_by: self.origin.name.clone(),
            created_at_ms: created_at.0,
            version: self.origin.version.clone(),
            authority_pem: self.origin.ca_pem.as_ref().map(|read_pem| read_pem()).unwrap_or_default(),
        };
        let missing = match &self.origin.attachments {
            Some(attachments) => attachments.save(&name, &state).await?,
            None => 0,
        };

        let bytes = self.encrypt(header, state.clone()).await?;
        let size_bytes = bytes.len() as u64;
        // An unverified file must never look like a backup, even if the process or the connection fails now.
        // The next draft overwrites this one.
        let draft = name::draft(&prefix, &self.origin.name);
        self.store.put(&draft, bytes).await?;
        self.verify(&draft, state).await?;

        // The state is worth keeping even if objects are missing.
        let name = if missing > 0 { name::incomplete(&name) } else { name };
        self.store.rename(&draft, &name).await?;

        let stored = StoredBackup { name, created_at, index, size_bytes };
        if let Err(error) = self.delete_outdated(&stored).await {
            tracing::warn!(%error, "failed to delete old backups");
        }

        if missing > 0 {
            return Err(BackupError::Incomplete { name: stored.name, missing });
        }
        Ok(stored)
    }

    async fn encrypt(&self, header: BackupHeader, state: StateCopy) -> Result<Vec<u8>, BackupError> {
        let secret = self.policy.secret.clone();
        run_blocking(move || {
            let written = Backup { header, state }.write(&secret);
            written.map_err(|error| BackupError::NotReady(error.to_string()))
        })
        .await
    }

    /// Reads a backup back from the store and compares it with `state`.
    async fn verify(&self, name: &str, state: StateCopy) -> Result<(), BackupError> {
        let (_, bytes) = self.store.get(Some(name)).await?;
        let secret = self.policy.secret.clone();
        run_blocking(move || {
            if Backup::read(bytes, &secret)?.state == state {
                Ok(())
            } else {
                Err(BackupError::Damaged("the state read back differs from the state written".to_owned()))
            }
        })
        .await
    }

    /// Deletes the backups that `new` makes unnecessary.
    async fn delete_outdated(&self, new: &StoredBackup) -> Result<(), BackupError> {
        let stored = self.store.list(&self.prefix()).await?;

        // Attempts are repeated every few minutes, so incomplete backups would otherwise fill the store.
        let is_earlier = |old: &StoredBackup| old.created_at.0 / 1000 < new.created_at.0 / 1000;
        for old in stored.iter().filter(|old| !old.is_complete() && is_earlier(old)) {
            self.store.delete(&old.name).await?;
            if let Some(attachments) = &self.origin.attachments {
                attachments.discard(&name::attachments_name(&old.name)).await?;
            }
        }

        // Older backups may have the objects that an incomplete one lacks.
        let expired =
            outdated(&stored, self.replica.wall_clock(), self.policy.count_max, self.policy.retention);
        for old in expired.filter(|_| new.is_complete()) {
            self.store.delete(&old.name).await?;
            tracing::info!(name = old.name, "deleted an old backup");
        }

        if let Some(attachments) = &self.origin.attachments
            && let Some(oldest) = self.store.list(&self.prefix()).await?.last()
        {
            attachments.prune(oldest).await?;
        }
        Ok(())
    }
}

/// Publishes the creation time of the newest complete one of these backups.
fn observe_stored(stored: &[StoredBackup]) {
    let complete = stored.iter().filter(|backup| backup.is_complete());
    let newest_ms = complete.map(|backup| backup.created_at.0).max();
    if let (Some(metrics), Some(newest_ms)) = (metrics::master(), newest_ms) {
        metrics.backup_created_at.set(i64::try_from(newest_ms / 1000).unwrap_or(i64::MAX));
    }
}

/// Waits for backup requests and returns all that are queued.
async fn next_requests(requests: &mut mpsc::Receiver<Reply>) -> Vec<Reply> {
    let mut waiting = Vec::new();
    if requests.recv_many(&mut waiting, QUEUED_REQUESTS_MAX).await == 0 {
        // All handles have been dropped, but scheduled backups continue.
        std::future::pending::<()>().await;
    }
    waiting
}

/// Runs CPU-intensive work on a blocking thread.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, BackupError> + Send + 'static,
) -> Result<T, BackupError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.unwrap_or_else(|error| Err(BackupError::Damaged(error.to_string())))
}
