//! Processes that go on for ever: shown, so that people see what waits for what, and killed.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

/// Kills a process and all that it began, and answers with a line for each: its id, how it waits, and its command.
#[must_use]
pub(crate) fn kill(root: u32) -> Vec<String> {
    let family = family(root, &parents());
    let lines = family.iter().map(|pid| described(*pid)).collect();
    // One by one: some may have ended meanwhile, and the others are to end nevertheless.
    for pid in family {
        let _ = Command::new("kill").args(["-KILL", &pid.to_string()]).output();
    }
    lines
}

/// The parent of each process.
fn parents() -> BTreeMap<u32, u32> {
    let Ok(entries) = fs::read_dir("/proc") else { return BTreeMap::new() };
    let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    pids.filter_map(|pid| Some((pid, stat(pid)?.1))).collect()
}

/// The state and the parent of a process. Its name comes first, in parentheses, and may have spaces.
fn stat(pid: u32) -> Option<(String, u32)> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.to_owned(), fields.next()?.parse().ok()?))
}

/// A process and its descendants, parents before their children.
fn family(root: u32, parents: &BTreeMap<u32, u32>) -> Vec<u32> {
    let mut family = vec![root];
    let mut next = 0;
    while let Some(parent) = family.get(next).copied() {
        family.extend(parents.iter().filter(|(_, of)| **of == parent).map(|(pid, _)| *pid));
        next += 1;
    }
    family
}

fn described(pid: u32) -> String {
    let read = |file: &str| fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let (state, parent) = stat(pid).unwrap_or_default();
    format!("{pid} of {parent} {state} {}: {}", read("wchan"), read("cmdline").replace('\0', " ").trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_family_is_all_that_a_process_began() {
        let parents = BTreeMap::from([(2, 1), (3, 1), (4, 3), (5, 2), (6, 5)]);
        assert_eq!(family(2, &parents), [2, 5, 6]);
        assert_eq!(family(6, &parents), [6]);
    }
}
