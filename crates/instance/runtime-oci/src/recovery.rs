//! What is done about containers whose shim has died.
//!
//! Nobody reads their output and nobody can learn their exit code, so they are not left running: they are killed and
//! recorded as ended with exit code -1. The task engine then does what it does for any container that ends.

use barque_host::cgroup::{self, Setup};

use super::layout::{self, ExitRecord, TaskDir, now_ms};
use super::process::ProcessIdentity;

/// The exit code of a container whose end nobody saw.
pub(crate) const UNKNOWN_EXIT_CODE: i32 = -1;

/// Kills what still runs of a task without a shim, and records an end for every container without one. Answers with
/// the names of those it recorded now.
pub(crate) fn settle(task: &TaskDir, setup: &Setup) -> Vec<(String, ExitRecord)> {
    let mut settled = Vec::new();
    // No process survives a boot. If the group has members even so, the records were copied and the members are the original's.
    let may_run =
        layout::read_json::<ProcessIdentity>(&task.shim()).is_none_or(|shim| shim.is_of_this_boot());
    for (dir, record) in task.container_records() {
        if dir.exit().exists() {
            continue;
        }
        if let Some(init) = layout::read_json::<ProcessIdentity>(&dir.init()) {
            init.kill();
        }
        if may_run {
            cgroup::kill_all(setup, &record.cgroup);
        }
        let exit = ExitRecord { exit_code: UNKNOWN_EXIT_CODE, oom_killed: false, finished_at_ms: now_ms() };
        match layout::write_json_in_room(&dir.exit(), &exit).and_then(|()| layout::sync(&dir.exit())) {
            Ok(()) => settled.push((record.name, exit)),
            Err(err) => tracing::error!(container = record.name, error = %err, "cannot record an end"),
        }
    }
    settled
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::{ContainerRecord, Network};
    use std::process::{Child, Command};

    /// A machine that has restarted: what was written down of a container's process now fits a stranger.
    fn settled(is_of_this_boot: bool) -> (Child, Vec<(String, ExitRecord)>) {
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
            cgroup: "/barque-test/of-nobody".to_owned(),
            volumes: Vec::new(),
            ports: Vec::new(),
            stop_signal: 0,
        };
        layout::write_json(&container.record(), &record).unwrap();
        let stranger = Command::new("sleep").arg("600").spawn().unwrap();
        let mut init = ProcessIdentity::of(stranger.id()).unwrap();
        if !is_of_this_boot {
            init.boot_id = "that before".to_owned();
        }
        layout::write_json(&container.init(), &init).unwrap();
        (stranger, settle(&task, &Setup::detect().unwrap()))
    }

    #[test]
    fn after_a_reboot_a_process_with_the_id_of_a_container_is_a_stranger() {
        for is_of_this_boot in [true, false] {
            let (mut process, ends) = settled(is_of_this_boot);
            let ends: Vec<_> = ends.iter().map(|(name, exit)| (name.as_str(), exit.exit_code)).collect();
            assert_eq!(ends, [("app", UNKNOWN_EXIT_CODE)], "the container has ended in any case");
            if is_of_this_boot {
                assert!(!process.wait().unwrap().success(), "what is left of it is killed");
            } else {
                assert!(process.try_wait().unwrap().is_none(), "a stranger is let alone");
                process.kill().unwrap();
                process.wait().unwrap();
            }
        }
    }
}
