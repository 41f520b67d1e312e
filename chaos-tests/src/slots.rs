//! Limits the number of concurrent installations on this host, because each runs about a dozen processes.

use nix::fcntl::{Flock, FlockArg};
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

/// Maximum number of concurrent installations, unless `BARQUE_TEST_SLOTS` is set. On a small host, more would slow
/// each other down and distort the tests' timing.
const SLOTS: usize = 2;
/// Timeout for acquiring a slot. Long, because tests queue behind each other.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(1200);

/// Permit to run an installation. The kernel releases it however its owner exits.
#[derive(Debug)]
pub struct Slot {
    _lock: Flock<File>,
}

/// Returns the directory of the test lock files.
#[must_use]
pub fn lock_dir() -> PathBuf {
    let dir = std::env::temp_dir().join(format!("barque-chaos-tests-{}", nix::unistd::geteuid()));
    std::fs::create_dir_all(&dir).expect("the temporary directory should be writable");
    dir
}

fn count() -> usize {
    std::env::var("BARQUE_TEST_SLOTS")
        .map_or(SLOTS, |slots| slots.parse().expect("BARQUE_TEST_SLOTS should be a number"))
}

impl Slot {
    /// Waits for a free slot.
    ///
    /// # Panics
    ///
    /// Panics if none becomes free in time.
    pub async fn acquire() -> Self {
        crate::wait::until("a free slot for an installation", ACQUIRE_TIMEOUT, async || {
            (0..count()).find_map(Self::try_acquire).ok_or_else(|| "all slots are in use".to_owned())
        })
        .await
    }

    /// Waits for every slot. All callers take them in the same order, and therefore cannot deadlock.
    pub(crate) async fn acquire_all() -> Vec<Self> {
        let mut slots = Vec::new();
        for number in 0..count() {
            let acquire = async || Self::try_acquire(number).ok_or("the slot is in use");
            slots.push(crate::wait::until("no other installation runs", ACQUIRE_TIMEOUT, acquire).await);
        }
        slots
    }

    fn try_acquire(number: usize) -> Option<Self> {
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(lock_dir().join(format!("slot-{number}")));
        let lock = Flock::lock(file.ok()?, FlockArg::LockExclusiveNonblock).ok()?;
        Some(Self { _lock: lock })
    }
}
