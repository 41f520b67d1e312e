//! Keeps this master's disk in line with the catalog: copies missing and damaged files from other masters, deletes
//! unused ones, and verifies the rest periodically.

use crate::catalog::{self, Catalog};
use crate::master::Master;
use crate::write::MAJORITY_TIMEOUT;
use crate::{Blobs, format, read};
use barque_proto::blobs::v1::File;
use barque_replica::AlarmKind;
use futures::future::join_all;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

const REPAIR_INTERVAL: Duration = Duration::from_secs(10);
/// Retry backoff while the catalog cannot be read.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);
/// How long a repair may copy before it raises the alarm, and the interval at which it updates it. A learner gets
/// every file by repair, so a short repair is normal.
const ALARM_DELAY: Duration = Duration::from_secs(2);
/// How long a file that the catalog has never named is kept. It far exceeds the time that a write has to commit.
const UNNAMED_GRACE: Duration = MAJORITY_TIMEOUT.saturating_mul(15);
/// Interval between verifications of one file.
const SCRUB_INTERVAL: Duration = Duration::from_secs(7 * 24 * 3600);
/// Interval between searches for files that are due for verification.
const SCRUB_CHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// Pause after each verified block, which limits scrubbing to 25 MiB/s.
const SCRUB_PAUSE: Duration = Duration::from_millis(20);

/// What a repair has not copied.
#[derive(Default)]
struct Shortfall {
    /// The last failure to copy a file that another master may have.
    failure: Option<io::Error>,
    /// Whether there are files that no master has. Waiting for those would block joins and upgrades forever.
    has_lost_files: bool,
}

impl Blobs {
    /// Repairs and scrubs this master's files forever, from the time that there is an object or a file.
    pub async fn run(&self) -> Infallible {
        // The catalog of a master that is catching up can be empty although the installation has objects.
        while Catalog::current(&self.replica).await.is_err() {
            sleep(RETRY_BACKOFF).await;
        }

        if self.is_unused() {
            self.replica.consensus().set_has_blobs(true);
            tokio::select! {
                () = self.replica.wait_for_rows(&[catalog::KIND]) => {}
                () = self.disk.file_added.notified() => {}
            }
        }
        let repair = async {
            loop {
                if let Err(error) = self.repair(UNNAMED_GRACE).await {
                    tracing::debug!(%error, "failed to read the catalog of the blob store");
                    sleep(RETRY_BACKOFF).await;
                    continue;
                }
                let _ = timeout(REPAIR_INTERVAL, self.repair_requested.notified()).await;
            }
        };
        let scrub = async {
            loop {
                sleep(SCRUB_CHECK_INTERVAL).await;
                self.scrub(SCRUB_INTERVAL).await;
            }
        };
        tokio::select! {
            never = repair => never,
            never = scrub => never,
        }
    }

    fn is_unused(&self) -> bool {
        self.disk.is_empty() && Catalog::stale(&self.replica).count() == 0
    }

    /// Deletes unused files, copies missing ones and updates the alarm. Calls must not overlap.
    pub(crate) async fn repair(&self, unnamed_grace: Duration) -> io::Result<()> {
        let read_at = Instant::now();
        let mut files = if self.is_unused() {
            Vec::new()
        } else {
            Catalog::current(&self.replica).await?.files().await?
        };
        let named = files.iter().map(|file| file.id.as_str()).collect();
        self.disk.mark_named(&named).await;
        for id in self.disk.unused(&named, read_at, unnamed_grace) {
            self.disk.remove(id).await;
        }
        let (local, others): (Vec<_>, Vec<_>) =
            self.masters().into_iter().partition(|master| master.is_local());
        let keeps_copies = local.iter().any(|master| master.keeps_copies);
        files.retain(|file| keeps_copies && !self.disk.has_intact(&file.id));
        self.missing.store(files.len() as u64, Ordering::Relaxed);

        // A peer that is slow to respond does not count against this master.
        let asked = others.iter().filter(|_| !files.is_empty());
        let inventories = join_all(asked.map(|master| master.list(false))).await;

        let copying_since = Instant::now();
        let shortfall = tokio::select! {
            shortfall = self.copy_all(&files, &others, inventories) => shortfall,
            never = self.report_progress() => match never {},
        };

        // More objects may have been written during a long repair, so only a short one shows that none is missing.
        let is_current = copying_since.elapsed() < ALARM_DELAY;
        if !is_current && shortfall.failure.is_none() {
            self.repair_requested.notify_one();
        }
        self.replica.consensus().set_has_blobs(is_current && shortfall.failure.is_none());

        let loss = shortfall.has_lost_files.then(|| "no master has an intact copy".to_owned());
        self.set_alarm(shortfall.failure.map(|error| error.to_string()).or(loss));
        Ok(())
    }

    async fn report_progress(&self) -> Infallible {
        loop {
            sleep(ALARM_DELAY).await;
            self.replica.consensus().set_has_blobs(false);

            let stored_mib = self.disk.used_bytes() >> 20;
            self.set_alarm(Some(format!("it is copying them from other masters, and has {stored_mib} MiB")));
        }
    }

    /// Copies `files` from other masters.
    async fn copy_all(
        &self,
        files: &[File],
        others: &[Arc<Master>],
        inventories: Vec<io::Result<BTreeSet<String>>>,
    ) -> Shortfall {
        let mut shortfall = Shortfall::default();
        let have_all_responded =
            others.iter().zip(&inventories).all(|(master, ids)| ids.is_ok() || !master.keeps_copies);
        let inventories: Vec<BTreeSet<String>> =
            inventories.into_iter().map(Result::unwrap_or_default).collect();

        for file in files {
            let sources = others.iter().zip(&inventories).filter(|(_, ids)| ids.contains(&file.id));
            let sources: Vec<_> = sources.map(|(master, _)| Arc::clone(master)).collect();
            if sources.is_empty() && have_all_responded {
                shortfall.has_lost_files = true;
                continue;
            }

            match self.copy_file(file, sources).await {
                Ok(()) => _ = self.missing.fetch_sub(1, Ordering::Relaxed),
                Err(error) => shortfall.failure = Some(error),
            }
        }

        let copied = files.len() as u64 - self.missing.load(Ordering::Relaxed);
        if copied > 0 {
            tracing::info!(copied, "copied missing files of the blob store from other masters");
        }
        shortfall
    }

    async fn copy_file(&self, file: &File, sources: Vec<Arc<Master>>) -> io::Result<()> {
        if sources.is_empty() {
            return Err(io::Error::new(io::ErrorKind::NotFound, "no reachable master has an intact copy"));
        }
        self.disk.check_space(format::stored_bytes(file.size_bytes))?;
        self.disk.store(&file.id, read::open(sources, file, 0..file.size_bytes).await?).await?;
        self.disk.mark_named(&BTreeSet::from([file.id.as_str()])).await;
        Ok(())
    }

    fn set_alarm(&self, cause: Option<String>) {
        let message = cause.map(|cause| {
            let name = self.replica.consensus().name().unwrap_or_default();
            format!(
                "{name} lacks {} of the blob store's objects: {cause}",
                self.missing.load(Ordering::Relaxed)
            )
        });
        self.replica.alarms().set(AlarmKind::BlobsDegraded, message);
    }

    /// Verifies the files that have not been verified for `interval`. The next repair replaces the damaged ones.
    pub(crate) async fn scrub(&self, interval: Duration) {
        for file in Catalog::stale(&self.replica).files().await.unwrap_or_default() {
            if let Err(error) = self.disk.scrub(&file, interval, SCRUB_PAUSE).await {
                tracing::debug!(id = file.id, %error, "failed to verify a file of the blob store");
            }
        }
    }
}
