//! Checks that the pure crates do not use `std`.

use super::size::test_lines;
use super::source_file::SourceFile;
use crate::Finding;
use crate::layers::{PURE_LAYER_MAX, layer_of};

/// Splits a source path into the crate's directory name and the path below its `src`.
fn split_source_path(path: &str) -> Option<(&str, &str)> {
    let (crate_dir, inner) = path.strip_prefix("crates/")?.split_once("/src/")?;
    Some((crate_dir.rsplit('/').next()?, inner))
}

fn is_pure(crate_dir: &str) -> bool {
    layer_of(&format!("barque-{crate_dir}")).is_some_and(|layer| layer <= PURE_LAYER_MAX)
}

/// Checks that the root of a pure crate declares `#![no_std]`, which makes using a clock, a socket or a
/// `HashMap` a compile error.
#[must_use]
pub fn check_no_std(file: &SourceFile) -> Vec<Finding> {
    let is_pure_root = split_source_path(&file.path)
        .is_some_and(|(crate_dir, inner)| inner == "lib.rs" && is_pure(crate_dir));
    if !is_pure_root || file.text.lines().any(|line| line.trim() == "#![no_std]") {
        return Vec::new();
    }
    vec![Finding::new(&file.path, 1, "pure crate lacks `#![no_std]`: add it, and use `core` and `alloc`")]
}

/// Reports `extern crate std` in a pure crate, except in tests.
#[must_use]
pub fn check_extern_std(file: &SourceFile) -> Vec<Finding> {
    if !split_source_path(&file.path).is_some_and(|(crate_dir, _)| is_pure(crate_dir)) {
        return Vec::new();
    }
    let marks = test_lines(file);
    let mut previous = "";
    let mut findings = Vec::new();
    for ((number, line), is_test) in file.lines().zip(marks) {
        let is_for_tests = is_test || previous.trim() == "#[cfg(test)]";
        if line.trim_start().starts_with("extern crate std") && !is_for_tests {
            let message =
                "pure crate imports `std`: use `core` and `alloc`, and pass anything else in as an argument";
            findings.push(Finding::new(&file.path, number, message));
        }
        previous = line;
    }
    findings
}
