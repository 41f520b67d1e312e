//! Stops masters, agents and proxies orphaned by an earlier `barque dev` that was killed.

use barque_daemon::error::Error;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::path::Path;
use std::time::Duration;

/// Timeout for processes to exit. A killed process exits as soon as the kernel has released its resources.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between process scans.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Kills the orphans and waits until they have exited. No grace period is needed: their standard input closed
/// with their parent, so they are already shutting down.
pub(super) async fn kill_all(data_dir: &Path) -> Result<(), Error> {
    for pid in find(data_dir) {
        tracing::warn!(%pid, "killing a process orphaned by an earlier run");
        // The process may have just exited.
        let _ = kill(pid, Signal::SIGKILL);
    }
    let all_exited = async {
        while !find(data_dir).is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(TIMEOUT, all_exited).await.map_err(|_| {
        let pids: Vec<String> = find(data_dir).iter().map(ToString::to_string).collect();
        format!("processes from an earlier run in {} did not exit: {}", data_dir.display(), pids.join(" "))
            .into()
    })
}

/// Stops the processes with `SIGTERM`, and kills any that do not exit in time.
pub(super) async fn stop(data_dir: &Path) -> Result<(), Error> {
    for pid in find(data_dir) {
        // The process may have just exited.
        let _ = kill(pid, Signal::SIGTERM);
    }
    let all_exited = async {
        while !find(data_dir).is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    match tokio::time::timeout(TIMEOUT, all_exited).await {
        Ok(()) => Ok(()),
        Err(_) => kill_all(data_dir).await,
    }
}

/// Finds the masters, agents and proxies of `data_dir`. Zombies have an empty command line and do not match.
fn find(data_dir: &Path) -> Vec<Pid> {
    let processes = procfs::process::all_processes().into_iter().flatten().flatten();
    let ours =
        processes.filter(|process| process.cmdline().is_ok_and(|args| belongs_to_data_dir(&args, data_dir)));
    ours.map(|process| Pid::from_raw(process.pid)).collect()
}

/// Returns whether `line` is the command line of a master, agent or proxy in `data_dir`.
fn belongs_to_data_dir(arguments: &[String], data_dir: &Path) -> bool {
    let mut args = arguments.iter().skip(1);
    let is_role =
        args.next().is_some_and(|role| ["server", "agent", "proxy", "dns-standby"].contains(&role.as_str()));
    is_role && args.any(|arg| Path::new(arg).starts_with(data_dir))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_only_masters_and_agents_of_data_dir() {
        let dir = Path::new("/data");
        let is_ours = |line: &str, dir| {
            belongs_to_data_dir(&line.split('\0').map(String::from).collect::<Vec<_>>(), dir)
        };
        assert!(is_ours("/bin/barque\0server\0--config\0/data/masters/master-1.toml\0", dir));
        assert!(is_ours("barque\0agent\0--config\0/data/agents/agent-1.toml\0--stop-with-stdin\0", dir));
        assert!(is_ours("barque\0proxy\0--socket\0/data/agents/agent-1/proxy/0-b.sock\0", dir));
        assert!(!is_ours("barque\0agent\0--config\0/data2/agents/agent-1.toml\0", dir));
        assert!(!is_ours("barque\0dev\0--data-dir\0/data\0", dir));
        assert!(!is_ours("barque\0oci-shim\0--task-dir\0/data/agents/agent-1/oci/tasks/t\0", dir));
        assert!(!is_ours("vim\0/data/masters/master-1.toml\0", dir));
        assert!(!is_ours("", dir));
    }
}
