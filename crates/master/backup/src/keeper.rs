//! Makes backups: when they are due, if this master leads, and whenever somebody asks.

use crate::error::BackupError;
use crate::file::Backup;
use crate::name::{self, Stored, outdated};
use crate::store::Store;
use barque_proto::backup::v1::BackupHeader;
use barque_replica::{Replica, StateCopy, wall_clock};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

/// Who may wait for the next backup. They all get the same one.
const WAITING_MAX: usize = 64;
/// After one that failed, and between two looks at whether one is due: another master may have made it, or lead.
const PAUSE: Duration = Duration::from_secs(5 * 60);
/// A master that has just begun has others to see to first, and has yet to hear who leads.
const FIRST_PAUSE: Duration = Duration::from_secs(3);

/// When to make backups, and how many to keep.
#[derive(Clone)]
pub struct Plan {
    /// How far apart they are; `None` if only people ask for them.
    pub every: Option<Duration>,
    /// How many are kept.
    pub count_max: usize,
    /// How long they are kept.
    pub kept: Duration,
    /// A passphrase, or the contents of a key file.
    pub secret: Vec<u8>,
}

/// Who makes them.
#[derive(Clone, Default)]
pub struct Origin {
    /// Id of the Raft cluster.
    pub cluster_id: String,
    /// Name of this master.
    pub name: String,
    /// Version of its program.
    pub version: String,
    /// Says what the file of the installation's authority holds; `None` if it has none. Asked for each backup: the authority may have
    /// another key than at the start.
    pub authority_pem: Option<Arc<dyn Fn() -> String + Send + Sync>>,
}

type Answer = oneshot::Sender<Result<Stored, BackupError>>;

/// Asks for backups. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Backups {
    asking: mpsc::Sender<Answer>,
    store: Store,
    replica: Replica,
    cluster_id: String,
}

/// Makes them. It works only while it is run.
pub struct Keeper {
    asked: mpsc::Receiver<Answer>,
    maker: Maker,
}

struct Maker {
    store: Store,
    plan: Plan,
    origin: Origin,
    replica: Replica,
}

/// What the names of a cluster's backups begin with. Asked for each time: a new master learns from its first snapshot whose place its
/// cluster has taken.
fn prefix(replica: &Replica, cluster_id: &str) -> String {
    name::prefix(cluster_id, &replica.consensus().former_cluster_ids())
}

impl std::fmt::Debug for Keeper {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Keeper").field("store", &self.maker.store).finish_non_exhaustive()
    }
}

impl Backups {
    /// Backups of a replica's state in a store, and who makes them.
    #[must_use]
    pub fn new(replica: Replica, store: Store, plan: Plan, origin: Origin) -> (Self, Keeper) {
        let (asking, asked) = mpsc::channel(WAITING_MAX);
        let (replicated, cluster_id) = (replica.clone(), origin.cluster_id.clone());
        let backups = Self { asking, store: store.clone(), replica: replicated, cluster_id };
        (backups, Keeper { asked, maker: Maker { store, plan, origin, replica } })
    }

    /// Has one made now. It is made even if the caller goes.
    ///
    /// # Errors
    /// If it was not.
    pub async fn make(&self) -> Result<Stored, BackupError> {
        let ended = || BackupError::NotReady("this master stops".to_owned());
        let (answer, answered) = oneshot::channel();
        self.asking.send(answer).await.map_err(|_| ended())?;
        answered.await.map_err(|_| ended())?
    }

    /// Those that are kept, the newest first.
    ///
    /// # Errors
    /// If the store does not say.
    pub async fn list(&self) -> Result<Vec<Stored>, BackupError> {
        self.store.list(&prefix(&self.replica, &self.cluster_id)).await
    }

    /// Where they are.
    #[must_use]
    pub fn location(&self) -> &str {
        self.store.location()
    }
}

impl Keeper {
    /// Works for as long as it is polled.
    pub async fn run(mut self) -> Infallible {
        let mut not_before = Instant::now() + FIRST_PAUSE;
        loop {
            let waiting = tokio::select! {
                waiting = asked(&mut self.asked) => waiting,
                () = self.maker.due(not_before) => Vec::new(),
            };
            let made = self.maker.make().await;
            match &made {
                Ok(stored) => tracing::info!(name = stored.name, "made a backup"),
                Err(error) => {
                    tracing::error!(%error, "there is no new backup; it is tried again");
                    not_before = Instant::now() + PAUSE;
                }
            }
            for answer in waiting {
                // Who asked may have gone.
                let _ = answer.send(made.clone());
            }
        }
    }
}

/// Who asks for a backup, all at once.
async fn asked(asked: &mut mpsc::Receiver<Answer>) -> Vec<Answer> {
    let mut waiting = Vec::new();
    if asked.recv_many(&mut waiting, WAITING_MAX).await == 0 {
        // Nobody can ask any more; what is due is due all the same.
        std::future::pending::<()>().await;
    }
    waiting
}

impl Maker {
    fn prefix(&self) -> String {
        prefix(&self.replica, &self.origin.cluster_id)
    }

    /// Returns when this master has to make the next one.
    async fn due(&self, not_before: Instant) {
        sleep_until(not_before).await;
        loop {
            let pause = match self.due_in().await {
                Ok(Some(Duration::ZERO)) => return,
                Ok(due) => due.unwrap_or(PAUSE).min(PAUSE),
                Err(error) => {
                    tracing::error!(%error, "nobody can say whether a backup is due");
                    PAUSE
                }
            };
            sleep(pause).await;
        }
    }

    /// How long until the next one is due; `None` if that is not this master's business.
    async fn due_in(&self) -> Result<Option<Duration>, BackupError> {
        let leads = self.replica.consensus().leader_token().is_some();
        let Some(every) = self.plan.every.filter(|_| leads) else { return Ok(None) };
        Ok(Some(name::due_in(&self.store.list(&self.prefix()).await?, wall_clock(), every)))
    }

    async fn make(&self) -> Result<Stored, BackupError> {
        let state = self.replica.copy().await.map_err(|error| BackupError::NotReady(error.to_string()))?;
        let made_at = wall_clock();
        let index = state.contents().index;
        let prefix = self.prefix();
        let name = name::name(&prefix, made_at, index);
        let header = BackupHeader {
            format: 0,
            cluster_id: self.origin.cluster_id.clone(),
            former_cluster_ids: self.replica.consensus().former_cluster_ids(),
            made_by: self.origin.name.clone(),
            made_at_ms: made_at.0,
            version: self.origin.version.clone(),
            authority_pem: self.origin.authority_pem.as_ref().map(|say| say()).unwrap_or_default(),
        };
        let bytes = self.encrypt(header, state.clone()).await?;
        let size_bytes = bytes.len() as u64;
        // What nobody has read back must not look like a backup, even if this process or the way there ends now. The next draft is
        // written over this one.
        let draft = name::draft(&prefix, &self.origin.name);
        self.store.put(&draft, bytes).await?;
        self.prove(&draft, state).await?;
        self.store.rename(&draft, &name).await?;
        let stored = Stored { name, made_at, index, size_bytes };
        if let Err(error) = self.tidy().await {
            tracing::warn!(%error, "old backups could not be deleted");
        }
        Ok(stored)
    }

    async fn encrypt(&self, header: BackupHeader, state: StateCopy) -> Result<Vec<u8>, BackupError> {
        let secret = self.plan.secret.clone();
        beside(move || {
            let written = Backup { header, state }.write(&secret);
            written.map_err(|error| BackupError::NotReady(error.to_string()))
        })
        .await
    }

    /// Reads a backup from where it lies, and compares.
    async fn prove(&self, name: &str, state: StateCopy) -> Result<(), BackupError> {
        let (_, bytes) = self.store.get(Some(name)).await?;
        let secret = self.plan.secret.clone();
        beside(move || {
            if Backup::read(bytes, &secret)?.state == state {
                Ok(())
            } else {
                Err(BackupError::Damaged("what was read back is another state".to_owned()))
            }
        })
        .await
    }

    async fn tidy(&self) -> Result<(), BackupError> {
        let stored = self.store.list(&self.prefix()).await?;
        for old in outdated(&stored, wall_clock(), self.plan.count_max, self.plan.kept) {
            self.store.delete(&old.name).await?;
            tracing::info!(name = old.name, "deleted an old backup");
        }
        Ok(())
    }
}

/// Work that takes a processor for a while.
async fn beside<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, BackupError> + Send + 'static,
) -> Result<T, BackupError> {
    let worked = tokio::task::spawn_blocking(work).await;
    worked.unwrap_or_else(|error| Err(BackupError::Damaged(error.to_string())))
}
