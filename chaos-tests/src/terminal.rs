//! Drives a program through a pseudo-terminal.

use crate::wait::{self, TIMEOUT};
use nix::pty::openpty;
use nix::sys::termios::{LocalFlags, tcgetattr};
use rustix::termios::{Winsize, tcsetwinsize};
use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::process::{Child, Command};
use std::sync::{Arc, Mutex, PoisonError};

/// A pseudo-terminal and the program attached to it.
#[derive(Debug)]
pub struct Terminal {
    /// The user's side of the terminal.
    pty_master: File,
    /// The program's side, kept for inspecting terminal modes.
    pty_slave: OwnedFd,
    output: Arc<Mutex<String>>,
    program: Child,
}

impl Terminal {
    /// Starts a program in a new session, on a terminal of the given size in characters.
    ///
    /// # Panics
    ///
    /// Panics if no pseudo-terminal can be opened or `setsid` is missing.
    #[must_use]
    pub fn start(command: &Command, columns: u16, rows: u16) -> Self {
        let pair = openpty(None, None).expect("a pseudo-terminal should open");
        let pty_master = File::from(pair.master);
        tcsetwinsize(&pty_master, winsize(columns, rows)).expect("the window size should be set");
        let mut session = Command::new("setsid");
        session.args(["--ctty", "--wait"]).arg(command.get_program()).args(command.get_args());
        session.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let side = || pair.slave.try_clone().expect("the descriptor should be cloned");
        session.stdin(side()).stdout(side()).stderr(side());
        let program = session.spawn().expect("setsid (util-linux) should be installed");
        let output: Arc<Mutex<String>> = Arc::default();
        let mut reader = pty_master.try_clone().expect("the descriptor should be cloned");
        let output_sink = Arc::clone(&output);
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = reader.read(&mut bytes) {
                let text = String::from_utf8_lossy(&bytes[..count]).into_owned();
                output_sink.lock().unwrap_or_else(PoisonError::into_inner).push_str(&text);
            }
        });
        Self { pty_master, pty_slave: pair.slave, output, program }
    }

    /// Sends keystrokes.
    ///
    /// # Panics
    ///
    /// Panics if the terminal is closed.
    pub fn press(&mut self, keys: &str) {
        self.pty_master.write_all(keys.as_bytes()).expect("the terminal should be open");
    }

    /// Resizes the terminal.
    ///
    /// # Panics
    ///
    /// Panics if the terminal is closed.
    pub fn resize(&self, columns: u16, rows: u16) {
        tcsetwinsize(&self.pty_master, winsize(columns, rows)).expect("the window size should be set");
    }

    /// Waits until the output contains `text`.
    pub async fn wait_for_output(&self, text: &str) {
        wait::until(&format!("the terminal shows {text:?}"), TIMEOUT, async || {
            let output = self.output.lock().unwrap_or_else(PoisonError::into_inner).clone();
            if output.contains(text) { Ok(()) } else { Err(output) }
        })
        .await;
    }

    /// Waits for the program to exit and returns its exit code.
    pub async fn wait_for_exit(&mut self) -> Option<i32> {
        wait::until("the program in the terminal exits", TIMEOUT, async || {
            let ended = self.program.try_wait().ok().flatten();
            ended.map(|status| status.code()).ok_or_else(|| "still running".to_owned())
        })
        .await
    }

    /// Returns whether the terminal is in canonical mode with echo enabled.
    ///
    /// # Panics
    ///
    /// Panics if the terminal is closed.
    #[must_use]
    pub fn is_cooked(&self) -> bool {
        let flags = tcgetattr(&self.pty_slave).expect("the descriptor should be a terminal").local_flags;
        flags.contains(LocalFlags::ECHO | LocalFlags::ICANON)
    }
}

fn winsize(columns: u16, rows: u16) -> Winsize {
    Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.program.kill();
        let _ = self.program.wait();
    }
}
