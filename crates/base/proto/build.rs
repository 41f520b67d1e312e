//! Generates Rust from every file under `/proto`, without protoc.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs};

use prost::Message;

fn main() -> Result<(), Box<dyn Error>> {
    // The published crate has its own copy of the files, which Cargo makes by following the link `barque`.
    let package = PathBuf::from(env::var("CARGO_MANIFEST_DIR")?);
    let root =
        if package.join("Cargo.toml.orig").exists() { package } else { package.join("../../../proto") };

    let mut files = Vec::new();
    collect(&root.join("barque"), &mut files)?;
    files.sort();
    // Watch the directory to pick up new files. Its siblings do not affect the build.
    println!("cargo:rerun-if-changed={}", root.join("barque").display());
    for file in &files {
        println!("cargo:rerun-if-changed={}", file.display());
    }
    let descriptors = protox::compile(&files, [&root])?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    let mut compact = descriptors.clone();
    compact.file.iter_mut().for_each(|file| file.source_code_info = None);
    fs::write(out.join("compact-descriptors.bin"), compact.encode_to_vec())?;
    // Ordered maps give each value one encoding, and `Bytes` avoids copying payloads. Type names let messages
    // be printed as JSON through their descriptors.
    let mut config = tonic_prost_build::Config::new();
    config.enable_type_names();
    tonic_prost_build::configure().btree_map(".").bytes(".").compile_fds_with_config(descriptors, config)?;
    Ok(())
}

fn collect(dir: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, files)?;
        } else if path.extension().is_some_and(|extension| extension == "proto") {
            files.push(path);
        }
    }
    Ok(())
}
