//! Tests recovery after quorum loss and restoring from a backup, while containers keep running.

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, WatchRequest};
use chaos_tests::api::Api;
use chaos_tests::command_line::{self, failure, json, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::installation::DevFile;
use chaos_tests::master::Master;
use chaos_tests::need::{Need, require};
use chaos_tests::python::{Server, aws_raw};
use chaos_tests::runbook::Operator;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, binary, processes, workload};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use tonic::Code;

/// Returns a `barque` command that uses the configuration of `master-1`.
fn master_command(installation: &Installation, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary::path());
    command.args(arguments).arg("--config").arg(Master::config_of(installation, "master-1"));
    command.stdin(Stdio::null());
    command
}

fn output_text(output: &Output) -> String {
    String::from_utf8_lossy(&[output.stdout.clone(), output.stderr.clone()].concat()).into_owned()
}

fn run_ok(mut command: Command) -> String {
    let output = command.output_with_timeout().unwrap();
    assert!(output.status.success(), "{}", output_text(&output));
    output_text(&output)
}

fn run_failing(mut command: Command) -> String {
    let output = command.output_with_timeout().unwrap();
    assert!(!output.status.success(), "{}", output_text(&output));
    output_text(&output)
}

fn change_config(installation: &Installation, change: impl FnOnce(String) -> String) {
    let path = Master::config_of(installation, "master-1");
    let changed = change(fs::read_to_string(&path).unwrap());
    fs::write(path, changed).unwrap();
}

/// Asserts that a watch cursor from before the disaster is explicitly reported as expired.
async fn assert_cursor_expired(api: &Api, after_index: u64) {
    let request = WatchRequest { after_index, ..WatchRequest::default() };
    let mut watch = api.watches().watch(request).await.unwrap().into_inner();
    let mut expired = None;
    let end = loop {
        match tokio::time::timeout(TIMEOUT, watch.message()).await.expect("the watch should respond") {
            Ok(Some(response)) => expired = expired.or(response.expired),
            Ok(None) => panic!("the watch ended without an error"),
            Err(status) => break status,
        }
    };
    assert_eq!(end.code(), Code::OutOfRange, "{end}");
    assert!(expired.is_some_and(|expired| expired.oldest_index > after_index));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn recovers_from_sole_survivor_without_stopping_tasks() {
    require(&[Need::Oci]);

    let options = Options { agents: 2, ..Options::new(Runtime::Oci).no_restart() };
    let installation = Installation::start(options).await;
    let first = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&first, "web", "web", 2).await;
    let tasks: Vec<String> = workload::steady(&first, "web", 2).await.iter().map(workload::id).collect();
    let containers = installation.containers();
    let before = first.status().await.unwrap();

    let survivor_dir = installation.master("master-1").data_dir.display().to_string();
    let recover = || master_command(&installation, &["recover", &survivor_dir]);
    assert!(run_failing(recover()).contains("locked by another process"));
    for master in installation.file().masters {
        processes::kill_now(master.pid);
    }
    fs::remove_dir_all(installation.master("master-2").data_dir).unwrap();
    let third = Master::restart(&installation, "master-3");
    wait::until("another master is reachable and recovery is rejected", TIMEOUT, async || {
        let output = recover().arg("--dry-run").output_with_timeout().unwrap();
        if output_text(&output).contains("Recovery is not needed") {
            Ok(())
        } else {
            Err(output_text(&output))
        }
    })
    .await;
    drop(third);
    // The data of master-3 is kept, so that it can reappear later.
    let mut operator = Operator::new(&installation);
    assert!(operator.follow("Recover from a surviving master").contains("master-3"));
    operator.start_server();

    let tasks_after: Vec<String> =
        workload::steady(&first, "web", 2).await.iter().map(workload::id).collect();
    assert_eq!((tasks_after, installation.containers()), (tasks, containers), "all tasks keep running");
    let current = first.status().await.unwrap();
    assert!(current.cluster_id != before.cluster_id && current.masters.len() == 1, "{current:?}");
    assert_cursor_expired(&first, before.applied_index).await;
    workload::scale(&first, "web", 3).await;
    workload::steady(&first, "web", 3).await;

    let third = Master::restart(&installation, "master-3");
    let fourth = Master::start(&installation, &current.cluster_id, "master-4", 0);
    text(&installation, &[&["master", "add"][..], &fourth.arguments()].concat());
    text(&installation, &["master", "promote", "master-4"]);
    let service = Api::new(&fourth.grpc).service("web").await.unwrap().service.unwrap_or_default();
    assert_eq!(service.desired_count, 3);
    let old = Api::new(&third.grpc);
    assert_eq!(old.status().await.unwrap().cluster_id, before.cluster_id);
    let error = old.service("web").await.unwrap_err();
    assert!(
        matches!(error.code(), Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled),
        "the old master must not serve linearizable reads: {error}"
    );
}

/// Runs a long-lived task and returns its ID.
fn run(installation: &Installation) -> String {
    let run =
        json(installation, &["run", "--image", &installation.image(), "--wait", "--", "serve", "80", "x"]);
    run["tasks"][0]["task"]["id"].as_str().unwrap().to_owned()
}

async fn wait_for_task_status(installation: &Installation, task: &str, status: &str) {
    wait::until(&format!("{task} is {status}"), TIMEOUT, async || {
        let output = command_line::run(installation, &["task", "show", task]);
        if output_text(&output).contains(status) { Ok(()) } else { Err(output_text(&output)) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs containers and the AWS clients"]
async fn restores_old_backup_under_running_agents() {
    require(&[Need::Oci, Need::AwsClients]);

    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Oci).with_tls() };
    let installation = Installation::start(options.no_restart()).await;
    let inst = &installation;
    let etc = inst.scratch_dir().display();
    let backup = format!("\n[backup]\nto = \"{etc}/backups\"\nkey_file = \"{etc}/backup.key\"\n");
    workload::load_image(inst);
    change_config(inst, |config| config + &backup);
    processes::kill_now(inst.master("master-1").pid);
    let mut operator = Operator::new(inst);
    operator.follow("Create the backup key");
    operator.start_server();
    let kept = run(inst);
    let ended = run(inst);
    let ssm = |arguments: &[&str]| {
        let file = inst.file();
        output_text(&aws_raw(&file, &file.aws, &[&["ssm"], arguments, &["--name", "password"]].concat()))
    };
    ssm(&["put-parameter", "--type", "SecureString", "--value", "from-backup"]);
    let (access_key_id, secret_access_key) = crate::users::create_user(inst, "ann", "ecs:ListClusters");
    let dry_run = operator.follow("Create and verify a backup");
    let listed = json(inst, &["backup", "ls"]);
    let backup_name = listed["backups"][0]["name"].as_str().unwrap();
    assert!(dry_run.contains(&format!("{backup_name}, created by master-1")), "{dry_run}\n{listed}");

    // Changes after the backup are lost with the master.
    text(inst, &["task", "stop", &ended, "--wait"]);
    let later = run(inst);
    let containers = inst.containers();
    let before = Api::first(inst).status().await.unwrap();
    operator.server = None;
    let data_dir = inst.master("master-1").data_dir;
    let authority = inst.data_dir().join("authority.pem");
    fs::rename(&data_dir, inst.scratch_dir().join("lost")).unwrap();
    fs::remove_file(&authority).unwrap();

    let dry_run = run_ok(master_command(inst, &["restore", "--dry-run"]));
    assert!(
        dry_run.contains("can be restored here") && !data_dir.exists() && !authority.exists(),
        "{dry_run}"
    );
    let mut wrong_key = master_command(inst, &["restore", backup_name, "--dry-run"]);
    wrong_key.env("BARQUE_BACKUP_KEY", "open");
    assert!(run_failing(wrong_key).contains("encrypted with another key"));
    let missing = run_failing(master_command(inst, &["restore", "/missing/backup"]));
    assert!(missing.contains("/missing/backup: No such file"), "{missing}");
    operator.follow("Restore from a backup");
    operator.start_server();
    assert!(run_failing(master_command(inst, &["restore"])).contains("is not empty"));

    // The task is RUNNING in the backup, but the agent reports that it has stopped.
    wait_for_task_status(inst, &ended, "STOPPED").await;
    wait_for_task_status(inst, &kept, "RUNNING").await;
    if inst.runtime().is_real() {
        wait::until("the task unknown to the backup is removed", TIMEOUT, async || {
            let current = inst.containers();
            if current.contains_key(&later) { Err(format!("{current:?}")) } else { Ok(()) }
        })
        .await;
        let current = inst.containers();
        assert_eq!(current.get(&kept), containers.get(&kept), "the task keeps running");
        assert_eq!(current.len(), 1, "the stopped task must not restart: {current:?}");
    }
    assert!(
        failure(inst, &["task", "show", &later]).contains("barque task ls"),
        "the restored state does not know the task"
    );
    let parameter = ssm(&["get-parameter", "--with-decryption"]);
    assert!(parameter.contains("from-backup"), "the restored CA should decrypt secrets: {parameter}");
    let ann = DevFile { access_key_id, secret_access_key, ..inst.file() };
    let clusters = output_text(&aws_raw(&ann, &ann.aws, &["ecs", "list-clusters"]));
    assert!(clusters.contains("clusterArns"), "the restored user should keep its key: {clusters}");
    assert_cursor_expired(&Api::first(inst), before.applied_index).await;
}

/// Returns whether any file under `dir` contains `needle`.
fn contains_bytes(dir: &Path, needle: &[u8]) -> bool {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|entry| !entry.ends_with("RESERVE")).any(|entry| {
        let in_file = |bytes: Vec<u8>| {
            let candidates = bytes.iter().enumerate().filter(|(_, byte)| **byte == needle[0]);
            candidates.map(|(offset, _)| &bytes[offset..]).any(|rest| rest.starts_with(needle))
        };
        if entry.is_dir() { contains_bytes(&entry, needle) } else { fs::read(&entry).is_ok_and(in_file) }
    })
}

fn unlock(installation: &Installation, passphrase: &str) -> Output {
    let mut unlock = master_command(installation, &["unlock"]);
    let mut unlock = unlock
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn_with_timeout()
        .unwrap();
    writeln!(unlock.stdin.take().unwrap(), "{passphrase}").unwrap();
    unlock.wait_with_output().unwrap()
}

async fn wait_until_unlocked(installation: &Installation, passphrase: &str) {
    wait::until("the master accepts the passphrase", TIMEOUT, async || {
        let output = unlock(installation, passphrase);
        if output.status.success() { Ok(()) } else { Err(output_text(&output)) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn backs_up_to_s3_and_requires_passphrase() {
    require(&[Need::Python("awscli, moto.server")]);

    let installation =
        Installation::start(Options { masters: 1, ..Options::without_agents() }.no_restart()).await;
    let inst = &installation;
    // moto also emulates S3.
    let s3 = Server::start("cloud_watch.py");
    let call = |arguments: &[&str]| output_text(&aws_raw(&inst.file(), &s3.address, arguments));
    call(&["s3api", "create-bucket", "--bucket", "backups"]);
    let key = inst.scratch_dir().join("backup.key");
    fs::write(&key, "open sesame").unwrap();
    let backup = format!(
        "\n[backup]\nto = \"s3://backups/of/barque\"\nendpoint = \"{}\"\nregion = \"us-east-1\"\naccess_key_id = \"a\"\n\
         secret_access_key = \"b\"\nkey_file = \"{}\"\nkeep = 2\nevery_s = 3600\n",
        s3.address,
        key.display()
    );
    change_config(inst, |config| config.replace("passphrase = false", "passphrase = true") + &backup);
    processes::kill_now(inst.master("master-1").pid);
    let mut master = Master::restart(inst, "master-1");
    wait_until_unlocked(inst, "first of all").await;
    let api = Api::first(inst);
    let mut spec = workload::definition("guest", "retained", &["say"]);
    spec.containers[0].environment.insert("PASSWORD".into(), "planted-secret-marker".into());
    wait::until("the master serves requests", TIMEOUT, async || {
        let request = RegisterTaskDefinitionRequest { spec: Some(spec.clone()), ..Default::default() };
        api.task_definitions().register_task_definition(request).await.map_err(|status| status.to_string())
    })
    .await;

    // A backup is due because none exists.
    wait::until("a scheduled backup is created", TIMEOUT, async || {
        let listed = json(inst, &["backup", "ls"]);
        if listed["backups"].as_array().is_some_and(|backups| backups.len() == 1) {
            Ok(())
        } else {
            Err(listed.to_string())
        }
    })
    .await;
    for name in ["one", "two"] {
        text(inst, &["cluster", "create", name]);
        let backup_name = text(inst, &["backup", "create"]);
        let stored = call(&["s3api", "list-objects-v2", "--bucket", "backups", "--prefix", "of/barque/"]);
        assert!(stored.contains(backup_name.trim()), "{backup_name}: {stored}");
    }
    let retained = json(inst, &["backup", "ls"])["backups"].as_array().map(Vec::len);
    assert_eq!(retained, Some(2));

    master.kill_and_restart();
    wait::until("the restarted master rejects a wrong passphrase", TIMEOUT, async || {
        let output = unlock(inst, "another");
        if output_text(&output).contains("passphrase or key is incorrect") {
            Ok(())
        } else {
            Err(output_text(&output))
        }
    })
    .await;
    wait_until_unlocked(inst, "first of all").await;
    wait::until("the master serves requests", TIMEOUT, async || {
        api.status().await.map_err(|status| status.to_string())
    })
    .await;
    let data_dir = inst.master("master-1").data_dir;
    let cluster_id = api.status().await.unwrap().cluster_id;
    assert!(contains_bytes(&data_dir, cluster_id.as_bytes()), "the search finds unencrypted data");
    assert!(!contains_bytes(&data_dir, b"planted-secret-marker"));
    drop(master);

    fs::rename(&data_dir, inst.scratch_dir().join("lost")).unwrap();
    let dry_run = run_ok(master_command(inst, &["restore", "--dry-run"]));
    assert!(dry_run.contains("1 task definitions") && dry_run.contains("can be restored here"), "{dry_run}");
}
