//! Ensures that only one installation runs per data directory.

use barque_daemon::error::Error;
use nix::fcntl::{Flock, FlockArg};
use std::fs::File;
use std::path::Path;

/// Locks the data directory until the returned guard is dropped.
pub(super) fn acquire(data_dir: &Path) -> Result<Flock<File>, Error> {
    let file = File::create(data_dir.join("dev.lock"))?;
    Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|_| {
        format!(
            "another `barque dev` is running in {}: stop it, or pass --data-dir DIR and --ports-from \
             PORT to run a second one",
            data_dir.display()
        )
        .into()
    })
}
