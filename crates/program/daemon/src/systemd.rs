//! Readiness and watchdog notifications to systemd. Without `NOTIFY_SOCKET`, nothing is sent.
//!
//! Both describe this process only, never the installation. A process that waits for a passphrase, for its
//! peers or for a quorum is ready and alive: restarting it would not help, and boot must not wait for other
//! hosts. `/readyz` reports whether it can serve.

use sd_notify::NotifyState;
use std::convert::Infallible;
use std::process::Command;
use std::time::Duration;
use tokio::sync::Mutex;

/// Variables that systemd sets for the main process of a unit.
const VARIABLES: [&str; 3] = ["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"];

/// Keep-alive messages per watchdog timeout. A stall is tolerated for the timeout less one interval.
const KEEP_ALIVES_PER_TIMEOUT: u32 = 6;

/// The time that an agent has to stop its tasks. Containers that depend on each other stop in sequence, each within
/// up to two minutes.
const HOST_SHUTDOWN_TIMEOUT_US: u32 = 10 * 60 * 1_000_000;

/// Held while a liveness probe runs, so that a probe that hangs blocks the keep-alive messages.
static PROBE_IN_PROGRESS: Mutex<()> = Mutex::const_new(());

/// Reports that local startup has finished. `status` appears in `systemctl status`; later calls replace it.
pub(crate) fn ready(status: &str) {
    notify(&[NotifyState::Ready, NotifyState::Status(status)]);
}

/// Returns whether this process is a service of a host that is rebooting or powering off.
pub(crate) async fn is_host_stopping() -> bool {
    if std::env::var_os("NOTIFY_SOCKET").is_none() {
        return false;
    }

    let mut command = Command::new("systemctl");
    detach(command.arg("is-system-running"));

    let output = tokio::process::Command::from(command).output().await;
    output.is_ok_and(|output| output.stdout.trim_ascii() == b"stopping")
}

/// Asks systemd for more time than the unit's `TimeoutStopSec`.
pub(crate) fn extend_stop_timeout() {
    notify(&[
        NotifyState::ExtendTimeoutUsec(HOST_SHUTDOWN_TIMEOUT_US),
        NotifyState::Status("stopping the tasks"),
    ]);
}

/// Keeps a child process from notifying systemd in the name of this unit. A process that replaces itself with
/// `exec` keeps the variables, because it remains the main process.
pub(crate) fn detach(command: &mut Command) {
    for name in VARIABLES {
        command.env_remove(name);
    }
}

/// Runs `role`, and sends keep-alive messages as long as the task that polls it, the runtime's worker threads
/// and the probe of [`monitor`] make progress.
pub(crate) async fn with_watchdog<T>(role: impl Future<Output = T>) -> T {
    let Some(interval) = keep_alive_interval() else { return role.await };
    tokio::select! {
        result = role => result,
        never = keep_alive(interval, || notify(&[NotifyState::Watchdog])) => match never {},
    }
}

/// Calls `probe` periodically. No keep-alive message is sent while a call is pending, so it must not wait for
/// another host.
pub(crate) async fn monitor(probe: impl AsyncFn()) -> Infallible {
    let Some(interval) = keep_alive_interval() else { return std::future::pending().await };
    run_probe(interval, probe).await
}

fn keep_alive_interval() -> Option<Duration> {
    sd_notify::watchdog_enabled()
        .filter(|timeout| !timeout.is_zero())
        .map(|timeout| timeout / KEEP_ALIVES_PER_TIMEOUT)
}

async fn keep_alive(interval: Duration, send: impl Fn()) -> Infallible {
    loop {
        // The task completes only if a worker thread is able to run it.
        if tokio::spawn(async { drop(PROBE_IN_PROGRESS.lock().await) }).await.is_ok() {
            send();
        }
        tokio::time::sleep(interval).await;
    }
}

async fn run_probe(interval: Duration, probe: impl AsyncFn()) -> Infallible {
    loop {
        let in_progress = PROBE_IN_PROGRESS.lock().await;
        probe().await;
        drop(in_progress);
        tokio::time::sleep(interval).await;
    }
}

fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "failed to notify systemd");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[tokio::test(start_paused = true)]
    async fn hung_probe_stops_keep_alive_messages() {
        let interval = Duration::from_secs(10);
        let sent = Cell::new(0);
        let is_hung = Cell::new(false);
        let sent_during = async |intervals: u32| {
            sent.set(0);
            // The clock is paused, so this takes no real time.
            let _ = tokio::time::timeout(interval * intervals, std::future::pending::<()>()).await;
            sent.get()
        };
        let probe = async || {
            while is_hung.get() {
                // polls: the end of the simulated hang
                tokio::time::sleep(interval).await;
            }
        };
        let scenario = async {
            assert!(sent_during(6).await >= 5);
            is_hung.set(true);
            sent_during(2).await;
            assert_eq!(sent_during(6).await, 0);
            is_hung.set(false);
            assert!(sent_during(6).await >= 4);
        };
        tokio::select! {
            () = scenario => {}
            never = keep_alive(interval, || sent.set(sent.get() + 1)) => match never {},
            never = run_probe(interval, probe) => match never {},
        }
    }
}
