//! Destinations for a host's output: prefixed terminal lines, an in-memory buffer, or a file.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// An unterminated line is flushed once it exceeds this length.
const LINE_BYTES_MAX: usize = 64 * 1024;
/// Buffered output is truncated to this size.
const BUFFER_BYTES_MAX: usize = 1024 * 1024;

/// The output of one host. Each pair holds standard output and standard error, in that order.
#[derive(Debug)]
pub(super) enum Sink {
    /// Prints lines as they arrive, prefixed with the host name.
    Lines { prefix: String, partial_lines: [Vec<u8>; 2] },
    /// Buffers the output for the final JSON result.
    Buffer([Vec<u8>; 2]),
    /// Writes an archive to a file.
    File { file: File, path: PathBuf },
}

impl Sink {
    pub(super) fn lines(prefix: String) -> Self {
        Self::Lines { prefix, partial_lines: <[Vec<u8>; 2]>::default() }
    }

    pub(super) fn buffer() -> Self {
        Self::Buffer(<[Vec<u8>; 2]>::default())
    }

    /// Creates an archive file in `dir`, named after the host.
    pub(super) fn file(dir: &Path, name: &str, id: &str) -> io::Result<Self> {
        // The host chooses its own name, so the name is untrusted.
        let sanitize = |c: char| if c.is_ascii_alphanumeric() || ".-".contains(c) { c } else { '_' };
        let name: String = name.chars().map(sanitize).collect();
        let path = dir.join(format!("{name}-{}.tar.gz", crate::output::short(id)));
        let file = File::create(&path).map_err(|error| {
            io::Error::new(error.kind(), format!("failed to create {}: {error}", path.display()))
        })?;
        Ok(Self::File { file, path })
    }

    pub(super) fn write(&mut self, data: &[u8], is_stderr: bool) -> io::Result<()> {
        match self {
            Self::File { file, .. } => file.write_all(data),
            Self::Buffer(kept) => {
                let kept = &mut kept[usize::from(is_stderr)];
                kept.extend(&data[..data.len().min(BUFFER_BYTES_MAX - kept.len())]);
                Ok(())
            }
            Self::Lines { prefix, partial_lines } => {
                let partial = &mut partial_lines[usize::from(is_stderr)];
                partial.extend(data);
                while let Some(end) = partial.iter().position(|byte| *byte == b'\n') {
                    print_line(prefix, &partial[..end], is_stderr)?;
                    partial.drain(..=end);
                }
                if partial.len() > LINE_BYTES_MAX {
                    print_line(prefix, partial, is_stderr)?;
                    partial.clear();
                }
                Ok(())
            }
        }
    }

    /// Returns the buffered output. Also flushes unterminated lines, and prints an archive's path or deletes
    /// the archive if it is empty.
    pub(super) fn finish(self) -> (String, String) {
        match self {
            Self::Buffer([output, errors]) => (text(&output), text(&errors)),
            Self::Lines { prefix, partial_lines } => {
                for (partial, is_stderr) in
                    partial_lines.iter().zip([false, true]).filter(|(partial, _)| !partial.is_empty())
                {
                    // Ignore errors, because the reader may have closed the pipe.
                    let _ = print_line(&prefix, partial, is_stderr);
                }
                <(String, String)>::default()
            }
            Self::File { file, path } => {
                if file.metadata().is_ok_and(|file| file.len() == 0) {
                    let _ = std::fs::remove_file(path);
                } else {
                    eprintln!("{}", path.display());
                }
                <(String, String)>::default()
            }
        }
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn print_line(prefix: &str, line: &[u8], is_stderr: bool) -> io::Result<()> {
    let line = [prefix.as_bytes(), line, b"\n"].concat();
    if is_stderr { io::stderr().write_all(&line) } else { io::stdout().write_all(&line) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffer_is_truncated() {
        let mut sink = Sink::buffer();
        sink.write(b"words", true).unwrap();
        for _ in 0..3 {
            sink.write(&vec![b'x'; BUFFER_BYTES_MAX - 1], false).unwrap();
        }
        let (output, errors) = sink.finish();
        assert_eq!((output.len(), errors.as_str()), (BUFFER_BYTES_MAX, "words"));
    }

    #[test]
    fn sanitizes_host_name_in_archive_path() {
        let dir = std::env::temp_dir().join(format!("barque-sink-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        Sink::file(&dir, "../../etc/x y", "0123456789").unwrap();
        assert!(dir.join(".._.._etc_x_y-01234567.tar.gz").exists());
        std::fs::remove_dir_all(dir).unwrap();
    }
}
