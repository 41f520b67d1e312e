//! GPUs in containers, as their vendors' tools describe them: specifications of the Container Device Interface (CDI).
//!
//! A GPU is more than its device file: programs need the libraries of the very driver that the machine has, so no image can bring
//! them. `nvidia-ctk cdi generate` writes down which files those are and which programs put them in their place.

use std::fs;
use std::path::{Path, PathBuf};

use barque_runtime::{Device, Gpu};
use serde::{Deserialize, Serialize};

use super::error::CreateError;

/// Where specifications lie. What the later directory says counts more.
pub(super) const DIRECTORIES: [&str; 2] = ["/etc/cdi", "/var/run/cdi"];
/// How the kinds of devices end that are GPUs: `nvidia.com/gpu`.
const CLASS: &str = "/gpu";

/// A file that describes the devices of a vendor. What is not named here is not for containers of ours.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Specification {
    kind: String,
    devices: Vec<Described>,
    /// For whoever has any of them.
    container_edits: Edits,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Described {
    name: String,
    container_edits: Edits,
}

/// What a container gets with its devices.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Edits {
    /// `NAME=value`.
    pub(crate) env: Vec<String>,
    pub(crate) device_nodes: Vec<DeviceNode>,
    pub(crate) mounts: Vec<Mount>,
    pub(crate) hooks: Vec<Hook>,
    pub(crate) additional_gids: Vec<u32>,
}

/// A device file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DeviceNode {
    path: String,
    /// On the machine; empty if it is the same there.
    host_path: String,
    /// Empty for all.
    permissions: String,
}

/// A file or directory of the machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Mount {
    pub(crate) host_path: String,
    pub(crate) container_path: String,
    pub(crate) options: Vec<String>,
}

/// A program of the machine that is run while the container is made.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Hook {
    /// When: `createContainer`.
    pub(crate) hook_name: String,
    pub(crate) path: String,
    /// With the program's own name.
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<String>,
    /// In seconds.
    pub(crate) timeout: Option<i64>,
}

impl DeviceNode {
    fn on_machine(&self) -> &str {
        if self.host_path.is_empty() { &self.path } else { &self.host_path }
    }

    pub(crate) fn device(&self) -> Device {
        let access = if self.permissions.is_empty() { "rwm" } else { &self.permissions };
        let (host_path, container_path) = (self.on_machine().to_owned(), self.path.clone());
        Device { host_path, container_path, access: access.to_owned() }
    }
}

/// Whether anybody describes GPUs of this machine.
pub(super) fn has_gpus(directories: &[PathBuf]) -> bool {
    read(directories).iter().any(|specification| !specification.devices.is_empty())
}

/// What a container gets that has these GPUs.
///
/// # Errors
/// In words: which of them nobody describes, and what to do about that.
pub(super) fn edits(directories: &[PathBuf], gpus: &[Gpu]) -> Result<Edits, CreateError> {
    let mut all = Edits::default();
    if gpus.is_empty() {
        return Ok(all);
    }
    let specifications = read(directories);
    let mut used = Vec::new();
    for gpu in gpus {
        let described = specifications.iter().enumerate().find_map(|(at, it)| Some((at, it.device(gpu)?)));
        let (at, device) = described.ok_or_else(|| CreateError::UnknownGpu {
            gpu: gpu.id.clone(),
            directories: directories.iter().map(|path| path.display().to_string()).collect(),
        })?;
        if !used.contains(&at) {
            used.push(at);
        }
        all.add(&device.container_edits);
    }
    for at in used {
        all.add(&specifications[at].container_edits);
    }
    Ok(all)
}

impl Specification {
    /// The device that is this GPU: of its name, or else the one with its device file and the fewest others, for one called `all` has
    /// every device file.
    fn device(&self, gpu: &Gpu) -> Option<&Described> {
        let path = gpu.path.to_string_lossy();
        let has_file = |device: &&Described| {
            device.container_edits.device_nodes.iter().any(|node| node.on_machine() == path)
        };
        let by_name = self.devices.iter().find(|device| device.name == gpu.id);
        let by_file = || {
            let with_file = self.devices.iter().filter(has_file);
            with_file.min_by_key(|device| device.container_edits.device_nodes.len())
        };
        by_name.or_else(by_file)
    }
}

impl Edits {
    /// What is there already stays as it is.
    fn add(&mut self, other: &Self) {
        fn add<T: Clone + PartialEq>(to: &mut Vec<T>, from: &[T]) {
            for item in from {
                if !to.contains(item) {
                    to.push(item.clone());
                }
            }
        }
        add(&mut self.env, &other.env);
        add(&mut self.device_nodes, &other.device_nodes);
        add(&mut self.mounts, &other.mounts);
        add(&mut self.hooks, &other.hooks);
        add(&mut self.additional_gids, &other.additional_gids);
    }
}

/// The specifications that are about GPUs, those that count more first.
fn read(directories: &[PathBuf]) -> Vec<Specification> {
    let mut found = Vec::new();
    for directory in directories.iter().rev() {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        files.sort_unstable();
        for file in files {
            match parse(&file) {
                Some(Ok(specification)) if specification.kind.ends_with(CLASS) => found.push(specification),
                Some(Ok(_)) | None => {}
                Some(Err(error)) => {
                    tracing::warn!(file = %file.display(), %error, "a CDI specification is not understood");
                }
            }
        }
    }
    found
}

/// The reason that a specification file is ignored.
#[derive(Debug, thiserror::Error)]
enum ParseError {
    #[error("failed to read the file: {0}")]
    Read(#[source] std::io::Error),
    #[error("failed to parse the file: {0}")]
    Syntax(#[source] Box<serde_saphyr::Error>),
}

/// `None` if it is no specification.
fn parse(file: &Path) -> Option<Result<Specification, ParseError>> {
    let kind = file.extension()?.to_str()?;
    if !matches!(kind, "json" | "yaml") {
        return None;
    }
    let text = fs::read_to_string(file).map_err(ParseError::Read);
    // JSON is YAML as well.
    Some(text.and_then(|text| serde_saphyr::from_str(&text).map_err(|err| ParseError::Syntax(Box::new(err)))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    /// As `nvidia-ctk` writes it, but shorter.
    const NVIDIA: &str = r#"
cdiVersion: 0.5.0
kind: nvidia.com/gpu
devices:
  - name: "0"
    containerEdits:
      deviceNodes:
        - path: /dev/nvidia0
        - path: /dev/dri/card1
          hostPath: /dev/dri/card0
  - name: "1"
    containerEdits:
      deviceNodes:
        - path: /dev/nvidia1
  - name: all
    containerEdits:
      deviceNodes:
        - path: /dev/nvidia0
        - path: /dev/nvidia1
        - path: /dev/dri/card1
          hostPath: /dev/dri/card0
containerEdits:
  env:
    - NVIDIA_VISIBLE_DEVICES=void
  deviceNodes:
    - path: /dev/nvidiactl
      permissions: rw
  hooks:
    - hookName: createContainer
      path: /usr/bin/nvidia-cdi-hook
      args: [nvidia-cdi-hook, update-ldcache, --folder, /usr/lib/x86_64-linux-gnu]
  mounts:
    - hostPath: /usr/lib/x86_64-linux-gnu/libcuda.so.550.54
      containerPath: /usr/lib/x86_64-linux-gnu/libcuda.so.550.54
      options: [ro, nosuid, nodev, bind]
"#;

    fn check(gpus: &[(&str, &str)], expect: Expect) {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("nvidia.yaml"), NVIDIA).unwrap();
        fs::write(directory.path().join("other.json"), r#"{"kind": "vendor.com/net", "devices": [{}]}"#)
            .unwrap();
        fs::write(directory.path().join("broken.yaml"), "kind: [").unwrap();
        fs::write(directory.path().join("README"), "nothing").unwrap();
        let gpus: Vec<Gpu> =
            gpus.iter().map(|(id, path)| Gpu { id: (*id).into(), path: (*path).into() }).collect();
        let place = [directory.path().to_owned()];
        assert!(has_gpus(&place));
        let text = match edits(&place, &gpus) {
            Ok(edits) => {
                let devices = edits.device_nodes.iter().map(DeviceNode::device);
                let devices =
                    devices.map(|it| format!("{} {} {}\n", it.host_path, it.container_path, it.access));
                let mounts =
                    edits.mounts.iter().map(|it| format!("{} {}\n", it.container_path, it.options.join(",")));
                let hooks = edits.hooks.iter().map(|it| format!("{} {}\n", it.hook_name, it.args.join(" ")));
                devices.chain(mounts).chain(hooks).chain(edits.env).collect()
            }
            Err(why) => why.to_string().replace(&place[0].display().to_string(), "DIR"),
        };
        expect.assert_eq(&text);
    }

    #[test]
    fn a_gpu_is_found_by_its_name_or_its_file_and_brings_its_driver() {
        check(
            &[("1", "/dev/nvidia1")],
            expect![[r#"
                /dev/nvidia1 /dev/nvidia1 rwm
                /dev/nvidiactl /dev/nvidiactl rw
                /usr/lib/x86_64-linux-gnu/libcuda.so.550.54 ro,nosuid,nodev,bind
                createContainer nvidia-cdi-hook update-ldcache --folder /usr/lib/x86_64-linux-gnu
                NVIDIA_VISIBLE_DEVICES=void"#]],
        );
        check(
            &[("GPU-8d6f", "/dev/nvidia0"), ("1", "/dev/nvidia1")],
            expect![[r#"
                /dev/nvidia0 /dev/nvidia0 rwm
                /dev/dri/card0 /dev/dri/card1 rwm
                /dev/nvidia1 /dev/nvidia1 rwm
                /dev/nvidiactl /dev/nvidiactl rw
                /usr/lib/x86_64-linux-gnu/libcuda.so.550.54 ro,nosuid,nodev,bind
                createContainer nvidia-cdi-hook update-ldcache --folder /usr/lib/x86_64-linux-gnu
                NVIDIA_VISIBLE_DEVICES=void"#]],
        );
    }

    #[test]
    fn a_gpu_that_nobody_describes_is_an_error_with_a_remedy() {
        check(
            &[("GPU-1", "/dev/nvidia7")],
            expect![
                "no CDI specification in DIR describes the GPU GPU-1; for NVIDIA GPUs, run `nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml`"
            ],
        );
    }
}
