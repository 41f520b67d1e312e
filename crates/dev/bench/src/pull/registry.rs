//! Debian's `docker-registry`, serving one generated image on loopback.

use super::contents::Contents;
use crate::control::{TIMEOUT, until};
use anyhow::Context;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tar::{Builder, EntryType, Header};
use tempfile::TempDir;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

const ADDRESS: &str = "127.0.0.1:5000";
pub(super) const IMAGE: &str = "127.0.0.1:5000/bench:v1";
/// Each layer's share of the image, lowest first. As in images of language toolchains, one layer dominates.
const LAYER_PERCENTS: [usize; 6] = [12, 5, 18, 55, 2, 8];
const FILES_PER_DIRECTORY: usize = 10;

pub(super) struct Registry {
    /// The number of regular files in the image.
    pub(super) files: usize,
    pub(super) compressed_bytes: usize,
    _server: Child,
    _data: TempDir,
}

impl Registry {
    /// Generates an image whose files have `bytes` bytes in total, and serves it as [`IMAGE`].
    pub(super) async fn start(bytes: usize) -> anyhow::Result<Self> {
        let data = tempfile::tempdir()?;
        let (files, compressed_bytes) = write_image(&data.path().join("docker/registry/v2"), bytes)?;
        let config = json!({
            "version": "0.1",
            "storage": { "filesystem": { "rootdirectory": data.path() } },
            "http": { "addr": ADDRESS },
        });
        let file = data.path().join("config.yml");
        fs::write(&file, config.to_string())?;
        let mut command = Command::new("docker-registry");
        command.arg("serve").arg(file).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
        let server = command.spawn().context("failed to run docker-registry")?;
        let is_listening = async || Ok(TcpStream::connect(ADDRESS).await.is_ok());
        until("the registry listens", (TIMEOUT, Duration::from_millis(50)), is_listening).await?;
        Ok(Self { files, compressed_bytes, _server: server, _data: data })
    }
}

/// Writes the image in the registry's storage layout, and returns its number of files and its compressed size.
fn write_image(root: &Path, bytes: usize) -> anyhow::Result<(usize, usize)> {
    let write = |path: String, contents: &[u8]| {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap_or(root))?;
        fs::write(path, contents)
    };
    let add_blob = |kind: &str, links: &str, blob: &[u8]| {
        let hex = format!("{:x}", Sha256::digest(blob));
        let digest = format!("sha256:{hex}");
        write(format!("blobs/sha256/{}/{hex}/data", &hex[..2]), blob)?;
        write(format!("repositories/bench/{links}/sha256/{hex}/link"), digest.as_bytes())?;
        let media_type = format!("application/vnd.docker.{kind}");
        io::Result::<Value>::Ok(json!({ "mediaType": media_type, "digest": digest, "size": blob.len() }))
    };
    let mut contents = Contents::new();
    let mut layers = Vec::new();
    let mut diff_ids = Vec::new();
    let mut files = 0;
    let mut compressed_bytes = 0;
    for percent in LAYER_PERCENTS {
        let archive = layer(&mut contents, bytes / 100 * percent, &mut files)?;
        diff_ids.push(format!("sha256:{:x}", Sha256::digest(&archive)));
        let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
        gzip.write_all(&archive)?;
        let blob = gzip.finish()?;
        compressed_bytes += blob.len();
        layers.push(add_blob("image.rootfs.diff.tar.gzip", "_layers", &blob)?);
    }
    let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let rootfs = json!({ "type": "layers", "diff_ids": diff_ids });
    let config = json!({ "os": "linux", "architecture": architecture, "config": {}, "rootfs": rootfs });
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.docker.distribution.manifest.v2+json",
        "config": add_blob("container.image.v1+json", "_layers", config.to_string().as_bytes())?,
        "layers": layers,
    });
    let manifest =
        add_blob("distribution.manifest.v2+json", "_manifests/revisions", manifest.to_string().as_bytes())?;
    let digest = manifest["digest"].as_str().unwrap_or_default();
    write("repositories/bench/_manifests/tags/v1/current/link".to_owned(), digest.as_bytes())?;
    Ok((files, compressed_bytes))
}

/// Returns an uncompressed layer, and adds the number of its files to `files`.
fn layer(contents: &mut Contents, mut bytes: usize, files: &mut usize) -> io::Result<Vec<u8>> {
    let mut archive = Builder::new(Vec::new());
    let mut append = |path: &str, kind: EntryType, data: &[u8]| {
        let mut header = Header::new_ustar();
        header.set_entry_type(kind);
        header.set_mode(if kind.is_dir() { 0o755 } else { 0o644 });
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(1_700_000_000);
        header.set_size(data.len() as u64);
        archive.append_data(&mut header, path, data)
    };
    append("usr", EntryType::Directory, &[])?;
    append("usr/lib", EntryType::Directory, &[])?;
    while bytes > 0 {
        let directory = format!("usr/lib/package-{files}");
        append(&directory, EntryType::Directory, &[])?;
        for number in 0..FILES_PER_DIRECTORY {
            let file = contents.file(bytes);
            append(&format!("{directory}/file-{number}"), EntryType::Regular, &file)?;
            bytes -= file.len();
            *files += 1;
        }
    }
    archive.into_inner()
}
