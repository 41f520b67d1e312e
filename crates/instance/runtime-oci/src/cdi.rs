//! GPU support through Container Device Interface (CDI) specifications.
//!
//! A GPU needs more than its device node: applications need libraries that match the host's driver version,
//! so images cannot include them. `nvidia-ctk cdi generate` lists those files and the hooks that install
//! them.

use std::fs;
use std::path::{Path, PathBuf};

use barque_runtime::{Device, Gpu};
use serde::{Deserialize, Serialize};

use super::error::CreateError;

/// Directories that contain CDI specifications. Later directories take precedence.
pub(super) const DIRECTORIES: [&str; 2] = ["/etc/cdi", "/var/run/cdi"];
/// Suffix of GPU device kinds, as in `nvidia.com/gpu`.
const GPU_KIND_SUFFIX: &str = "/gpu";

/// A CDI specification, which describes the devices of one vendor. Fields that are not listed here are
/// ignored.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Specification {
    kind: String,
    devices: Vec<CdiDevice>,
    /// Edits that apply to any container that uses one of the devices.
    container_edits: Edits,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct CdiDevice {
    name: String,
    container_edits: Edits,
}

/// Changes to a container's configuration that its devices require.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Edits {
    /// Environment variables as `NAME=value`.
    pub(crate) env: Vec<String>,
    pub(crate) device_nodes: Vec<DeviceNode>,
    pub(crate) mounts: Vec<Mount>,
    pub(crate) hooks: Vec<Hook>,
    pub(crate) additional_gids: Vec<u32>,
}

/// A device node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DeviceNode {
    path: String,
    /// Path on the host; empty if it equals `path`.
    host_path: String,
    /// Device cgroup permissions; empty means `rwm`.
    permissions: String,
}

/// A host file or directory to mount.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Mount {
    pub(crate) host_path: String,
    pub(crate) container_path: String,
    pub(crate) options: Vec<String>,
}

/// A host executable that runs while the container is created.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Hook {
    /// The OCI lifecycle stage, such as `createContainer`.
    pub(crate) hook_name: String,
    pub(crate) path: String,
    /// Arguments, including the executable's name.
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<String>,
    /// Timeout in seconds.
    pub(crate) timeout: Option<i64>,
}

impl DeviceNode {
    fn resolved_host_path(&self) -> &str {
        if self.host_path.is_empty() { &self.path } else { &self.host_path }
    }

    pub(crate) fn device(&self) -> Device {
        let access = if self.permissions.is_empty() { "rwm" } else { &self.permissions };
        let host_path = self.resolved_host_path().to_owned();
        let container_path = self.path.clone();
        Device { host_path, container_path, access: access.to_owned() }
    }
}

/// Returns whether any CDI specification describes a GPU.
pub(super) fn has_gpus(directories: &[PathBuf]) -> bool {
    read(directories).iter().any(|specification| !specification.devices.is_empty())
}

/// Returns the merged edits for a container that uses `gpus`.
///
/// # Errors
///
/// Returns an error that suggests a fix if no specification describes one of the GPUs.
pub(super) fn edits(directories: &[PathBuf], gpus: &[Gpu]) -> Result<Edits, CreateError> {
    let mut merged = Edits::default();
    if gpus.is_empty() {
        return Ok(merged);
    }
    let specifications = read(directories);
    let mut used = Vec::new();
    for gpu in gpus {
        let described =
            specifications.iter().enumerate().find_map(|(index, entry)| Some((index, entry.device(gpu)?)));
        let (index, device) = described.ok_or_else(|| CreateError::UnknownGpu {
            gpu: gpu.id.clone(),
            directories: directories.iter().map(|path| path.display().to_string()).collect(),
        })?;
        if !used.contains(&index) {
            used.push(index);
        }
        merged.add(&device.container_edits);
    }
    for index in used {
        merged.add(&specifications[index].container_edits);
    }
    Ok(merged)
}

impl Specification {
    /// Finds the device for a GPU by name, or else by device node. Among devices with that node, the one with
    /// the fewest nodes wins, because the `merged` device includes every node.
    fn device(&self, gpu: &Gpu) -> Option<&CdiDevice> {
        let path = gpu.path.to_string_lossy();
        let has_file = |device: &&CdiDevice| {
            device.container_edits.device_nodes.iter().any(|node| node.resolved_host_path() == path)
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
    /// Merges `other` into these edits, skipping duplicates.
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

/// Reads the GPU specifications, highest precedence first.
fn read(directories: &[PathBuf]) -> Vec<Specification> {
    let mut found = Vec::new();
    for directory in directories.iter().rev() {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        files.sort_unstable();
        for file in files {
            match parse(&file) {
                Some(Ok(specification)) if specification.kind.ends_with(GPU_KIND_SUFFIX) => {
                    found.push(specification)
                }
                Some(Ok(_)) | None => {}
                Some(Err(error)) => {
                    tracing::warn!(file = %file.display(), %error, "failed to parse a CDI specification");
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

/// Parses a specification. Returns `None` if the file is neither JSON nor YAML.
fn parse(file: &Path) -> Option<Result<Specification, ParseError>> {
    let kind = file.extension()?.to_str()?;
    if !matches!(kind, "json" | "yaml") {
        return None;
    }
    let text = fs::read_to_string(file).map_err(ParseError::Read);
    // JSON is a subset of YAML.
    Some(text.and_then(|text| serde_saphyr::from_str(&text).map_err(|err| ParseError::Syntax(Box::new(err)))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    /// Abridged output of `nvidia-ctk`.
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
        let directories = [directory.path().to_owned()];
        assert!(has_gpus(&directories));
        let text = match edits(&directories, &gpus) {
            Ok(edits) => {
                let devices = edits.device_nodes.iter().map(DeviceNode::device);
                let devices = devices
                    .map(|entry| format!("{} {} {}\n", entry.host_path, entry.container_path, entry.access));
                let mounts = edits
                    .mounts
                    .iter()
                    .map(|entry| format!("{} {}\n", entry.container_path, entry.options.join(",")));
                let hooks =
                    edits.hooks.iter().map(|entry| format!("{} {}\n", entry.hook_name, entry.args.join(" ")));
                devices.chain(mounts).chain(hooks).chain(edits.env).collect()
            }
            Err(reason) => reason.to_string().replace(&directories[0].display().to_string(), "DIR"),
        };
        expect.assert_eq(&text);
    }

    #[test]
    fn finds_gpu_by_name_or_node_and_includes_driver() {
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
    fn undescribed_gpu_error_includes_remedy() {
        check(
            &[("GPU-1", "/dev/nvidia7")],
            expect![
                "no CDI specification in DIR describes the GPU GPU-1; for NVIDIA GPUs, run `nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml`"
            ],
        );
    }
}
