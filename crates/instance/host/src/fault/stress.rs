//! A process that uses the CPU of a container. It runs this program, so the image needs no tool.

use super::FaultError;
use crate::cgroup::CgroupLayout;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use std::ffi::OsString;
use std::io::Write;
use std::num::NonZeroUsize;
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};
use std::{fs, io, thread};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

/// The first argument with which this program must call [`main`].
pub const COMMAND: &str = "cpu-stress";
/// The line with which the process reports that it is in the container's cgroup.
const READY: &str = "ready";
/// The cycle in which a thread is busy and then idle. It equals the period of the CPU quota.
const CYCLE: Duration = Duration::from_millis(100);

/// Starts `workers` threads, or one per processor for 0, that are each busy for `percent` of the time. They count
/// against the container whose init process is `init`, and end with it or at `deadline`.
///
/// # Errors
///
/// Fails if the process does not start or cannot join the container's cgroup.
pub async fn start(
    name: &str,
    init: u32,
    workers: u32,
    percent: u32,
    deadline: Instant,
) -> Result<(), FaultError> {
    let duration = deadline.saturating_duration_since(Instant::now());
    let numbers = [init.into(), workers.into(), percent.into(), duration.as_millis()];

    let mut command = Command::new("/proc/self/exe");
    command.arg0("barque").args([COMMAND, name]).args(numbers.map(|number| number.to_string()));
    command.env_clear().current_dir("/").process_group(0);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());

    // Tokio reaps the child.
    let output = command.spawn().map_err(FaultError::Stress)?.stdout.take();
    let output = output.ok_or_else(|| FaultError::Stress(io::ErrorKind::BrokenPipe.into()))?;

    let line = BufReader::new(output).lines().next_line().await.map_err(FaultError::Stress)?;
    let line = line.unwrap_or_else(|| "the process has exited".to_owned());
    if line == READY { Ok(()) } else { Err(FaultError::Stress(io::Error::other(line))) }
}

/// Ends the process that [`start`] has started with `name`, if it is running.
pub async fn stop(name: &str) {
    crate::process::kill_by_arguments(&[COMMAND.as_ref(), name.as_ref()]).await;
}

/// Runs the process, given the arguments that follow [`COMMAND`].
pub fn main(arguments: impl Iterator<Item = OsString>) -> ExitCode {
    let numbers: Vec<u32> = arguments.skip(1).filter_map(|text| text.to_str()?.parse().ok()).collect();
    let [init, workers, percent, duration_ms] = numbers[..] else { return ExitCode::FAILURE };

    let Err(error) = run(init, workers, percent, Duration::from_millis(duration_ms.into())) else {
        return ExitCode::SUCCESS;
    };
    let _ = writeln!(io::stdout(), "{error}");
    ExitCode::FAILURE
}

fn run(init: u32, workers: u32, percent: u32, duration: Duration) -> io::Result<()> {
    let deadline = Instant::now() + duration;
    let pid = Pid::from_raw(init.cast_signed()).ok_or(io::ErrorKind::InvalidInput)?;
    let container = pidfd_open(pid, PidfdFlags::empty())?;

    // The container's quota would lower the count.
    let processors = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let workers = if workers == 0 { processors } else { workers as usize };
    join_cgroups(pid)?;

    let busy = CYCLE * percent.min(100) / 100;
    for _ in (0..workers).take_while(|_| Instant::now() < deadline) {
        thread::Builder::new().spawn(move || {
            loop {
                let started = Instant::now();
                while started.elapsed() < busy {}
                thread::sleep(CYCLE.saturating_sub(busy));
            }
        })?;
    }

    writeln!(io::stdout(), "{READY}")?;

    let timeout =
        Timespec::try_from(deadline.saturating_duration_since(Instant::now())).map_err(io::Error::other)?;
    poll(&mut [PollFd::new(&container, PollFlags::IN)], Some(&timeout))?;
    Ok(())
}

/// Moves this process into the cgroups that limit and count the CPU time of `init`.
fn join_cgroups(init: Pid) -> io::Result<()> {
    let layout = CgroupLayout::detect().map_err(io::Error::other)?;
    let process = procfs::process::Process::new(init.as_raw_pid()).map_err(io::Error::other)?;
    let groups = process.cgroups().map_err(io::Error::other)?.0;

    for controller in ["cpu", "cpuacct"] {
        let group = groups.iter().find(|group| {
            if layout == CgroupLayout::V2 {
                group.hierarchy == 0
            } else {
                group.controllers.iter().any(|name| name == controller)
            }
        });
        let directory = group.and_then(|group| layout.dir(controller, &group.pathname));
        let directory = directory.ok_or_else(|| io::Error::other("the container has no CPU cgroup"))?;

        fs::write(directory.join("cgroup.procs"), "0")?;
    }
    Ok(())
}
