//! What operators do on machines: commands on all of them at once, and another program for their agents.

use chaos_tests::api::Api;
use chaos_tests::command_line::{command, failure, json, run, text};
use chaos_tests::in_time::InTime;
use chaos_tests::processes::Process;
use chaos_tests::python::aws_ecs;
use chaos_tests::wait::{self, PATIENCE};
use chaos_tests::{Installation, Options, Runtime, binary, need, report, workload};
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Instant;

const TASKS: u32 = 6;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_run_on_all_machines_and_end_with_their_caller() {
    let options = Options { masters: 1, ..Options::new(need::best_runtime()) };
    let installation = Installation::start(options).await;
    let on = &installation;
    let mut lines: Vec<String> =
        text(on, &["instance", "run", "--", "echo", "hello"]).lines().map(str::to_owned).collect();
    lines.sort();
    assert_eq!(lines, ["agent-1 | hello", "agent-2 | hello", "agent-3 | hello"]);

    // Codes of all of them, whatever each was.
    let failed = run(on, &["instance", "run", "agent-1", "agent-3", "--", "sh", "-c", "echo no >&2; exit 3"]);
    let said = String::from_utf8_lossy(&failed.stderr).into_owned();
    assert_eq!((failed.status.code(), said.matches("| no").count()), (Some(1), 2), "{said}");
    let script = on.scratch_dir().join("script");
    fs::write(&script, "echo from a file; exit $1\n").unwrap();
    let in_zone = ["--filter", "attribute:ecs.availability-zone == us-east-1b"];
    let input = ["--input", script.to_str().unwrap()];
    let shell = ["--", "sh", "-s", "0"];
    let one = json(on, &[&["instance", "run"], &in_zone[..], &input[..], &shell[..]].concat());
    assert_eq!(one["instances"].as_array().map(Vec::len), Some(1), "{one}");
    let done = &one["instances"][0];
    assert_eq!((&done["name"], &done["stdout"]), (&"agent-2".into(), &"from a file\n".into()), "{one}");
    let late = run(on, &["instance", "run", "agent-1", "--timeout", "1", "--", "sleep", "1000"]);
    assert!(String::from_utf8_lossy(&late.stderr).contains("time limit of 1 s"), "{late:?}");

    caller_goes(on).await;
    collected(on);
}

/// `kill -9` of the command line ends what it runs on each machine.
async fn caller_goes(on: &Installation) {
    let shell = ["instance", "run", "--", "sh", "-c", "sleep 1000 & echo $!; wait"];
    let mut caller = command(on).args(shell).stdout(Stdio::piped()).spawn_in_time().unwrap();
    let lines = BufReader::new(caller.stdout.take().unwrap()).lines().map(Result::unwrap);
    let pids: Vec<i32> =
        lines.take(3).map(|line| line.split(" | ").nth(1).unwrap().parse().unwrap()).collect();
    let alive = || pids.iter().filter(|pid| Process::of(**pid).is_some()).count();
    assert_eq!(alive(), 3);
    caller.kill().unwrap();
    caller.wait().unwrap();
    wait::until("the commands have ended", PATIENCE, async || match alive() {
        0 => Ok(()),
        left => Err(format!("{left} are left")),
    })
    .await;
}

/// What agents have logged: who ran what, among other things. The master has it too.
fn collected(on: &Installation) {
    let dir = on.scratch_dir().join("collected");
    fs::create_dir(&dir).unwrap();
    text(on, &["instance", "run", "--action", "collect-logs", "--to", dir.to_str().unwrap()]);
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
    assert!(files["agent.log"].contains("an operator runs a command on this machine"), "{files:?}");
    assert!(
        files["doctor.txt"].contains("answers after") && files["state.json"].contains("\"master\""),
        "{files:?}"
    );
    let master = fs::read_to_string(on.data_dir().join("logs/master-1.log")).unwrap();
    assert!(master.contains("a command is run on a machine"), "{master}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn agents_change_their_program_in_waves_while_their_tasks_run_on() {
    if !need::oci() {
        return;
    }
    let installation = Installation::start(Options::new(Runtime::Oci)).await;
    let on = &installation;
    let api = Api::first(on);
    workload::load_image(on);
    workload::register_web(on, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    workload::steady(&api, "web", TASKS).await;
    let (containers, agents) = (on.containers(), on.file().agents);
    let update = |binary: &Path, wave: &str| {
        let binary = binary.to_str().unwrap().to_owned();
        run(on, &["instance", "update-agent", "--binary", &binary, "--wave", wave])
    };

    let next = binary::relabeled(on.scratch_dir(), "0.1.7", *barque_codec::FEATURE_LEVEL.end());
    let begun = Instant::now();
    let updated = update(&next, "2");
    report::figure("three agents updated in two waves", begun.elapsed());
    let said = String::from_utf8_lossy(&updated.stdout).into_owned();
    assert!(
        updated.status.success() && said.matches("0.1.0 -> 0.1.7, 2 tasks run on").count() == 3,
        "{updated:?}"
    );
    assert_eq!(on.containers(), containers);
    let pids = |agents: &[chaos_tests::installation::AgentEntry]| {
        agents.iter().map(|agent| agent.pid).collect::<Vec<_>>()
    };
    assert_eq!(pids(&on.file().agents), pids(&agents), "a supervisor notices nothing");
    if need::python() {
        let file = on.file();
        let listed = aws_ecs(&file, &["list-container-instances"]);
        let arn = listed["containerInstanceArns"][0].as_str().unwrap();
        let described = aws_ecs(&file, &["describe-container-instances", "--container-instances", arn]);
        let instance = &described["containerInstances"][0];
        assert_eq!(instance["versionInfo"]["agentVersion"], "0.1.7", "{instance}");
        assert_eq!(instance["agentUpdateStatus"], "UPDATED", "{instance}");
    }
    let again = update(&next, "3");
    assert_eq!(
        String::from_utf8_lossy(&again.stdout).matches("this very program already").count(),
        3,
        "{again:?}"
    );

    // One that says a version and is no agent: the first wave is the last, and the agent goes on as it was.
    let broken = on.scratch_dir().join("broken");
    fs::write(&broken, "#!/bin/sh\n[ \"$1\" = --version ] && echo barque 9.9.9\n").unwrap();
    fs::set_permissions(&broken, fs::Permissions::from_mode(0o755)).unwrap();
    let stopped = update(&broken, "1");
    let said = String::from_utf8_lossy(&stopped.stderr).into_owned();
    assert!(!stopped.status.success() && said.contains("stopped, with 2 agents not yet asked"), "{said}");
    assert!(
        said.contains("agent-1: it goes on with 0.1.7") && said.contains("before it reached a master"),
        "{said}"
    );
    let refused = update(Path::new("/dev/null"), "1");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("not a usable barque binary"), "{refused:?}");

    // Back to what the masters run.
    let back = text(on, &["instance", "update-agent", "agent-1"]);
    assert!(back.contains("0.1.7 -> 0.1.0, 2 tasks run on"), "{back}");
    assert_eq!(on.containers(), containers);
    workload::steady(&api, "web", TASKS).await;
    assert!(failure(on, &["instance", "update-agent", "nope"]).contains("barque instance ls"));
}
