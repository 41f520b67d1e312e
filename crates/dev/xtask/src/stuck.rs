//! Kills the process tree of a stuck step and describes each process to help diagnose the hang.

use std::collections::BTreeMap;
use std::fs;

use rustix::process::{Pid, Signal, kill_process};

/// Kills a process and its descendants. Returns one line per process with its PID, parent, state, wait
/// channel and command.
#[must_use]
pub(crate) fn kill(root: u32) -> Vec<String> {
    let family = process_tree(root, &parents());
    let lines = family.iter().map(|pid| describe(*pid)).collect();
    // Kill each process separately so that one that has already exited does not affect the others.
    for pid in family.into_iter().filter_map(|pid| Pid::from_raw(pid.cast_signed())) {
        let _ = kill_process(pid, Signal::KILL);
    }
    lines
}

/// Returns the parent PID of every process.
fn parents() -> BTreeMap<u32, u32> {
    let Ok(entries) = fs::read_dir("/proc") else { return BTreeMap::new() };
    let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    pids.filter_map(|pid| Some((pid, stat(pid)?.1))).collect()
}

/// Returns the state and parent PID of a process. They follow the parenthesized process name, which may
/// contain spaces.
fn stat(pid: u32) -> Option<(String, u32)> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.to_owned(), fields.next()?.parse().ok()?))
}

/// Returns a process and its descendants, parents before children.
fn process_tree(root: u32, parents: &BTreeMap<u32, u32>) -> Vec<u32> {
    let mut family = vec![root];
    let mut next = 0;
    while let Some(parent) = family.get(next).copied() {
        family.extend(parents.iter().filter(|(_, ppid)| **ppid == parent).map(|(pid, _)| *pid));
        next += 1;
    }
    family
}

fn describe(pid: u32) -> String {
    let read = |file: &str| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let (state, parent) = stat(pid).unwrap_or_default();
    format!(
        "{pid} (parent {parent}) {state} {}: {}",
        read("wchan"),
        read("cmdline").replace('\0', " ").trim()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_tree_includes_all_descendants() {
        let parents = BTreeMap::from([(2, 1), (3, 1), (4, 3), (5, 2), (6, 5)]);
        assert_eq!(process_tree(2, &parents), [2, 5, 6]);
        assert_eq!(process_tree(6, &parents), [6]);
    }
}
