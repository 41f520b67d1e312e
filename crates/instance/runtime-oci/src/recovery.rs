//! Recovery of containers whose shim has died.
//!
//! Their output and exit codes can no longer be collected, so they are killed and recorded with exit code -1.
//! The task engine then handles them like any other exited container.

use barque_host::cgroup::{self, CgroupLayout};

use super::layout::{self, ExitRecord, TaskDir, now_ms};
use super::process::ProcessIdentity;

/// The exit code of a container whose exit was not observed.
pub(crate) const UNKNOWN_EXIT_CODE: i32 = -1;

/// Kills the remaining processes of a task without a shim, and writes an exit record for every container that
/// lacks one. Returns the new records by container name.
pub(crate) fn recover(task: &TaskDir, cgroups: &CgroupLayout) -> Vec<(String, ExitRecord)> {
    let mut settled = Vec::new();
    // No process survives a reboot. If the cgroup still has members, the records were copied and the members
    // belong to the original task.
    let may_run =
        layout::read_json::<ProcessIdentity>(&task.shim()).is_none_or(|shim| shim.is_from_current_boot());
    for (dir, record) in task.container_records() {
        if dir.exit().exists() {
            continue;
        }
        if let Some(init) = layout::read_json::<ProcessIdentity>(&dir.init()) {
            init.kill();
        }
        if may_run {
            cgroup::kill_all(cgroups, &record.cgroup);
        }
        let exit = ExitRecord { exit_code: UNKNOWN_EXIT_CODE, oom_killed: false, finished_at_ms: now_ms() };
        match layout::write_json_preallocated(&dir.exit(), &exit).and_then(|()| layout::sync(&dir.exit())) {
            Ok(()) => settled.push((record.name, exit)),
            Err(err) => {
                tracing::error!(container = record.name, error = %err, "failed to write the exit record")
            }
        }
    }
    settled
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::{ContainerRecord, Network};
    use std::process::{Child, Command};

    /// Recovers a task whose recorded init PID matches a live process. Unless `is_from_current_boot`, the
    /// record predates a reboot, so that process is unrelated.
    fn recovered(is_from_current_boot: bool) -> (Child, Vec<(String, ExitRecord)>) {
        let directory = tempfile::tempdir().unwrap();
        let task = TaskDir(directory.path().to_owned());
        let container = task.container("app");
        std::fs::create_dir_all(&container.0).unwrap();
        let record = ContainerRecord {
            name: "app".to_owned(),
            runtime_id: "0".repeat(64),
            image: "i".to_owned(),
            image_id: String::new(),
            network: Network::None,
            ip: None,
            cgroup: "/barque-test/of-missing".to_owned(),
            volumes: Vec::new(),
            ports: Vec::new(),
            stop_signal: 0,
        };
        layout::write_json(&container.record(), &record).unwrap();
        let process = Command::new("sleep").arg("600").spawn().unwrap();
        let mut init = ProcessIdentity::from_pid(process.id()).unwrap();
        if !is_from_current_boot {
            init.boot_id = "previous-boot".to_owned();
        }
        layout::write_json(&container.init(), &init).unwrap();
        (process, recover(&task, &CgroupLayout::detect().unwrap()))
    }

    #[test]
    fn reused_pid_is_not_killed_after_reboot() {
        for is_from_current_boot in [true, false] {
            let (mut process, exits) = recovered(is_from_current_boot);
            let exits: Vec<_> = exits.iter().map(|(name, exit)| (name.as_str(), exit.exit_code)).collect();
            assert_eq!(
                exits,
                [("app", UNKNOWN_EXIT_CODE)],
                "the container is recorded as exited in either case"
            );
            if is_from_current_boot {
                assert!(!process.wait().unwrap().success(), "a remaining container process is killed");
            } else {
                assert!(process.try_wait().unwrap().is_none(), "an unrelated process is not killed");
                process.kill().unwrap();
                process.wait().unwrap();
            }
        }
    }
}
