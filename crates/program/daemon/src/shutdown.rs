//! Shutdown triggers: `SIGTERM`, `SIGINT` and the exit of the parent process.

use std::io::Read;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Returns a token that the first `SIGTERM` or `SIGINT` cancels. A second signal exits the process
/// immediately.
///
/// # Errors
///
/// Returns an error if the signal handlers cannot be installed.
pub fn on_signals() -> std::io::Result<CancellationToken> {
    let token = CancellationToken::new();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let stop = token.clone();
    // Detached, because it must still receive the second signal during shutdown.
    tokio::spawn(async move {
        for _ in 0..2 {
            tokio::select! { _ = terminate.recv() => {}, _ = interrupt.recv() => {} }
            if stop.is_cancelled() {
                std::process::exit(130);
            }
            stop.cancel();
        }
    });
    Ok(token)
}

/// Cancels `token` when standard input closes. The supervisor holds the other end, which the kernel closes
/// however the supervisor exits.
pub(crate) fn on_stdin_close(token: CancellationToken) {
    std::thread::spawn(move || {
        let mut input = std::io::stdin();
        let mut buffer = [0_u8; 64];
        while matches!(input.read(&mut buffer), Ok(read) if read > 0) {}
        token.cancel();
    });
}
