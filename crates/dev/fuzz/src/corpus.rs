//! Inputs on the disk: a line each in `corpus/TARGET.txt`, or a file each in `corpus/TARGET/` where they are too large for a line.

use crate::Target;
use anyhow::anyhow;
use sha2::{Digest, Sha256};
use std::fmt::Write as _;
use std::fs;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Nothing takes so long, even built for tests and beside other work.
const TIME_MAX: Duration = Duration::from_secs(20);
/// What is shown as a line.
const LINE_BYTES_MAX: usize = 2048;

/// All inputs of a target with where each is from, in the same order always.
///
/// # Errors
/// If they cannot be read.
pub fn read(target: &Target) -> io::Result<Vec<(String, Vec<u8>)>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target.name);
    let mut inputs = Vec::new();
    if let Some(lines) = if_there(fs::read_to_string(folder.with_extension("txt")))? {
        for (number, line) in (1..).zip(lines.lines()) {
            let place = format!("{}.txt:{number:03}", target.name);
            let input = of_line(line).ok_or_else(|| io::Error::other(format!("{place} has no form")))?;
            inputs.push((place, input));
        }
    }
    for entry in if_there(fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        inputs.push((entry.file_name().to_string_lossy().into_owned(), fs::read(entry.path())?));
    }
    inputs.sort();
    Ok(inputs)
}

fn if_there<T>(read: io::Result<T>) -> io::Result<Option<T>> {
    match read {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// Writes them as files, as libFuzzer wants them.
///
/// # Errors
/// If that fails.
pub fn unpack(target: &Target, into: &Path) -> io::Result<()> {
    fs::create_dir_all(into)?;
    read(target)?.into_iter().try_for_each(|(place, input)| fs::write(into.join(place), input))
}

/// Bytes as a line of text: `\n`, `\\`, and `\x1f` for what is not ASCII.
fn line_of(input: &[u8]) -> String {
    let mut line = String::new();
    for byte in input {
        match byte {
            b'\n' => line.push_str("\\n"),
            b'\\' => line.push_str("\\\\"),
            b' '..=b'~' => line.push(char::from(*byte)),
            // Texts take whatever is written.
            _ => drop(write!(line, "\\x{byte:02x}")),
        }
    }
    line
}

/// The bytes of a line; `None` if a backslash in it means nothing.
fn of_line(line: &str) -> Option<Vec<u8>> {
    let mut parts = line.split('\\');
    let mut input = parts.next()?.as_bytes().to_vec();
    while let Some(part) = parts.next() {
        let (byte, rest) = match part.as_bytes() {
            // Two backslashes: what follows the second one stands for itself.
            [] => (b'\\', parts.next()?),
            [b'n', ..] => (b'\n', &part[1..]),
            [b'x', ..] => (u8::from_str_radix(part.get(1..3)?, 16).ok()?, &part[3..]),
            _ => return None,
        };
        input.push(byte);
        input.extend_from_slice(rest.as_bytes());
    }
    Some(input)
}

/// Gives a target an input. One that it does not bear is kept in `target/fuzz`.
///
/// # Errors
/// What happened, and where the input is.
pub fn try_input(target: &Target, input: &[u8]) -> anyhow::Result<()> {
    let begun = Instant::now();
    let fault = match catch_unwind(AssertUnwindSafe(|| (target.run)(input))) {
        Err(panic) => Some(text_of(panic.as_ref())),
        Ok(()) if begun.elapsed() > TIME_MAX => Some(format!("took {:?}", begun.elapsed())),
        Ok(()) => None,
    };
    let Some(fault) = fault else { return Ok(()) };
    let name = target.name;
    let kept = keep(name, input).map_or_else(|error| error.to_string(), |path| path.display().to_string());
    let place = if input.len() > LINE_BYTES_MAX {
        format!("the folder crates/dev/fuzz/corpus/{name}")
    } else {
        format!("crates/dev/fuzz/corpus/{name}.txt as this line:\n{}", line_of(input))
    };
    Err(anyhow!("{name}: {fault}\nThe input is {kept}. Repair what reads it, and put it into {place}"))
}

fn text_of(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic".to_owned())
}

fn keep(name: &str, input: &[u8]) -> io::Result<PathBuf> {
    let folder = found_folder().join(name);
    fs::create_dir_all(&folder)?;
    let path = folder.join(hex::encode(&Sha256::digest(input)[..8]));
    fs::write(&path, input)?;
    Ok(path)
}

/// Where things lie that nobody commits.
#[must_use]
pub fn found_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../target/fuzz")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_inputs() {
        let all: Vec<u8> = (0..=255).chain(*b"\\\\x\\n\\\\\\").collect();
        assert_eq!(of_line(&line_of(&all)), Some(all));
        assert_eq!(line_of(b"RunTask\n{\"a\": \"\\\xff\"}"), r#"RunTask\n{"a": "\\\xff"}"#);
        for line in [r"\", r"\q", r"\x", r"\x0", r"\xzz", "\\xä"] {
            assert_eq!(of_line(line), None, "{line}");
        }
    }
}
