//! The on-disk corpus: one input per line in `corpus/TARGET.txt`, and larger inputs as files in
//! `corpus/TARGET/`.

use crate::Target;
use anyhow::anyhow;
use sha2::{Digest, Sha256};
use std::fmt::Write as _;
use std::fs;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Time after which an input counts as a hang, even in a debug build on a busy host.
const INPUT_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum size of an input that is stored as a line.
const LINE_BYTES_MAX: usize = 2048;

/// Returns all inputs of a target with their origin, in a stable order.
///
/// # Errors
///
/// Returns an error if the corpus cannot be read or has a malformed line.
pub fn read(target: &Target) -> io::Result<Vec<(String, Vec<u8>)>> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target.name);
    let mut inputs = Vec::new();
    if let Some(lines) = if_exists(fs::read_to_string(directory.with_extension("txt")))? {
        for (number, line) in (1..).zip(lines.lines()) {
            let location = format!("{}.txt:{number:03}", target.name);
            let input = decode_line(line)
                .ok_or_else(|| io::Error::other(format!("{location} has an invalid escape sequence")))?;
            inputs.push((location, input));
        }
    }
    for entry in if_exists(fs::read_dir(directory))?.into_iter().flatten() {
        let entry = entry?;
        inputs.push((entry.file_name().to_string_lossy().into_owned(), fs::read(entry.path())?));
    }
    inputs.sort();
    Ok(inputs)
}

fn if_exists<T>(read: io::Result<T>) -> io::Result<Option<T>> {
    match read {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// Writes a target's corpus into a directory, one file per input, as libFuzzer expects.
///
/// # Errors
///
/// Returns an error if the corpus cannot be read or the files cannot be written.
pub fn unpack(target: &Target, into: &Path) -> io::Result<()> {
    fs::create_dir_all(into)?;
    read(target)?.into_iter().try_for_each(|(location, input)| fs::write(into.join(location), input))
}

/// Encodes bytes as one line, escaping with `\n`, `\\` and `\xNN`.
fn encode_line(input: &[u8]) -> String {
    let mut line = String::new();
    for byte in input {
        match byte {
            b'\n' => line.push_str("\\n"),
            b'\\' => line.push_str("\\\\"),
            b' '..=b'~' => line.push(char::from(*byte)),
            // Writing to a `String` cannot fail.
            _ => drop(write!(line, "\\x{byte:02x}")),
        }
    }
    line
}

/// Decodes a line. Returns `None` if it has an invalid escape sequence.
fn decode_line(line: &str) -> Option<Vec<u8>> {
    let mut parts = line.split('\\');
    let mut input = parts.next()?.as_bytes().to_vec();
    while let Some(part) = parts.next() {
        let (byte, rest) = match part.as_bytes() {
            // An escaped backslash: the next part is literal.
            [] => (b'\\', parts.next()?),
            [b'n', ..] => (b'\n', &part[1..]),
            // JSON's own escape is kept, so that hand-written lines can nest documents.
            [b'"', ..] => (b'\\', part),
            [b'x', ..] => (u8::from_str_radix(part.get(1..3)?, 16).ok()?, &part[3..]),
            _ => return None,
        };
        input.push(byte);
        input.extend_from_slice(rest.as_bytes());
    }
    Some(input)
}

/// Runs a target on one input. A failing input is saved in `target/fuzz`.
///
/// # Errors
///
/// Returns the failure and the path of the saved input if the target panics or is too slow.
pub fn try_input(target: &Target, input: &[u8]) -> anyhow::Result<()> {
    let started = Instant::now();
    let failure = match catch_unwind(AssertUnwindSafe(|| (target.run)(input))) {
        Err(panic) => Some(panic_message(panic.as_ref())),
        Ok(()) if started.elapsed() > INPUT_TIMEOUT => Some(format!("took {:?}", started.elapsed())),
        Ok(()) => None,
    };
    let Some(failure) = failure else { return Ok(()) };
    let name = target.name;
    let saved =
        save_input(name, input).map_or_else(|error| error.to_string(), |path| path.display().to_string());
    let location = if input.len() > LINE_BYTES_MAX {
        format!("the directory crates/dev/fuzz/corpus/{name}")
    } else {
        format!("crates/dev/fuzz/corpus/{name}.txt as this line:\n{}", encode_line(input))
    };
    Err(anyhow!(
        "{name}: {failure}\nThe input was saved as {saved}. Fix the defect, then add the input to {location}"
    ))
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic".to_owned())
}

fn save_input(name: &str, input: &[u8]) -> io::Result<PathBuf> {
    let directory = artifact_dir().join(name);
    fs::create_dir_all(&directory)?;
    let path = directory.join(hex::encode(&Sha256::digest(input)[..8]));
    fs::write(&path, input)?;
    Ok(path)
}

/// Returns the directory for fuzzing artifacts, which are not committed.
#[must_use]
pub fn artifact_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../target/fuzz")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_encoding_round_trips() {
        let all: Vec<u8> = (0..=255).chain(*b"\\\\x\\n\\\\\\").collect();
        assert_eq!(decode_line(&encode_line(&all)), Some(all));
        assert_eq!(encode_line(b"RunTask\n{\"a\": \"\\\xff\"}"), r#"RunTask\n{"a": "\\\xff"}"#);
        for line in [r"\", r"\q", r"\x", r"\x0", r"\xzz", "\\xä"] {
            assert_eq!(decode_line(line), None, "{line}");
        }
    }
}
