//! The pure crates stay pure.

use super::size::test_lines;
use super::source_file::SourceFile;
use crate::Finding;
use crate::layers::{PURE_LAYER_MAX, layer_of};

/// The folder of the crate and the path inside its `src`.
fn source_of(path: &str) -> Option<(&str, &str)> {
    let (folder, inner) = path.strip_prefix("crates/")?.split_once("/src/")?;
    Some((folder.rsplit('/').next()?, inner))
}

fn is_pure(folder: &str) -> bool {
    layer_of(&format!("barque-{folder}")).is_some_and(|layer| layer <= PURE_LAYER_MAX)
}

/// The root of a pure crate says `#![no_std]`, which makes a clock, a socket or a `HashMap` a compile error.
#[must_use]
pub fn check_no_std(file: &SourceFile) -> Vec<Finding> {
    let is_pure_root =
        source_of(&file.path).is_some_and(|(folder, inner)| inner == "lib.rs" && is_pure(folder));
    if !is_pure_root || file.text.lines().any(|line| line.trim() == "#![no_std]") {
        return Vec::new();
    }
    vec![Finding::new(&file.path, 1, "is pure and lacks `#![no_std]`: add it, and use `core` and `alloc`")]
}

/// No pure crate brings `std` back, but for its tests.
#[must_use]
pub fn check_extern_std(file: &SourceFile) -> Vec<Finding> {
    if !source_of(&file.path).is_some_and(|(folder, _)| is_pure(folder)) {
        return Vec::new();
    }
    let marks = test_lines(file);
    let mut previous = "";
    let mut findings = Vec::new();
    for ((number, line), is_test) in file.lines().zip(marks) {
        let is_for_tests = is_test || previous.trim() == "#[cfg(test)]";
        if line.trim_start().starts_with("extern crate std") && !is_for_tests {
            let message = "brings `std` into a pure crate: use `core` and `alloc`, and take what is left as an argument";
            findings.push(Finding::new(&file.path, number, message));
        }
        previous = line;
    }
    findings
}
