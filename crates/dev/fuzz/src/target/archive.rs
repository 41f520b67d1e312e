//! Targets for untrusted archives.

use barque_files::archive::{Archive, CHUNK_BYTES};
use barque_files::{Ownership, TopLevel, unpack};
use barque_image::{Export, ImageStore, reference};
use bytes::Bytes;
use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

const BLOCK: usize = 512;
/// Offsets of a tar header's checksum, size and type flag.
const CHECKSUM: std::ops::Range<usize> = 148..156;
const SIZE: std::ops::Range<usize> = 124..136;
const KIND: usize = 156;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("the runtime should start"));

/// Fixes the checksum of every header, so that parsers accept them. Returns `None` for sparse files, which
/// may legitimately be as large as a disk.
fn with_valid_checksums(data: &[u8]) -> Option<Vec<u8>> {
    let mut archive = data.to_vec();
    let mut offset = 0;
    while let Some(header) = archive.get_mut(offset..offset + BLOCK) {
        if header[KIND] == b'S' {
            return None;
        }
        header[CHECKSUM].fill(b' ');
        let sum: u32 = header.iter().map(|byte| u32::from(*byte)).sum();
        header[CHECKSUM].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
        let digits =
            header[SIZE].iter().take_while(|byte| byte.is_ascii_digit()).map(|byte| usize::from(byte & 7));
        let size = digits.fold(0_usize, |size, digit| size.saturating_mul(8).saturating_add(digit));
        offset = offset.saturating_add(BLOCK).saturating_add(size.div_ceil(BLOCK).saturating_mul(BLOCK));
        if offset > archive.len() {
            break;
        }
    }
    Some(archive)
}

fn chunked(data: &[u8]) -> Archive {
    let (sender, archive) = mpsc::channel(data.len() / CHUNK_BYTES + 2);
    for chunk in data.chunks(CHUNK_BYTES).chain([[].as_slice()]) {
        sender
            .try_send(Ok(Bytes::copy_from_slice(chunk)))
            .expect("the channel should have capacity for all chunks");
    }
    archive
}

/// A root directory with escaping symlinks, and a file outside it that must stay untouched.
struct Sandbox(TempDir);

impl Sandbox {
    fn create() -> std::io::Result<Self> {
        let sandbox = tempfile::tempdir()?;
        let root = sandbox.path().join("root");
        let outside = sandbox.path().join("outside");
        fs::create_dir_all(root.join("dir/below"))?;
        fs::create_dir(&outside)?;
        fs::write(outside.join("secret"), "secret")?;
        symlink("../outside", root.join("out"))?;
        symlink(&outside, root.join("absolute"))?;
        symlink("../../outside/secret", root.join("dir/file"))?;
        symlink("loop", root.join("loop"))?;
        Ok(Self(sandbox))
    }

    fn root(&self) -> PathBuf {
        self.0.path().join("root")
    }

    fn check(&self) {
        let names = |path: &Path| -> Vec<_> {
            let entries = fs::read_dir(path).expect("the directory should exist").flatten();
            let mut names: Vec<_> = entries.map(|entry| entry.file_name()).collect();
            names.sort();
            names
        };
        assert_eq!(names(self.0.path()), ["outside", "root"], "a file was written next to the root");
        let outside = self.0.path().join("outside");
        assert_eq!(names(&outside), ["secret"], "a file was written outside the root");
        assert_eq!(fs::read(outside.join("secret")).expect("the secret should exist"), b"secret");
    }
}

/// Checks that unpacking never writes outside the root, whatever paths and links the archive contains.
pub fn files(data: &[u8]) {
    let Some(archive) = with_valid_checksums(data) else { return };
    let sandbox = Sandbox::create().expect("the sandbox should be created");
    let root: OwnedFd = fs::File::open(sandbox.root()).expect("the root should exist").into();
    let _ = RUNTIME.block_on(unpack(root, "/".into(), chunked(&archive), TopLevel::Kept, Ownership::Dropped));
    sandbox.check();
}

/// Checks that normalizing an image reference is idempotent, and that loading or exporting an image archive never
/// writes outside its directory.
pub fn image(data: &[u8]) {
    if let Ok(name) = std::str::from_utf8(data)
        && let Ok(full) = reference::normalize(name)
    {
        assert_eq!(reference::normalize(&full).ok(), Some(full.clone()), "{name:?}");
        let _ = reference::with_digest(&full, "sha256:0");
    }
    let Some(archive) = with_valid_checksums(data).filter(|archive| archive.len() >= BLOCK) else { return };
    let sandbox = Sandbox::create().expect("the sandbox should be created");
    let file = sandbox.root().join("image.tar");
    fs::write(&file, &archive).expect("the archive should be written");
    let _ = Export::from_archive(archive.as_slice(), "web", &sandbox.root().join("dir/below"));
    let store = ImageStore::open(sandbox.root().join("images")).expect("the image store should open");
    let _ = store.load_archive(&file, Some("web"));
    sandbox.check();
}
