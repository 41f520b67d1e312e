//! Reads secrets from the terminal or from files.

use nix::sys::termios::{LocalFlags, SetArg, tcgetattr, tcsetattr};
use std::io::{self, BufRead, IsTerminal, Write};

/// Reads one line from standard input. On a terminal, prompts for it and disables echo.
///
/// # Errors
///
/// Returns an error if the input is empty or cannot be read.
pub fn read(prompt: &str) -> io::Result<String> {
    let input = io::stdin();
    let saved_termios = if input.is_terminal() {
        eprint!("{prompt}: ");
        io::stderr().flush()?;
        let saved_termios = tcgetattr(&input)?;
        let mut silent = saved_termios.clone();
        silent.local_flags.remove(LocalFlags::ECHO);
        tcsetattr(&input, SetArg::TCSAFLUSH, &silent)?;
        Some(saved_termios)
    } else {
        None
    };
    let mut line = String::new();
    let read = input.lock().read_line(&mut line);
    if let Some(saved_termios) = saved_termios {
        tcsetattr(&input, SetArg::TCSANOW, &saved_termios)?;
        eprintln!();
    }
    read?;
    let secret = line.trim_end_matches(['\r', '\n']);
    if secret.is_empty() {
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "no secret was entered"));
    }
    Ok(secret.to_owned())
}

/// Reads a new secret like [`read`]. On a terminal, prompts twice to catch typing mistakes.
///
/// # Errors
///
/// Returns an error if the input is empty or the two entries differ.
pub(crate) fn read_new(prompt: &str) -> io::Result<String> {
    let secret = read(prompt)?;
    if io::stdin().is_terminal() && read("Repeat to confirm")? != secret {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "the entries do not match: nothing was changed",
        ));
    }
    Ok(secret)
}

/// Reads a secret from a file, without the trailing whitespace that editors add.
///
/// # Errors
///
/// Returns an error if the file cannot be read or is empty.
pub fn read_file(path: &std::path::Path) -> io::Result<Vec<u8>> {
    let text = std::fs::read(path)?;
    let secret = text.trim_ascii_end();
    if secret.is_empty() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the file is empty"));
    }
    Ok(secret.to_vec())
}
