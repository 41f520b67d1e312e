//! `deploy/compose.yaml` with the packaged image, on the host's Docker Engine.

use super::{package, run};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::{image, report, wait};
use std::process::Command;

const PROJECT: &str = "barque-test";

fn compose(arguments: &str) -> Command {
    let mut command = Command::new("docker-compose");
    command.args(["--file", concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/compose.yaml")]);
    command.args(["--project-name", PROJECT]).args(arguments.split(' '));
    command.env("BARQUE_NETWORK", "172.29.71");
    command
}

fn cli(arguments: &str) -> Command {
    compose(&format!("run --rm -T cli {arguments}"))
}

fn docker(arguments: &str) -> Command {
    let mut command = Command::new("docker");
    command.args(arguments.split_whitespace());
    command
}

#[track_caller]
fn wait_for_output(mut command: Command, is_expected: impl Fn(&str) -> bool) {
    let mut text = String::new();
    let is_met = wait::blocking(2 * wait::TIMEOUT, || {
        let output = command.output_with_timeout().unwrap();
        text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        output.status.success() && is_expected(&text)
    });
    assert!(is_met, "timed out waiting for {command:?}\n{text}");
}

/// Removes the project, and the containers and image of its tasks.
struct Project {
    task_image: String,
}

impl Project {
    fn task_containers(&self) -> String {
        run(&mut docker(&format!("ps --all --quiet --filter ancestor={}", self.task_image)))
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Ok(logs) = compose("logs --tail 30").output_with_timeout()
        {
            report::print(&String::from_utf8_lossy(&logs.stdout));
        }
        let _ = compose("down --volumes").output_with_timeout();
        let _ = docker(&format!("rm --force {}", self.task_containers())).output_with_timeout();
        let _ = docker(&format!("rmi {}", self.task_image)).output_with_timeout();
    }
}

#[test]
#[ignore = "full/machines: slow"]
fn runs_service_and_survives_recreation() {
    require(&[Need::Docker, Need::Compose, Need::Programs(&["curl"])]);

    let dir = tempfile::tempdir().unwrap();
    let project = Project { task_image: image::name(dir.path()) };
    for archive in [package("image", dir.path()), image::archive(dir.path())] {
        run(docker("load --input").arg(archive));
    }
    // A killed run may have left its volumes.
    run(&mut compose("down --volumes"));
    let start = || {
        run(&mut compose("up --detach"));
        wait_for_output(cli("status"), |text| {
            text.matches("follower").count() == 2 && text.contains("(1 connected)")
        });
    };
    start();
    run(&mut cli(&format!("run -d --image {} --port 80 --wait", project.task_image)));
    let container = project.task_containers();
    let ports = run(&mut docker(&format!("port {container} 80")));
    let port = ports.lines().next().unwrap().rsplit(':').next().unwrap();
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--fail", "--noproxy", "*", &format!("http://127.0.0.1:{port}/")]);
    wait_for_output(curl, |_| true);
    let resolv_conf = run(&mut docker(&format!("exec {container} /guest read /etc/resolv.conf")));
    assert!(
        resolv_conf.contains("nameserver 10.255.255.53"),
        "the task cannot resolve service names: {resolv_conf}"
    );

    // New containers keep the CA and the state, and the agent adopts the task.
    run(&mut compose("down"));
    start();
    wait_for_output(cli("task ls"), |text| text.contains("RUNNING"));
    assert_eq!(project.task_containers(), container);

    run(&mut compose("stop master-1"));
    wait_for_output(cli("cluster create second"), |_| true);
}

#[test]
fn masters_join_at_the_addresses_of_masters() {
    let file = include_str!("../../../../deploy/compose.yaml");
    let lists = file.lines().filter_map(|line| line.trim().strip_prefix("join = [")?.strip_suffix(']'));
    let addresses: Vec<&str> = lists.flat_map(|list| list.split(", ")).collect();

    assert!(!addresses.is_empty());
    for address in addresses {
        assert!(file.contains(&format!("control_addr = {address}")), "no master listens on {address}");
    }
}
