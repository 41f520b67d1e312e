//! Access logs in rotated local files.

mod entry;

pub(crate) use entry::Entry;

use parking_lot::{Condvar, Mutex};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

/// The size at which a file is rotated.
const FILE_BYTES_MAX: u64 = 64 << 20;
const ROTATED_FILES_MAX: u32 = 4;
/// What waits in memory for a slow disk. Further lines are dropped, so that the disk never delays a request.
const QUEUE_BYTES_MAX: usize = 4 << 20;
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);

/// The access log of one load balancer on this machine. Dropping it writes the remaining lines.
pub struct AccessLog {
    queue: Arc<Queue>,
    writer: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Queue {
    state: Mutex<QueueState>,
    closed: Condvar,
}

#[derive(Default)]
struct QueueState {
    lines: Vec<u8>,
    dropped_lines: u64,
    is_closed: bool,
}

impl AccessLog {
    /// Opens a log that appends to `path`. At 64 MiB, the file becomes `PATH.1`; four such files are kept.
    ///
    /// # Errors
    ///
    /// Returns an error if the file, its directory or the writing thread cannot be created.
    pub fn open(path: &Path) -> io::Result<Arc<Self>> {
        open_file(path)?;
        let queue = Arc::<Queue>::default();
        let path = path.to_owned();
        let writer_queue = queue.clone();
        let writer = std::thread::Builder::new()
            .name("access-log".to_owned())
            .spawn(move || writer_queue.run(&path))?;
        Ok(Arc::new(Self { queue, writer: Some(writer) }))
    }

    pub(crate) fn write(&self, line: &str) {
        let mut state = self.queue.state.lock();
        if state.lines.len() + line.len() > QUEUE_BYTES_MAX {
            state.dropped_lines += 1;
        } else {
            state.lines.extend_from_slice(line.as_bytes());
        }
    }
}

impl Drop for AccessLog {
    fn drop(&mut self) {
        self.queue.state.lock().is_closed = true;
        self.queue.closed.notify_one();
        if self.writer.take().is_some_and(|writer| writer.join().is_err()) {
            tracing::error!("the writer of an access log panicked");
        }
    }
}

impl Queue {
    fn run(&self, path: &Path) {
        let mut is_failing = false;
        loop {
            let mut state = self.state.lock();
            if !state.is_closed {
                self.closed.wait_for(&mut state, FLUSH_INTERVAL);
            }
            let QueueState { lines, dropped_lines, is_closed } = std::mem::take(&mut *state);
            drop(state);
            if dropped_lines > 0 {
                tracing::warn!(path = %path.display(), dropped_lines, "the disk is too slow for the access log");
            }
            if !lines.is_empty() {
                let result = append(path, &lines, FILE_BYTES_MAX);
                if let (Err(error), false) = (&result, is_failing) {
                    tracing::warn!(path = %path.display(), "failed to write the access log: {error}");
                }
                is_failing = result.is_err();
            }
            if is_closed {
                return;
            }
        }
    }
}

fn open_file(path: &Path) -> io::Result<File> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    OpenOptions::new().create(true).append(true).mode(0o640).open(path)
}

/// Opens the file for each batch, so that two proxies can share it during an upgrade and an operator can move it.
fn append(path: &Path, lines: &[u8], file_bytes_max: u64) -> io::Result<()> {
    let mut file = open_file(path)?;
    file.write_all(lines)?;
    if file.metadata()?.len() < file_bytes_max {
        return Ok(());
    }
    let rotated = |number: u32| -> PathBuf { path.with_added_extension(number.to_string()) };
    for number in (1..ROTATED_FILES_MAX).rev().filter(|number| rotated(*number).exists()) {
        fs::rename(rotated(number), rotated(number + 1))?;
    }
    fs::rename(path, rotated(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_keeps_the_newest_files() {
        let directory = tempfile::tempdir().unwrap();
        for line in 0..13 {
            append(&directory.path().join("web.log"), format!("{line:x}").as_bytes(), 2).unwrap();
        }
        let read = |name| fs::read_to_string(directory.path().join(name)).unwrap();
        assert_eq!(["web.log", "web.log.1", "web.log.4"].map(read), ["c", "ab", "45"]);
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 5);
    }
}
