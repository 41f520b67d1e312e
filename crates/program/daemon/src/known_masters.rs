//! The `masters` file in a data directory, which lists the current masters' gRPC addresses, one per line.
//!
//! A configuration names only the masters that existed when the host joined. With this file, certificate
//! renewal and the commands that run on the host also find the later ones.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the path of the file.
pub(crate) fn file(data_dir: &Path) -> PathBuf {
    data_dir.join("masters")
}

/// Returns the recorded addresses, followed by the `configured` ones that are not among them.
pub fn read(data_dir: &Path, configured: &[String]) -> Vec<String> {
    let text = fs::read_to_string(file(data_dir)).unwrap_or_default();
    let mut masters: Vec<String> = Vec::new();
    for address in text.lines().chain(configured.iter().map(String::as_str)) {
        if !masters.iter().any(|known| known == address) {
            masters.push(address.to_owned());
        }
    }
    masters
}

/// Records the addresses, unless there are none. A failure is only logged, because the host must keep
/// running on a full disk.
pub(crate) async fn write(data_dir: &Path, masters: &[String]) {
    let path = file(data_dir);
    let text = masters.iter().map(|address| format!("{address}\n")).collect::<String>();
    let written = tokio::task::spawn_blocking(move || {
        if text.is_empty() || fs::read_to_string(&path).is_ok_and(|current| current == text) {
            return Ok(());
        }
        barque_files::durable::write(&path, text.as_bytes())
    });
    if let Ok(Err(error)) = written.await {
        tracing::warn!(%error, path = %file(data_dir).display(), "failed to record the addresses of the masters");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn recorded_masters_precede_configured_ones() {
        let dir = tempfile::tempdir().unwrap();
        let configured = ["a:1".to_owned(), "b:1".to_owned()];
        assert_eq!(read(dir.path(), &configured), configured);
        write(dir.path(), &["c:1".to_owned(), "b:1".to_owned()]).await;
        write(dir.path(), &[]).await;
        assert_eq!(read(dir.path(), &configured), ["c:1", "b:1", "a:1"]);
    }
}
