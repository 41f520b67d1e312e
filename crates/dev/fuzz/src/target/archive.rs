//! Archives from strangers.

use barque_files::archive::{Archive, PIECE_BYTES};
use barque_files::{Owners, Top, unpack};
use barque_image::{ImageStore, reference};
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
/// Where a header has the checksum of itself, the size of what follows, and its kind.
const CHECKSUM: std::ops::Range<usize> = 148..156;
const SIZE: std::ops::Range<usize> = 124..136;
const KIND: usize = 156;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("threads can be made"));

/// The archive with right checksums in all headers, so that readers get past them. `None` if it speaks of a file with holes, which may
/// be as large as a disk and be it rightly.
fn sealed(data: &[u8]) -> Option<Vec<u8>> {
    let mut archive = data.to_vec();
    let mut at = 0;
    while let Some(header) = archive.get_mut(at..at + BLOCK) {
        if header[KIND] == b'S' {
            return None;
        }
        header[CHECKSUM].fill(b' ');
        let sum: u32 = header.iter().map(|byte| u32::from(*byte)).sum();
        header[CHECKSUM].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
        let digits =
            header[SIZE].iter().take_while(|byte| byte.is_ascii_digit()).map(|byte| usize::from(byte & 7));
        let size = digits.fold(0_usize, |size, digit| size.saturating_mul(8).saturating_add(digit));
        at = at.saturating_add(BLOCK).saturating_add(size.div_ceil(BLOCK).saturating_mul(BLOCK));
        if at > archive.len() {
            break;
        }
    }
    Some(archive)
}

fn in_pieces(data: &[u8]) -> Archive {
    let (sender, archive) = mpsc::channel(data.len() / PIECE_BYTES + 2);
    for piece in data.chunks(PIECE_BYTES).chain([[].as_slice()]) {
        sender.try_send(Ok(Bytes::copy_from_slice(piece))).expect("there is room for all");
    }
    archive
}

/// A directory with ways out of it, and a file beside it that nobody may touch.
struct Farm(TempDir);

impl Farm {
    fn plant() -> std::io::Result<Self> {
        let farm = tempfile::tempdir()?;
        let (root, outside) = (farm.path().join("root"), farm.path().join("outside"));
        fs::create_dir_all(root.join("dir/below"))?;
        fs::create_dir(&outside)?;
        fs::write(outside.join("secret"), "secret")?;
        symlink("../outside", root.join("out"))?;
        symlink(&outside, root.join("absolute"))?;
        symlink("../../outside/secret", root.join("dir/file"))?;
        symlink("loop", root.join("loop"))?;
        Ok(Self(farm))
    }

    fn root(&self) -> PathBuf {
        self.0.path().join("root")
    }

    fn check(&self) {
        let names = |path: &Path| -> Vec<_> {
            let entries = fs::read_dir(path).expect("it is there").flatten();
            let mut names: Vec<_> = entries.map(|entry| entry.file_name()).collect();
            names.sort();
            names
        };
        assert_eq!(names(self.0.path()), ["outside", "root"], "something was written beside the root");
        let outside = self.0.path().join("outside");
        assert_eq!(names(&outside), ["secret"], "something was written outside of the root");
        assert_eq!(fs::read(outside.join("secret")).expect("it is there"), b"secret");
    }
}

/// Nothing outside of the directory is written, whatever names and links an archive has.
pub fn files(data: &[u8]) {
    let Some(archive) = sealed(data) else { return };
    let farm = Farm::plant().expect("a temporary directory can be filled");
    let root: OwnedFd = fs::File::open(farm.root()).expect("it was made").into();
    let _ = RUNTIME.block_on(unpack(root, "/".into(), in_pieces(&archive), Top::Kept, Owners::Dropped));
    farm.check();
}

/// A name that is one has one full form. An image from a file is taken or refused, and leads nowhere else.
pub fn image(data: &[u8]) {
    if let Ok(name) = std::str::from_utf8(data)
        && let Ok(full) = reference::normalize(name)
    {
        assert_eq!(reference::normalize(&full).ok(), Some(full.clone()), "{name:?}");
        let _ = reference::with_digest(&full, "sha256:0");
    }
    let Some(archive) = sealed(data).filter(|archive| archive.len() >= BLOCK) else { return };
    let farm = Farm::plant().expect("a temporary directory can be filled");
    let file = farm.root().join("image.tar");
    fs::write(&file, archive).expect("a file can be written");
    let store = ImageStore::open(farm.root().join("images")).expect("a store can be made");
    let _ = store.load_archive(&file, Some("web"));
    farm.check();
}
