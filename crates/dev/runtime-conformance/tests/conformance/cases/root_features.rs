//! Cases for definitions that the `oci` runtime runs only as root.

use barque_runtime::{
    ExecSpec, Mount, MountSource, NetworkMode, SandboxSpec, TaskKey, Volume, VolumeScope, capability,
};

use crate::case::cases;
use crate::fixture::{Fixture, exited, finish};

cases! {
    "privileged and ALL grant the capabilities that the agent has" => RootOci, all_capabilities;
    "tasks share a tmpfs volume, which keeps its options" => RootOci, shared_tmpfs;
    "a volume can bind a host directory" => RootOci, bound_volume;
    "a swap limit applies on top of the task's memory limit" => RootOci, swap_with_task_memory;
}

fn volume(name: &str, scope: VolumeScope, options: &[(&str, &str)]) -> Vec<Mount> {
    let options = options.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let source = MountSource::Volume(Volume { name: name.into(), scope, options, ..Volume::default() });
    vec![Mount { source, container_path: "/v".into(), read_only: false }]
}

async fn all_capabilities(fixture: Fixture) {
    assert!(fixture.runtime.capabilities().iter().any(|name| name == capability::PRIVILEGED));
    fixture.prepare_with(NetworkMode::None).await;
    let mut privileged = fixture.spec("privileged", &["trap", "0"]);
    let mut all = fixture.spec("all", &["trap", "0"]);
    privileged.privileged = true;
    all.linux.capabilities_add = vec!["ALL".into()];
    for spec in [privileged, all] {
        let pid = fixture.run(&spec).await.pid.to_string();
        assert_eq!(
            barque_host::privileges::bounding_set(&pid),
            barque_host::privileges::bounding_set("self")
        );
    }
}

async fn shared_tmpfs(fixture: Fixture) {
    let scope = VolumeScope::Shared { autoprovision: true };
    fixture.prepare_with(NetworkMode::None).await;
    let mut writer = fixture.spec("writer", &["trap", "0"]);
    writer.mounts = volume("v", scope, &[("type", "tmpfs"), ("device", "tmpfs"), ("o", "size=1m,noexec")]);
    fixture.run(&writer).await;
    let command = ["/tool", "write", "/v/file"].map(str::to_owned).into();
    let session = fixture.runtime.exec(&writer.id, ExecSpec { command, ..ExecSpec::default() }).await;
    assert_eq!(finish(session.expect("execute")).await.exit_code, 0);

    let read_in_other_task = async || {
        let task = TaskKey(format!("{}b", fixture.task.0));
        let sandbox = SandboxSpec { task: task.clone(), ..fixture.sandbox(NetworkMode::None) };
        fixture.runtime.create_sandbox(&sandbox).await.expect("create the sandbox");
        let mut reader = fixture.spec("reader", &["exists", "/v/file"]);
        (reader.id.task, reader.mounts) = (task.clone(), volume("v", scope, &[]));
        let (_, output) = fixture.output_of(&reader).await;
        fixture.runtime.remove_sandbox(&task).await.expect("remove the sandbox");
        output
    };
    assert_eq!(read_in_other_task().await, "yes");
    fixture.runtime.remove_sandbox(&fixture.task).await.expect("remove the sandbox");
    assert_eq!(read_in_other_task().await, "no", "the tmpfs ends with its last task");
}

async fn bound_volume(fixture: Fixture) {
    let directory = tempfile::tempdir().expect("create a directory");
    let path = directory.path().canonicalize().expect("resolve the directory").display().to_string();
    fixture.prepare_with(NetworkMode::None).await;
    for (name, flags, exit_code) in [("reader", "bind,ro", 1), ("writer", "bind", 0)] {
        let mut spec = fixture.spec(name, &["write", "/v/file"]);
        spec.mounts = volume("v", VolumeScope::Task, &[("type", "none"), ("device", &path), ("o", flags)]);
        assert_eq!(fixture.output_of(&spec).await.0, exited(exit_code));
    }

    let scope = VolumeScope::Shared { autoprovision: true };
    let mut restricted = fixture.spec("restricted", &["trap", "0"]);
    restricted.mounts =
        volume("bound", scope, &[("type", "none"), ("device", &path), ("o", "bind,noexec,nosuid")]);
    let pid = fixture.run(&restricted).await.pid;
    let mounts = std::fs::read_to_string(format!("/proc/{pid}/mountinfo")).expect("read the mounts");
    let line = mounts.lines().find(|line| line.contains(" /v ")).expect("the volume is mounted");
    assert!(line.contains("nosuid") && line.contains("noexec"), "{line}");

    // The agent's policy cannot check a host path that only the stored options name.
    let mut implicit = fixture.spec("implicit", &["exit", "0"]);
    implicit.mounts = volume("bound", scope, &[]);
    let error = fixture.runtime.create_container(&implicit).await.expect_err("the options differ");
    assert!(error.to_string().contains("other driver options"), "{error}");

    fixture.runtime.remove_sandbox(&fixture.task).await.expect("remove the sandbox");
    assert!(directory.path().join("file").exists(), "the host's files outlive the task");
}

async fn swap_with_task_memory(fixture: Fixture) {
    let mut sandbox = fixture.sandbox(NetworkMode::None);
    sandbox.limits.memory_mib = 64;
    fixture.runtime.create_sandbox(&sandbox).await.expect("create the sandbox");
    let mut spec = fixture.spec("app", &["exit", "0"]);
    spec.limits.swap_mib = Some(16);
    assert_eq!(fixture.output_of(&spec).await.0, exited(0));
}
