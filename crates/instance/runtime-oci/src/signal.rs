//! Signals by number and by the names that images use.

use std::io;
use std::str::FromStr;

use rustix::process::{Pid, Signal};

/// Real-time signals as the C library of Linux numbers them: it keeps the first two for itself.
const REAL_TIME: std::ops::RangeInclusive<i32> = 34..=64;

/// Whether there is a signal of this number to send.
pub(crate) fn exists(number: i32) -> bool {
    Signal::from_named_raw(number).is_some() || REAL_TIME.contains(&number)
}

/// Sends a signal to a process that has not been reaped.
///
/// # Errors
/// Of the kernel; `InvalidInput` if there is no such signal.
#[expect(unsafe_code, reason = "real-time signals have no safe constructor")]
pub(crate) fn send(pid: Pid, number: i32) -> io::Result<()> {
    let signal = match Signal::from_named_raw(number) {
        Some(signal) => signal,
        // SAFETY: these are the signals that the C library leaves to programs.
        None if REAL_TIME.contains(&number) => unsafe { Signal::from_raw_unchecked(number) },
        None => {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, format!("there is no signal {number}")));
        }
    };
    Ok(rustix::process::kill_process(pid, signal)?)
}

/// Reads `SIGQUIT`, `QUIT`, `3` or `SIGRTMIN+3`, as images name the signal that should end them.
pub(crate) fn parse(text: &str) -> Option<i32> {
    let text = text.trim().to_ascii_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    let from = |rest: &str, sign: char| -> Option<i32> {
        if rest.is_empty() { Some(0) } else { rest.strip_prefix(sign)?.parse().ok() }
    };
    let number = if let Some(rest) = name.strip_prefix("RTMIN") {
        REAL_TIME.start() + from(rest, '+')?
    } else if let Some(rest) = name.strip_prefix("RTMAX") {
        REAL_TIME.end() - from(rest, '-')?
    } else if let Ok(number) = name.parse() {
        number
    } else {
        nix::sys::signal::Signal::from_str(&format!("SIG{name}")).ok()? as i32
    };
    exists(number).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn signals_have_names_and_numbers() {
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
