//! Collects diagnostics for this process: its log and the output of `barque doctor`.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;

/// Maximum log size in a report. Longer logs are truncated to their tail.
const LOG_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// Number of lines requested from the journal. An agent log line is 100 to 200 bytes.
const JOURNAL_LINES: &str = "40000";
/// Timeout for external commands.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the tail of the agent's log, including earlier runs, from its log file or the journal.
pub(super) async fn log() -> Vec<u8> {
    let output = std::fs::read_link("/proc/self/fd/2").unwrap_or_default();
    if output.is_file() {
        return tail(&output).unwrap_or_else(|error| format!("{}: {error}\n", output.display()).into_bytes());
    }
    let cgroups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    match unit(&cgroups).filter(|_| std::env::var_os("JOURNAL_STREAM").is_some()) {
        Some(unit) => {
            let mut command = Command::new("journalctl");
            command.args([
                "--no-pager",
                "--output",
                "short-iso-precise",
                "--lines",
                JOURNAL_LINES,
                "--unit",
                unit,
            ]);
            capture_output(command).await
        }
        None => {
            format!("the agent log is not available: it is written to {}\n", output.display()).into_bytes()
        }
    }
}

/// Returns the output of `barque doctor` on this host.
pub(super) async fn doctor(config: Option<&Path>) -> Vec<u8> {
    let mut command = Command::new("/proc/self/exe");
    command.arg("doctor");
    if let Some(config) = config {
        command.arg("--config").arg(config);
    }
    capture_output(command).await
}

async fn capture_output(mut command: Command) -> Vec<u8> {
    let run = tokio::time::timeout(COMMAND_TIMEOUT, command.kill_on_drop(true).output()).await;
    match run {
        Ok(Ok(output)) => [output.stdout, output.stderr].concat(),
        Ok(Err(error)) => format!("{command:?}: {error}\n").into_bytes(),
        Err(_) => format!("{command:?} timed out after {} s\n", COMMAND_TIMEOUT.as_secs()).into_bytes(),
    }
}

/// Returns the end of a log file.
pub fn tail(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let size = file.metadata()?.len();
    file.seek(SeekFrom::Start(size.saturating_sub(LOG_BYTES_MAX)))?;
    let mut text = Vec::new();
    file.take(LOG_BYTES_MAX).read_to_end(&mut text)?;
    Ok(text)
}

/// Extracts the systemd unit name from the contents of `/proc/self/cgroup`.
fn unit(cgroups: &str) -> Option<&str> {
    let mut parts = cgroups.lines().flat_map(|line| line.split('/'));
    parts.find(|part| part.ends_with(".service"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_unit_from_cgroup() {
        assert_eq!(unit("0::/system.slice/barque-agent.service\n"), Some("barque-agent.service"));
        assert_eq!(unit("4:cpu:/\n0::/user.slice\n"), None);
    }

    #[test]
    fn truncates_long_log_to_tail() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let size = usize::try_from(LOG_BYTES_MAX).unwrap();
        std::fs::write(&path, [&vec![b'a'; size][..], b"the end"].concat()).unwrap();
        let text = tail(&path).unwrap();
        assert!(text.len() == size && text.ends_with(b"the end"));
    }
}
