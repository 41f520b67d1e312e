//! Whose directory this is, and that only one process uses it.

use crate::error::OpenError;
use crate::space::Reserve;
use serde::{Deserialize, Serialize};
use std::fs::{self, File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Version of the layout; a reader refuses another one.
const LAYOUT_VERSION: u32 = 1;

/// How long to wait between two tries of the lock. A killed process is gone within a second or two.
const LOCK_RETRY: Duration = Duration::from_millis(50);

/// A locked data directory. The lock ends when the last holder drops it.
#[derive(Debug)]
pub(crate) struct Directory {
    root: PathBuf,
    _lock: File,
}

impl Directory {
    /// Creates or opens `<data_dir>/raft`, waits for its lock, and checks that it belongs to this node.
    pub(crate) fn open(
        data_dir: &Path,
        node_id: u64,
        cluster_id: &str,
        lock_timeout: Duration,
    ) -> Result<Self, OpenError> {
        let root = data_dir.join("raft");
        make_durably(&root)?;
        let lock = lock(&root, lock_timeout)?;
        let directory = Self { root, _lock: lock };
        for dir in [directory.log(), directory.snapshot()] {
            fs::create_dir_all(&dir).map_err(OpenError::io(&dir))?;
        }
        directory.claim(node_id, cluster_id)?;
        sync_dir(&directory.root)?;
        Ok(directory)
    }

    /// Where the log is.
    pub(crate) fn log(&self) -> PathBuf {
        self.root.join("log")
    }

    /// Where the snapshots are.
    pub(crate) fn snapshot(&self) -> PathBuf {
        self.root.join("snapshot")
    }

    /// What is let go when the disk is full.
    pub(crate) fn reserve(&self) -> Reserve {
        Reserve::of(self.root.parent().unwrap_or(&self.root))
    }

    fn claim(&self, node_id: u64, cluster_id: &str) -> Result<(), OpenError> {
        let file = self.root.join("node.json");
        let Some(found) = Owner::read(&self.root)? else {
            return Owner::new(node_id, cluster_id.to_owned(), Vec::new()).write(&self.root);
        };
        if found.node_id != node_id || found.cluster_id != cluster_id {
            return Err(OpenError::Foreign {
                file,
                found_node_id: found.node_id,
                found_cluster_id: found.cluster_id,
                node_id,
                cluster_id: cluster_id.to_owned(),
            });
        }
        Ok(())
    }
}

/// Makes a directory with all above it that are missing. A power cut must not take away the way to what is durable inside.
fn make_durably(dir: &Path) -> Result<(), OpenError> {
    let missing = dir.ancestors().take_while(|above| !above.exists()).count();
    fs::create_dir_all(dir).map_err(OpenError::io(dir))?;
    // At least the nearest: somebody may have made it here before, and was killed then.
    for parent in parents(dir).take(missing.max(1)) {
        sync_dir(parent)?;
    }
    Ok(())
}

/// The directories in which a directory is, the nearest first.
fn parents(dir: &Path) -> impl Iterator<Item = &Path> {
    let named = |above| if above == Path::new("") { Path::new(".") } else { above };
    dir.ancestors().skip(1).map(named)
}

/// Makes renames and new files in `dir` durable.
pub(crate) fn sync_dir(dir: &Path) -> Result<(), OpenError> {
    File::open(dir).and_then(|opened| opened.sync_all()).map_err(OpenError::io(dir))
}

/// Which node of which cluster a data directory belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    layout_version: u32,
    /// The node.
    pub node_id: u64,
    /// Its cluster.
    pub cluster_id: String,
    /// Clusters whose place this one has taken. The node's configuration may still name one of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_cluster_ids: Vec<String>,
}

impl Owner {
    /// The owner of a data directory; `None` if it has none yet.
    ///
    /// # Errors
    /// If the directory cannot be read, or is of another release.
    pub fn of(data_dir: &Path) -> Result<Option<Self>, OpenError> {
        Self::read(&data_dir.join("raft"))
    }

    pub(crate) fn new(node_id: u64, cluster_id: String, former_cluster_ids: Vec<String>) -> Self {
        Self { layout_version: LAYOUT_VERSION, node_id, cluster_id, former_cluster_ids }
    }

    fn read(root: &Path) -> Result<Option<Self>, OpenError> {
        let file = root.join("node.json");
        let bytes = match fs::read(&file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(OpenError::io(&file)(error)),
        };
        let found: Self = serde_json::from_slice(&bytes).map_err(|error| OpenError::Corrupt {
            file: file.clone(),
            offset: error.column() as u64,
            reason: error.to_string(),
        })?;
        if found.layout_version != LAYOUT_VERSION {
            return Err(OpenError::Engine {
                dir: root.to_owned(),
                reason: format!(
                    "layout version {} was written by another release; this one reads {LAYOUT_VERSION}",
                    found.layout_version
                ),
            });
        }
        Ok(Some(found))
    }

    pub(crate) fn write(&self, root: &Path) -> Result<(), OpenError> {
        let file = &root.join("node.json");
        let temporary = file.with_extension("json.tmp");
        let bytes = serde_json::to_vec(self).map_err(|error| OpenError::io(file)(error.into()))?;
        File::create(&temporary)
            .and_then(|mut opened| opened.write_all(&bytes).and_then(|()| opened.sync_all()))
            .map_err(OpenError::io(&temporary))?;
        fs::rename(&temporary, file).map_err(OpenError::io(file))
    }
}

fn lock(root: &Path, timeout: Duration) -> Result<File, OpenError> {
    let path = root.join("LOCK");
    let file =
        File::options().create(true).truncate(false).write(true).open(&path).map_err(OpenError::io(&path))?;
    let since = Instant::now();
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) if since.elapsed() < timeout => std::thread::sleep(LOCK_RETRY),
            Err(TryLockError::WouldBlock) => {
                let waited_ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
                return Err(OpenError::Locked { dir: root.to_owned(), waited_ms });
            }
            Err(TryLockError::Error(error)) => return Err(OpenError::io(&path)(error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_are_durable_in_those_that_hold_them() {
        let parents = |dir| parents(Path::new(dir)).map(|dir| dir.to_str().unwrap()).collect::<Vec<_>>();
        assert_eq!(parents("/var/barque/raft"), ["/var/barque", "/var", "/"]);
        assert_eq!(parents("barque/raft"), ["barque", "."]);
    }
}
