//! Host fault injection for masters: disk errors, stalls, full disks, power loss and clock jumps.
//!
//! [`Faults`] intercepts the libc calls of a process. A [`Disk`] is a real file system backed by a file. A
//! [`Machine`] combines both with a master that the test starts and kills.

mod disk;
mod machine;
mod preload;

pub use disk::{Disk, cut_power, flip_bit};
pub use machine::{Machine, kill_and_wait, lose_power};
pub use preload::Faults;

use crate::command_timeout::CommandTimeout;
use std::process::Command;

/// Compiles a program or library from a single C source.
fn compile(source: &str, arguments: &[&str]) -> Vec<u8> {
    let dir = tempfile::tempdir().expect("a temporary directory should be created");
    std::fs::write(dir.path().join("source.c"), source).expect("the file should be writable");
    let mut command = Command::new("cc");
    command.args(["-O1", "-Wall", "-o", "made", "source.c"]).args(arguments).current_dir(dir.path());
    let output = command.output_with_timeout().expect("cc should be installed, because Rust links with it");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    std::fs::read(dir.path().join("made")).expect("the compiler output should exist")
}
