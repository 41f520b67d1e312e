//! GPU discovery and assignment to containers.

use barque_model::Task;
use barque_model::container_definition::ResourceType;
use barque_runtime::ContainerSpec;
use std::fs;
use std::path::{Path, PathBuf};

pub use barque_runtime::Gpu;

/// The variable through which NVIDIA's container runtime exposes GPUs to a container, and its value for no
/// GPUs.
const VISIBLE_DEVICES: &str = "NVIDIA_VISIBLE_DEVICES";
const NONE: &str = "void";

/// Returns this host's NVIDIA GPUs in device file order, starting with `/dev/nvidia0`. The list is empty
/// without the NVIDIA driver.
#[must_use]
pub fn find() -> Vec<Gpu> {
    find_in(Path::new("/"))
}

/// Adds a container's assigned GPUs to its spec. A container without assigned GPUs gets none, even if its
/// image requests all.
pub(crate) fn assign(container: &mut ContainerSpec, task: &Task, host_gpus: &[Gpu]) {
    let shares = task.devices.iter().filter(|share| share.container == container.id.name);
    let gpus = shares.filter(|share| share.device.kind == ResourceType::Gpu);
    container.gpus = gpus
        .map(|share| {
            let known = host_gpus.iter().find(|gpu| gpu.id == share.device.id).cloned();
            known.unwrap_or_else(|| Gpu { id: share.device.id.clone(), path: PathBuf::new() })
        })
        .collect();
    let ids: Vec<&str> = container.gpus.iter().map(|gpu| gpu.id.as_str()).collect();
    if !ids.is_empty() {
        container.environment.insert(VISIBLE_DEVICES.to_owned(), ids.join(","));
    } else if !host_gpus.is_empty() {
        container.environment.entry(VISIBLE_DEVICES.to_owned()).or_insert_with(|| NONE.to_owned());
    }
}

fn find_in(root: &Path) -> Vec<Gpu> {
    let ids = ids(&root.join("proc/driver/nvidia/gpus"));
    let entries = fs::read_dir(root.join("dev")).into_iter().flatten().flatten();
    let number =
        |entry: &fs::DirEntry| entry.file_name().to_str()?.strip_prefix("nvidia")?.parse::<u32>().ok();
    let mut gpus: Vec<(u32, PathBuf)> =
        entries.filter_map(|entry| Some((number(&entry)?, entry.path()))).collect();
    gpus.sort_unstable();
    let id = |number: u32| {
        let known = ids.iter().find(|(minor, _)| *minor == number);
        known.map_or_else(|| number.to_string(), |(_, id)| id.clone())
    };
    gpus.into_iter().map(|(number, path)| Gpu { id: id(number), path }).collect()
}

/// Returns the device minor number and UUID of each GPU, read from the `information` file in its driver
/// directory.
fn ids(dir: &Path) -> Vec<(u32, String)> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let texts = entries.filter_map(|entry| fs::read_to_string(entry.path().join("information")).ok());
    let id = |text: String| {
        let value =
            |name: &str| text.lines().find_map(|line| Some(line.strip_prefix(name)?.trim().to_owned()));
        Some((value("Device Minor:")?.parse().ok()?, value("GPU UUID:")?))
    };
    texts.filter_map(id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_device_files_and_uses_driver_uuids() {
        let root = tempfile::tempdir().unwrap();
        let put = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        for file in ["nvidia10", "nvidia0", "nvidiactl", "nvidia-uvm", "null"] {
            put(&format!("dev/{file}"), "");
        }
        let text = "Model: \t\t Tesla T4\nGPU UUID: \t GPU-8d6f\nDevice Minor: \t 0\n";
        put("proc/driver/nvidia/gpus/0000:00:1e.0/information", text);
        let found = find_in(root.path());
        let ids: Vec<&str> = found.iter().map(|gpu| gpu.id.as_str()).collect();
        assert_eq!(ids, ["GPU-8d6f", "10"]);
        assert!(found[1].path.ends_with("dev/nvidia10"));
    }
}
