//! Creates backups on schedule while this master is the leader, and on request.

use crate::error::BackupError;
use crate::file::Backup;
use crate::name::{self, StoredBackup, outdated};
use crate::store::Store;
use barque_proto::backup::v1::BackupHeader;
use barque_replica::{Replica, StateCopy, wall_clock};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

/// Maximum number of callers waiting for the next backup. They all receive the same one.
const QUEUED_REQUESTS_MAX: usize = 64;
/// Retry delay after a failure, and the longest interval between schedule checks. In the meantime another
/// master may have created the backup or become the leader.
const RETRY_INTERVAL: Duration = Duration::from_secs(5 * 60);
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
}

type Reply = oneshot::Sender<Result<StoredBackup, BackupError>>;

/// A handle for requesting and listing backups. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Backups {
    requests: mpsc::Sender<Reply>,
    store: Store,
    replica: Replica,
    cluster_id: String,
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
}

/// Returns the name prefix of a cluster's backups. It is recomputed each time, because a new master learns
/// the former cluster IDs from its first snapshot.
fn prefix(replica: &Replica, cluster_id: &str) -> String {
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
        let (replicated, cluster_id) = (replica.clone(), origin.cluster_id.clone());
        let backups = Self { requests, store: store.clone(), replica: replicated, cluster_id };
        (backups, BackupScheduler { requests: receiver, creator: Creator { store, policy, origin, replica } })
    }

    /// Creates a backup now. It completes even if the caller is dropped.
    ///
    /// # Errors
    ///
    /// Returns an error if the state is unavailable, the store fails, or verification fails.
    pub async fn create(&self) -> Result<StoredBackup, BackupError> {
        let shutting_down = || BackupError::NotReady("this master is shutting down".to_owned());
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

    /// Returns the location of the store.
    #[must_use]
    pub fn location(&self) -> &str {
        self.store.location()
    }
}

impl BackupScheduler {
    /// Runs the scheduler forever.
    pub async fn run(mut self) -> Infallible {
        let mut not_before = Instant::now() + STARTUP_DELAY;
        loop {
            let waiting = tokio::select! {
                waiting = next_requests(&mut self.requests) => waiting,
                () = self.creator.wait_until_due(not_before) => Vec::new(),
            };
            let result = self.creator.create().await;
            match &result {
                Ok(stored) => tracing::info!(name = stored.name, "created a backup"),
                Err(error) => {
                    tracing::error!(%error, "failed to create a backup; will retry");
                    not_before = Instant::now() + RETRY_INTERVAL;
                }
            }
            for reply in waiting {
                // The caller may have been dropped.
                let _ = reply.send(result.clone());
            }
        }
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

impl Creator {
    fn prefix(&self) -> String {
        prefix(&self.replica, &self.origin.cluster_id)
    }

    /// Waits until this master should create the next scheduled backup.
    async fn wait_until_due(&self, not_before: Instant) {
        sleep_until(not_before).await;
        loop {
            let delay = match self.due_in().await {
                Ok(Some(Duration::ZERO)) => return,
                Ok(due) => due.unwrap_or(RETRY_INTERVAL).min(RETRY_INTERVAL),
                Err(error) => {
                    tracing::error!(%error, "failed to check whether a backup is due");
                    RETRY_INTERVAL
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
        Ok(Some(name::due_in(&self.store.list(&self.prefix()).await?, wall_clock(), interval)))
    }

    async fn create(&self) -> Result<StoredBackup, BackupError> {
        let state = self.replica.copy().await.map_err(|error| BackupError::NotReady(error.to_string()))?;
        let created_at = wall_clock();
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
        let bytes = self.encrypt(header, state.clone()).await?;
        let size_bytes = bytes.len() as u64;
        // An unverified file must never look like a backup, even if the process or the connection fails now.
        // The next draft overwrites this one.
        let draft = name::draft(&prefix, &self.origin.name);
        self.store.put(&draft, bytes).await?;
        self.verify(&draft, state).await?;
        self.store.rename(&draft, &name).await?;
        let stored = StoredBackup { name, created_at, index, size_bytes };
        if let Err(error) = self.delete_outdated().await {
            tracing::warn!(%error, "failed to delete old backups");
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

    async fn delete_outdated(&self) -> Result<(), BackupError> {
        let stored = self.store.list(&self.prefix()).await?;
        for old in outdated(&stored, wall_clock(), self.policy.count_max, self.policy.retention) {
            self.store.delete(&old.name).await?;
            tracing::info!(name = old.name, "deleted an old backup");
        }
        Ok(())
    }
}

/// Runs CPU-intensive work on a blocking thread.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, BackupError> + Send + 'static,
) -> Result<T, BackupError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.unwrap_or_else(|error| Err(BackupError::Damaged(error.to_string())))
}
