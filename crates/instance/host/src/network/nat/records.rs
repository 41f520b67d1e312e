//! The published ports of a bridge on disk: one file per container, named after its address, with lines such
//! as `tcp 0.0.0.0:8080 10.177.0.5:80`.
//!
//! The owner of a record holds a lock on it, which the kernel releases when the owner dies.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Read, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tempfile::NamedTempFile;

use super::PortForward;

/// Timeout for locking the directory. A suspended process must not block containers from starting or exiting,
/// and the firewall monitor repairs the result of a race.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The directory of records.
pub(super) struct Records(PathBuf);

/// The contents of all records.
#[derive(Default)]
pub(super) struct Loaded {
    pub(super) live: Vec<PortForward>,
    /// The records whose owner has died.
    pub(super) abandoned: Vec<(PathBuf, Vec<PortForward>)>,
}

impl Records {
    /// Agents in different network namespaces may share `state`, so the name includes this thread's.
    pub(super) fn new(state: &Path, bridge: &str) -> io::Result<Self> {
        let namespace = fs::metadata("/proc/thread-self/ns/net")?.ino();
        Ok(Self(state.join(format!("{bridge}-{namespace}.ports"))))
    }

    pub(super) fn exists(&self) -> bool {
        self.0.is_dir()
    }

    /// Creates the directory and serializes changes to the records and the table across processes.
    pub(super) fn lock(&self) -> io::Result<File> {
        self.0.parent().map_or(Ok(()), fs::create_dir_all)?;
        // Any user who can open the directory could lock it.
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        let directory = File::open(&self.0)?;
        let deadline = Instant::now() + LOCK_TIMEOUT;
        while matches!(directory.try_lock(), Err(TryLockError::WouldBlock)) && Instant::now() < deadline {
            std::thread::sleep(LOCK_POLL_INTERVAL);
        }
        Ok(directory)
    }

    /// Writes a container's record atomically, and returns its path and its lock.
    pub(super) fn create(&self, address: Ipv4Addr, forwards: &[PortForward]) -> io::Result<(PathBuf, File)> {
        let line = |PortForward { udp, host, target }: &PortForward| {
            format!("{} {host} {target}\n", if *udp { "udp" } else { "tcp" })
        };
        let mut file = NamedTempFile::new_in(&self.0)?;
        file.as_file().lock()?;
        file.write_all(forwards.iter().map(line).collect::<String>().as_bytes())?;
        let path = self.0.join(address.to_string());
        let file = file.persist(&path)?;
        Ok((path, file))
    }

    pub(super) fn load(&self) -> io::Result<Loaded> {
        let mut loaded = Loaded::default();
        for entry in ignore_missing(fs::read_dir(&self.0))?.into_iter().flatten() {
            let entry = entry?;
            if entry.file_name().to_string_lossy().parse::<Ipv4Addr>().is_err() {
                continue;
            }
            let Some(mut file) = ignore_missing(File::open(entry.path()))? else { continue };
            let mut text = String::new();
            file.read_to_string(&mut text)?;
            let forwards = text.lines().filter_map(parse);
            match file.try_lock_shared() {
                Ok(()) => loaded.abandoned.push((entry.path(), forwards.collect())),
                Err(TryLockError::WouldBlock) => loaded.live.extend(forwards),
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
        Ok(loaded)
    }
}

fn parse(line: &str) -> Option<PortForward> {
    let mut words = line.split(' ');
    let udp = words.next()? == "udp";
    Some(PortForward { udp, host: words.next()?.parse().ok()?, target: words.next()?.parse().ok()? })
}

fn ignore_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
