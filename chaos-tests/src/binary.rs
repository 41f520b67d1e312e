//! Locates the binary under test.

use barque_codec::FEATURE_LEVEL;
use barque_model_codec::Release;
use nix::fcntl::{Flock, FlockArg};
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

static BINARY: LazyLock<PathBuf> = LazyLock::new(find);

/// Returns `BARQUE_TEST_BINARY`, or else the `barque` binary in the test's target directory, building it if
/// it is missing.
#[must_use]
pub fn path() -> &'static Path {
    &BINARY
}

/// Writes a copy of the binary under test into `dir` that reports `version` and supports feature levels up to
/// `level_max`.
///
/// The copy runs the current code. It exercises the procedures that replace a binary, and shows nothing about
/// compatibility with other releases.
///
/// # Panics
/// If `version` or `level_max` has a different length than the text that it replaces.
#[must_use]
pub fn relabeled(dir: &Path, version: &str, level_max: u32) -> PathBuf {
    let levels = |max: u32| format!("runs at feature levels {} to {max}.", FEATURE_LEVEL.start());
    let mut bytes = fs::read(path()).expect("the binary under test is readable");
    replace(&mut bytes, env!("CARGO_PKG_VERSION"), version);
    replace(&mut bytes, &levels(*FEATURE_LEVEL.end()), &levels(level_max));
    let copy = dir.join(format!("barque-{version}"));
    fs::write(&copy, bytes).expect("the directory is writable");
    fs::set_permissions(&copy, Permissions::from_mode(0o755)).expect("the file is writable");
    let expected = Release { version: version.to_owned(), levels: *FEATURE_LEVEL.start()..=level_max };
    assert_eq!(release(&copy), expected);
    copy
}

/// Reads the version and the feature levels of a binary.
///
/// # Panics
/// If the file is not a `barque` binary.
#[must_use]
pub fn release(binary: &Path) -> Release {
    let bytes = fs::read(binary).expect("the binary is readable");
    Release::from_binary(&bytes).expect("the binary contains a release stamp")
}

fn replace(bytes: &mut [u8], from: &str, to: &str) {
    assert_eq!(from.len(), to.len(), "a replacement in a binary must keep its length");
    let starts: Vec<usize> = memchr::memmem::find_iter(bytes, from).collect();
    for start in starts {
        bytes[start..start + to.len()].copy_from_slice(to.as_bytes());
    }
}

fn find() -> PathBuf {
    if let Some(path_override) = std::env::var_os("BARQUE_TEST_BINARY") {
        return PathBuf::from(path_override);
    }
    // Builds the default members, whose features match those of the tests.
    locate("barque", &[])
}

/// Returns an example client from `proto/examples/rust`, building it if it is missing.
#[must_use]
pub fn example(name: &str) -> PathBuf {
    locate(&format!("examples/{name}"), &["--package", "barque-examples", "--examples"])
}

fn locate(relative_path: &str, build_arguments: &[&str]) -> PathBuf {
    let test = std::env::current_exe().expect("the current executable should have a path");
    let dir = test.parent().expect("the executable should have a parent directory");
    // Tests are in target/PROFILE/deps, binaries one level above.
    let profile_dir = if dir.ends_with("deps") { dir.parent().unwrap_or(dir) } else { dir }.to_owned();
    let binary = profile_dir.join(relative_path);
    if !binary.exists() {
        build(&profile_dir, &binary, build_arguments);
    }
    warn_if_stale(&binary);
    binary
}

fn build(profile_dir: &Path, binary: &Path, arguments: &[&str]) {
    let lock =
        File::create(profile_dir.join("barque.chaos-tests.lock")).expect("the target directory is writable");
    let _lock = Flock::lock(lock, FlockArg::LockExclusive).expect("the build lock should be acquired");
    if binary.exists() {
        return;
    }
    let mut command = crate::cargo::command();
    command.arg("build").args(arguments).current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    if profile_dir.file_name().is_some_and(|name| name == "release") {
        command.arg("--release");
    }
    let status = command.status().expect("cargo should start");
    assert!(status.success() && binary.exists(), "`cargo build` did not produce {}", binary.display());
}

/// Warns if the binary is older than its sources, because running a single test does not rebuild it.
fn warn_if_stale(binary: &Path) {
    let Ok(sources) = fs::read_to_string(binary.with_extension("d")) else { return };
    let modified_at = |path: &Path| fs::metadata(path).and_then(|file| file.modified()).ok();
    let Some(built_at) = modified_at(binary) else { return };
    let is_newer = |source: &&str| modified_at(Path::new(source)).is_some_and(|time| time > built_at);
    if let Some(source) = sources.split_whitespace().skip(1).find(is_newer) {
        crate::report::print(&format!(
            "warning: {source} is newer than the binary under test: run `cargo build`"
        ));
    }
}
