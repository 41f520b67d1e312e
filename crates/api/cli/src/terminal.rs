//! The terminal of the person: raw while a command in a container has it, as it was afterwards.

use nix::sys::termios::{SetArg, Termios, cfmakeraw, tcgetattr, tcsetattr};
use std::io::{IsTerminal, stdin, stdout};

/// The terminal in raw mode. Dropping it puts it back.
pub(crate) struct RawTerminal {
    before: Termios,
}

impl RawTerminal {
    /// Whether standard input and output are a terminal.
    pub(crate) fn is_there() -> bool {
        stdin().is_terminal() && stdout().is_terminal()
    }

    /// Makes it raw.
    pub(crate) fn enter() -> std::io::Result<Self> {
        let before = tcgetattr(stdin())?;
        let mut raw = before.clone();
        cfmakeraw(&mut raw);
        tcsetattr(stdin(), SetArg::TCSANOW, &raw)?;
        Ok(Self { before })
    }
}

impl Drop for RawTerminal {
    fn drop(&mut self) {
        // Nothing can be done about a terminal that has gone.
        let _ = tcsetattr(stdin(), SetArg::TCSANOW, &self.before);
    }
}

/// Its size in characters: columns and rows. 80 by 24 where it has none.
pub(crate) fn size() -> (u32, u32) {
    match rustix::termios::tcgetwinsize(stdout()) {
        Ok(size) if size.ws_col > 0 && size.ws_row > 0 => (size.ws_col.into(), size.ws_row.into()),
        _ => (80, 24),
    }
}
