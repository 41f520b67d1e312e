//! The images of Kubernetes, which the tests of EKS share.

use crate::command_timeout::CommandTimeout;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const BUILD_TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// Returns the directory of the archives of all versions, and builds those that are missing or outdated.
///
/// # Panics
///
/// Panics if the build fails.
#[must_use]
pub fn archives() -> PathBuf {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/kubernetes-images");
    std::fs::create_dir_all(&directory).expect("the target directory should be writable");

    let lock =
        File::create(directory.with_extension("lock")).expect("the target directory should be writable");
    lock.lock().expect("the lock should be acquired");

    let mut command = Command::new(crate::binary::path());
    command.args(["kubernetes", "images", "--no-push", "--archives"]).arg(&directory);
    let output = command.output_within(BUILD_TIMEOUT).expect("barque should start");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    directory
}
