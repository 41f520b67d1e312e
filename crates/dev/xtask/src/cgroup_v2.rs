//! Runs the limit, isolation and statistics tests of the `oci` runtime on cgroup v2, whichever version the host
//! uses.
//!
//! Debian's kernel boots under QEMU with software emulation and no network card. The guest has read-only
//! access to the host's files, a scratch disk and swap.

use std::fmt::Write as _;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use cargo_metadata::Message;

use crate::verify::libtest;

/// The test executables, as package and test target.
const SUITES: [(&str, &str); 2] =
    [("barque-runtime-conformance", "conformance"), ("barque-runtime-oci", "oci")];

const QEMU: &str = "qemu-system-x86_64";

/// The time after which a hung guest is killed, in the notation of `timeout`.
const GUEST_TIMEOUT: &str = "30m";

const QEMU_ARGUMENTS: &str = "-accel tcg -m 2560 -nodefaults -nic none -display none -serial stdio \
    -no-reboot -kernel vmlinuz -initrd initramfs.cpio \
    -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap \
    -drive file=scratch.img,format=raw,if=virtio,cache=unsafe \
    -drive file=swap.img,format=raw,if=virtio,cache=unsafe";

const KERNEL_ARGUMENTS: &str = "console=ttyS0 loglevel=1 panic=-1 cgroup_no_v1=all mitigations=off";

/// Returns whether this host has the programs that the run needs.
fn is_available() -> bool {
    let is_installed = |program: &str| Command::new(program).arg("--help").output().is_ok();
    cfg!(target_arch = "x86_64") && [QEMU, "busybox", "apt-cache"].into_iter().all(is_installed)
}

/// Builds the tests, runs them in the guest and prints its console.
///
/// # Errors
///
/// Fails if a prerequisite is missing, the guest does not use cgroup v2 alone, or a test fails or is ignored.
pub fn run(root: &Path) -> anyhow::Result<()> {
    check(&run_in_guest(root, &test_script(root)?, 1)?)
}

/// Runs a shell script as root in the guest, and returns the lines of its console.
pub(crate) fn run_in_guest(root: &Path, script: &str, cpu_count: usize) -> anyhow::Result<Vec<String>> {
    ensure!(is_available(), "an x86-64 Debian host with qemu-system-x86 and busybox-static is required");
    let dir = root.join("target/cgroup-v2");
    fs::create_dir_all(&dir)?;
    fs::write(dir.join("tests"), script)?;
    fs::write(dir.join("init"), include_str!("cgroup_v2/init.sh"))?;
    let prepare = include_str!("cgroup_v2/prepare.sh");
    let prepared = Command::new("sh").args(["-c", prepare]).current_dir(&dir).status()?;
    ensure!(prepared.success(), "failed to prepare the guest in {}", dir.display());
    boot(&dir, cpu_count)
}

/// Returns a line of shell that sets a script's arguments: `barque`, Python, and the directory of the test scripts.
/// Builds `barque`, unless `BARQUE_TEST_BINARY` names one.
pub(crate) fn set_arguments(root: &Path) -> anyhow::Result<String> {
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
    Ok(format!("set -- {}\n", arguments.join(" ")))
}

/// Builds the test executables and returns the shell script that runs them.
fn test_script(root: &Path) -> anyhow::Result<String> {
    let mut cargo = Command::new("cargo");
    cargo.args(["test", "--no-run", "--message-format", "json-render-diagnostics"]);
    for (package, target) in SUITES {
        cargo.args(["--package", package, "--test", target]);
    }
    let output = cargo.current_dir(root).stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "failed to build the tests");
    let mut script = "export BARQUE_TEST_CGROUP_V2_GUEST=1\n".to_owned();
    for message in Message::parse_stream(output.stdout.as_slice()) {
        if let Message::CompilerArtifact(artifact) = message?
            && let Some(executable) = artifact.executable.filter(|_| artifact.target.is_test())
        {
            let path = executable.as_str().replace('\'', r"'\''");
            let name = artifact.target.name;
            writeln!(script, "'{path}'; echo \"guest: {name} exited with $?\"")?;
        }
    }
    Ok(script)
}

/// Runs the guest until it powers off, and returns the lines of its console.
fn boot(dir: &Path, cpu_count: usize) -> anyhow::Result<Vec<String>> {
    let mut qemu = Command::new("timeout")
        .args(["--foreground", GUEST_TIMEOUT, QEMU])
        .args(QEMU_ARGUMENTS.split_whitespace())
        .args(["-smp", &cpu_count.to_string(), "-append", KERNEL_ARGUMENTS])
        .current_dir(dir)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut console = Vec::new();
    for line in BufReader::new(qemu.stdout.take().context("QEMU has no standard output")?).split(b'\n') {
        let line = String::from_utf8_lossy(&line?).trim_end().to_owned();
        println!("{line}");
        console.push(line);
    }
    let status = qemu.wait()?;
    ensure!(status.success(), "QEMU failed, or was killed after {GUEST_TIMEOUT}: {status}");
    Ok(console)
}

/// Checks that the console shows a cgroup v2 host on which every suite ran tests and all of them passed.
fn check(console: &[String]) -> anyhow::Result<()> {
    let value = |prefix: &str| console.iter().find_map(|line| line.strip_prefix(prefix)).unwrap_or_default();
    let mounted = value("guest: cgroup file systems: ");
    ensure!(mounted == "cgroup2", "the guest must mount only cgroup2, but it reported \"{mounted}\"");
    for controller in ["cpu", "io", "memory", "pids"] {
        let is_available = value("guest: cgroup controllers: ").split(' ').any(|name| name == controller);
        ensure!(is_available, "the guest lacks the {controller} controller");
    }
    for (_, suite) in SUITES {
        ensure!(value(&format!("guest: {suite} exited with ")) == "0", "the suite {suite} failed");
    }

    // The `oci` suite runs twice: as root, and rootless.
    let summaries = console.chunks(1).map(libtest::totals);
    let complete =
        summaries.filter(|totals| totals.passed > 0 && totals.failed + totals.ignored == 0).count();
    ensure!(complete == SUITES.len() + 1, "a suite ran no tests, or not all of them; see its summary above");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSED: &str = "guest: cgroup file systems: cgroup2
guest: cgroup controllers: cpuset cpu io memory pids
test result: ok. 4 passed; 0 failed; 0 ignored
guest: conformance exited with 0
test result: ok. 41 passed; 0 failed; 0 ignored; 0 measured
test result: ok. 3 passed; 0 failed; 0 ignored; 0 measured
guest: oci exited with 0";

    fn check_text(console: &str) -> anyhow::Result<()> {
        check(&console.lines().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn accepts_only_a_complete_run_on_cgroup_v2() {
        check_text(PASSED).unwrap();
        for (from, to) in [
            ("systems: cgroup2", "systems: cgroup cgroup2"),
            (" cpu ", " "),
            ("4 passed", "0 passed"),
            ("41 passed", "0 passed"),
            ("0 ignored", "1 ignored"),
            ("oci exited with 0", "oci exited with 101"),
            ("guest: oci exited with 0", ""),
            ("test result: ok. 4 passed; 0 failed; 0 ignored", ""),
        ] {
            assert!(check_text(&PASSED.replace(from, to)).is_err(), "{from} -> {to}");
        }
    }
}
