//! Where the output of a machine goes: to the terminal behind its name, into the answer, or into a file.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// A line that does not end is printed in pieces of this length.
const LINE_BYTES_MAX: usize = 64 * 1024;
/// Of more than this, the answer has the beginning.
const KEPT_BYTES_MAX: usize = 1024 * 1024;

/// The output of one machine. Of the pairs the first is standard output.
#[derive(Debug)]
pub(super) enum Sink {
    /// Lines as they come, each with its machine before it.
    Lines { prefix: String, rests: [Vec<u8>; 2] },
    /// For the end.
    Kept([Vec<u8>; 2]),
    /// An archive.
    File { file: File, path: PathBuf },
}

impl Sink {
    pub(super) fn lines(prefix: String) -> Self {
        Self::Lines { prefix, rests: <[Vec<u8>; 2]>::default() }
    }

    pub(super) fn kept() -> Self {
        Self::Kept(<[Vec<u8>; 2]>::default())
    }

    /// An archive in `dir` that is called after the machine.
    pub(super) fn file(dir: &Path, name: &str, id: &str) -> io::Result<Self> {
        // The name is the machine's own word.
        let plain =
            |letter: char| if letter.is_ascii_alphanumeric() || ".-".contains(letter) { letter } else { '_' };
        let name: String = name.chars().map(plain).collect();
        let path = dir.join(format!("{name}-{}.tar.gz", crate::output::short(id)));
        let file = File::create(&path).map_err(|error| {
            io::Error::new(error.kind(), format!("failed to create {}: {error}", path.display()))
        })?;
        Ok(Self::File { file, path })
    }

    pub(super) fn take(&mut self, data: &[u8], is_error: bool) -> io::Result<()> {
        match self {
            Self::File { file, .. } => file.write_all(data),
            Self::Kept(kept) => {
                let kept = &mut kept[usize::from(is_error)];
                kept.extend(&data[..data.len().min(KEPT_BYTES_MAX - kept.len())]);
                Ok(())
            }
            Self::Lines { prefix, rests } => {
                let rest = &mut rests[usize::from(is_error)];
                rest.extend(data);
                while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
                    say(prefix, &rest[..end], is_error)?;
                    rest.drain(..=end);
                }
                if rest.len() > LINE_BYTES_MAX {
                    say(prefix, rest, is_error)?;
                    rest.clear();
                }
                Ok(())
            }
        }
    }

    /// What was kept. A last line without an end is printed, and so is where an archive is; one that has nothing in it goes.
    pub(super) fn finish(self) -> (String, String) {
        match self {
            Self::Kept([output, errors]) => (text(&output), text(&errors)),
            Self::Lines { prefix, rests } => {
                for (rest, is_error) in rests.iter().zip([false, true]).filter(|(rest, _)| !rest.is_empty()) {
                    // A reader that has gone needs no last line.
                    let _ = say(&prefix, rest, is_error);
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

fn say(prefix: &str, line: &[u8], is_error: bool) -> io::Result<()> {
    let line = [prefix.as_bytes(), line, b"\n"].concat();
    if is_error { io::stderr().write_all(&line) } else { io::stdout().write_all(&line) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_so_much_is_kept() {
        let mut sink = Sink::kept();
        sink.take(b"words", true).unwrap();
        for _ in 0..3 {
            sink.take(&vec![b'x'; KEPT_BYTES_MAX - 1], false).unwrap();
        }
        let (output, errors) = sink.finish();
        assert_eq!((output.len(), errors.as_str()), (KEPT_BYTES_MAX, "words"));
    }

    #[test]
    fn a_machine_cannot_choose_where_its_archive_goes() {
        let dir = std::env::temp_dir().join(format!("barque-sink-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        Sink::file(&dir, "../../etc/x y", "0123456789").unwrap();
        assert!(dir.join(".._.._etc_x_y-01234567.tar.gz").exists());
        std::fs::remove_dir_all(dir).unwrap();
    }
}
