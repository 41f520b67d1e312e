//! Checks test prerequisites. A missing one is reported and skips the test, or fails it if `BARQUE_REQUIRE`
//! names it. That variable is a comma-separated list of `root`, `userns`, `docker`, `python`, `programs`, `grpcurl`,
//! `machines`, `compose` and `terraform`.

use crate::options::{Runtime, UNPRIVILEGED_ID};
use crate::report;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Checks the `oci` runtime's prerequisite: root, or unprivileged user namespaces.
#[must_use]
pub fn oci() -> bool {
    if nix::unistd::geteuid().is_root() {
        return true;
    }
    let is_required =
        std::env::var("BARQUE_REQUIRE").is_ok_and(|names| names.split(',').any(|name| name == "root"));
    assert!(!is_required, "BARQUE_REQUIRE names root, but this user is not root");
    user_namespaces()
}

/// Checks that masters with a data directory below `dir` would accept new data. Otherwise every scenario would
/// wait for its timeout.
///
/// # Panics
///
/// Panics if the disk is nearly full.
pub(crate) fn free_space(dir: &Path) {
    let disk = rustix::fs::statvfs(dir).expect("the temporary directory should exist");
    let mib = |blocks: u64| blocks.saturating_mul(disk.f_frsize) >> 20;
    // The blob store has the largest reserve: 1.5 times the default `disk_free_percent_min`, and at most 6 GiB.
    let (free_mib, required_mib) = (mib(disk.f_bavail), (mib(disk.f_blocks) * 15 / 100).min(6 << 10));
    assert!(
        free_mib >= required_mib,
        "{} has {free_mib} MiB free, but masters reject new data below {required_mib} MiB: free space or set TMPDIR",
        dir.display()
    );
}

/// Checks that the test runs as root.
#[must_use]
pub fn root() -> bool {
    require("root", "this user is not root", || nix::unistd::geteuid().is_root())
}

/// Checks for unprivileged user namespaces, which the `oci` runtime uses when it is not root.
#[must_use]
pub fn user_namespaces() -> bool {
    require("userns", "unprivileged user namespaces are unavailable", || {
        let mut command = Command::new("unshare");
        if nix::unistd::geteuid().is_root() {
            command.uid(UNPRIVILEGED_ID).gid(UNPRIVILEGED_ID);
        }
        command.args(["--user", "--map-root-user", "--mount", "--net", "true"]).current_dir("/");
        command.stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok_and(|status| status.success())
    })
}

/// Checks for a running Docker daemon.
#[must_use]
pub fn docker() -> bool {
    require("docker", "no Docker daemon is reachable", || {
        let mut command = Command::new("docker");
        command.args(["version", "--format", "{{.Server.Version}}"]);
        command.stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok_and(|status| status.success())
    })
}

/// Checks that `BARQUE_TEST_PYTHON`, or `python3`, has boto3, the AWS CLI and gRPC.
#[must_use]
pub fn python() -> bool {
    let missing_reason =
        "no Python with boto3, awscli, grpcio-tools and grpcio-health-checking (set BARQUE_TEST_PYTHON)";
    require("python", missing_reason, || imports("boto3, awscli, grpc_tools, grpc_health"))
}

/// Checks for the moto server, which emulates CloudWatch Logs.
#[must_use]
pub fn cloud_watch() -> bool {
    python()
        && require("python", "moto.server is not installed in the test Python", || imports("moto.server"))
}

/// Checks for `awslambdaric`, AWS's runtime client for Lambda.
#[must_use]
pub fn runtime_client() -> bool {
    python()
        && require("python", "awslambdaric is not installed in the test Python", || imports("awslambdaric"))
}

/// Checks for OpenTelemetry's protobuf definitions, which decode exported traces.
#[must_use]
pub fn otlp() -> bool {
    require("python", "opentelemetry-proto is not installed in the test Python", || {
        imports("opentelemetry.proto")
    })
}

/// Checks for Chromium, its driver and Selenium, which only the full tier installs.
#[must_use]
pub fn browser() -> bool {
    python()
        && full_tier_programs(&["chromium", "chromedriver"])
        && require("full-tier-programs", "selenium is not installed in the test Python", || {
            imports("selenium")
        })
}

fn imports(modules: &str) -> bool {
    let mut command = Command::new(crate::python::program());
    command.args(["-c", &format!("import {modules}")]).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

/// Returns `BARQUE_TEST_TERRAFORM`, a directory with `bin/terraform` and the AWS provider in `plugins/`.
#[must_use]
pub fn terraform() -> Option<PathBuf> {
    let prefix = std::env::var_os("BARQUE_TEST_TERRAFORM").map(PathBuf::from);
    let is_installed = || prefix.as_ref().is_some_and(|prefix| prefix.join("bin/terraform").exists());
    let is_available = require("terraform", "no Terraform (set BARQUE_TEST_TERRAFORM)", is_installed);
    prefix.filter(|_| is_available)
}

/// Checks for `grpcurl`, which Debian does not package.
#[must_use]
pub fn grpcurl() -> bool {
    require("grpcurl", "grpcurl is not installed", || {
        Command::new("grpcurl").arg("-version").output().is_ok()
    })
}

/// Checks for Docker Compose as the standalone program `docker-compose`.
#[must_use]
pub fn compose() -> bool {
    require("compose", "docker-compose 2 or later is not installed", || {
        let output = Command::new("docker-compose").args(["version", "--short"]).output();
        output.is_ok_and(|output| output.status.success() && !output.stdout.starts_with(b"1."))
    })
}

/// Checks that the given programs are installed.
#[must_use]
pub fn programs(names: &[&str]) -> bool {
    require_programs("programs", names)
}

/// Checks for programs that only the full tier installs.
#[must_use]
pub fn full_tier_programs(names: &[&str]) -> bool {
    require_programs("full-tier-programs", names)
}

/// Checks for the archives of `cargo xtask kubernetes-images`, and for the programs that the tests of EKS run.
#[must_use]
pub fn kubernetes() -> bool {
    let reason = "no images of Kubernetes (set BARQUE_TEST_KUBERNETES_IMAGES)";
    require("full-tier-programs", reason, || std::env::var_os("BARQUE_TEST_KUBERNETES_IMAGES").is_some())
        && full_tier_programs(&["kubectl", "busybox", "openssl"])
}

fn require_programs(requirement: &str, names: &[&str]) -> bool {
    let is_installed = |name: &&str| {
        let mut command = Command::new(name);
        command.arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok()
    };
    require(requirement, &format!("at least one of {} is not installed", names.join(", ")), || {
        names.iter().all(is_installed)
    })
}

/// Returns the `oci` runtime if it is available, otherwise the simulated one.
#[must_use]
pub fn best_runtime() -> Runtime {
    if oci() {
        Runtime::Oci
    } else {
        report::print("containers are simulated in this test");
        Runtime::Sim
    }
}

pub(crate) fn require(name: &str, missing_reason: &str, is_available: impl FnOnce() -> bool) -> bool {
    if is_available() {
        return true;
    }
    let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
    assert!(
        !required.split(',').any(|entry| entry.trim() == name),
        "BARQUE_REQUIRE names {name}, but {missing_reason}"
    );
    let test = std::thread::current().name().unwrap_or_default().to_owned();
    report::print(&format!("skipped: {missing_reason} ({test})"));
    false
}
