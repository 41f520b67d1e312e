//! Suspends the processes of a cgroup.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::CgroupLayout;

/// A process in uninterruptible sleep delays freezing.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A frozen cgroup, which is thawed when this is dropped.
#[derive(Debug)]
pub struct Frozen(PathBuf);

impl Frozen {
    /// Freezes a cgroup and waits until all its processes are suspended. A cgroup that does not exist counts
    /// as frozen.
    ///
    /// # Errors
    ///
    /// Fails if the host has no freezer controller, or if a process does not stop in time.
    pub fn new(cgroups: &CgroupLayout, group: &str) -> io::Result<Self> {
        let missing =
            || io::Error::new(ErrorKind::Unsupported, "the freezer cgroup controller is unavailable");
        let frozen = Self(cgroups.dir("freezer", group).ok_or_else(missing)?);
        let (control, request, status, done) = if *cgroups == CgroupLayout::V2 {
            ("cgroup.freeze", "1", "cgroup.events", "frozen 1")
        } else {
            ("freezer.state", "FROZEN", "freezer.state", "FROZEN")
        };
        let deadline = Instant::now() + FREEZE_TIMEOUT;
        while frozen.0.exists() {
            // cgroup v1 can miss a process that is forking, so the request is repeated.
            fs::write(frozen.0.join(control), request)?;
            if fs::read_to_string(frozen.0.join(status))?.contains(done) {
                break;
            }
            if Instant::now() > deadline {
                return Err(ErrorKind::TimedOut.into());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(frozen)
    }

    /// Leaves the cgroup frozen until [`Frozen::thaw`] is called, by any process.
    pub fn persist(self) {
        let mut frozen = std::mem::ManuallyDrop::new(self);
        drop(std::mem::take(&mut frozen.0));
    }

    /// Resumes the processes of a cgroup, if it exists.
    pub fn thaw(cgroups: &CgroupLayout, group: &str) {
        if let Some(dir) = cgroups.dir("freezer", group) {
            thaw(&dir);
        }
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        thaw(&self.0);
    }
}

/// Resumes the processes of the cgroup at `dir`, which has at most one of the two control files.
pub(super) fn thaw(dir: &Path) {
    for (control, request) in [("freezer.state", "THAWED"), ("cgroup.freeze", "0")] {
        let _ = fs::write(dir.join(control), request);
    }
}
