//! Malicious images, and helpers that run them.

use std::sync::LazyLock;

use barque_runtime::{ContainerId, ContainerSpec, NetworkMode, Runtime, RuntimeError};
use sha2::{Digest, Sha256};

use crate::world::*;

static ATTACKER: LazyLock<Vec<u8>> =
    LazyLock::new(|| compile_c(include_str!("attacker.c"), &["-static"]).unwrap());

/// The only layer of an image.
pub(super) struct Layer(tar::Builder<Vec<u8>>);

impl Layer {
    /// Creates a layer with `/bin/attacker` and `/bin/guest`.
    pub(super) fn new() -> Self {
        let layer = Self(tar::Builder::new(Vec::new()));
        layer.file("bin/attacker", &ATTACKER, 0o755).file("bin/guest", GUEST.get().unwrap(), 0o755)
    }

    pub(super) fn file(mut self, path: &str, contents: &[u8], mode: u32) -> Self {
        self.0.append_data(&mut header(contents.len(), mode), path, contents).unwrap();
        self
    }

    pub(super) fn link(mut self, path: &str, target: &str) -> Self {
        let mut header = header(0, 0o777);
        header.set_entry_type(tar::EntryType::Symlink);
        self.0.append_link(&mut header, path, target).unwrap();
        self
    }

    /// Gives the next file `cap_net_raw=ep`.
    pub(super) fn net_raw(mut self) -> Self {
        let value = [0x0200_0001_u32, 1 << 13, 0, 0, 0].map(u32::to_le_bytes).concat();
        self.0.append_pax_extensions([("SCHILY.xattr.security.capability", value.as_slice())]).unwrap();
        self
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.0.into_inner().unwrap()
    }

    /// Loads the image and returns a container of a new task that runs `args` in it.
    pub(super) async fn container(self, world: &mut World, args: &[&str]) -> ContainerSpec {
        let layer = self.into_bytes();
        let digest = hex::encode(Sha256::digest(&layer));
        let image = format!("hostile:{digest}");
        let config =
            serde_json::json!({ "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{digest}")] } });
        let manifest = serde_json::json!([{ "Config": "config", "RepoTags": [image], "Layers": ["layer"] }]);
        let archive = Self(tar::Builder::new(Vec::new()))
            .file("manifest.json", manifest.to_string().as_bytes(), 0o644)
            .file("config", config.to_string().as_bytes(), 0o644)
            .file("layer", &layer, 0o644);
        let path = world.path().join("hostile.tar");
        std::fs::write(&path, archive.into_bytes()).unwrap();
        world.runtime.images().load_archive(&path, None).unwrap();
        let task = world.task(NetworkMode::None).await;
        ContainerSpec { image, ..container(&task, "main", args) }
    }
}

fn header(size: usize, mode: u32) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.set_size(size as u64);
    header.set_mode(mode);
    header.set_uid(0);
    header.set_gid(0);
    header
}

/// Returns another container of the same task, with the same settings.
pub(super) fn sibling(spec: &ContainerSpec, name: &str, args: &[&str]) -> ContainerSpec {
    ContainerSpec {
        id: ContainerId { task: spec.id.task.clone(), name: name.to_owned() },
        command: args.iter().map(|arg| (*arg).to_owned()).collect(),
        ..spec.clone()
    }
}

pub(super) async fn try_start(world: &World, spec: &ContainerSpec) -> Result<(), RuntimeError> {
    world.runtime.create_container(spec).await?;
    world.runtime.start_container(&spec.id).await.map(drop)
}

/// Runs a container that must succeed, and returns its log.
pub(super) async fn output(world: &mut World, spec: &ContainerSpec) -> Vec<String> {
    world.start_spec(spec).await;
    let end = world.wait_for_exit(&spec.id).await;
    let lines = world.text(&spec.id).await;
    assert_eq!(end, (0, false), "{lines:?}");
    lines
}

/// Runs an exec session that must succeed, and returns its standard output.
pub(super) async fn exec(world: &World, id: &ContainerId, args: &[&str]) -> String {
    let (stdout, stderr, code) = finish(world.runtime.exec(id, command(args)).await.unwrap()).await;
    assert_eq!(code, 0, "{args:?}: {stdout}{stderr}");
    stdout
}

/// Returns a field from the lines of `/proc/PID/status`.
pub(super) fn status_field<S: AsRef<str>>(lines: impl IntoIterator<Item = S>, name: &str) -> String {
    let value = |line: S| Some(line.as_ref().strip_prefix(name)?.strip_prefix(':')?.trim().to_owned());
    lines.into_iter().find_map(value).unwrap()
}

pub(super) const NO_OUTPUT: [&str; 0] = [];
pub(super) const SLEEP: [&str; 3] = ["guest", "sleep", "1000"];
pub(super) const STATUS: [&str; 3] = ["guest", "cat", "/proc/self/status"];
