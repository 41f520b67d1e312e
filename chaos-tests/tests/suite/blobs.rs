//! Tests that pushed images survive the loss of masters, are restored from backups, and can be stored in S3.

use chaos_tests::api::Api;
use chaos_tests::command_line::{self, json, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::installation::DevFile;
use chaos_tests::master::Master;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, binary, processes, python};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Pushes or pulls an image through the master whose AWS port is at `address`.
fn transfer(installation: &Installation, address: &str, action: &str, tag: &str) {
    let file = installation.file();
    let scheme = if file.ca.is_some() { "https" } else { "http" };
    let aws = format!("{scheme}://{}", address.rsplit('/').next().unwrap());
    python::script(&DevFile { aws, ..file }, "blobs.py", &[action, tag]);
}

/// Returns the names of a master's complete files.
fn files(data_dir: &Path) -> BTreeSet<OsString> {
    let paths = fs::read_dir(data_dir.join("blobs")).into_iter().flatten().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_none()).map(|path| path.file_name().unwrap().to_owned()).collect()
}

pub(crate) fn destroy(installation: &Installation, name: &str) {
    let master = installation.master(name);
    processes::kill_now(master.pid);
    fs::remove_dir_all(master.data_dir).unwrap();
}

pub(crate) async fn wait_for_quorum(installation: &Installation) {
    wait::until("the masters serve reads", TIMEOUT, async || {
        let output = command_line::run(installation, &["cluster", "ls"]);
        if output.status.success() {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    })
    .await;
}

/// Starts a single master whose configuration ends with the result of `settings`.
pub(crate) async fn single_master(settings: impl FnOnce(&Installation) -> String) -> (Installation, Master) {
    let installation =
        Installation::start(Options { masters: 1, ..Options::without_agents() }.no_restart()).await;
    let path = Master::config_of(&installation, "master-1");
    fs::write(&path, fs::read_to_string(&path).unwrap() + &settings(&installation)).unwrap();
    processes::kill_now(installation.master("master-1").pid);
    let master = Master::restart(&installation, "master-1");
    wait_for_quorum(&installation).await;
    (installation, master)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn push_survives_loss_of_its_master_and_is_repaired() {
    require(&[Need::AwsClients]);

    let installation = &Installation::start(Options::without_agents().with_tls().no_restart()).await;
    let [first, second, third] = ["master-1", "master-2", "master-3"].map(|name| installation.master(name));
    // Only master-2 can have the other copy.
    processes::kill_now(third.pid);
    wait_for_quorum(installation).await;
    transfer(installation, &first.aws, "push", "one");
    destroy(installation, "master-1");
    let pushed = files(&second.data_dir);
    assert!(pushed.len() >= 2 && files(&third.data_dir).is_empty(), "{pushed:?}");

    let _third = Master::restart(installation, "master-3");
    wait_for_quorum(installation).await;
    transfer(installation, &third.aws, "pull", "one");
    text(installation, &["master", "rm", "master-1"]);
    let fourth = Master::join_with_token(installation, "master-4", "us-east-1a", 0);
    let fourth_dir = installation.scratch_dir().join("master-4/data");
    wait::until("the new master votes, and all masters have every file", TIMEOUT, async || {
        let status = json(installation, &["status"]);
        let copies = [files(&third.data_dir), files(&fourth_dir)];
        let is_repaired = status["failure_tolerance"] == 1 && copies.iter().all(|files| *files == pushed);
        if is_repaired { Ok(()) } else { Err(format!("{copies:?} {status}")) }
    })
    .await;

    destroy(installation, "master-2");
    wait_for_quorum(installation).await;
    transfer(installation, &fourth.aws, "pull", "one");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn master_is_removed_only_after_its_blobs_are_copied() {
    require(&[Need::AwsClients]);

    let (installation, mut first) = single_master(|_| String::new()).await;
    transfer(&installation, &first.aws, "push", "one");
    let cluster_id = Api::first(&installation).status().await.unwrap().cluster_id;
    let second = Master::start(&installation, &cluster_id, "master-2", 0);
    text(&installation, &[&["master", "add"][..], &second.arguments()].concat());
    text(&installation, &["master", "replace", "--old", "master-1", "master-2"]);
    first.kill();
    transfer(&installation, &second.aws, "pull", "one");
}

fn backup_settings(installation: &Installation) -> String {
    let to = installation.scratch_dir().join("backups");
    let key = installation.scratch_dir().join("key");

    fs::write(&key, "a key that is long enough to skip stretching").unwrap();
    format!("\n[backup]\nto = {to:?}\nkey_file = {key:?}\nevery_s = 0\n")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn restore_brings_back_images() {
    require(&[Need::AwsClients]);

    let (installation, mut master) = single_master(backup_settings).await;
    for tag in ["one", "two"] {
        transfer(&installation, &master.aws, "push", tag);
        text(&installation, &["backup", "create"]);
    }
    master.kill();
    fs::remove_dir_all(installation.master("master-1").data_dir).unwrap();
    let mut restore = Command::new(binary::path());
    restore.args(["restore", "--config"]).arg(Master::config_of(&installation, "master-1"));
    let output = restore.output_with_timeout().unwrap();
    assert!(output.status.success(), "{output:?}");
    let master = Master::restart(&installation, "master-1");
    wait_for_quorum(&installation).await;
    for tag in ["one", "two"] {
        transfer(&installation, &master.aws, "pull", tag);
    }
}

/// A SeaweedFS server that accepts only the installation's access key. It is killed on drop.
struct SeaweedFs(Child);

impl SeaweedFs {
    /// Starts the server with S3 on the installation's first extra port.
    fn start(installation: &Installation) -> Self {
        let dir = installation.scratch_dir().join("seaweedfs");
        let file = installation.file();
        fs::create_dir(&dir).unwrap();
        let mut command = Command::new("weed");
        command.args(["server", "-s3", "-ip=127.0.0.1", "-s3.port.iceberg=0", "-master.telemetry=false"]);
        command.args(["-master.volumeSizeLimitMB=64", "-volume.max=16", "-volume.minFreeSpace=0"]);
        for (number, server) in (0..).step_by(2).zip(["s3", "master", "volume", "filer"]) {
            command.arg(format!("-{server}.port={}", installation.ports().extra(number)));
            command.arg(format!("-{server}.port.grpc={}", installation.ports().extra(number + 1)));
        }
        command.arg(format!("-dir={}", dir.display())).current_dir(&dir);
        command
            .env("AWS_ACCESS_KEY_ID", file.access_key_id)
            .env("AWS_SECRET_ACCESS_KEY", file.secret_access_key);
        Self(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for SeaweedFs {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn bucket_endpoint(installation: &Installation) -> String {
    format!("http://127.0.0.1:{}", installation.ports().extra(0))
}

fn bucket_settings(installation: &Installation) -> String {
    let DevFile { access_key_id, secret_access_key, .. } = installation.file();
    format!(
        "\n[blobs]\nbucket = 's3://images/barque'\nendpoint = '{}'\nregion = 'us-east-1'\n\
         access_key_id = '{access_key_id}'\nsecret_access_key = '{secret_access_key}'\n",
        bucket_endpoint(installation)
    )
}

/// Runs `aws` against `endpoint`, and returns its output.
fn aws(installation: &Installation, endpoint: &str, arguments: &[&str]) -> Result<String, String> {
    let output = python::aws_raw(&installation.file(), endpoint, arguments);
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    if output.status.success() { Ok(text) } else { Err(text) }
}

async fn start_bucket(installation: &Installation) -> SeaweedFs {
    let server = SeaweedFs::start(installation);
    let create = async || aws(installation, &bucket_endpoint(installation), &["s3", "mb", "s3://images"]);

    wait::until("SeaweedFS creates the bucket", TIMEOUT, create).await;
    server
}

fn list_bucket(installation: &Installation) -> String {
    let arguments = ["s3api", "list-objects-v2", "--bucket", "images", "--output", "text"];
    let query = ["--query", "Contents[].[Size,Key]"];
    aws(installation, &bucket_endpoint(installation), &[&arguments[..], &query].concat()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn stores_images_in_seaweedfs() {
    require(&[Need::AwsClients, Need::Programs(&["weed"])]);

    let (installation, master) = single_master(bucket_settings).await;
    let _server = start_bucket(&installation).await;

    transfer(&installation, &master.aws, "push", "one");
    transfer(&installation, &master.aws, "pull", "one");
    for action in ["write", "read"] {
        crate::log_events::script(&installation, &master.aws, &[action]);
    }

    let listed = list_bucket(&installation);
    assert!(listed.contains(&format!("{}\tbarque/ecr/", 12 << 20)), "{listed}");
    assert!(listed.contains("\tbarque/chunks/logs/"), "{listed}");
    assert!(files(&installation.master("master-1").data_dir).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn bucket_keeps_what_a_backup_needs() {
    require(&[Need::AwsClients, Need::Programs(&["weed"])]);

    let (installation, _master) = single_master(|installation| {
        let runtime = "\n[functions.runtimes]\n'python3.13' = 'python'\n";
        bucket_settings(installation) + &backup_settings(installation) + runtime
    })
    .await;
    let _server = start_bucket(&installation).await;

    // The code of a function is the one kind of object that is deleted at once.
    python::script(&installation.file(), "zip_function.py", &[]);
    let before = list_bucket(&installation);
    assert!(before.contains("barque/"), "{before}");

    text(&installation, &["backup", "create"]);
    aws(&installation, &installation.file().aws, &["lambda", "delete-function", "--function-name", "empty"])
        .unwrap();
    assert_eq!(list_bucket(&installation), before);
}
