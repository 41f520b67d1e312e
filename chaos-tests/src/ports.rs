//! Allocates disjoint port ranges to installations.

use crate::{processes, slots};
use nix::fcntl::{Flock, FlockArg};
use std::fs::{self, File};
use std::io::{Read, Seek, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};

/// Ports per block: those that `barque dev` uses from `--ports-from`, plus some for masters that tests add.
const BLOCK_SIZE: u16 = 100;
/// The range lies below Linux's ephemeral ports and the dynamic ports of containers.
const FIRST: u16 = 20_000;
const LAST: u16 = 32_000;

/// A block of ports, reserved until it is dropped or this process exits.
#[derive(Debug)]
pub struct PortBlock {
    lock: Flock<File>,
    first: u16,
}

impl PortBlock {
    /// Reserves a block for the installation in `data_dir`. If the block's previous owner was killed, its
    /// processes and directory are cleaned up first.
    ///
    /// # Panics
    ///
    /// Panics if no block is free.
    #[must_use]
    pub fn reserve(data_dir: &Path) -> Self {
        let blocks = (LAST - FIRST) / BLOCK_SIZE;
        let offset = rand::random_range(0..blocks);
        (0..blocks)
            .map(|number| FIRST + (offset + number) % blocks * BLOCK_SIZE)
            .find_map(|first| Self::try_reserve(first, data_dir))
            .expect("a port block should be free")
    }

    fn try_reserve(first: u16, data_dir: &Path) -> Option<Self> {
        let path = slots::lock_dir().join(format!("ports-{first}"));
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path).ok()?;
        let mut lock = Flock::lock(file, FlockArg::LockExclusiveNonblock).ok()?;
        let mut stale_dir = String::new();
        lock.read_to_string(&mut stale_dir).ok()?;
        if !stale_dir.is_empty() {
            processes::clean_up(&PathBuf::from(&stale_dir));
            let _ = fs::remove_dir_all(&stale_dir);
        }
        lock.set_len(0).ok()?;
        lock.rewind().ok()?;
        lock.write_all(data_dir.as_os_str().as_encoded_bytes()).ok()?;
        let free = (first..first + BLOCK_SIZE).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
        free.then_some(Self { lock, first })
    }

    /// Returns the first port.
    #[must_use]
    pub fn first(&self) -> u16 {
        self.first
    }

    /// Returns a port for a process that the test starts. `number` must be below 20.
    #[must_use]
    pub fn extra(&self, number: u16) -> u16 {
        self.first + BLOCK_SIZE - 20 + number
    }
}

impl Drop for PortBlock {
    fn drop(&mut self) {
        let _ = self.lock.set_len(0);
    }
}
