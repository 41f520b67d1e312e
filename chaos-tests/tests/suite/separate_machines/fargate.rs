//! Fargate tasks on the hosts that have joined an installation.

use super::routine::install;
use super::site::{Site, agent_token};
use chaos_tests::need::{Need, require};

#[test]
#[ignore = "ci: needs root, mmdebstrap and the AWS clients"]
fn tasks_of_any_cluster_run_on_the_granted_hosts() {
    require(&[Need::AwsClients, Need::Programs(&["session-manager-plugin"])]);

    let site = &mut install(1, 0);
    let image = site.push_image(0);
    let master = "master-1";

    // A host of one team's cluster is not part of the pool.
    site.add("team-1", "10.0.3.20");
    let tokens = site[master].run("barque cluster create team; barque join-token --cluster team");
    site["team-1"].run(&format!("barque join {}", agent_token(&tokens)));
    site.run_python("fargate.py", &["waits", &image]);
    site[master].wait_until("(barque status || true) | grep 'role fargate'");

    site.add_agent(1);
    site.run_python("fargate.py", &["runs", &image]);

    // A drain moves the tasks of other clusters too. The fourth agent is in the zone of the first.
    let first = running_task(site, "agent-1");
    site.add_agent(4);
    site[master].run("barque instance drain agent-1");
    site["agent-1"].wait_until(&format!("! {}", find_disk(&first)));
    let second = running_task(site, "agent-4");

    site["agent-4"].run("kill -KILL $(ps -o ppid= -p $(pgrep --full '^/guest serve'))");
    site["agent-4"].wait_until(&format!("! {}", find_disk(&second)));
    site["team-1"].run("! pgrep --full '^/guest serve'");
}

/// Returns a command that fails unless a loop device holds the disk of a task.
fn find_disk(task: &str) -> String {
    format!("cat /sys/block/loop*/loop/backing_file | grep {task}")
}

/// Waits until the service has one task, checks that it runs on `agent` with a disk, and returns its ID.
fn running_task(site: &Site, agent: &str) -> String {
    let list = "barque task ls --service web --cluster shop";
    site["master-1"].wait_until(&format!("[ $({list} | tail -n +2 | wc -l) = 1 ] && {list} | grep RUNNING"));
    let tasks = site.json("master-1", "task ls --service web --cluster shop");
    let id = tasks["tasks"][0]["task"]["id"].as_str().unwrap();

    site[agent].run(&format!("pgrep --full '^/guest serve'; {}", find_disk(id)));
    id.to_owned()
}
