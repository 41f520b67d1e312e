//! What the containers of a task have together where the task definition says so (`pidMode`, `ipcMode`).

use std::rc::Rc;
use std::{fs, io};

use barque_runtime::Sharing;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use rustix::process::Pid;
use serde_json::{Value, json};

use super::init::Init;
use super::{mounts, pause};
use crate::layout::{TaskDir, TaskRecord};

/// The task of a shim with what its containers share.
pub(super) struct Together {
    pub(super) task: TaskDir,
    pub(super) record: TaskRecord,
    /// First process of those that the containers have together. It ends with the shim.
    pub(super) first_process: Option<Pid>,
    pub(super) init: Rc<Init>,
}

impl Together {
    /// Makes what is to be shared.
    ///
    /// # Errors
    /// Of the kernel.
    pub(super) fn begin(task: TaskDir, record: TaskRecord) -> io::Result<Self> {
        if record.ipc == Sharing::Task {
            unshare(CloneFlags::CLONE_NEWIPC)?;
            fs::create_dir_all(task.shared_memory())?;
            let options = format!("mode=1777,size={}m", mounts::SHARED_MEMORY_MIB);
            let flags = MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC | MsFlags::MS_NODEV;
            mount(Some("shm"), &task.shared_memory(), Some("tmpfs"), flags, Some(options.as_str()))?;
        }
        let init = Init::new().map_err(|err| io::Error::other(format!("failed to copy init: {err}")))?;
        let is_shared = record.processes == Sharing::Task;
        let first_process = is_shared.then(|| pause::start(&init, &task.0)).transpose()?;
        Ok(Self { task, record, first_process, init: Rc::new(init) })
    }

    /// Namespaces of a container, as libcontainer is told them. One that is not named is the shim's, which is the machine's
    /// but for what has been made here.
    pub(super) fn namespaces(&self, network: Option<Value>) -> Vec<Value> {
        let mut namespaces: Vec<Value> =
            ["uts", "mount", "cgroup"].into_iter().map(|kind| json!({ "type": kind })).collect();
        namespaces.extend(network);
        match self.first_process {
            Some(first) => {
                namespaces.push(json!({ "type": "pid", "path": format!("/proc/{first}/ns/pid") }));
            }
            None if self.record.processes == Sharing::Host => {}
            None => namespaces.push(json!({ "type": "pid" })),
        }
        match self.record.ipc {
            Sharing::Own => namespaces.push(json!({ "type": "ipc" })),
            // By its name, so that parameters of the kernel may be set in it.
            Sharing::Task => namespaces.push(json!({ "type": "ipc", "path": "/proc/self/ns/ipc" })),
            Sharing::Host => {}
        }
        namespaces
    }

    /// Whether a container's first process ends all others of it: the kernel sees to that in a namespace of its own.
    pub(super) fn has_own_processes(&self) -> bool {
        self.record.processes == Sharing::Own
    }
}
