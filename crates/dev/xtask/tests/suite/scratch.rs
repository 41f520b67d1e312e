//! Builds in a scratch workspace leave the checkout's sources and artifacts unchanged.

use std::fs;
use std::path::Path;
use std::process::Command;

use xtask::scratch::{self, Scratch};

fn stdout(command: &mut Command) -> String {
    let output = command.output().expect("command should start");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn cargo_run(root: &Path) -> String {
    let mut cargo = Command::new(env!("CARGO"));
    // The same setting as in the scratch build: a different one would separate the artifacts by itself.
    stdout(cargo.args(["run", "--quiet"]).current_dir(root).env("CARGO_INCREMENTAL", "0"))
}

#[test]
fn scratch_build_preserves_checkout_artifacts() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    let main_source = |word: &str| format!("fn main() {{ print!(\"{word}\"); }}");
    let manifest = "[workspace]\n[package]\nname = \"sample\"\nedition = \"2024\"\n";
    fs::create_dir(root.join("src")).unwrap();
    fs::write(root.join("Cargo.toml"), manifest).unwrap();
    fs::write(root.join("src/main.rs"), main_source("original")).unwrap();
    assert_eq!(cargo_run(root), "original");

    let scratch = Scratch::open(root, "copy").unwrap();
    let mut tree = scratch::read_checkout(root).unwrap();
    for word in ["first", "second"] {
        tree.insert("src/main.rs".into(), main_source(word).into_bytes());
        scratch.sync(&tree).unwrap();
        let binaries = scratch.build(&["sample"], false).unwrap();
        assert_eq!(stdout(&mut Command::new(binaries.join("sample"))), word);
    }
    assert_eq!(cargo_run(root), "original");

    tree.insert("src/main.rs".into(), b"not Rust".to_vec());
    scratch.sync(&tree).unwrap();
    assert!(scratch.build(&["sample"], false).is_err());
}
