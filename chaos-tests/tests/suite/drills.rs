//! Tests `barque drill` and `barque support-bundle` against real processes.

use barque_proto::control::v1::alarm_service_client::AlarmServiceClient;
use barque_proto::control::v1::drill::Kind;
use barque_proto::control::v1::drill_service_client::DrillServiceClient;
use barque_proto::control::v1::{Drill, ListAlarmsRequest, RunDrillRequest, RunDrillResponse};
use chaos_tests::api::{self, Api};
use chaos_tests::master::Master;
use chaos_tests::processes::{self, Process};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, Command, Stdio};
use tonic::{Status, Streaming};

/// A `barque drill` process whose fault is in effect.
struct RunningDrill(Child);

impl RunningDrill {
    /// Starts a drill, and retries while the masters reject it, as they do after an election.
    async fn start(installation: &Installation, arguments: &str) -> Self {
        wait::until("the fault is in effect", TIMEOUT, async || {
            let mut command = command_line::command(installation);
            command.arg("drill").args(arguments.split(' ')).args(["--yes", "-o", "json"]);
            let mut drill = Self(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap());
            let mut seen = String::new();
            for line in BufReader::new(drill.0.stderr.as_mut().unwrap()).lines() {
                seen += &line.unwrap();
                if seen.contains("The fault is in effect") {
                    break;
                }
            }
            if seen.contains("The fault is in effect") { Ok(drill) } else { Err(seen) }
        })
        .await
    }

    fn signal(&self, signal: Signal) {
        Process::find(self.0.id().try_into().unwrap()).unwrap().signal(signal);
    }

    /// Waits for the report, and checks what must hold after every drill.
    async fn report(mut self, installation: &Installation) -> Value {
        let report: Value = serde_json::from_reader(self.0.stdout.as_mut().unwrap()).unwrap();
        assert_eq!(json!(self.0.wait().unwrap().success()), report["passed"]);
        assert_eq!([&report["lost_writes"], &report["stale_reads"]], [0, 0], "{report}");
        assert_eq!(report["problems"], json!([]), "{report}");
        assert!(report["acknowledged_writes"].as_u64() > Some(0), "{report}");
        let mut alarms = AlarmServiceClient::new(Api::first(installation).channel());
        assert_eq!(alarms.list_alarms(ListAlarmsRequest::default()).await.unwrap().into_inner().alarms, []);
        report
    }
}

impl Drop for RunningDrill {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a drill without the checks of the CLI.
async fn start_directly(api: &Api, kind: Kind, target: &str) -> Result<Streaming<RunDrillResponse>, Status> {
    let drill = Drill { kind: kind.into(), target: target.into(), duration_s: 60, ..Drill::default() };
    let started =
        DrillServiceClient::new(api.channel()).run_drill(RunDrillRequest { drill: Some(drill) }).await;
    started.map(tonic::Response::into_inner)
}

async fn until_rejected(installation: &Installation, arguments: &str, reason: &str) {
    let arguments: Vec<&str> = arguments.split(' ').collect();
    wait::until(reason, TIMEOUT, async || {
        let error = String::from_utf8(command_line::run(installation, &arguments).stderr).unwrap();
        if error.contains(reason) { Ok(()) } else { Err(error) }
    })
    .await;
}

/// Waits until a master other than `former` reports a leader other than `former`.
async fn until_replaced(installation: &Installation, former: &str) {
    let other = installation.file().masters.into_iter().find(|master| master.name != former).unwrap();
    wait::until("another master leads", TIMEOUT, async || {
        let leader = Api::new(&other.grpc).status().await.map_err(|status| status.to_string())?.leader;
        if leader.is_empty() || leader == former { Err(leader) } else { Ok(()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partition_is_real_exclusive_and_interruptible() {
    let installation = &Installation::start(Options::without_agents().no_restart()).await;
    until_rejected(installation, "drill leader-loss", "pass --yes").await;
    let leader = api::leader(installation).await;
    let drill = RunningDrill::start(installation, &format!("partition {leader} --duration 100")).await;
    until_replaced(installation, &leader).await;
    let others: Vec<_> =
        installation.file().masters.into_iter().filter(|master| master.name != leader).collect();
    let second = start_directly(&Api::new(&others[0].grpc), Kind::Partition, &others[1].name).await;
    assert!(second.is_err(), "a second drill started");
    drill.signal(Signal::SIGINT);
    let report = drill.report(installation).await;
    assert!(
        report["aborted"].is_string() && report["verified_on"].as_array().unwrap().contains(&json!(leader)),
        "{report}"
    );
    wait::until("the reservations are released", TIMEOUT, async || {
        let output = command_line::run(installation, &["drill", "leader-loss", "--dry-run"]);
        if output.status.success() { Ok(()) } else { Err(String::from_utf8(output.stderr).unwrap()) }
    })
    .await;
    wait::until("the drill is audited", TIMEOUT, async || {
        let calls = command_line::text(installation, &["audit", "export"]);
        let is_audited = calls.lines().any(|call| call.contains("barque:RunDrill") && call.contains(&leader));
        if is_audited { Ok(()) } else { Err(calls) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn fault_expires_without_its_caller_and_respects_quorum() {
    let installation = &Installation::start(Options::without_agents().no_restart()).await;
    let leader = api::leader(installation).await;
    let drill = RunningDrill::start(installation, "leader-loss --duration 8").await;
    // A stopped process keeps its connections open, so only the deadline can end the fault.
    drill.signal(Signal::SIGSTOP);
    until_replaced(installation, &leader).await;
    let lost = Api::new(&installation.master(&leader).grpc);
    wait::until("the lost master is back", TIMEOUT, async || lost.status().await).await;
    drop(drill);

    processes::kill_now(installation.master("master-3").pid);
    until_rejected(installation, "drill partition master-1 --yes", "would break quorum").await;
    let api = Api::new(&installation.master("master-2").grpc);
    let rejection = start_directly(&api, Kind::Partition, "master-1").await.unwrap_err();
    assert!(rejection.message().contains("would break quorum"), "{rejection}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn agent_and_zone_loss_report_restarted_tasks() {
    let installation = &Installation::start(Options::new(Runtime::Sim).with_tls()).await;
    let file = installation.scratch_dir().join("web.json");
    let container = json!({"name": "web", "image": "web", "memory": 16});
    fs::write(&file, json!({"family": "web", "containerDefinitions": [container]}).to_string()).unwrap();
    command_line::text(installation, &["taskdef", "register", file.to_str().unwrap()]);
    command_line::text(
        installation,
        &["service", "create", "web", "--taskdef", "web", "--count", "3", "--wait"],
    );
    let report = RunningDrill::start(installation, "agent-loss agent-1").await.report(installation).await;
    assert!(report["passed"] == true && report["restarted_tasks"].as_u64() > Some(0), "{report}");

    let zone = installation.agent("agent-2").zone;
    let drill = RunningDrill::start(installation, &format!("zone-loss {zone} --duration 300")).await;
    wait::until("the agent of the zone is lost", TIMEOUT, async || {
        let listed = command_line::json(installation, &["instance", "ls"]);
        let mut instances = listed["instances"].as_array().unwrap().iter().map(|view| &view["instance"]);
        let is_lost =
            instances.any(|instance| instance["name"] == "agent-2" && instance["connected"] == false);
        if is_lost { Ok(()) } else { Err(listed) }
    })
    .await;
    // Recovery has a shorter timeout than the fault, so the report shows that both faults ended early.
    drill.signal(Signal::SIGINT);
    let report = drill.report(installation).await;
    assert_eq!([&report["masters"], &report["instances"]], [&json!(["master-2"]), &json!(["agent-2"])]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drill_on_tasks_requires_permissions_on_them() {
    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Sim).with_tls() };
    let installation = &Installation::start(options).await;
    let run = |arguments: &str| command_line::text(installation, &Vec::from_iter(arguments.split(' ')));
    let write = |name: &str, content: String| {
        let path = installation.scratch_dir().join(name);
        fs::write(&path, content).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        path.display().to_string()
    };

    let definition =
        json!({"family": "web", "containerDefinitions": [{"name": "web", "image": "web", "memory": 16}]});
    run(&format!("taskdef register {}", write("web.json", definition.to_string())));
    run("service create web --taskdef web --healthy-after 0 --wait");

    let statement =
        json!({"Effect": "Allow", "Action": ["barque:RunDrill", "ecs:Describe*"], "Resource": "*"});
    let policy = write("policy.json", json!({"Version": "2012-10-17", "Statement": statement}).to_string());
    run("user create ann");
    run(&format!("policy put drills {policy}"));
    run("policy attach ann drills");

    let authority = installation.data_dir().join("authority.pem");
    let mut issue = Command::new(chaos_tests::binary::path());
    let issued = issue.args(["authority", "operator", "ann", "--authority"]).arg(authority).output().unwrap();
    let identity = write("ann.pem", String::from_utf8(issued.stdout).unwrap());

    let task = command_line::json(installation, &["task", "ls"])["tasks"][0]["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    assert!(run(&format!("drill stop-task {} --dry-run", &task[..8])).contains(&task));

    for (drill, expected) in [
        ("stop-task web", "ecs:StopTask"),
        ("kill-process web --process web", "ecs:StopTask"),
        ("cpu-stress web", "does not run real containers"),
    ] {
        let arguments = format!("drill {drill} --dry-run --identity {identity}");
        let error = command_line::failure(installation, &Vec::from_iter(arguments.split(' ')));
        assert!(error.contains(expected), "{drill}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn autopilot_keeps_the_affected_master() {
    let installation = &Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    until_rejected(installation, "drill leader-loss --yes", "would break quorum").await;
    let until_roles = async |voters: usize, members: usize| {
        wait::until("the masters have joined", TIMEOUT, async || {
            let status = Api::first(installation).status().await.map_err(|status| status.to_string())?;
            let count = status
                .masters
                .iter()
                .filter(|master| ["LEADER", "FOLLOWER"].contains(&master.role.as_str()))
                .count();
            if (count, status.masters.len()) == (voters, members) {
                Ok(())
            } else {
                Err(format!("{status:?}"))
            }
        })
        .await;
    };
    // These masters replace a voter that has been silent for two seconds with a spare in its zone.
    let _voters = [("master-2", "zone-b", 0), ("master-3", "zone-c", 1)]
        .map(|(name, zone, number)| Master::join(installation, name, zone, number));
    until_roles(3, 3).await;
    let _spare = Master::join(installation, "master-4", "zone-b", 2);
    until_roles(3, 4).await;
    command_line::text(installation, &["master", "lead", "master-3"]);
    RunningDrill::start(installation, "partition master-2 --duration 8").await.report(installation).await;
    until_roles(3, 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn support_bundle_describes_the_installation() {
    let secrets = "[values]\n\"db/password\" = \"planted-secret\"\n";
    let options = Options { masters: 1, agents: 1, secrets, ..Options::new(Runtime::Sim).with_tls() };
    let installation = &Installation::start(options).await;
    let archive = installation.scratch_dir().join("bundle.tar.gz");
    let mut command = command_line::command(installation);
    command.env("BARQUE_DEV_DATA_DIR", installation.data_dir());
    assert!(
        command.args(["support-bundle", "--all-instances", "-o"]).arg(&archive).status().unwrap().success()
    );
    assert_eq!(archive.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let read = |pattern: &str| {
        let output = Command::new("tar").arg("-xzOf").arg(&archive).args(["--wildcards", pattern]).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    for (pattern, expected) in [
        ("*/installation/status.json", "\"leader\": \"master-1\""),
        ("*/installation/instances.txt", "agent-1"),
        ("*/config/agent-1.toml", "\"db/password\" = \"REDACTED\""),
        ("*/logs/master-1.log", "master is serving"),
        ("*/metrics/*.metrics.txt", "barque_"),
        ("*/agents/agent-1*/state.json", "\"runtime\""),
    ] {
        assert!(read(pattern).contains(expected), "{pattern}: {}", read(pattern));
    }
    assert!(!read("*").contains("planted-secret"));
}
