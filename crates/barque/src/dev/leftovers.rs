//! Masters and agents that an earlier `barque dev`, itself killed, has left behind.

use crate::error::Error;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::path::Path;
use std::time::Duration;

/// A killed process is gone as soon as the kernel has closed what it held.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How often to look.
const LOOK: Duration = Duration::from_millis(20);

/// Ends them and waits until they are gone. Their standard input has ended with who started them, so they are on their way out already; nobody waits for them to finish.
pub(super) async fn end(data_dir: &Path) -> Result<(), Error> {
    for pid in find(data_dir) {
        tracing::warn!(%pid, "ending a process that an earlier run left behind");
        // It may have ended by itself this moment.
        let _ = kill(pid, Signal::SIGKILL);
    }
    let gone = async {
        while !find(data_dir).is_empty() {
            tokio::time::sleep(LOOK).await;
        }
    };
    tokio::time::timeout(TIMEOUT, gone).await.map_err(|_| {
        let pids: Vec<String> = find(data_dir).iter().map(ToString::to_string).collect();
        format!("processes of an earlier run on {} do not end: {}", data_dir.display(), pids.join(" ")).into()
    })
}

/// Lets them stop as they would by themselves, and ends those that take too long.
pub(super) async fn stop(data_dir: &Path) -> Result<(), Error> {
    for pid in find(data_dir) {
        // It may have ended by itself this moment.
        let _ = kill(pid, Signal::SIGTERM);
    }
    let gone = async {
        while !find(data_dir).is_empty() {
            tokio::time::sleep(LOOK).await;
        }
    };
    match tokio::time::timeout(TIMEOUT, gone).await {
        Ok(()) => Ok(()),
        Err(_) => end(data_dir).await,
    }
}

/// Masters and agents whose configuration lies in this data directory. What has ended has no command line any more.
fn find(data_dir: &Path) -> Vec<Pid> {
    let processes = procfs::process::all_processes().into_iter().flatten().flatten();
    let ours = processes.filter(|process| process.cmdline().is_ok_and(|words| is_ours(&words, data_dir)));
    ours.map(|process| Pid::from_raw(process.pid)).collect()
}

/// Whether this is the command line of a master or agent of the data directory.
fn is_ours(arguments: &[String], data_dir: &Path) -> bool {
    let mut words = arguments.iter().skip(1);
    let is_role = words.next().is_some_and(|role| role == "server" || role == "agent");
    is_role && words.any(|word| Path::new(word).starts_with(data_dir))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_masters_and_agents_of_the_directory_are_ours() {
        let dir = Path::new("/data");
        let is_ours = |line: &str, dir| is_ours(&line.split('\0').map(String::from).collect::<Vec<_>>(), dir);
        assert!(is_ours("/bin/barque\0server\0--config\0/data/masters/master-1.toml\0", dir));
        assert!(is_ours("barque\0agent\0--config\0/data/agents/agent-1.toml\0--stop-with-stdin\0", dir));
        assert!(!is_ours("barque\0agent\0--config\0/data2/agents/agent-1.toml\0", dir));
        assert!(!is_ours("barque\0dev\0--data-dir\0/data\0", dir));
        assert!(!is_ours("barque\0oci-shim\0--task-dir\0/data/agents/agent-1/oci/tasks/t\0", dir));
        assert!(!is_ours("vim\0/data/masters/master-1.toml\0", dir));
        assert!(!is_ours("", dir));
    }
}
