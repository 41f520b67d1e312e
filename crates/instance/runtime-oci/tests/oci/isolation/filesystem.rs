//! Attacks through cgroups, kernel files, mounts and devices.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use barque_runtime::{
    Device, ExecSpec, Mount, MountSource, NamespaceMode, NetworkMode, Runtime, SandboxSpec,
};

use super::image::*;
use crate::world::*;

fn host_directory(world: &World, name: &str) -> PathBuf {
    let path = world.path().canonicalize().unwrap().join(name);
    fs::create_dir_all(&path).unwrap();
    path
}

fn bind(source: &Path, destination: &str) -> Mount {
    Mount {
        source: MountSource::Host(source.to_owned()),
        container_path: destination.to_owned(),
        read_only: false,
    }
}

/// Includes `release_agent` and mounts in a new user namespace (CVE-2022-0492).
pub(super) async fn cgroups_are_read_only() {
    let mut world = World::new().await;
    let mut spec = Layer::new().container(&mut world, &["attacker", "cgroups"]).await;
    assert_eq!(output(&mut world, &spec).await, NO_OUTPUT);
    let network_mode = NetworkMode::None;
    spec.id.task = world
        .sandbox(SandboxSpec { network_mode, pid_mode: NamespaceMode::Task, ..SandboxSpec::default() })
        .await;
    assert_eq!(output(&mut world, &spec).await, NO_OUTPUT);
    let mut privileged = sibling(&spec, "privileged", &["attacker", "cgroups"]);
    privileged.privileged = true;
    assert!(output(&mut world, &privileged).await.iter().any(|line| line.starts_with("opened")));
}

pub(super) async fn a_container_cannot_raise_its_memory_limit() {
    let is_version_2 = Path::new("/sys/fs/cgroup/cgroup.controllers").exists();
    let file = if is_version_2 {
        "/sys/fs/cgroup/memory.max"
    } else {
        "/sys/fs/cgroup/memory/memory.limit_in_bytes"
    };
    let mut world = World::new().await;
    let mut spec = Layer::new().container(&mut world, &SLEEP).await;
    spec.limits.memory_mib = 32;
    spec.linux.capabilities_drop = vec!["ALL".into()];
    world.start_spec(&spec).await;
    assert_eq!(
        exec(&world, &spec.id, &["guest", "open", file]).await,
        "read yes\nwrite Read-only file system\n"
    );
    assert_eq!(exec(&world, &spec.id, &["guest", "cat", file]).await, "33554432\n");
    let cgroups = async |path| exec(&world, &spec.id, &["guest", "cat", path]).await;
    assert_eq!(
        cgroups("/proc/self/cgroup").await,
        cgroups("/proc/1/cgroup").await,
        "sessions share the limit"
    );
}

/// CVE-2025-31133, CVE-2025-52565 and CVE-2025-52881.
pub(super) async fn kernel_files_are_masked_or_read_only() {
    let mut world = World::new().await;
    let layer = Layer::new()
        .link("dev/null", "/proc/sys/kernel/core_pattern")
        .link("dev/console", "/proc/sysrq-trigger");
    let mut spec = layer.container(&mut world, &["attacker", "kernel-files"]).await;
    spec.pseudo_terminal = true;
    assert_eq!(output(&mut world, &spec).await, NO_OUTPUT);
    // The value is the current one, so a write would change nothing.
    let pattern = fs::read_to_string("/proc/sys/kernel/core_pattern").unwrap();
    for (name, key) in [("global", "kernel.core_pattern"), ("traversal", "net/../kernel/core_pattern")] {
        let mut writer = sibling(&spec, name, &SLEEP);
        writer.linux.system_controls.insert(key.into(), pattern.clone());
        try_start(&world, &writer).await.unwrap_err();
    }
}

/// CVE-2019-19921 and CVE-2023-27561. Through a link at `/dev`, a runtime replaces `ptmx` in a directory of
/// the host.
pub(super) async fn kernel_directories_of_an_image_cannot_be_links() {
    let mut world = World::new().await;
    let victim = host_directory(&world, "victim");
    fs::write(victim.join("ptmx"), "host").unwrap();
    let target = victim.to_str().unwrap();
    for name in ["dev", "proc", "sys"] {
        let layer = Layer::new().file(&format!("{}/file", &target[1..]), b"", 0o644).link(name, target);
        let spec = layer.container(&mut world, &SLEEP).await;
        let started = try_start(&world, &spec).await;
        assert_eq!(fs::read_dir(&victim).unwrap().count(), 1, "/{name} created files on the host");
        assert_eq!(fs::read_to_string(victim.join("ptmx")).unwrap(), "host");
        assert!(started.unwrap_err().message.contains(&format!("/{name} in the image")));
    }
}

/// CVE-2019-16884.
pub(super) async fn volumes_cannot_cover_kernel_directories() {
    let mut world = World::new().await;
    let volume = host_directory(&world, "volume");
    let layer = Layer::new().link("to-proc", "/proc").link("to-dev", "dev").link("to-root", "..");
    let spec = layer.container(&mut world, &SLEEP).await;
    for (number, destination) in
        ["/to-proc/sys", "/to-proc", "/to-dev", "/to-root", "/proc/sys", "//dev"].iter().enumerate()
    {
        let mut attack = sibling(&spec, &format!("attack-{number}"), &SLEEP);
        attack.mounts = vec![bind(&volume, destination)];
        let error = try_start(&world, &attack).await.unwrap_err();
        assert!(error.message.contains("invalid mount point"), "{error}");
    }
}

/// CVE-2021-30465. The swap happens after the destinations are checked, which is the worst case of the race.
pub(super) async fn a_link_swapped_into_a_volume_does_not_redirect_a_mount() {
    let mut world = World::new().await;
    let [outer, inner, victim] = ["outer", "inner", "victim"].map(|name| host_directory(&world, name));
    symlink(&victim, inner.join("dev")).unwrap();
    let mut attacker = Layer::new().container(&mut world, &["attacker", "link", "/", "/outer/inner"]).await;
    attacker.mounts = vec![bind(&outer, "/outer")];
    let mut target = sibling(&attacker, "target", &SLEEP);
    target.mounts.push(bind(&inner, "/outer/inner"));
    world.runtime.create_container(&target).await.unwrap();
    assert_eq!(output(&mut world, &attacker).await, ["link: yes"]);
    let started = world.runtime.start_container(&target.id).await;
    assert_eq!(fs::read_dir(&victim).unwrap().count(), 0, "files were created on the host");
    started.unwrap_err();
}

pub(super) async fn links_in_volumes_work() {
    let mut world = World::new().await;
    let [release, logs] = ["app/releases/7", "logs"].map(|name| host_directory(&world, name));
    let app = release.ancestors().nth(2).unwrap();
    symlink("releases/7", app.join("current")).unwrap();
    fs::write(logs.join("today"), "text").unwrap();
    symlink("today", logs.join("latest")).unwrap();
    let mut spec = Layer::new().container(&mut world, &["guest", "cat", "log/latest"]).await;
    spec.mounts = vec![bind(&logs, "/app/current/log"), bind(app, "/app")];
    spec.working_directory = "/app/current".into();
    assert_eq!(output(&mut world, &spec).await, ["text"]);
}

/// CVE-2025-52565.
pub(super) async fn a_replaced_ptmx_is_not_used_as_a_terminal() {
    let mut world = World::new().await;
    let spec = Layer::new().container(&mut world, &SLEEP).await;
    world.start_spec(&spec).await;
    assert_eq!(exec(&world, &spec.id, &["attacker", "link", "/etc/hosts", "/dev/ptmx"]).await, "link: yes\n");
    world.runtime.exec(&spec.id, ExecSpec { tty: true, ..command(&SLEEP) }).await.unwrap_err();
    exec(&world, &spec.id, &["guest", "exit", "0"]).await;
}

/// Outside `/dev`, a device is a bind mount of the host's own node.
pub(super) async fn a_mounted_device_node_cannot_be_modified() {
    let mut world = World::new().await;
    let mut spec = Layer::new().container(&mut world, &SLEEP).await;
    spec.linux.devices =
        vec![Device { host_path: "/dev/zero".into(), container_path: "/zero".into(), access: "rw".into() }];
    world.start_spec(&spec).await;
    assert_eq!(
        exec(&world, &spec.id, &["attacker", "chmod", "/zero"]).await,
        "chmod: Read-only file system\n"
    );
    assert_eq!(exec(&world, &spec.id, &["guest", "open", "/zero"]).await, "read yes\nwrite yes\n");
}
