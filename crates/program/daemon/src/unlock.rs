//! `barque unlock`: sends a passphrase to a waiting master over a socket in its data directory.
//!
//! The request is one line of JSON. The response is one line of text: empty on success, otherwise the error.

use crate::error::{Error, at};
use crate::secret;
use crate::server::{OfMaster, encryption};
use clap::Args;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixListener;

/// A master's data key could not be unlocked.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnlockError {
    #[error("the unlock request is malformed")]
    InvalidRequest,
    #[error("the data key has not been created yet")]
    NoKey,
    #[error("the passphrase or key is incorrect")]
    WrongSecret,
    #[error("another process has created the data key; restart this master")]
    CreatedConcurrently,
    #[error("failed to write the wrapped data key: {0}")]
    Write(#[from] io::Error),
}

/// Name of the socket in the data directory.
const SOCKET: &str = "unlock.sock";
/// Maximum request size.
const LINE_BYTES_MAX: u64 = 64 << 10;
/// Read timeout. Clients are served one at a time, so an idle client blocks others for this long.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Options of `barque unlock`.
#[derive(Debug, Args)]
pub struct UnlockOptions {
    #[command(flatten)]
    of: OfMaster,
    /// Also change the passphrase for future starts
    #[arg(long)]
    change: bool,
}

/// An unlock request.
#[derive(Serialize, Deserialize)]
pub(crate) struct UnlockRequest {
    /// The current passphrase.
    pub(crate) passphrase: String,
    /// New passphrase for future starts, if it is being changed.
    pub(crate) next: Option<String>,
}

/// Prompts for the passphrase and sends it to the master.
pub fn run(options: &UnlockOptions) -> Result<(), Error> {
    let config = options.of.read()?;
    let socket = config.data_dir.join(SOCKET);
    let not_waiting =
        |error| format!("{} is not waiting for a passphrase ({}: {error})", config.name, socket.display());
    // Check that the master is waiting before prompting. It times out idle connections, so reconnect after
    // the prompts.
    let connect = || with_socket_address(&config.data_dir, |address| UnixStream::connect(address));
    drop(connect().map_err(not_waiting)?);
    let is_first = encryption::needs_initial_passphrase(&config.encryption, &config.data_dir)?;
    let passphrase =
        if is_first { secret::read_new("Initial passphrase") } else { secret::read("Passphrase") }?;
    let next = options.change.then(|| secret::read_new("New passphrase")).transpose()?;
    let mut master = connect().map_err(not_waiting)?;
    writeln!(master, "{}", serde_json::to_string(&UnlockRequest { passphrase, next })?)?;
    let mut rejection = String::new();
    if BufReader::new(master).read_line(&mut rejection)? == 0 {
        return Err(format!("{} did not respond: see its log", config.name).into());
    }
    match rejection.trim() {
        "" => Ok(()),
        rejection => Err(rejection.into()),
    }
}

/// Calls `open` with an address of the socket that is short enough however long the path of `data_dir` is.
fn with_socket_address<T>(data_dir: &Path, open: impl FnOnce(&str) -> io::Result<T>) -> io::Result<T> {
    let dir = File::open(data_dir)?;
    open(&format!("/proc/self/fd/{}/{SOCKET}", dir.as_raw_fd()))
}

/// Listens for passphrases in `data_dir` until `open` accepts one.
///
/// # Errors
///
/// Returns an error if the socket cannot be created or accepting a connection fails.
pub(crate) async fn listen<T>(
    data_dir: &Path,
    open: impl AsyncFn(UnlockRequest) -> Result<T, UnlockError>,
) -> io::Result<T> {
    let socket = data_dir.join(SOCKET);
    // A master that was killed while waiting leaves a stale socket.
    let _ = std::fs::remove_file(&socket);
    let listener =
        with_socket_address(data_dir, |address| UnixListener::bind(address)).map_err(at(&socket))?;
    std::fs::set_permissions(&socket, std::fs::Permissions::from_mode(0o600)).map_err(at(&socket))?;
    loop {
        let (mut client, _) = listener.accept().await?;
        let mut line = String::new();
        let (reader, mut writer) = client.split();
        let mut reader = tokio::io::BufReader::new(reader.take(LINE_BYTES_MAX));
        let read = tokio::time::timeout(READ_TIMEOUT, reader.read_line(&mut line)).await;
        let opened = match (read, serde_json::from_str(&line)) {
            (Ok(Ok(_)), Ok(request)) => open(request).await,
            _ => Err(UnlockError::InvalidRequest),
        };
        let response = opened.as_ref().err().map(ToString::to_string).unwrap_or_default();
        // The client may have disconnected.
        let _ = writer.write_all(format!("{response}\n").as_bytes()).await;
        if let Ok(opened) = opened {
            let _ = std::fs::remove_file(&socket);
            return Ok(opened);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn receives_passphrase_below_long_data_directory() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().join("d".repeat(200));
        std::fs::create_dir(&data_dir).unwrap();
        let send = async {
            let mut master = with_socket_address(&data_dir, |address| UnixStream::connect(address)).unwrap();
            writeln!(master, r#"{{"passphrase":"open"}}"#).unwrap();
        };
        let receive = listen(&data_dir, async |request| Ok(request.passphrase));
        // The listener is bound when `receive` is first polled.
        let (received, ()) = tokio::join!(biased; receive, send);
        assert_eq!(received.unwrap(), "open");
    }
}
