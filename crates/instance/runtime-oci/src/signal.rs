//! Signal numbers, and the signal names that images use.

use std::io;
use std::str::FromStr;

use rustix::process::{Pid, Signal};

/// Real-time signals as glibc numbers them. It reserves the first two for itself.
const REAL_TIME: std::ops::RangeInclusive<i32> = 34..=64;

/// Returns whether `number` is a valid signal.
pub(crate) fn is_valid(number: i32) -> bool {
    Signal::from_named_raw(number).is_some() || REAL_TIME.contains(&number)
}

/// Sends a signal to a process that has not been reaped.
///
/// # Errors
///
/// Returns `InvalidInput` for an invalid signal, or the kernel's error.
#[expect(unsafe_code, reason = "real-time signals have no safe constructor")]
pub(crate) fn send(pid: Pid, number: i32) -> io::Result<()> {
    let signal = match Signal::from_named_raw(number) {
        Some(signal) => signal,
        // SAFETY: the C library leaves these signals to applications.
        None if REAL_TIME.contains(&number) => unsafe { Signal::from_raw_unchecked(number) },
        None => {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, format!("invalid signal {number}")));
        }
    };
    Ok(rustix::process::kill_process(pid, signal)?)
}

/// Parses an image's stop signal, such as `SIGQUIT`, `QUIT`, `3` or `SIGRTMIN+3`.
pub(crate) fn parse(text: &str) -> Option<i32> {
    let text = text.trim().to_ascii_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    let offset = |rest: &str, sign: char| -> Option<i32> {
        if rest.is_empty() { Some(0) } else { rest.strip_prefix(sign)?.parse().ok() }
    };
    let number = if let Some(rest) = name.strip_prefix("RTMIN") {
        REAL_TIME.start() + offset(rest, '+')?
    } else if let Some(rest) = name.strip_prefix("RTMAX") {
        REAL_TIME.end() - offset(rest, '-')?
    } else if let Ok(number) = name.parse() {
        number
    } else {
        nix::sys::signal::Signal::from_str(&format!("SIG{name}")).ok()? as i32
    };
    is_valid(number).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn parses_signal_names_and_numbers() {
        for (text, number) in [
            ("SIGTERM", Some(15)),
            ("quit", Some(3)),
            ("9", Some(9)),
            ("SIGRTMIN+3", Some(37)),
            ("RTMAX-1", Some(63)),
            ("SIGRTMIN+99", None),
            ("", None),
            ("0", None),
            ("SIGNOTHING", None),
        ] {
            assert_eq!(parse(text), number, "{text}");
        }
    }
}
