//! The image of the demo: this program with the libraries it runs with, as an archive that every runtime can load.

use crate::error::Error;
use flate2::Compression;
use flate2::write::GzEncoder;
use procfs::process::{MMapPath, Process};
use serde_json::json;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use tar::{Builder, EntryType, Header};

/// Name of the image.
pub(super) const NAME: &str = "barque/demo:latest";

/// The archive, in the form of `docker save`.
pub(super) fn archive(port: u32) -> Result<Vec<u8>, Error> {
    let layer = layer()?;
    let diff_id = format!("sha256:{}", hex::encode(Sha256::digest(&layer)));
    let config = serde_json::to_vec(&json!({
        "architecture": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" },
        "os": "linux",
        "config": {
            "Entrypoint": ["/barque", "demo-web"],
            "Cmd": ["--port", port.to_string()],
            "WorkingDir": "/",
        },
        "rootfs": { "type": "layers", "diff_ids": [diff_id] },
        "history": [{ "created_by": "barque dev --demo" }],
    }))?;
    let config_name = format!("{}.json", hex::encode(Sha256::digest(&config)));
    let manifest = serde_json::to_vec(&json!([{
        "Config": config_name,
        "RepoTags": [NAME],
        "Layers": ["layer.tar"],
    }]))?;
    let mut archive = Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    append(&mut archive, Path::new(&config_name), &config, 0o644)?;
    append(&mut archive, Path::new("layer.tar"), &layer, 0o644)?;
    append(&mut archive, Path::new("manifest.json"), &manifest, 0o644)?;
    Ok(archive.into_inner()?.finish()?)
}

/// The only layer: the program, and the libraries that this process has mapped, each where the loader looks for it.
fn layer() -> Result<Vec<u8>, Error> {
    let mut layer = Builder::new(Vec::new());
    append(&mut layer, Path::new("barque"), &fs::read("/proc/self/exe")?, 0o755)?;
    let mut directories = BTreeSet::new();
    for library in libraries()? {
        let inside = library.strip_prefix("/")?;
        for parent in inside.ancestors().skip(1).collect::<Vec<_>>().into_iter().rev() {
            if !parent.as_os_str().is_empty() && directories.insert(parent.to_owned()) {
                let mut header = header(0o755, 0);
                header.set_entry_type(EntryType::Directory);
                layer.append_data(&mut header, parent, std::io::empty())?;
            }
        }
        append(&mut layer, inside, &fs::read(&library)?, 0o755)?;
    }
    Ok(layer.into_inner()?)
}

/// Libraries and the loader of this process. The loader is named by its path in the program, which may be a link to the mapped
/// file: both paths go into the image.
fn libraries() -> Result<BTreeSet<PathBuf>, Error> {
    let maps = Process::myself()?.maps()?;
    let mapped = maps
        .into_iter()
        .filter_map(|map| if let MMapPath::Path(path) = map.pathname { Some(path) } else { None });
    let mut libraries: BTreeSet<PathBuf> =
        mapped.filter(|path| path.to_string_lossy().contains(".so") && path.is_file()).collect();
    let loaders = ["/lib64/ld-linux-x86-64.so.2", "/lib/ld-linux-aarch64.so.1"];
    libraries.extend(loaders.into_iter().map(PathBuf::from).filter(|loader| loader.exists()));
    Ok(libraries)
}

fn append<W: std::io::Write>(
    archive: &mut Builder<W>,
    path: &Path,
    contents: &[u8],
    mode: u32,
) -> Result<(), Error> {
    let mut header = header(mode, u64::try_from(contents.len())?);
    Ok(archive.append_data(&mut header, path, contents)?)
}

/// A header of root's, of a fixed time: what is left out of one reads as no number.
fn header(mode: u32, size_bytes: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_mode(mode);
    header.set_size(size_bytes);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header
}
