//! Puts the local terminal in raw mode during an exec session and restores it afterwards.

use nix::sys::termios::{SetArg, Termios, cfmakeraw, tcgetattr, tcsetattr};
use std::io::{IsTerminal, stdin, stdout};

/// A guard that keeps the terminal in raw mode and restores it on drop.
pub(crate) struct RawTerminal {
    original: Termios,
}

impl RawTerminal {
    /// Returns whether standard input and output are both terminals.
    pub(crate) fn is_available() -> bool {
        stdin().is_terminal() && stdout().is_terminal()
    }

    /// Switches the terminal to raw mode.
    pub(crate) fn enter() -> std::io::Result<Self> {
        let original = tcgetattr(stdin())?;
        let mut raw = original.clone();
        cfmakeraw(&mut raw);
        tcsetattr(stdin(), SetArg::TCSANOW, &raw)?;
        Ok(Self { original })
    }
}

impl Drop for RawTerminal {
    fn drop(&mut self) {
        // Restoring fails only if the terminal is gone.
        let _ = tcsetattr(stdin(), SetArg::TCSANOW, &self.original);
    }
}

/// Returns the terminal's columns and rows, or 80 by 24 if the size is unknown.
pub(crate) fn size() -> (u32, u32) {
    match rustix::termios::tcgetwinsize(stdout()) {
        Ok(size) if size.ws_col > 0 && size.ws_row > 0 => (size.ws_col.into(), size.ws_row.into()),
        _ => (80, 24),
    }
}
