//! Builds the test image: one statically linked C program, in a `docker save` archive.

use crate::command_timeout::CommandTimeout;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use tar::{Builder, EntryType, Header};

/// Returns the image name for the installation in `dir`. Names are unique so that installations that share a
/// Docker daemon can remove their own.
#[must_use]
pub fn name(dir: &Path) -> String {
    let dir = dir.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    format!("barque/{}:test", dir.trim_start_matches('.'))
}

/// Returns the name of a second image, with the same program and with users, files and image configuration.
#[must_use]
pub fn full_name(dir: &Path) -> String {
    name(dir).replace(":test", ":full")
}

/// Path of the program in the image.
pub const PROGRAM: &str = "/guest";

static PROGRAM_BYTES: LazyLock<Vec<u8>> = LazyLock::new(compile);

/// Returns the compiled program.
///
/// # Panics
///
/// Panics if no C compiler is installed.
#[must_use]
pub fn program() -> &'static [u8] {
    &PROGRAM_BYTES
}

/// Writes the archive of the [`full_name`] image into `dir`.
///
/// # Panics
///
/// See [`archive`].
#[must_use]
pub fn full_archive(dir: &Path) -> PathBuf {
    let path = dir.join("full.tar.gz");
    let passwd = "root:x:0:0::/root:/guest\nsailor:x:1234:2345::/home/sailor:/guest\n";
    let files = [
        Entry { path: "etc/passwd", contents: passwd.as_bytes(), mode: 0o644, owner: 0 },
        Entry {
            path: "etc/group",
            contents: b"root:x:0:\nsailor:x:2345:\ncrew:x:3456:\n",
            mode: 0o644,
            owner: 0,
        },
        Entry { path: "data/", contents: b"", mode: 0o1770, owner: 1234 },
        Entry { path: "data/from-image", contents: b"image\n", mode: 0o640, owner: 1234 },
        Entry { path: "declared/", contents: b"", mode: 0o755, owner: 0 },
        Entry { path: "declared/here", contents: b"declared\n", mode: 0o644, owner: 0 },
    ];
    let config = json!({ "Entrypoint": [PROGRAM], "Cmd": ["variable", "FROM_IMAGE"], "WorkingDir": "/data",
        "Env": ["FROM_IMAGE=yes"], "Volumes": { "/declared": {} }, "StopSignal": "SIGUSR2" });
    std::fs::write(&path, build_archive(&full_name(dir), &config, &files))
        .expect("the file should be writable");
    path
}

/// Returns the name of an image with BusyBox's `sh` and `sleep`.
#[must_use]
pub fn shell_name(dir: &Path) -> String {
    name(dir).replace(":test", ":shell")
}

/// Writes the archive of the [`shell_name`] image into `dir`.
///
/// # Panics
///
/// Panics if the statically linked BusyBox is not installed. See also [`archive`].
#[must_use]
pub fn shell_archive(dir: &Path) -> PathBuf {
    let busybox = std::fs::read("/bin/busybox").expect("BusyBox should be installed");
    let files = ["bin/sh", "bin/sleep"].map(|path| Entry { path, contents: &busybox, mode: 0o755, owner: 0 });

    let path = dir.join("shell.tar.gz");
    std::fs::write(&path, build_archive(&shell_name(dir), &json!({ "Env": ["PATH=/bin"] }), &files))
        .expect("the file should be writable");
    path
}

/// A file in an image, or a directory if the path ends with a slash.
struct Entry<'a> {
    path: &'a str,
    contents: &'a [u8],
    mode: u32,
    owner: u64,
}

/// Writes the archive of the test image into `dir` and returns its path.
///
/// # Panics
///
/// Panics if no C compiler is installed or `dir` is not writable.
#[must_use]
pub fn archive(dir: &Path) -> PathBuf {
    archive_with_command(dir, &["serve", "80"])
}

/// Like [`archive`], with another default command.
///
/// # Panics
///
/// See [`archive`].
#[must_use]
pub fn archive_with_command(dir: &Path, command: &[&str]) -> PathBuf {
    let path = dir.join("guest.tar.gz");
    let config = json!({ "Entrypoint": [PROGRAM], "Cmd": command, "WorkingDir": "/" });
    std::fs::write(&path, build_archive(&name(dir), &config, &[])).expect("the file should be writable");
    path
}

/// Like [`archive`], with a file of random data that compresses to at least `size_bytes`.
///
/// # Panics
///
/// See [`archive`].
#[must_use]
pub fn large_archive(dir: &Path, size_bytes: usize) -> PathBuf {
    let mut random = vec![0_u8; size_bytes];
    rand::fill(random.as_mut_slice());
    let filler = Entry { path: "filler", contents: &hex::encode(random).into_bytes(), mode: 0o644, owner: 0 };

    let path = dir.join("large.tar.gz");
    let archive = build_archive(&name(dir), &json!({ "Entrypoint": [PROGRAM] }), &[filler]);
    std::fs::write(&path, archive).expect("the file should be writable");
    path
}

/// Writes the archive of the [`full_name`] image into `dir`, with a program of this host as its entry point.
///
/// # Panics
///
/// Panics if the program or one of its shared libraries cannot be read.
#[must_use]
pub fn archive_of_program(dir: &Path, program: &Path) -> PathBuf {
    let libraries = Command::new("ldd").arg(program).output_with_timeout().expect("ldd should start").stdout;
    let libraries = String::from_utf8_lossy(&libraries);
    let libraries =
        libraries.split_whitespace().filter_map(|word| Some((word.strip_prefix('/')?, Path::new(word))));

    let read = |(path, source)| (path, std::fs::read(source).expect("the file should be readable"));
    let files = Vec::from_iter(libraries.chain([("program", program)]).map(read));
    let files =
        Vec::from_iter(files.iter().map(|(path, contents)| Entry { path, contents, mode: 0o755, owner: 0 }));

    let path = dir.join("program.tar.gz");
    let archive = build_archive(&full_name(dir), &json!({ "Entrypoint": ["/program"] }), &files);
    std::fs::write(&path, archive).expect("the file should be writable");
    path
}

fn build_archive(name: &str, process: &Value, files: &[Entry<'_>]) -> Vec<u8> {
    let mut layer = Builder::new(Vec::new());
    append(&mut layer, PROGRAM.trim_start_matches('/'), &PROGRAM_BYTES, 0o755, 0);
    for file in files {
        append(&mut layer, file.path, file.contents, file.mode, file.owner);
    }
    let layer = layer.into_inner().expect("writing to memory should not fail");
    let diff_id = format!("sha256:{}", hex::encode(Sha256::digest(&layer)));
    let config = json!({
        "architecture": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" },
        "os": "linux",
        "config": process,
        "rootfs": { "type": "layers", "diff_ids": [diff_id] },
        "history": [{ "created_by": "chaos-tests" }],
    });
    let config = config.to_string();
    let config_name = format!("{}.json", hex::encode(Sha256::digest(&config)));
    let manifest =
        json!([{ "Config": config_name, "RepoTags": [name], "Layers": ["layer.tar"] }]).to_string();
    let mut archive = Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    append(&mut archive, &config_name, config.as_bytes(), 0o644, 0);
    append(&mut archive, "layer.tar", &layer, 0o644, 0);
    append(&mut archive, "manifest.json", manifest.as_bytes(), 0o644, 0);
    let archive = archive.into_inner().expect("writing to memory should not fail");
    archive.finish().expect("writing to memory should not fail")
}

fn compile() -> Vec<u8> {
    let dir = tempfile::tempdir().expect("a temporary directory should be created");
    let sources = [
        ("guest.c", include_str!("guest/guest.c")),
        ("probe.c", include_str!("guest/probe.c")),
        ("probe.h", include_str!("guest/probe.h")),
        ("plugin.c", include_str!("guest/plugin.c")),
        ("router.c", include_str!("guest/router.c")),
    ];
    for (name, text) in sources {
        std::fs::write(dir.path().join(name), text).expect("the file should be writable");
    }
    let program = dir.path().join("guest");
    let output = Command::new("cc")
        .args(["-static", "-O1", "-o", "guest", "guest.c", "probe.c", "plugin.c", "router.c"])
        .current_dir(dir.path())
        .output_with_timeout();
    let output = output.expect("cc should be installed, because Rust links with it");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    std::fs::read(&program).expect("the compiler output should exist")
}

fn append<W: Write>(archive: &mut Builder<W>, path: &str, contents: &[u8], mode: u32, owner: u64) {
    let mut header = Header::new_gnu();
    if path.ends_with('/') {
        header.set_entry_type(EntryType::Directory);
    }
    header.set_size(contents.len() as u64);
    header.set_mode(mode);
    header.set_uid(owner);
    header.set_gid(owner);
    header.set_mtime(0);
    archive.append_data(&mut header, path, contents).expect("writing to memory should not fail");
}
