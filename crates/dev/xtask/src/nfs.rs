//! Tests EFS file systems on an NFS export, with two hosts and the kernel's server in the guest of [`cgroup_v2`].

use crate::cgroup_v2;
use anyhow::ensure;
use std::path::Path;
use std::process::Command;

/// Builds `barque`, unless `BARQUE_TEST_BINARY` names one, and runs the test.
///
/// # Errors
///
/// Fails if a prerequisite is missing or the test fails.
pub fn run(root: &Path) -> anyhow::Result<()> {
    ensure!(Path::new("/usr/sbin/rpc.mountd").exists(), "the Debian package nfs-kernel-server is required");
    let python = std::env::var("BARQUE_TEST_PYTHON").unwrap_or_else(|_| "python3".to_owned());

    let binary = match std::env::var("BARQUE_TEST_BINARY") {
        Ok(path) => path,
        Err(_) => {
            let built =
                Command::new("cargo").args(["build", "--package", "barque"]).current_dir(root).status()?;
            ensure!(built.success(), "failed to build barque");

            let target =
                cargo_metadata::MetadataCommand::new().current_dir(root).no_deps().exec()?.target_directory;
            target.join("debug/barque").into_string()
        }
    };

    let scripts = root.join("chaos-tests/python").display().to_string();
    let arguments = [binary, python, scripts].map(|text| format!("'{}'", text.replace('\'', r"'\''")));
    let script = format!("set -- {}\n{}", arguments.join(" "), include_str!("nfs/test.sh"));

    let console = cgroup_v2::run_in_guest(root, &script)?;
    ensure!(console.iter().any(|line| line == "guest: nfs passed"), "the test failed; see the console above");
    Ok(())
}
