//! Gives a rootless agent its user's subordinate IDs, as `subuid(5)` lists them.
//!
//! The agent becomes root of a user namespace in which the IDs from 1 are the subordinate ones. It can then unpack, copy
//! and delete the files of all users of a container. The namespaces of the shims are nested in it, and a restarted agent
//! joins it again, because it would have no privileges over them from another one.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use nix::sched::{CloneFlags, setns, unshare};
use nix::unistd::{User, getegid, geteuid};

use crate::orphans;

/// The reason that a user's subordinate IDs are unusable.
#[derive(Debug, thiserror::Error)]
pub enum SubordinateIdError {
    /// The user has no range in the file.
    #[error(
        "{file} has no range for {user}: as root, run `usermod --add-subuids 100000-165535 --add-subgids \
         100000-165535 {user}`, with numbers that no other user has"
    )]
    NoRange { file: &'static str, user: String },
    /// The setuid helpers are not installed.
    #[error("newuidmap is not installed: install the package uidmap")]
    NoHelper,
    /// The helpers have refused.
    #[error("failed to map the subordinate IDs: {0}")]
    Map(String),
    /// A system call failed.
    #[error("failed to enter a user namespace: {0}")]
    Enter(#[from] io::Error),
}

/// Restarts this process, with the same PID and arguments, in a user namespace with its user's subordinate IDs. `root` is
/// the runtime's directory.
///
/// Returns at once if the process is root, or if [`probe`](crate::probe()) finds no such IDs. The process must have a
/// single thread.
///
/// # Errors
///
/// Returns an error if the namespace fails although the probe has succeeded. The process must then exit.
pub fn acquire_subordinate_ids(root: &Path) -> Result<(), SubordinateIdError> {
    if geteuid().is_root() || crate::probe::try_subordinate_ids().is_err() {
        return Ok(());
    }

    let own = fs::metadata("/proc/self/ns/user")?.ino();
    match orphans::shims(root).find_map(|shim| parent_namespace(shim).ok()) {
        // The tasks were started without the IDs, and a new namespace would lose control of them.
        Some(parent) if parent.metadata()?.ino() == own => return Ok(()),
        Some(parent) => setns(parent, CloneFlags::CLONE_NEWUSER).map_err(io::Error::from)?,
        None => enter()?,
    }

    let Err(error) = restart();
    Err(error.into())
}

/// `/proc` attributes a process to the user namespace in which it last called `execve`.
fn restart() -> io::Result<Infallible> {
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_default();
    Err(Command::new(std::env::current_exe()?).arg0(name).args(arguments).exec())
}

#[expect(unsafe_code, reason = "no dependency wraps NS_GET_PARENT")]
fn parent_namespace(pid: u32) -> io::Result<File> {
    nix::ioctl_none!(get_parent, 0xb7, 2);

    let namespace = File::open(format!("/proc/{pid}/ns/user"))?;
    // SAFETY: the request takes no argument, and returns a new descriptor that nothing else owns.
    Ok(unsafe { OwnedFd::from_raw_fd(get_parent(namespace.as_raw_fd())?) }.into())
}

/// Moves this process to a new user namespace with the subordinate IDs.
pub(crate) fn enter() -> Result<(), SubordinateIdError> {
    let users = ranges("/etc/subuid")?;
    let groups = ranges("/etc/subgid")?;
    crate::process::find_program("newuidmap").ok_or(SubordinateIdError::NoHelper)?;

    let user = geteuid();
    let group = getegid();
    unshare_with(&format!("newuidmap $PPID 0 {user} 1{users} && newgidmap $PPID 0 {group} 1{groups}"))
}

/// Moves this process to a new user namespace that has the same IDs as the current one.
pub(crate) fn nest() -> Result<(), SubordinateIdError> {
    let command = |file| {
        let rows = barque_host::privileges::id_map(file).into_iter();
        let rows: Vec<String> = rows.map(|[first, _, count]| format!("{first} {first} {count}")).collect();
        format!("echo '{}' > /proc/$PPID/{file}", rows.join("\n"))
    };
    unshare_with(&format!("{} && {}", command("uid_map"), command("gid_map")))
}

/// Creates a user namespace, and lets a shell that stays outside write its maps. Only such a process may map several IDs.
fn unshare_with(script: &str) -> Result<(), SubordinateIdError> {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &format!("read -r _; {script}")]).env("PATH", crate::process::SYSTEM_PATH);
    let shell = shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;

    let unshared = unshare(CloneFlags::CLONE_NEWUSER);
    // Closing its input starts the script.
    let output = shell.wait_with_output()?;
    unshared.map_err(io::Error::from)?;

    let cause = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    if output.status.success() { Ok(()) } else { Err(SubordinateIdError::Map(cause)) }
}

/// Returns the arguments of `newuidmap` that map the user's ranges to the IDs from 1.
fn ranges(file: &'static str) -> Result<String, SubordinateIdError> {
    let id = geteuid().to_string();
    let user = User::from_uid(geteuid()).ok().flatten().map_or_else(|| id.clone(), |user| user.name);

    let arguments = parse_ranges(&fs::read_to_string(file).unwrap_or_default(), &[&user, &id]);
    if arguments.is_empty() { Err(SubordinateIdError::NoRange { file, user }) } else { Ok(arguments) }
}

fn parse_ranges(text: &str, owners: &[&str]) -> String {
    let parse = |line: &str| {
        let (owner, range) = line.trim().split_once(':')?;
        let (first, count) = range.split_once(':')?;
        let range: (u32, u32) = (first.parse().ok()?, count.parse().ok()?);
        (owners.contains(&owner) && range.1 > 0).then_some(range)
    };

    let mut next = 1;
    let mut arguments = Vec::new();
    for (first, count) in text.lines().filter_map(parse).collect::<std::collections::BTreeSet<_>>() {
        arguments.push(format!(" {next} {first} {count}"));
        next += u64::from(count);
    }
    arguments.concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_each_range_of_the_user_once() {
        let text =
            "ann:100000:65536\nbob:165536:65536\n1000:300000:10\n1000:100000:65536\nann:x:1\nann:7:0\n";
        assert_eq!(parse_ranges(text, &["ann", "1000"]), " 1 100000 65536 65537 300000 10");
        assert_eq!(parse_ranges(text, &["eve", "1002"]), "");
    }
}
