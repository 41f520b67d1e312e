//! The minimal Debian file system from which all machines start.

use crate::command_timeout::CommandTimeout;
use crate::report;
use nix::fcntl::{Flock, FlockArg};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const SUITE: &str = "bookworm";
const PACKAGES: &str = "systemd,dbus,passwd,iproute2,procps,nftables,curl,e2fsprogs,keepalived";
/// Changes with [`PACKAGES`], so that an existing base is not reused.
const REVISION: u32 = 3;
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(540);

/// Returns the base, and creates it if it does not exist.
pub(super) fn path() -> PathBuf {
    let base = location();
    if !base.exists() {
        create(&base);
    }
    base.canonicalize().expect("the base should exist")
}

fn location() -> PathBuf {
    let default =
        || Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../target/machine-base-{SUITE}-{REVISION}"));
    std::env::var_os("BARQUE_TEST_MACHINE_BASE").map_or_else(default, PathBuf::from)
}

fn create(base: &Path) {
    fs::create_dir_all(base.parent().unwrap_or(base)).expect("the base's directory should be writable");
    let lock = File::create(base.with_extension("lock")).expect("the base's directory should be writable");
    let _lock = Flock::lock(lock, FlockArg::LockExclusive).expect("the lock should be acquired");
    if base.exists() {
        return;
    }
    report::print(&format!("creating a Debian file system in {}", base.display()));
    // An interrupted run can leave mounts behind, so they are made in a private namespace.
    let partial = base.with_extension("partial");
    let _ = fs::remove_dir_all(&partial);
    let mut command = Command::new("unshare");
    command.args(["--mount", "mmdebstrap", "--quiet", "--variant=essential", "--include", PACKAGES, SUITE]);
    let output = command.arg(&partial).output_within(BOOTSTRAP_TIMEOUT).expect("unshare should start");
    assert!(output.status.success(), "mmdebstrap failed: {}", String::from_utf8_lossy(&output.stderr));
    fs::rename(partial, base).expect("the base's directory should be writable");
}
