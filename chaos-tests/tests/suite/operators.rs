//! Tests operator actions on instances: remote commands and agent updates.

use chaos_tests::api::Api;
use chaos_tests::command_line::{command, failure, json, run, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::processes::Process;
use chaos_tests::python::aws_ecs;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, binary, report, workload};
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Instant;

const TASKS: u32 = 6;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn remote_commands_run_on_instances_and_end_with_caller() {
    require(&[Need::Oci]);

    let options = Options { masters: 1, ..Options::new(Runtime::Oci) };
    let installation = Installation::start(options).await;
    let inst = &installation;
    let mut lines: Vec<String> =
        text(inst, &["instance", "run", "--", "echo", "hello"]).lines().map(str::to_owned).collect();
    lines.sort();
    assert_eq!(lines, ["agent-1 | hello", "agent-2 | hello", "agent-3 | hello"]);

    // A failure on one instance does not stop the command on the others.
    let failed =
        run(inst, &["instance", "run", "agent-1", "agent-3", "--", "sh", "-c", "echo no >&2; exit 3"]);
    let output = String::from_utf8_lossy(&failed.stderr).into_owned();
    assert_eq!((failed.status.code(), output.matches("| no").count()), (Some(1), 2), "{output}");
    let script = inst.scratch_dir().join("script");
    fs::write(&script, "echo from a file; exit $1\n").unwrap();
    let in_zone = ["--filter", "attribute:ecs.availability-zone == us-east-1b"];
    let input = ["--input", script.to_str().unwrap()];
    let shell = ["--", "sh", "-s", "0"];
    let result = json(inst, &[&["instance", "run"], &in_zone[..], &input[..], &shell[..]].concat());
    assert_eq!(result["instances"].as_array().map(Vec::len), Some(1), "{result}");
    let entry = &result["instances"][0];
    assert_eq!((&entry["name"], &entry["stdout"]), (&"agent-2".into(), &"from a file\n".into()), "{result}");
    let timed_out = run(inst, &["instance", "run", "agent-1", "--timeout", "1", "--", "sleep", "1000"]);
    assert!(String::from_utf8_lossy(&timed_out.stderr).contains("time limit of 1 s"), "{timed_out:?}");

    check_caller_exit_kills_commands(inst).await;
    check_collect_logs(inst);
}

/// Checks that killing the CLI terminates its command on every instance.
async fn check_caller_exit_kills_commands(installation: &Installation) {
    let shell = ["instance", "run", "--", "sh", "-c", "sleep 1000 & echo $!; wait"];
    let mut caller = command(installation).args(shell).stdout(Stdio::piped()).spawn_with_timeout().unwrap();
    let lines = BufReader::new(caller.stdout.take().unwrap()).lines().map(Result::unwrap);
    let pids: Vec<i32> =
        lines.take(3).map(|line| line.split(" | ").nth(1).unwrap().parse().unwrap()).collect();
    let alive = || pids.iter().filter(|pid| Process::find(**pid).is_some()).count();
    assert_eq!(alive(), 3);
    caller.kill().unwrap();
    caller.wait().unwrap();
    wait::until("the commands have exited", TIMEOUT, async || match alive() {
        0 => Ok(()),
        remaining => Err(format!("{remaining} are still running")),
    })
    .await;
}

/// Checks `collect-logs`, and that both agents and the master log remote commands.
fn check_collect_logs(installation: &Installation) {
    let dir = installation.scratch_dir().join("collected");
    fs::create_dir(&dir).unwrap();
    text(installation, &["instance", "run", "--action", "collect-logs", "--to", dir.to_str().unwrap()]);
    let archives: Vec<_> = fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(archives.len(), 3, "{archives:?}");
    let archive = flate2::read::GzDecoder::new(fs::File::open(&archives[0]).unwrap());
    let mut files = std::collections::BTreeMap::new();
    for entry in tar::Archive::new(archive).entries().unwrap() {
        let mut entry = entry.unwrap();
        let mut text = String::new();
        std::io::Read::read_to_string(&mut entry, &mut text).unwrap();
        files.insert(entry.path().unwrap().display().to_string(), text);
    }
    assert!(files["agent.log"].contains("running an operator's command on this host"), "{files:?}");
    assert!(
        files["doctor.txt"].contains("responds in") && files["state.json"].contains("\"master\""),
        "{files:?}"
    );
    let master = fs::read_to_string(installation.data_dir().join("logs/master-1.log")).unwrap();
    assert!(master.contains("running a command on a host"), "{master}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn updates_agents_in_waves_without_stopping_tasks() {
    require(&[Need::Oci, Need::AwsClients]);

    let installation = Installation::start(Options::new(Runtime::Oci)).await;
    let inst = &installation;
    let api = Api::first(inst);
    workload::load_image(inst);
    workload::register_web(inst, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    workload::steady(&api, "web", TASKS).await;
    let containers = inst.containers();
    let agents = inst.file().agents;
    let update = |binary: &Path, wave: &str| {
        let binary = binary.to_str().unwrap().to_owned();
        run(inst, &["instance", "update-agent", "--binary", &binary, "--wave", wave])
    };

    let next = binary::relabeled(inst.scratch_dir(), "0.1.7", *barque_codec::FEATURE_LEVEL.end());
    let started = Instant::now();
    let updated = update(&next, "2");
    report::figure("three agents updated in two waves", started.elapsed());
    let output = String::from_utf8_lossy(&updated.stdout).into_owned();
    assert!(
        updated.status.success() && output.matches("0.1.0 -> 0.1.7, 2 tasks kept running").count() == 3,
        "{updated:?}"
    );
    assert_eq!(inst.containers(), containers);
    let pids = |agents: &[chaos_tests::installation::AgentEntry]| {
        agents.iter().map(|agent| agent.pid).collect::<Vec<_>>()
    };
    assert_eq!(pids(&inst.file().agents), pids(&agents), "the agents keep their PIDs");
    let file = inst.file();
    let listed = aws_ecs(&file, &["list-container-instances"]);
    let arn = listed["containerInstanceArns"][0].as_str().unwrap();
    let described = aws_ecs(&file, &["describe-container-instances", "--container-instances", arn]);
    let instance = &described["containerInstances"][0];
    assert_eq!(instance["versionInfo"]["agentVersion"], "0.1.7", "{instance}");
    assert_eq!(instance["agentUpdateStatus"], "UPDATED", "{instance}");
    let repeated = update(&next, "3");
    assert_eq!(
        String::from_utf8_lossy(&repeated.stdout).matches("already running this binary").count(),
        3,
        "{repeated:?}"
    );

    // This binary prints a version but cannot run as an agent. The rollout stops after the first wave, and
    // the agent keeps its version.
    let broken = inst.scratch_dir().join("broken");
    fs::write(&broken, "#!/bin/sh\n[ \"$1\" = --version ] && echo barque 9.9.9\n").unwrap();
    fs::set_permissions(&broken, fs::Permissions::from_mode(0o755)).unwrap();
    let stopped = update(&broken, "1");
    let output = String::from_utf8_lossy(&stopped.stderr).into_owned();
    assert!(
        !stopped.status.success() && output.contains("update aborted with 2 agents remaining"),
        "{output}"
    );
    assert!(
        output.contains("agent-1: the agent is still running 0.1.7")
            && output.contains("before it reached a master"),
        "{output}"
    );
    let rejected = update(Path::new("/dev/null"), "1");
    assert!(String::from_utf8_lossy(&rejected.stderr).contains("not a usable barque binary"), "{rejected:?}");

    // Roll back to the masters' binary.
    let rollback = text(inst, &["instance", "update-agent", "agent-1"]);
    assert!(rollback.contains("0.1.7 -> 0.1.0, 2 tasks kept running"), "{rollback}");
    assert_eq!(inst.containers(), containers);
    workload::steady(&api, "web", TASKS).await;
    assert!(failure(inst, &["instance", "update-agent", "nope"]).contains("barque instance ls"));
}
