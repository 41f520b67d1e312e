//! The client libraries with access keys, and the example scheduler as a task that has nothing but its role.

use super::routine::install;
use super::site::Site;
use chaos_tests::machines::SHARED_DIR;
use chaos_tests::need::{Need, require};
use chaos_tests::{binary, image, report, wait};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const COUNT: usize = 4;
const LEADER_KILLS: usize = 20;
const GUIDE: &str = include_str!("../../../../proto/examples/README.md");

/// Stops the scheduler's tasks one after another until the file `stop` exists, so that kills meet its calls.
const CHURN: &str = "until [ -e stop ]; do
    task=$(barque task ls --family web | awk 'NR == 2 { print $1 }') && barque task stop $task --reason churn || true
done";

#[test]
#[ignore = "ci: needs root, mmdebstrap, grpcurl and the AWS clients"]
fn access_keys_authenticate_and_tokens_cover_volumes_and_backups() {
    require(&[Need::AwsClients, Need::Python("barque"), Need::Programs(&["grpcurl"])]);

    let site = &install(1, 1);
    let master = &site["master-1"];
    master.run(
        "head -c 32 /dev/urandom | base64 > backup.key; install -d -o barque /srv/backups
        barque config set backup.to=/srv/backups backup.key_file=backup.key",
    );
    master.wait_until("barque backup ls");

    site.run_python("grpc_client.py", &[&format!("https://{}:7010", master.address())]);
}

#[test]
#[ignore = "full/clients: slow"]
fn scheduler_with_a_role_starts_no_duplicate_through_twenty_leader_kills() {
    let site = &install(3, 2);
    let master = &site["master-1"];
    let scheduler = start_scheduler(site);
    wait_for_equal_copy(site, &scheduler);

    std::thread::scope(|scope| {
        let mut churn = master.command(&format!("exec >/dev/null 2>&1; {CHURN}")).spawn().unwrap();
        let killer = scope.spawn(|| (0..LEADER_KILLS).for_each(|_| kill_leader(site, &scheduler)));
        let killed = killer.join();

        master.run("touch stop");
        assert!(churn.wait().unwrap().success() && killed.is_ok());
    });
    wait_for_equal_copy(site, &scheduler);

    // The scheduler prints its copy before each decision, so a duplicate would appear there.
    let log = master.run(&format!("barque logs {scheduler}"));
    assert!(log.lines().all(|line| copy(line).is_some_and(|tasks| tasks.len() <= COUNT)), "{log}");

    let tasks = tasks(site, "--all");
    let stopped = Vec::from_iter(tasks.iter().filter(|task| task["desired_status"] == "STOPPED"));
    assert!(stopped.iter().all(|task| task["stopped_reason"] == "churn"), "{stopped:?}");
    assert_eq!(tasks.len(), stopped.len() + COUNT);
    master.run(&format!("barque task ls --family scheduler | grep {} | grep RUNNING", &scheduler[..8]));
    report::print(&format!("{LEADER_KILLS} leader kills, {} tasks started, 0 duplicates", tasks.len()));
}

/// Runs the scheduler with the policy of the guide, and returns the ID of its task.
fn start_scheduler(site: &Site) -> String {
    let master = &site["master-1"];
    let container = json!({"name": "main", "image": site.load_image(), "memory": 16, "stopTimeout": 2});
    site.register(&json!({"family": "web", "containerDefinitions": [container]}));

    let dir = site.shared_dir();
    let archive = image::archive_of_program(&dir, &binary::example("scheduler"));
    master.run(&format!("barque image load {SHARED_DIR}/{}", archive.file_name().unwrap().display()));

    let policy = GUIDE.split("```").find_map(|block| block.strip_prefix("json\n")).unwrap();
    let role = master.run(&format!(
        "echo '{policy}' > policy; barque role create scheduler --policy-file policy 2>/dev/null"
    ));
    let command = ["custom", "web", &COUNT.to_string()];
    let container =
        json!({"name": "main", "image": image::full_name(&dir), "memory": 256, "command": command});
    site.register(
        &json!({"family": "scheduler", "taskRoleArn": role.trim(), "containerDefinitions": [container]}),
    );

    site.json("master-1", "run scheduler --wait")["tasks"][0]["task"]["id"].as_str().unwrap().to_owned()
}

/// Kills the leader, and waits until it is back and the scheduler has made progress.
fn kill_leader(site: &Site, scheduler: &str) {
    let master = &site["master-1"];
    let status: Value =
        serde_json::from_str(&master.wait_until("barque status -o json 2>/dev/null")).unwrap();
    let leader = &site[status["leader"].as_str().unwrap()];
    leader.run("systemctl reset-failed barque-server; systemctl kill --signal KILL barque-server");

    let last_line = format!("barque logs --tail 1 {scheduler}");
    let before = master.wait_until(&last_line);
    leader.wait_until("barque status");
    master
        .wait_until(&format!("line=$({last_line}) && [ \"$line\" != '{}' ]", before.trim_end_matches('\n')));
}

/// Parses a line of the scheduler's log into `ID@VERSION` entries.
fn copy(line: &str) -> Option<BTreeSet<String>> {
    Some(line.strip_prefix("tasks:")?.split_whitespace().map(str::to_owned).collect())
}

fn tasks(site: &Site, options: &str) -> Vec<Value> {
    let listed = site.json("master-1", &format!("task ls --family web {options}"));
    listed["tasks"].as_array().unwrap().iter().map(|view| view["task"].clone()).collect()
}

/// Waits until all tasks run, and the scheduler's copy has the version of each that the masters list.
fn wait_for_equal_copy(site: &Site, scheduler: &str) {
    let mut last = String::new();
    let is_equal = wait::blocking(wait::TIMEOUT, || {
        let running = tasks(site, "").into_iter().filter(|task| task["last_status"] == "RUNNING");
        let listed = BTreeSet::from_iter(
            running.map(|task| format!("{}@{}", task["id"], task["version"]).replace('"', "")),
        );
        let line = site["master-1"].wait_until(&format!("barque logs --tail 1 {scheduler}"));

        last = format!("{line} and {listed:?}");
        listed.len() == COUNT && copy(&line) == Some(listed)
    });
    assert!(is_equal, "{last}");
}
