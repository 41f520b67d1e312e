//! What the containers of a task share: its file systems, and the namespaces that `pidMode` and `ipcMode` select.

use crate::layout::{ContainerDir, ContainerRecord};
use std::rc::Rc;
use std::{fs, io};

use barque_runtime::NamespaceMode;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use rustix::process::Pid;
use serde_json::{Value, json};

use super::init::Init;
use super::{mounts, pause};
use crate::layout::{TaskDir, TaskRecord};

/// A shim's task and the resources that its containers share.
pub(super) struct SharedResources {
    pub(super) task: TaskDir,
    pub(super) record: TaskRecord,
    /// The pause process, which is PID 1 of the shared PID namespace. It exits with the shim.
    pub(super) pause_pid: Option<Pid>,
    pub(super) init: Rc<Init>,
}

impl SharedResources {
    /// Creates the shared resources.
    ///
    /// # Errors
    ///
    /// Fails if a namespace, mount or the pause process cannot be created.
    pub(super) fn create(task: TaskDir, record: TaskRecord) -> io::Result<Self> {
        crate::disk::mount_all(&task, &record).map_err(io::Error::other)?;

        if record.ipc_mode == NamespaceMode::Task {
            unshare(CloneFlags::CLONE_NEWIPC)?;
            fs::create_dir_all(task.shared_memory())?;
            let options = format!("mode=1777,size={}m", mounts::SHARED_MEMORY_MIB);
            let flags = MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC | MsFlags::MS_NODEV;
            mount(Some("shm"), &task.shared_memory(), Some("tmpfs"), flags, Some(options.as_str()))?;
        }
        let init = Init::new().map_err(|err| io::Error::other(format!("failed to copy init: {err}")))?;
        let is_shared = record.pid_mode == NamespaceMode::Task;
        let pause_pid = is_shared.then(|| pause::start(&init, &task.0)).transpose()?;
        Ok(Self { task, record, pause_pid, init: Rc::new(init) })
    }

    /// Returns the directory of what a container can write outside its volumes: its layer and its files in `/etc`.
    pub(super) fn writable(&self, container: &ContainerRecord) -> ContainerDir {
        match self.record.ephemeral_storage_gib {
            // Volume names cannot contain `~`.
            Some(_) => ContainerDir(self.task.volume(&format!("~{}", container.runtime_id))),
            None => self.task.container(&container.name),
        }
    }

    /// Repeats on the task's own file system what the agent has prepared for a container on the host's.
    pub(super) fn prepare_disk(&self, container: &ContainerRecord) -> io::Result<()> {
        let etc = self.writable(container).etc("");
        if self.record.ephemeral_storage_gib.is_none() || etc.exists() {
            return Ok(());
        }

        let volumes = self.task.volume("").canonicalize()?;
        for volume in container.volumes.iter().filter(|volume| volume.path.parent() == Some(&volumes)) {
            fs::create_dir_all(&volume.path)?;
        }

        fs::create_dir_all(&etc)?;
        for file in fs::read_dir(self.task.container(&container.name).etc(""))? {
            let file = file?;
            fs::copy(file.path(), etc.join(file.file_name()))?;
        }
        Ok(())
    }

    /// Returns a container's OCI `namespaces` list. Unlisted namespaces are inherited from the shim, whose
    /// namespaces are the host's except for those created here.
    pub(super) fn namespaces(&self, network: Option<Value>) -> Vec<Value> {
        let mut namespaces: Vec<Value> =
            ["uts", "mount", "cgroup"].into_iter().map(|kind| json!({ "type": kind })).collect();
        namespaces.extend(network);
        match self.pause_pid {
            Some(pid) => {
                namespaces.push(json!({ "type": "pid", "path": format!("/proc/{pid}/ns/pid") }));
            }
            None if self.record.pid_mode == NamespaceMode::Host => {}
            None => namespaces.push(json!({ "type": "pid" })),
        }
        match self.record.ipc_mode {
            NamespaceMode::Private => namespaces.push(json!({ "type": "ipc" })),
            // List it by path so that sysctls may be set in it.
            NamespaceMode::Task => namespaces.push(json!({ "type": "ipc", "path": "/proc/self/ns/ipc" })),
            NamespaceMode::Host => {}
        }
        namespaces
    }

    /// Returns whether each container has a private PID namespace, in which the kernel kills all processes
    /// when the init process exits.
    pub(super) fn has_private_pid_namespaces(&self) -> bool {
        self.record.pid_mode == NamespaceMode::Private
    }
}
