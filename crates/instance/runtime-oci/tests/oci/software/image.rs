//! Assembles images from the Debian packages that are installed on this host.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tar::{EntryType, Header};

use crate::world::World;

/// The only layer of an image.
pub(crate) struct DebianImage {
    layer: tar::Builder<Vec<u8>>,
    copied: BTreeSet<PathBuf>,
}

impl DebianImage {
    /// Creates an image with a shell, the tools that entry points use, and the account `user` with ID 999.
    pub(crate) fn new(user: &str) -> Self {
        Self { layer: tar::Builder::new(Vec::new()), copied: BTreeSet::new() }
            .binaries(&["/bin/sh", "/bin/chown", "/bin/chmod", "/usr/bin/id", "/usr/bin/setpriv"])
            .file("etc/passwd", &format!("root:x:0:0::/:/bin/sh\n{user}:x:999:999::/:/bin/sh\n"), 0o644)
            .file("etc/group", &format!("root:x:0:\n{user}:x:999:\n"), 0o644)
            .directory("tmp", 0o1777)
    }

    /// Copies binaries or libraries from the host, with the libraries that they load.
    pub(crate) fn binaries(self, paths: &[&str]) -> Self {
        let libraries = String::from_utf8(Command::new("ldd").args(paths).output().unwrap().stdout).unwrap();
        let libraries =
            libraries.split_whitespace().filter(|word| word.starts_with('/') && !word.ends_with(':'));
        paths.iter().copied().chain(libraries).fold(self, Self::copy)
    }

    /// Copies a file or a directory from the host, following links.
    pub(crate) fn copy(mut self, path: &str) -> Self {
        let name = path.trim_start_matches('/');
        let path = Path::new(path);
        if path.is_dir() {
            self.layer.append_dir_all(name, path).unwrap();
        } else if self.copied.insert(path.to_owned()) {
            self.layer.append_path_with_name(path, name).unwrap();
        }
        self
    }

    pub(crate) fn file(mut self, path: &str, text: &str, mode: u32) -> Self {
        append(&mut self.layer, path, text.as_bytes(), mode);
        self
    }

    pub(crate) fn directory(mut self, path: &str, mode: u32) -> Self {
        self.layer.append_data(&mut header(EntryType::Directory, 0, mode), path, std::io::empty()).unwrap();
        self
    }

    pub(crate) fn link(mut self, path: &str, target: &str) -> Self {
        self.layer.append_link(&mut header(EntryType::Symlink, 0, 0o777), path, target).unwrap();
        self
    }

    /// Loads the image as `name`. `config` is the `config` object of an image configuration.
    pub(crate) fn load(self, world: &World, name: &str, config: &Value) {
        let layer = self.layer.into_inner().unwrap();
        let diff_id = format!("sha256:{}", hex::encode(Sha256::digest(&layer)));
        let config = json!({ "config": config, "rootfs": { "type": "layers", "diff_ids": [diff_id] } });
        let manifest = json!([{ "Config": "config", "RepoTags": [name], "Layers": ["layer"] }]);
        let mut archive = tar::Builder::new(Vec::new());
        append(&mut archive, "manifest.json", manifest.to_string().as_bytes(), 0o644);
        append(&mut archive, "config", config.to_string().as_bytes(), 0o644);
        append(&mut archive, "layer", &layer, 0o644);
        let path = world.path().join("image.tar");
        fs::write(&path, archive.into_inner().unwrap()).unwrap();
        world.runtime.images().load_archive(&path, None).unwrap();
        fs::remove_file(path).unwrap();
    }
}

fn append(archive: &mut tar::Builder<Vec<u8>>, path: &str, contents: &[u8], mode: u32) {
    archive.append_data(&mut header(EntryType::Regular, contents.len(), mode), path, contents).unwrap();
}

fn header(kind: EntryType, size: usize, mode: u32) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_size(size as u64);
    header.set_mode(mode);
    header
}
