//! EFS file systems with local storage. `cargo xtask nfs` tests those on an NFS export.

use super::routine::install;
use chaos_tests::machines::SHARED_DIR;
use chaos_tests::need::{Need, require};

#[test]
#[ignore = "ci: needs root, mmdebstrap and the AWS clients"]
fn fargate_tasks_share_a_local_file_system() {
    require(&[Need::AwsClients, Need::Programs(&["busybox"])]);

    let site = install(1, 2);
    let master = &site["master-1"];
    site.run_python("shell_image.py", &[site.shared_dir().join("shell.tar").to_str().unwrap(), "shell:1"]);
    let pushed = master.run(&format!("barque image push shell:1 --archive {SHARED_DIR}/shell.tar"));

    master.run("barque config set efs.local_volumes=true");
    site.run_python("file_systems.py", &["local", pushed.lines().last().unwrap()]);

    // One file system remains, with one file, and no task has left a mount behind.
    let mut files = Vec::new();
    for agent in ["agent-1", "agent-2"] {
        site[agent].wait_until("! grep file-systems /proc/mounts");
        let found = site[agent].run("find /var/lib/barque -path '*/volumes/*/data/*' -printf '%f\\n'");
        files.extend(found.lines().map(str::to_owned));
    }
    assert_eq!(files, ["remaining"]);
    master.run("barque volume ls | grep 'fs-.*persistent'");
}
