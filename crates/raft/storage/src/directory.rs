//! Ownership and locking of the data directory.

use crate::error::OpenError;
use crate::space::Reserve;
use serde::{Deserialize, Serialize};
use std::fs::{self, File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Version of the directory's layout and contents. Any other version is rejected.
const LAYOUT_VERSION: u32 = 2;

/// Delay between attempts to take the lock. A killed process releases it within a second or two.
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(50);

/// A locked data directory. The lock is released on drop.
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
        check_format(data_dir)?;

        create_dir_durably(&root)?;
        let lock = lock(&root, lock_timeout)?;
        let directory = Self { root, _lock: lock };
        for dir in [directory.log(), directory.snapshot()] {
            fs::create_dir_all(&dir).map_err(OpenError::io(&dir))?;
        }
        directory.claim(node_id, cluster_id)?;
        sync_dir(&directory.root)?;
        Ok(directory)
    }

    /// Returns the path of the log directory.
    pub(crate) fn log(&self) -> PathBuf {
        self.root.join("log")
    }

    /// Returns the path of the snapshot directory.
    pub(crate) fn snapshot(&self) -> PathBuf {
        self.root.join("snapshot")
    }

    /// Returns the reserved space, which is released when the disk is full.
    pub(crate) fn reserve(&self) -> Reserve {
        Reserve::for_data_dir(self.root.parent().unwrap_or(&self.root))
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

/// Creates a directory and any missing ancestors, and syncs their entries so that the path survives a power
/// loss.
fn create_dir_durably(dir: &Path) -> Result<(), OpenError> {
    let missing = dir.ancestors().take_while(|ancestor| !ancestor.exists()).count();
    fs::create_dir_all(dir).map_err(OpenError::io(dir))?;
    // Always sync the immediate parent: an earlier process may have been killed between creating the
    // directory and syncing.
    for parent in parents(dir).take(missing.max(1)) {
        sync_dir(parent)?;
    }
    Ok(())
}

/// Returns the ancestors of a directory, nearest first.
fn parents(dir: &Path) -> impl Iterator<Item = &Path> {
    let named = |ancestor| if ancestor == Path::new("") { Path::new(".") } else { ancestor };
    dir.ancestors().skip(1).map(named)
}

/// Makes renames and new files in `dir` durable.
pub(crate) fn sync_dir(dir: &Path) -> Result<(), OpenError> {
    File::open(dir).and_then(|opened| opened.sync_all()).map_err(OpenError::io(dir))
}

/// Checks, without writing to it, that a data directory is not in a dropped format.
///
/// # Errors
///
/// Returns [`OpenError::DroppedFormat`]. Other problems are reported when the directory is opened.
pub fn check_format(data_dir: &Path) -> Result<(), OpenError> {
    match Owner::from_data_dir(data_dir) {
        Err(error @ OpenError::DroppedFormat { .. }) => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// The node and cluster that own a data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    layout_version: u32,
    /// The node ID.
    pub node_id: u64,
    /// The cluster ID.
    pub cluster_id: String,
    /// IDs of the clusters that this one has replaced. The node's configuration may still name one of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_cluster_ids: Vec<String>,
}

impl Owner {
    /// Reads the owner of a data directory, or `None` if it has none yet.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory cannot be read or has an unsupported layout version.
    pub fn from_data_dir(data_dir: &Path) -> Result<Option<Self>, OpenError> {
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
        if found.layout_version < LAYOUT_VERSION {
            let data_dir = root.parent().unwrap_or(root).to_owned();
            return Err(OpenError::DroppedFormat { data_dir, version: found.layout_version });
        }
        if found.layout_version > LAYOUT_VERSION {
            return Err(OpenError::Engine {
                dir: root.to_owned(),
                reason: format!(
                    "layout version {} was written by a later release; this release supports version \
                     {LAYOUT_VERSION}",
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
            Err(TryLockError::WouldBlock) if since.elapsed() < timeout => {
                std::thread::sleep(LOCK_RETRY_DELAY)
            }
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
    fn parents_lists_ancestors_nearest_first() {
        let parents = |dir| parents(Path::new(dir)).map(|dir| dir.to_str().unwrap()).collect::<Vec<_>>();
        assert_eq!(parents("/var/barque/raft"), ["/var/barque", "/var", "/"]);
        assert_eq!(parents("barque/raft"), ["barque", "."]);
    }
}
