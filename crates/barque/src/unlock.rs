//! `barque unlock`: hands a passphrase to a master that waits for it, over a socket in the master's data directory.
//!
//! One line of JSON goes there, one line of text comes back: empty if the master goes on, else why it does not.

use crate::error::Error;
use crate::secret;
use crate::server::{OfMaster, encryption};
use clap::Args;
use serde::{Deserialize, Serialize};
use std::io::{self, BufRead, BufReader, Write};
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

/// In the data directory.
const SOCKET: &str = "unlock.sock";
/// Nobody types more.
const LINE_BYTES_MAX: u64 = 64 << 10;
/// Who connects and says nothing keeps others waiting for so long.
const LINE_TIME_MAX: Duration = Duration::from_secs(5);

/// Options of `barque unlock`.
#[derive(Debug, Args)]
pub(crate) struct UnlockOptions {
    #[command(flatten)]
    of: OfMaster,
    /// Give the master another passphrase for the next time
    #[arg(long)]
    change: bool,
}

/// What a master is told.
#[derive(Serialize, Deserialize)]
pub(crate) struct Unlocking {
    /// The passphrase.
    pub(crate) passphrase: String,
    /// The one that counts from the next start on, if it is another.
    pub(crate) next: Option<String>,
}

/// Asks for the passphrase and hands it over.
pub(crate) fn run(options: &UnlockOptions) -> Result<(), Error> {
    let config = options.of.read()?;
    let socket = config.data_dir.join(SOCKET);
    let waits = |error| format!("{} waits for no passphrase ({}: {error})", config.name, socket.display());
    // Nobody types for nothing. But the master listens to one at a time and not for long: it is called again when all is typed.
    drop(UnixStream::connect(&socket).map_err(waits)?);
    let is_first = encryption::takes_any_passphrase(&config.encryption, &config.data_dir)?;
    let passphrase =
        if is_first { secret::choose("Passphrase, the first one") } else { secret::read("Passphrase") }?;
    let next = options.change.then(|| secret::choose("New passphrase")).transpose()?;
    let mut master = UnixStream::connect(&socket).map_err(waits)?;
    writeln!(master, "{}", serde_json::to_string(&Unlocking { passphrase, next })?)?;
    let mut refusal = String::new();
    if BufReader::new(master).read_line(&mut refusal)? == 0 {
        return Err(format!("{} did not answer: its log says why", config.name).into());
    }
    match refusal.trim() {
        "" => Ok(()),
        refusal => Err(refusal.into()),
    }
}

/// Listens for passphrases in a data directory until `open` accepts one.
///
/// # Errors
/// If there can be no socket.
pub(crate) async fn listen<T>(
    data_dir: &Path,
    open: impl AsyncFn(Unlocking) -> Result<T, UnlockError>,
) -> io::Result<T> {
    let socket = data_dir.join(SOCKET);
    // Of a master that was killed while it waited.
    let _ = std::fs::remove_file(&socket);
    let listener = UnixListener::bind(&socket)?;
    std::fs::set_permissions(&socket, std::fs::Permissions::from_mode(0o600))?;
    loop {
        let (mut caller, _) = listener.accept().await?;
        let mut line = String::new();
        let (reader, mut writer) = caller.split();
        let mut reader = tokio::io::BufReader::new(reader.take(LINE_BYTES_MAX));
        let read = tokio::time::timeout(LINE_TIME_MAX, reader.read_line(&mut line)).await;
        let opened = match (read, serde_json::from_str(&line)) {
            (Ok(Ok(_)), Ok(unlocking)) => open(unlocking).await,
            _ => Err(UnlockError::InvalidRequest),
        };
        let answer = opened.as_ref().err().map(ToString::to_string).unwrap_or_default();
        // Who has gone does not need an answer.
        let _ = writer.write_all(format!("{answer}\n").as_bytes()).await;
        if let Ok(opened) = opened {
            let _ = std::fs::remove_file(&socket);
            return Ok(opened);
        }
    }
}
