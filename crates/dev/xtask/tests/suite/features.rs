//! Development builds share their compiled dependencies; release builds enable no test-only feature.

use std::collections::BTreeSet;
use std::process::Command;

/// The packages that cargo compiles for a selection, one `name version [features]` line per feature set.
fn feature_sets(selection: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--offline", "--color", "never", "--prefix", "none", "--format", "{p} [{f}]"])
        // Without a target, cargo merges the host and target copies of a package and omits the dependencies
        // of one.
        .args(["--target", "host-tuple"])
        .args(selection.split(' '))
        .current_dir(xtask::root())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let listing = String::from_utf8_lossy(&output.stdout);
    listing.lines().filter(|line| !line.is_empty()).map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn development_builds_share_their_dependencies() {
    let workspace = feature_sets("--workspace");
    let selections = [
        // `cargo run -- dev`
        "--edges no-dev",
        "--package xtask --edges no-dev",
        "--package barque-model",
        "--package barque-consensus",
        "--package barque-runtime-conformance",
        "--package barque-gateway",
        "--package chaos-tests",
    ];
    for selection in selections {
        let selected = feature_sets(selection);
        let missing: Vec<&String> = selected
            .difference(&workspace)
            // This small crate omits its masters on purpose, so that the tests of lower layers build without them.
            .filter(|line| !line.starts_with("barque-test-support "))
            .filter_map(|line| line.split_once(" [").map(|(package, _)| package))
            .flat_map(|package| workspace.iter().filter(move |line| line.starts_with(package)))
            .collect();
        assert!(
            missing.is_empty(),
            "`{selection}` compiles a second copy of some dependencies; \
             enable these features in crates/dev/workspace-hack/Cargo.toml: {missing:#?}"
        );
    }
}

#[test]
fn release_builds_enable_no_test_only_feature() {
    let is_test_only = |line: &String| line.contains("test-util") || line.contains("switches");
    assert!(feature_sets("--workspace").iter().any(is_test_only));
    let release = feature_sets("--package barque --edges no-dev");
    assert_eq!(release.iter().find(|line| is_test_only(line)), None);
}
