//! File systems of a fixed size, which limit what a task can write.
//!
//! Each is a sparse ext4 image that the task's shim mounts through a loop device. The mount is in the shim's namespace,
//! and the kernel releases the device with the last mount, so even a killed shim leaks neither.

use crate::host::unavailable;
use crate::layout::{TaskDir, TaskRecord};
use barque_host::privileges::is_rootless;
use barque_runtime::{RuntimeError, RuntimeErrorKind};
use linux_raw_sys::loop_device::{
    LO_FLAGS_AUTOCLEAR, LO_FLAGS_DIRECT_IO, LOOP_CONFIGURE, LOOP_CTL_GET_FREE, loop_config,
};
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::{Mode, SFlag, makedev, mknod};
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The device numbers of `/dev/loop-control`, and the major number of loop devices.
const CONTROL_DEVICE: (u64, u64) = (10, 237);
const LOOP_MAJOR: u64 = 7;
const BLOCK_BYTES: u32 = 4096;

/// How long a shim waits for a free loop device, or for the kernel to release that of the task's previous shim.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// A file system of a task cannot be set up.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DiskError {
    /// The image file cannot be created or opened.
    #[error("failed to write the disk image: {0}")]
    Image(#[source] io::Error),
    /// `mkfs.ext4` cannot be started.
    #[error("failed to run mkfs.ext4: {0}; install e2fsprogs")]
    MissingFormatter(#[source] io::Error),
    /// `mkfs.ext4` failed with this output.
    #[error("mkfs.ext4 failed: {0}")]
    Format(String),
    /// The image cannot be attached to a loop device.
    #[error(
        "failed to attach a loop device: {0}; load the module `loop`, and allow this host to use its devices"
    )]
    Attach(#[source] io::Error),
    /// The file system cannot be mounted.
    #[error("failed to mount the disk image: {0}")]
    Mount(#[source] io::Error),
}

/// Returns the volume and the size in GiB of each file system, in the order of mounting. The empty name stands for the
/// directory of all task-scoped volumes, which also holds the writable layers.
fn sizes_gib(record: &TaskRecord) -> impl Iterator<Item = (&str, u32)> {
    let volumes = record.volume_sizes_gib.iter().map(|(name, size_gib)| (name.as_str(), *size_gib));
    record.ephemeral_storage_gib.map(|size_gib| ("", size_gib)).into_iter().chain(volumes)
}

/// Creates the file systems of a task, if it has any.
pub(crate) async fn provision(task: &TaskDir, record: &TaskRecord) -> Result<(), RuntimeError> {
    if record.ephemeral_storage_gib.is_none() && record.volume_sizes_gib.is_empty() {
        return Ok(());
    }

    let task = task.clone();
    let record = record.clone();
    let created =
        tokio::task::spawn_blocking(move || create_all(&task, &record)).await.map_err(unavailable)?;
    created.map_err(|error| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, error.to_string()))
}

/// Returns whether this host can limit the disk space of tasks. `tasks` is the directory of all tasks.
pub(crate) async fn is_supported(tasks: &Path) -> bool {
    if is_rootless() {
        return false;
    }

    let tasks = tasks.to_owned();
    let Ok(result) = tokio::task::spawn_blocking(move || probe(&tasks)).await else { return false };
    result.inspect_err(|error| tracing::warn!(%error, "this host cannot run Fargate tasks")).is_ok()
}

/// Creates the images that a task lacks. Blocks on the disk.
fn create_all(task: &TaskDir, record: &TaskRecord) -> Result<(), DiskError> {
    sizes_gib(record)
        .try_for_each(|(volume, size_gib)| create(&task.disk_image(volume), u64::from(size_gib) << 30))
}

/// Mounts the images of a task in the caller's mount namespace.
pub(crate) fn mount_all(task: &TaskDir, record: &TaskRecord) -> Result<(), DiskError> {
    sizes_gib(record).try_for_each(|(volume, _)| mount_image(&task.disk_image(volume), &task.volume(volume)))
}

/// Checks that this host can create and mount an image, in a temporary directory below `parent`.
pub(crate) fn probe(parent: &Path) -> Result<(), DiskError> {
    let dir = parent.join(format!(".disk-probe-{:016x}", rand::random::<u64>()));
    let image = dir.join("probe.img");

    // The thread's mount namespace is destroyed when it exits.
    let try_mount = || {
        let private = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
        unshare(CloneFlags::CLONE_FS | CloneFlags::CLONE_NEWNS)
            .and_then(|()| mount(None::<&str>, "/", None::<&str>, private, None::<&str>))
            .map_err(|errno| DiskError::Mount(errno.into()))?;
        mount_image(&image, &dir.join("mount"))
    };
    let result = create(&image, 1 << 20).and_then(|()| {
        let joined = std::thread::scope(|scope| scope.spawn(try_mount).join());
        joined.unwrap_or_else(|_| Err(DiskError::Mount(io::Error::other("the probe panicked"))))
    });

    let _ = fs::remove_dir_all(&dir);
    result
}

fn create(image: &Path, size_bytes: u64) -> Result<(), DiskError> {
    if image.exists() {
        return Ok(());
    }

    let partial = image.with_extension("partial");
    image.parent().map_or(Ok(()), fs::create_dir_all).map_err(DiskError::Image)?;
    // The largest volume is one block larger than the largest file on ext4.
    let length = size_bytes - u64::from(BLOCK_BYTES);
    File::create(&partial).and_then(|file| file.set_len(length)).map_err(DiskError::Image)?;

    // The contents end with the task, so they need no journal, no copies of the superblock and no reserve.
    let mut command = Command::new("mkfs.ext4");
    command.env("PATH", "/usr/local/sbin:/usr/sbin:/sbin:/usr/bin:/bin").stdin(Stdio::null());
    command.args(["-q", "-F", "-m", "0", "-b", "4096", "-O", "^has_journal,^resize_inode,sparse_super2"]);
    command.args(["-E", "lazy_itable_init=1,nodiscard,num_backup_sb=0"]).arg(&partial);
    let output = command.output().map_err(DiskError::MissingFormatter)?;
    if !output.status.success() {
        return Err(DiskError::Format(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }

    fs::rename(partial, image).map_err(DiskError::Image)
}

fn mount_image(image: &Path, target: &Path) -> Result<(), DiskError> {
    let mount_error = |errno: Errno| DiskError::Mount(errno.into());
    let file = File::options().read(true).write(true).open(image).map_err(DiskError::Image)?;

    // The host's `/dev` may lack the node of a new loop device, so the nodes are in a tmpfs that the image then covers.
    fs::create_dir_all(target).map_err(DiskError::Mount)?;
    mount(Some("tmpfs"), target, Some("tmpfs"), MsFlags::empty(), Some("mode=700")).map_err(mount_error)?;
    let node = target.join("loop");
    let _device = attach(&file, &node).map_err(DiskError::Attach)?;

    // `discard` returns the blocks of deleted files to the host.
    mount(Some(&node), target, Some("ext4"), MsFlags::MS_NODEV, Some("noinit_itable,discard"))
        .map_err(mount_error)?;

    // Databases refuse to initialize a directory that is not empty.
    let _ = fs::remove_dir(target.join("lost+found"));
    Ok(())
}

/// Attaches an image to a free loop device, whose node it creates at `node`. The device is released once it is neither
/// open nor mounted.
fn attach(image: &File, node: &Path) -> io::Result<File> {
    let open_node = |kind, (major, minor)| {
        let _ = fs::remove_file(node);
        mknod(node, kind, Mode::S_IRWXU, makedev(major, minor))?;
        File::options().read(true).write(true).open(node)
    };
    let control = open_node(SFlag::S_IFCHR, CONTROL_DEVICE)?;

    let try_attach = || {
        // A device holds the lock as long as it has the file. Two mounts of one image would corrupt it.
        image.try_lock()?;
        let device = open_node(SFlag::S_IFBLK, (LOOP_MAJOR, free_device(&control)?))?;
        configure(&device, image).map(|()| device)
    };

    let deadline = Instant::now() + ATTACH_TIMEOUT;
    loop {
        match try_attach() {
            // Another process may take the free device first.
            Err(error)
                if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::ResourceBusy)
                    && Instant::now() < deadline =>
            {
                std::thread::sleep(RETRY_INTERVAL);
            }
            result => return result,
        }
    }
}

#[expect(unsafe_code, reason = "the crates for loop devices need bindgen")]
fn free_device(control: &File) -> io::Result<u64> {
    // SAFETY: The request has no argument.
    let number = unsafe { nix::libc::ioctl(control.as_raw_fd(), LOOP_CTL_GET_FREE as _) };
    Ok(Errno::result(number)?.unsigned_abs().into())
}

#[expect(unsafe_code, reason = "the crates for loop devices need bindgen")]
fn configure(device: &File, image: &File) -> io::Result<()> {
    // SAFETY: The structure consists of integers, for which zero is valid.
    let mut config: loop_config = unsafe { std::mem::zeroed() };
    config.fd = image.as_raw_fd().unsigned_abs();
    config.block_size = BLOCK_BYTES;
    // Without direct I/O, each page would be cached twice. The kernel ignores the flag where it is unsupported.
    config.info.lo_flags = LO_FLAGS_AUTOCLEAR as u32 | LO_FLAGS_DIRECT_IO as u32;

    // SAFETY: The request reads one `loop_config`, which outlives the call.
    let result = unsafe { nix::libc::ioctl(device.as_raw_fd(), LOOP_CONFIGURE as _, &raw const config) };
    Ok(Errno::result(result).map(drop)?)
}
