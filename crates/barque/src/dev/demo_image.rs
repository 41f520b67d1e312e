//! Builds the demo image from this binary and its shared libraries, as an archive that every runtime can
//! load.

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

/// Image reference.
pub(super) const NAME: &str = "barque/demo:latest";

/// Builds the archive in `docker save` format.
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

/// Builds the only layer: this binary and the libraries that it has mapped, at the paths where the loader
/// expects them.
fn layer() -> Result<Vec<u8>, Error> {
    let mut layer = Builder::new(Vec::new());
    append(&mut layer, Path::new("barque"), &fs::read("/proc/self/exe")?, 0o755)?;
    let mut directories = BTreeSet::new();
    for library in libraries()? {
        let relative = library.strip_prefix("/")?;
        for parent in relative.ancestors().skip(1).collect::<Vec<_>>().into_iter().rev() {
            if !parent.as_os_str().is_empty() && directories.insert(parent.to_owned()) {
                let mut header = header(0o755, 0);
                header.set_entry_type(EntryType::Directory);
                layer.append_data(&mut header, parent, std::io::empty())?;
            }
        }
        append(&mut layer, relative, &fs::read(&library)?, 0o755)?;
    }
    Ok(layer.into_inner()?)
}

/// Returns the shared libraries and the loader of this process. The loader path in the binary may be a
/// symlink to the mapped file, so both paths are included.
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

/// Returns a header with owner root and a fixed mtime. The fields must be set, because unset fields do not
/// parse as numbers.
fn header(mode: u32, size_bytes: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_mode(mode);
    header.set_size(size_bytes);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header
}
