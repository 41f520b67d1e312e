//! Loop-mounted ext4 file systems that can fill up or lose power. A power loss discards whatever the kernel
//! had not synced, including directory entries and renames, which a preloaded library cannot model.

use crate::command_timeout::CommandTimeout;
use std::fs::{self, File, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

static POWER_CUT_HELPER: LazyLock<Vec<u8>> =
    LazyLock::new(|| super::compile(include_str!("power.c"), &["-static"]));

/// Name of the file that [`Disk::fill`] writes.
const FILLER_FILE: &str = "junk";

/// A file system mounted over an existing directory.
#[derive(Debug)]
pub struct Disk {
    image: PathBuf,
    mount_point: PathBuf,
}

impl Disk {
    /// Copies the unused directory `mount_point` into a file system of `size_mib` MiB, backed by `image`, and
    /// mounts it there.
    ///
    /// # Panics
    ///
    /// Panics if the file system cannot be created or mounted.
    #[must_use]
    pub fn mount_over(mount_point: &Path, image: &Path, size_mib: u32) -> Self {
        let mut mkfs = Command::new("mkfs.ext4");
        // No reserved blocks, because the masters under test run as root.
        mkfs.args(["-q", "-F", "-m", "0", "-d"]).args([mount_point, image]).arg(format!("{size_mib}M"));
        run_checked(&mut mkfs);
        let disk = Self { image: image.to_owned(), mount_point: mount_point.to_owned() };
        disk.mount();
        disk
    }

    /// Mounts an empty btrfs file system of 1 GiB at `mount_point`, which is created.
    ///
    /// # Panics
    ///
    /// Panics if the file system cannot be created or mounted.
    #[must_use]
    pub fn mount_btrfs(mount_point: &Path, image: &Path) -> Self {
        fs::create_dir_all(mount_point).expect("the directory should be created");
        File::create(image).and_then(|file| file.set_len(1 << 30)).expect("the file should be writable");
        run_checked(Command::new("mkfs.btrfs").arg("--quiet").arg(image));

        let disk = Self { image: image.to_owned(), mount_point: mount_point.to_owned() };
        disk.mount();
        disk
    }

    /// Remounts the disk after a power loss. All processes that used it must have exited.
    ///
    /// # Panics
    ///
    /// Panics if it cannot be remounted.
    pub fn restore_power(&self) {
        run_checked(Command::new("umount").arg("--lazy").arg(&self.mount_point));
        // A container started in the meantime has a copy of all mounts and pins the failed device, so mount a
        // copy of the image instead.
        let copy = self.image.with_extension("copy");
        run_checked(Command::new("cp").arg("--sparse=always").args([&self.image, &copy]));
        fs::rename(&copy, &self.image).expect("the file should be renamed");
        self.mount();
    }

    /// Fills the disk until about `left_bytes` are free.
    ///
    /// # Panics
    ///
    /// Panics if the filler file cannot be opened.
    pub fn fill(&self, left_bytes: u64) {
        let mut filler = File::options()
            .create(true)
            .append(true)
            .open(self.mount_point.join(FILLER_FILE))
            .expect("the filler file should open");
        // Finishes with small writes to get close to the target.
        for chunk_bytes in [1 << 20, 1 << 12] {
            while self.free_bytes() >= left_bytes + chunk_bytes
                && filler.write_all(&vec![1; chunk_bytes as usize]).is_ok()
            {}
        }
    }

    /// Removes the filler file.
    ///
    /// # Panics
    ///
    /// Panics if the disk was not filled.
    pub fn clear(&self) {
        fs::remove_file(self.mount_point.join(FILLER_FILE)).expect("the filler file should exist");
    }

    /// Blocks all writes until the result is dropped.
    ///
    /// # Panics
    ///
    /// Panics if the file system cannot be frozen.
    #[must_use]
    pub fn freeze(&self) -> impl Sized {
        struct Frozen<'a>(&'a Path);

        impl Drop for Frozen<'_> {
            fn drop(&mut self) {
                let _ = Command::new("fsfreeze").arg("--unfreeze").arg(self.0).output_with_timeout();
            }
        }

        run_checked(Command::new("fsfreeze").arg("--freeze").arg(&self.mount_point));
        Frozen(&self.mount_point)
    }

    fn free_bytes(&self) -> u64 {
        let disk = rustix::fs::statvfs(&self.mount_point).expect("the disk should be mounted");
        disk.f_bavail * disk.f_frsize
    }

    fn mount(&self) {
        run_checked(Command::new("mount").args(["-o", "loop"]).args([&self.image, &self.mount_point]));
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.mount_point).output_with_timeout();
    }
}

/// Simulates a simultaneous power loss of `disks`. All later I/O on them fails.
///
/// # Panics
///
/// Panics if the helper program fails.
pub fn cut_power<'a>(disks: impl IntoIterator<Item = &'a Disk>) {
    let dir = tempfile::tempdir().expect("a temporary directory should be created");
    let program = dir.path().join("power");
    fs::write(&program, &*POWER_CUT_HELPER).expect("the file should be writable");
    fs::set_permissions(&program, Permissions::from_mode(0o700))
        .expect("the helper should be made executable");
    run_checked(Command::new(&program).args(disks.into_iter().map(|disk| &disk.mount_point)));
}

/// Flips a bit in the middle of the last file in `dir` with the given extension, and returns its path.
///
/// # Panics
///
/// Panics if there is no such file.
#[must_use]
pub fn flip_bit(dir: &Path, extension: &str) -> PathBuf {
    let entries = fs::read_dir(dir).expect("the directory should exist").flatten().map(|entry| entry.path());
    let file = entries.filter(|path| path.extension().is_some_and(|found| found == extension)).max();
    let file = file.expect("a file with this extension should exist");
    let mut bytes = fs::read(&file).expect("the snapshot should decode");
    // Log files are preallocated with zeros.
    let end = bytes.iter().rposition(|byte| *byte != 0).expect("the file should contain data");
    bytes[end / 2] ^= 1;
    fs::write(&file, bytes).expect("the file should be writable");
    file
}

fn run_checked(command: &mut Command) {
    let output = command.output_with_timeout().expect("the command should start");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}
