//! Ends helper processes that outlive their agent and no longer respond.

use std::ffi::OsStr;
use std::fs;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

const EXIT_TIMEOUT: Timespec = Timespec { tv_sec: 10, tv_nsec: 0 };

/// Kills the processes whose command lines contain all of `arguments`, and waits until they have closed their files.
pub async fn kill_by_arguments(arguments: &[&OsStr]) {
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let pid = process.file_name().to_str().and_then(|name| Pid::from_raw(name.parse().ok()?));
        let Some(handle) = pid.and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok()) else { continue };

        let command_line = fs::read(process.path().join("cmdline")).unwrap_or_default();
        let has =
            |wanted: &&OsStr| command_line.split(|byte| *byte == 0).any(|it| it == wanted.as_encoded_bytes());

        if arguments.iter().all(has) && pidfd_send_signal(&handle, Signal::KILL).is_ok() {
            let wait = move || poll(&mut [PollFd::new(&handle, PollFlags::IN)], Some(&EXIT_TIMEOUT));
            let _ = tokio::task::spawn_blocking(wait).await;
        }
    }
}
