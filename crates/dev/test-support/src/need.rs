//! Checks what a test needs beyond Rust and a C toolchain.
//!
//! The standard test harness cannot ignore a test that has started. A test with a prerequisite therefore leaves
//! the default tier with an attribute such as `#[ignore = "ci: needs Docker"]`, and calls [`require`]. A custom
//! harness calls [`check`] instead, and reports the test as ignored.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use rustix::thread::{CapabilitySet, capability_is_in_bounding_set};

/// The UID and GID of the conventional unprivileged account.
pub const UNPRIVILEGED_ID: u32 = 65_534;

/// A prerequisite of a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// Root, with the permission to create namespaces and mounts.
    Root,
    /// User namespaces for unprivileged users.
    UserNamespaces,
    /// What the `oci` runtime needs for the current user: [`Need::Root`] or [`Need::UserNamespaces`].
    Oci,
    /// `CAP_SYS_RESOURCE` in the bounding set. Without it, Docker Engine 20.10 starts no privileged container.
    ResourceCapability,
    /// The `docker` command and a running daemon.
    Docker,
    /// Docker Compose 2 or later, as `docker-compose`.
    Compose,
    /// boto3 and the AWS CLI in [`python`].
    AwsClients,
    /// The comma-separated modules in [`python`].
    Python(&'static str),
    /// Chromium, its driver and Selenium.
    Browser,
    /// Terraform and its AWS provider in [`terraform_dir`].
    Terraform,
    /// Programs, each on the `PATH` or at an absolute path.
    Programs(&'static [&'static str]),
}

/// A prerequisite that this host lacks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("needs {0}")]
pub struct Missing(String);

/// Fails the calling test unless the host meets every need.
///
/// # Panics
///
/// Panics if a need is not met. Also panics in the default tier, which must pass on a host that meets none.
#[track_caller]
pub fn require(needs: &[Need]) {
    let runs_ignored_tests =
        std::env::args_os().any(|argument| argument == "--ignored" || argument == "--include-ignored");
    assert!(
        runs_ignored_tests,
        "a test of the default tier cannot require {needs:?}: mark it with #[ignore = \"ci: needs ...\"]"
    );

    if let Err(missing) = check(needs) {
        panic!("this test {missing}; `bash .ci/run COMMAND` installs all prerequisites and runs COMMAND");
    }
}

/// Checks that the host meets every need.
///
/// # Errors
///
/// Returns the first need that is not met.
pub fn check(needs: &[Need]) -> Result<(), Missing> {
    needs.iter().try_for_each(|need| need.check())
}

/// Returns `BARQUE_TEST_PYTHON`, or `python3`.
#[must_use]
pub fn python() -> String {
    std::env::var("BARQUE_TEST_PYTHON").unwrap_or_else(|_| "python3".to_owned())
}

/// Returns `BARQUE_TEST_TERRAFORM`, a directory with `bin/terraform` and the AWS provider in `plugins/`.
#[must_use]
pub fn terraform_dir() -> PathBuf {
    std::env::var_os("BARQUE_TEST_TERRAFORM").unwrap_or_default().into()
}

impl Need {
    fn check(self) -> Result<(), Missing> {
        let is_root = rustix::process::geteuid().is_root();

        match self {
            Self::Root => {
                // Root in an unprivileged container cannot create namespaces.
                let can_unshare = succeeds(Command::new("unshare").args(["--mount", "--net", "true"]));
                ensure(is_root && can_unshare, "root")
            }
            Self::UserNamespaces => {
                let mut command = Command::new("unshare");
                command.args(["--user", "--map-root-user", "--mount", "--net", "true"]).current_dir("/");
                if is_root {
                    command.uid(UNPRIVILEGED_ID).gid(UNPRIVILEGED_ID);
                }
                ensure(succeeds(&mut command), "unprivileged user namespaces")
            }
            Self::Oci if is_root => Self::Root.check(),
            Self::Oci => Self::UserNamespaces.check(),
            Self::ResourceCapability => ensure(
                capability_is_in_bounding_set(CapabilitySet::SYS_RESOURCE) == Ok(true),
                "CAP_SYS_RESOURCE",
            ),
            Self::Docker => ensure(succeeds(Command::new("docker").arg("version")), "a Docker daemon"),
            Self::Compose => {
                let version = Command::new("docker-compose").args(["version", "--short"]).output();
                let is_current =
                    version.is_ok_and(|output| output.status.success() && !output.stdout.starts_with(b"1."));
                ensure(is_current, "docker-compose 2 or later")
            }
            Self::AwsClients => Self::Python("boto3, awscli").check(),
            Self::Python(modules) => {
                let can_import = succeeds(Command::new(python()).args(["-c", &format!("import {modules}")]));
                ensure(can_import, &format!("Python with {modules} (BARQUE_TEST_PYTHON)"))
            }
            Self::Browser => {
                check(&[Self::Programs(&["chromium", "chromedriver"]), Self::Python("boto3, selenium")])
            }
            Self::Terraform => {
                ensure(terraform_dir().join("bin/terraform").exists(), "Terraform (BARQUE_TEST_TERRAFORM)")
            }
            Self::Programs(names) => names.iter().try_for_each(|name| ensure(is_installed(name), name)),
        }
    }
}

fn ensure(is_met: bool, description: &str) -> Result<(), Missing> {
    if is_met { Ok(()) } else { Err(Missing(description.to_owned())) }
}

fn succeeds(command: &mut Command) -> bool {
    command.stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok_and(|status| status.success())
}

fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_names_the_first_missing_program() {
        assert_eq!(check(&[Need::Programs(&["sh", "/bin/sh"])]), Ok(()));

        let missing = check(&[Need::Programs(&["sh", "no-such-program", "nor-this"])]).unwrap_err();
        assert_eq!(missing.to_string(), "needs no-such-program");
    }

    #[test]
    #[ignore = "ci: calls `require`, which the default tier may not"]
    #[should_panic(expected = "this test needs no-such-program")]
    fn missing_prerequisite_fails_the_test() {
        require(&[Need::Programs(&["no-such-program"])]);
    }
}
