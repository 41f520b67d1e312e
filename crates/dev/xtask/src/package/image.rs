//! Builds the container image in the format of `docker save`, without a base image.
//!
//! Its only layer has the binary, and this host's shared libraries and public CA certificates. It has no shell.

use super::{Release, Tree, capture};
use anyhow::{Context, Result};
use serde_json::json;
use sha2::{Digest, Sha256};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

const CA_BUNDLE: &str = "/etc/ssl/certs/ca-certificates.crt";

pub(super) fn build(release: &Release) -> Result<PathBuf> {
    let archive = Tree::new(release)?;
    let layer = archive.file("layer.tar")?;
    root_file_system(release)?.archive(&layer)?;
    let mut digest = Sha256::new();
    std::io::copy(&mut File::open(layer)?, &mut digest)?;
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let config = json!({
        "architecture": architecture,
        "os": "linux",
        "created": release.time.to_string(),
        "config": {
            "Entrypoint": ["/usr/bin/barque"],
            "Env": ["PATH=/usr/sbin:/usr/bin"],
            "Labels": {
                "org.opencontainers.image.title": "Barque",
                "org.opencontainers.image.version": release.version,
                "org.opencontainers.image.licenses": "Apache-2.0",
            },
        },
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{:x}", digest.finalize())] },
    });
    archive.write("config.json", &config.to_string())?;
    // A tag cannot contain the `+` that starts build metadata.
    let tags = [format!("barque:{}", release.version.replace('+', "_")), "barque:latest".to_owned()];
    let manifest = json!([{ "Config": "config.json", "RepoTags": tags, "Layers": ["layer.tar"] }]);
    archive.write("manifest.json", &manifest.to_string())?;
    let file = release.output.join(format!("barque-{}-image-{architecture}.tar", release.version));
    archive.archive(&file)?;
    release.gzip(&file)
}

fn root_file_system(release: &Release) -> Result<Tree> {
    let tree = Tree::new(release)?;
    tree.copy(&release.binary, "usr/bin/barque", 0o755)?;
    let libraries = capture(Command::new("ldd").arg(&release.binary))?;
    for path in libraries.split_whitespace().filter_map(|word| word.strip_prefix('/')) {
        tree.copy(&Path::new("/").join(path), path, 0o755)?;
    }
    let copied = tree.copy(Path::new(CA_BUNDLE), CA_BUNDLE.trim_start_matches('/'), 0o644);
    copied.context("the image needs the package ca-certificates")?;
    tree.copy(&crate::root().join("LICENSE"), "usr/share/doc/barque/LICENSE", 0o644)?;
    tree.write("etc/passwd", "root:x:0:0:root:/:/usr/sbin/nologin\n")?;
    tree.write("etc/group", "root:x:0:\n")?;
    tree.write("etc/nsswitch.conf", "hosts: files dns\n")?;
    tree.dir("tmp")?;
    Ok(tree)
}
