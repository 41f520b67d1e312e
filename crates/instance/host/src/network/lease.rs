//! Bridge address allocation: one lease file per address, shared by all runtimes on this host.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use crate::NetworkError;
use ipnet::Ipv4Net;
use rand::Rng;

/// Number of random addresses to try before scanning the whole subnet.
const RANDOM_ATTEMPTS: u32 = 64;

/// The address leases of one bridge.
#[derive(Debug, Clone)]
pub struct Leases {
    dir: PathBuf,
    subnet: Ipv4Net,
}

impl Leases {
    pub fn new(dir: PathBuf, subnet: Ipv4Net) -> Self {
        Self { dir, subnet }
    }

    /// Returns the bridge's address, the first in the subnet.
    pub(crate) fn gateway(&self) -> Ipv4Addr {
        Ipv4Addr::from(u32::from(self.subnet.network()) + 1)
    }

    /// Leases a free address until it is released or the directory `owner` is removed.
    pub fn acquire(&self, owner: &Path) -> Result<Ipv4Addr, NetworkError> {
        let failed = NetworkError::write_state(&self.dir);
        fs::create_dir_all(&self.dir).map_err(failed)?;
        let _lock = self.lock().map_err(failed)?;
        let first = u32::from(self.gateway()) + 1;
        let last = u32::from(self.subnet.broadcast()).saturating_sub(1);
        if first > last {
            return Err(NetworkError::SubnetTooSmall(self.subnet));
        }
        let mut rng = rand::rng();
        // Random selection avoids reusing a released address immediately.
        let random: Vec<u32> = (0..RANDOM_ATTEMPTS).map(|_| rng.random_range(first..=last)).collect();
        for candidate in random.into_iter().chain(first..=last) {
            let ip = Ipv4Addr::from(candidate);
            if self.try_acquire(ip, owner).map_err(failed)? {
                return Ok(ip);
            }
        }
        Err(NetworkError::SubnetExhausted(self.subnet))
    }

    /// Releases an address if `owner` still holds it.
    pub fn release(&self, ip: Ipv4Addr, owner: &Path) {
        let Ok(_lock) = self.lock() else { return };
        let path = self.dir.join(ip.to_string());
        if fs::read_to_string(&path).is_ok_and(|text| Path::new(&text) == owner) {
            let _ = fs::remove_file(path);
        }
    }

    fn try_acquire(&self, ip: Ipv4Addr, owner: &Path) -> io::Result<bool> {
        let path = self.dir.join(ip.to_string());
        if fs::read_to_string(&path).is_ok_and(|current_owner| Path::new(&current_owner).is_dir()) {
            return Ok(false);
        }
        File::create(&path)?.write_all(owner.as_os_str().as_encoded_bytes())?;
        Ok(true)
    }

    /// Locks the lease files against other runtimes on this host.
    fn lock(&self) -> io::Result<File> {
        let lock = File::options().create(true).truncate(false).write(true).open(self.dir.join("lock"))?;
        lock.lock()?;
        Ok(lock)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leases_are_unique_and_reusable() {
        let dir = tempfile::tempdir().unwrap();
        let leases = Leases::new(dir.path().join("net"), "10.9.8.0/29".parse().unwrap());
        let owners: Vec<PathBuf> = (0..5).map(|n| dir.path().join(n.to_string())).collect();
        let mut taken = Vec::new();
        for owner in &owners {
            fs::create_dir(owner).unwrap();
            taken.push(leases.acquire(owner).unwrap());
        }
        let gateway = leases.gateway();
        let mut sorted = taken.clone();
        sorted.sort();
        sorted.dedup();
        let expect: Vec<Ipv4Addr> = (2..7).map(|n| Ipv4Addr::new(10, 9, 8, n)).collect();
        assert_eq!(sorted, expect, "the gateway {gateway}, network and broadcast addresses are never leased");
        assert!(matches!(leases.acquire(&owners[0]), Err(NetworkError::SubnetExhausted(_))));

        leases.release(taken[1], &owners[0]);
        leases.acquire(&owners[0]).unwrap_err();
        leases.release(taken[1], &owners[1]);
        assert_eq!(leases.acquire(&owners[0]).unwrap(), taken[1]);

        fs::remove_dir(&owners[3]).unwrap();
        assert_eq!(leases.acquire(&owners[4]).unwrap(), taken[3], "a lease expires with its owner");
    }
}
