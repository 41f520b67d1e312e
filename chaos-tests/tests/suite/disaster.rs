//! A majority of the masters is gone for good, or all of them: what is left goes on, or a backup does, under containers that run.

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, WatchRequest};
use chaos_tests::api::Api;
use chaos_tests::command_line::{self, failure, json, text};
use chaos_tests::in_time::InTime;
use chaos_tests::master::Master;
use chaos_tests::python::{Server, aws_raw};
use chaos_tests::runbook::Operator;
use chaos_tests::wait::{self, PATIENCE};
use chaos_tests::{Installation, Options, binary, need, processes, workload};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use tonic::Code;

/// A command on the machine of a master.
fn on_machine(installation: &Installation, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary::path());
    command.args(arguments).arg("--config").arg(Master::config_of(installation, "master-1"));
    command.stdin(Stdio::null());
    command
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[output.stdout.clone(), output.stderr.clone()].concat()).into_owned()
}

fn done(mut command: Command) -> String {
    let output = command.output_in_time().unwrap();
    assert!(output.status.success(), "{}", said(&output));
    said(&output)
}

fn refused(mut command: Command) -> String {
    let output = command.output_in_time().unwrap();
    assert!(!output.status.success(), "{}", said(&output));
    said(&output)
}

fn change_config(installation: &Installation, change: impl FnOnce(String) -> String) {
    let path = Master::config_of(installation, "master-1");
    let changed = change(fs::read_to_string(&path).unwrap());
    fs::write(path, changed).unwrap();
}

/// A cursor of before the disaster is told that it has expired; it does not just stay silent.
async fn expires(api: &Api, after_index: u64) {
    let request = WatchRequest { after_index, ..WatchRequest::default() };
    let mut watch = api.watches().watch(request).await.unwrap().into_inner();
    let mut expired = None;
    let end = loop {
        match tokio::time::timeout(PATIENCE, watch.message()).await.expect("it says something") {
            Ok(Some(response)) => expired = expired.or(response.expired),
            Ok(None) => panic!("it ended without a word"),
            Err(status) => break status,
        }
    };
    assert_eq!(end.code(), Code::OutOfRange, "{end}");
    assert!(expired.is_some_and(|expired| expired.oldest_index > after_index));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_of_three_masters_goes_on_under_running_containers() {
    let options = Options { agents: 2, ..Options::new(need::best_runtime()).no_restart() };
    let installation = Installation::start(options).await;
    let first = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&first, "web", "web", 2).await;
    let tasks: Vec<String> = workload::steady(&first, "web", 2).await.iter().map(workload::id).collect();
    let containers = installation.containers();
    let before = first.status().await.unwrap();

    let left = installation.master("master-1").data_dir.display().to_string();
    let recover = || on_machine(&installation, &["recover", &left]);
    assert!(refused(recover()).contains("locked by another process"));
    for master in installation.file().masters {
        processes::kill_now(master.pid);
    }
    fs::remove_dir_all(installation.master("master-2").data_dir).unwrap();
    let third = Master::again(&installation, "master-3");
    wait::until("another master answers, and recovery is refused", PATIENCE, async || {
        let output = recover().arg("--dry-run").output_in_time().unwrap();
        if said(&output).contains("Nothing is lost") { Ok(()) } else { Err(said(&output)) }
    })
    .await;
    drop(third);
    // Its disk is found again when nobody expects it.
    let mut operator = Operator::new(&installation);
    assert!(operator.follow("**A majority is gone, one is left.**").contains("master-3"));

    let again: Vec<String> = workload::steady(&first, "web", 2).await.iter().map(workload::id).collect();
    assert_eq!((again, installation.containers()), (tasks, containers), "everything runs on");
    let now = first.status().await.unwrap();
    assert!(now.cluster_id != before.cluster_id && now.masters.len() == 1, "{now:?}");
    expires(&first, before.applied_index).await;
    workload::scale(&first, "web", 3).await;
    workload::steady(&first, "web", 3).await;

    let third = Master::again(&installation, "master-3");
    let fourth = Master::start(&installation, &now.cluster_id, "master-4", 0);
    text(&installation, &[&["master", "add"][..], &fourth.arguments()].concat());
    text(&installation, &["master", "promote", "master-4"]);
    let service = Api::new(&fourth.grpc).service("web").await.unwrap().service.unwrap_or_default();
    assert_eq!(service.desired_count, 3);
    let old = Api::new(&third.grpc);
    assert_eq!(old.status().await.unwrap().cluster_id, before.cluster_id);
    let error = old.service("web").await.unwrap_err();
    assert!(
        matches!(error.code(), Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled),
        "nobody vouches for it: {error}"
    );
}

/// Runs a task of the test image until somebody stops it.
fn run(on: &Installation) -> String {
    let run = json(on, &["run", "--image", &on.image(), "--wait", "--", "serve", "80", "x"]);
    run["tasks"][0]["task"]["id"].as_str().unwrap().to_owned()
}

async fn task_says(on: &Installation, task: &str, word: &str) {
    wait::until(&format!("{task} is {word}"), PATIENCE, async || {
        let output = command_line::run(on, &["task", "show", task]);
        if said(&output).contains(word) { Ok(()) } else { Err(said(&output)) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_backup_comes_back_under_newer_agents() {
    let options = Options { masters: 1, agents: 1, ..Options::new(need::best_runtime()).with_tls() };
    let installation = Installation::start(options.no_restart()).await;
    let on = &installation;
    let etc = on.scratch_dir().display();
    let backup = format!("\n[backup]\nto = \"{etc}/backups\"\nkey_file = \"{etc}/backup.key\"\n");
    workload::load_image(on);
    change_config(on, |config| config + &backup);
    processes::kill_now(on.master("master-1").pid);
    let mut operator = Operator::new(on);
    operator.follow("## Backups");
    let (kept, ended) = (run(on), run(on));
    let rehearsed = operator.follow("**Now, and for certain.**");
    let listed = json(on, &["backup", "ls"]);
    let made = listed["backups"][0]["name"].as_str().unwrap();
    assert!(rehearsed.contains(&format!("{made}, made by master-1")), "{rehearsed}\n{listed}");

    // What happens after it is lost with the master.
    text(on, &["task", "stop", &ended, "--wait"]);
    let later = run(on);
    let containers = on.containers();
    let before = Api::first(on).status().await.unwrap();
    operator.server = None;
    let data_dir = on.master("master-1").data_dir;
    let authority = on.data_dir().join("authority.pem");
    fs::rename(&data_dir, on.scratch_dir().join("lost")).unwrap();
    fs::remove_file(&authority).unwrap();

    let rehearsed = done(on_machine(on, &["restore", "--dry-run"]));
    assert!(
        rehearsed.contains("can be restored here") && !data_dir.exists() && !authority.exists(),
        "{rehearsed}"
    );
    let mut wrong = on_machine(on, &["restore", made, "--dry-run"]);
    wrong.env("BARQUE_BACKUP_KEY", "open");
    assert!(refused(wrong).contains("encrypted with another key"));
    operator.follow("**All are gone.**");
    assert!(refused(on_machine(on, &["restore"])).contains("is not empty"));

    // The backup has it running; its machine knows better.
    task_says(on, &ended, "STOPPED").await;
    task_says(on, &kept, "RUNNING").await;
    if on.runtime().is_real() {
        wait::until("what the backup does not know is gone", PATIENCE, async || {
            let now = on.containers();
            if now.contains_key(&later) { Err(format!("{now:?}")) } else { Ok(()) }
        })
        .await;
        let now = on.containers();
        assert_eq!(now.get(&kept), containers.get(&kept), "it runs on");
        assert_eq!(now.len(), 1, "what has run once does not run again: {now:?}");
    }
    assert!(failure(on, &["task", "show", &later]).contains("barque task ls"), "nobody has heard of it");
    expires(&Api::first(on), before.applied_index).await;
}

/// Whether a file below a directory holds these bytes.
fn holds(dir: &Path, needle: &[u8]) -> bool {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|entry| !entry.ends_with("RESERVE")).any(|entry| {
        let in_file = |bytes: Vec<u8>| {
            let begins = bytes.iter().enumerate().filter(|(_, byte)| **byte == needle[0]);
            begins.map(|(at, _)| &bytes[at..]).any(|rest| rest.starts_with(needle))
        };
        if entry.is_dir() { holds(&entry, needle) } else { fs::read(&entry).is_ok_and(in_file) }
    })
}

fn unlock(on: &Installation, passphrase: &str) -> Output {
    let mut unlock = on_machine(on, &["unlock"]);
    let mut unlock =
        unlock.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn_in_time().unwrap();
    writeln!(unlock.stdin.take().unwrap(), "{passphrase}").unwrap();
    unlock.wait_with_output().unwrap()
}

async fn unlocked(on: &Installation, passphrase: &str) {
    wait::until("the master takes the passphrase", PATIENCE, async || {
        let output = unlock(on, passphrase);
        if output.status.success() { Ok(()) } else { Err(said(&output)) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn backups_go_to_s3_and_disks_open_with_a_passphrase_only() {
    if !need::cloud_watch() {
        return;
    }
    let installation =
        Installation::start(Options { masters: 1, ..Options::without_agents() }.no_restart()).await;
    let on = &installation;
    // moto plays all services of AWS.
    let s3 = Server::start("cloud_watch.py");
    let call = |arguments: &[&str]| said(&aws_raw(&on.file(), &s3.address, arguments));
    call(&["s3api", "create-bucket", "--bucket", "backups"]);
    let key = on.scratch_dir().join("backup.key");
    fs::write(&key, "open sesame").unwrap();
    let backup = format!(
        "\n[backup]\nto = \"s3://backups/of/barque\"\nendpoint = \"{}\"\nregion = \"us-east-1\"\naccess_key_id = \"a\"\n\
         secret_access_key = \"b\"\nkey_file = \"{}\"\nkeep = 2\nevery_s = 3600\n",
        s3.address,
        key.display()
    );
    change_config(on, |config| config.replace("passphrase = false", "passphrase = true") + &backup);
    processes::kill_now(on.master("master-1").pid);
    let mut master = Master::again(on, "master-1");
    unlocked(on, "first of all").await;
    let api = Api::first(on);
    let mut spec = workload::definition("guest", "keeper", &["say"]);
    spec.containers[0].environment.insert("PASSWORD".into(), "planted-where-nobody-looks".into());
    wait::until("the master serves", PATIENCE, async || {
        let request = RegisterTaskDefinitionRequest { spec: Some(spec.clone()) };
        api.task_definitions().register_task_definition(request).await.map_err(|status| status.to_string())
    })
    .await;

    // One is due, for there is none.
    wait::until("a backup is made by itself", PATIENCE, async || {
        let listed = json(on, &["backup", "ls"]);
        if listed["backups"].as_array().is_some_and(|made| made.len() == 1) {
            Ok(())
        } else {
            Err(listed.to_string())
        }
    })
    .await;
    for name in ["one", "two"] {
        text(on, &["cluster", "create", name]);
        let made = text(on, &["backup", "create"]);
        let stored = call(&["s3api", "list-objects-v2", "--bucket", "backups", "--prefix", "of/barque/"]);
        assert!(stored.contains(made.trim()), "{made}: {stored}");
    }
    assert_eq!(json(on, &["backup", "ls"])["backups"].as_array().map(Vec::len), Some(2), "two are kept");

    master.kill_and_restart();
    wait::until("it asks again, and takes no other passphrase", PATIENCE, async || {
        let output = unlock(on, "another");
        if said(&output).contains("passphrase or key is incorrect") { Ok(()) } else { Err(said(&output)) }
    })
    .await;
    unlocked(on, "first of all").await;
    wait::until("the master serves", PATIENCE, async || {
        api.status().await.map_err(|status| status.to_string())
    })
    .await;
    let data_dir = on.master("master-1").data_dir;
    let cluster_id = api.status().await.unwrap().cluster_id;
    assert!(holds(&data_dir, cluster_id.as_bytes()), "what is no secret is found");
    assert!(!holds(&data_dir, b"planted-where-nobody-looks"));
    drop(master);

    fs::rename(&data_dir, on.scratch_dir().join("lost")).unwrap();
    let rehearsed = done(on_machine(on, &["restore", "--dry-run"]));
    assert!(
        rehearsed.contains("1 task definitions") && rehearsed.contains("can be restored here"),
        "{rehearsed}"
    );
}
