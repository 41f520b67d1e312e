//! Builds the demo image, which contains only a small web server, as an archive that every runtime can load.

use barque_daemon::error::Error;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;
use sha2::{Digest, Sha256};
use std::path::Path;
use tar::{Builder, Header};

/// Image reference.
pub(super) const NAME: &str = "barque/demo:latest";
/// The port on which the web server listens.
pub(super) const PORT: u16 = 8080;
/// The executable that the build script compiles from `demo_server.c`.
const SERVER: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/demo"));

/// Builds the archive in `docker save` format.
pub(super) fn archive() -> Result<Vec<u8>, Error> {
    let mut layer = Builder::new(Vec::new());
    append(&mut layer, Path::new("demo"), SERVER, 0o755)?;
    let layer = layer.into_inner()?;

    let diff_id = format!("sha256:{}", hex::encode(Sha256::digest(&layer)));
    let config = serde_json::to_vec(&json!({
        "architecture": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" },
        "os": "linux",
        "config": {
            "Entrypoint": ["/demo"],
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

#[cfg(test)]
mod tests {
    #[test]
    fn archive_fits_in_one_upload_message() {
        let size_bytes = super::archive().unwrap().len();
        assert!(size_bytes < 64 * 1024, "the archive has {size_bytes} bytes");
    }
}
