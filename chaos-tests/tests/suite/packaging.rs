//! Tests the artifacts of `cargo xtask package` with lintian, dpkg, systemd, Docker Compose and tinyproxy. Only
//! `cargo xtask verify --full` runs them.

mod compose;
mod proxy;
mod units;

use chaos_tests::binary;
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::machines::{Machine, Network};
use chaos_tests::need::{Need, require};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
fn run(command: &mut Command) -> String {
    let output = command.output_with_timeout().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{command:?}\n{stdout}{}", String::from_utf8_lossy(&output.stderr));
    stdout
}

/// Packages the binary under test into `dir`, and returns the artifact's path.
fn package(artifact: &str, dir: &Path) -> PathBuf {
    chaos_tests::machines::package(artifact, binary::path(), dir)
}

/// Boots a machine and installs the package in the network's shared directory.
fn boot(network: &Network, name: &str, address: &str) -> Machine {
    let machine = network.boot(name, address);
    machine.run("dpkg --install /mnt/shared/barque_*.deb");
    machine
}

#[test]
#[ignore = "full/machines: slow"]
fn deb_is_clean_under_lintian() {
    require(&[Need::Programs(&["lintian", "dpkg-shlibdeps"])]);

    let dir = tempfile::tempdir().unwrap();
    let deb = package("deb", dir.path());
    run(Command::new("lintian").args(["--allow-root", "--fail-on", "error,warning"]).arg(&deb));
    let listing = run(Command::new("dpkg-deb").arg("--contents").arg(&deb));
    for path in [
        "lib/systemd/system/barque-agent.service",
        "lib/systemd/system/barque-server.service",
        "usr/share/man/man1/barque-service-create.1.gz",
        "usr/share/zsh/vendor-completions/_barque",
    ] {
        assert!(listing.contains(path), "{path} is missing from\n{listing}");
    }
}

#[test]
#[ignore = "full/machines: slow"]
fn tarball_has_binary_and_completes_all_commands() {
    let dir = tempfile::tempdir().unwrap();
    let tarball = package("tarball", dir.path());
    let mut tar = Command::new("tar");
    run(tar.args(["--extract", "--strip-components", "1", "--file"]).arg(tarball).current_dir(dir.path()));
    let script = "bin/barque --version
        . share/bash-completion/completions/barque
        for word in ini servi; do
            COMP_WORDS=(barque $word) COMP_CWORD=1; _barque barque $word barque; echo ${COMPREPLY[*]}
        done";
    let output = run(Command::new("bash").args(["-c", script]).current_dir(dir.path()));
    assert_eq!(output, format!("barque {}\ninit\nservice\n", env!("CARGO_PKG_VERSION")));
}
