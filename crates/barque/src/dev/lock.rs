//! One installation per data directory.

use crate::error::Error;
use nix::fcntl::{Flock, FlockArg};
use std::fs::File;
use std::path::Path;

/// Takes the lock of a data directory for as long as the answer lives.
pub(super) fn take(data_dir: &Path) -> Result<Flock<File>, Error> {
    let file = File::create(data_dir.join("dev.lock"))?;
    Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|_| {
        format!(
            "another `barque dev` runs on {}: stop it, or say --data-dir DIR and --ports-from PORT for a second one",
            data_dir.display()
        )
        .into()
    })
}
