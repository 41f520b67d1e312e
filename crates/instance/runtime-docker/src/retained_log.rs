//! Retained logs of removed containers: one file per container, written once.
//!
//! A record consists of the position (8 bytes of Unix nanoseconds and an 8-byte counter), the source (1
//! byte), the length (4 bytes) and the bytes of the line. Numbers are big-endian. A file is renamed into
//! place when complete, so readers never see a partial file.

use std::io;
use std::path::{Path, PathBuf};

use barque_runtime::{ContainerId, LogLine, LogPosition, LogSource, TaskKey};
use bollard::errors::Error;
use futures::{Stream, StreamExt};
use tokio::fs;
use tokio::io::{AsyncWriteExt, BufWriter};

const HEADER_BYTES: usize = 8 + 8 + 1 + 4;
const STDERR: u8 = 2;
const STDOUT: u8 = 1;
/// Flag in the source byte that marks a partial line.
const PARTIAL: u8 = 4;

/// Writes the log of `id`.
pub(super) async fn write(
    directory: &Path,
    id: &ContainerId,
    lines: impl Stream<Item = Result<LogLine, Error>>,
) -> io::Result<()> {
    let path = path(directory, id);
    fs::create_dir_all(task_path(directory, &id.task)).await?;
    let temp_path = path.with_extension("tmp");
    let mut file = BufWriter::new(fs::File::create(&temp_path).await?);
    let mut lines = std::pin::pin!(lines);
    while let Some(line) = lines.next().await {
        let line = line.map_err(io::Error::other)?;
        file.write_all(&encode(&line)).await?;
    }
    file.flush().await?;
    fs::rename(temp_path, path).await
}

/// Reads the log of `id`. Docker logs are limited to 30 MiB by default, so the log fits in memory.
pub(super) async fn read(directory: &Path, id: &ContainerId) -> io::Result<Vec<LogLine>> {
    Ok(decode(&fs::read(path(directory, id)).await?))
}

/// Removes the logs of a task.
pub(super) async fn remove(directory: &Path, task: &TaskKey) -> io::Result<()> {
    match fs::remove_dir_all(task_path(directory, task)).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn task_path(directory: &Path, task: &TaskKey) -> PathBuf {
    directory.join(&task.0)
}

fn path(directory: &Path, id: &ContainerId) -> PathBuf {
    task_path(directory, &id.task).join(format!("{}.log", id.name))
}

fn encode(line: &LogLine) -> Vec<u8> {
    let source = if line.source == LogSource::Stderr { STDERR } else { STDOUT };
    let length = u32::try_from(line.bytes.len()).unwrap_or(u32::MAX);
    let mut record = Vec::with_capacity(HEADER_BYTES + line.bytes.len());
    record.extend(line.position.0.to_be_bytes());
    record.extend(line.position.1.to_be_bytes());
    record.push(source + if line.is_partial { PARTIAL } else { 0 });
    record.extend(length.to_be_bytes());
    record.extend(&line.bytes[..length as usize]);
    record
}

fn decode(mut bytes: &[u8]) -> Vec<LogLine> {
    let mut lines = Vec::new();
    while let Some((time, rest)) = bytes.split_first_chunk::<8>()
        && let Some((count, rest)) = rest.split_first_chunk::<8>()
        && let Some((source, rest)) = rest.split_first()
        && let Some((length, rest)) = rest.split_first_chunk::<4>()
        && let Some((text, rest)) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)
    {
        let position = LogPosition(u64::from_be_bytes(*time), u64::from_be_bytes(*count));
        lines.push(LogLine {
            at_ms: position.0 / 1_000_000,
            source: if source & STDERR == STDERR { LogSource::Stderr } else { LogSource::Stdout },
            bytes: text.to_vec(),
            is_partial: source & PARTIAL == PARTIAL,
            position,
        });
        bytes = rest;
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_round_trip() {
        let line = |at_ms, source, text: &[u8], is_partial| {
            let position = LogPosition(at_ms * 1_000_000 + 5, at_ms);
            LogLine { at_ms, source, bytes: text.to_vec(), is_partial, position }
        };
        let lines =
            [line(1, LogSource::Stdout, b"\0\n\xff", true), line(1 << 41, LogSource::Stderr, b"", false)];
        let bytes: Vec<u8> = lines.iter().flat_map(encode).collect();
        assert_eq!(decode(&bytes), lines);
        assert_eq!(decode(&bytes[..bytes.len() - 1]), lines[..1], "a truncated record is ignored");
    }
}
