//! Backs up, restores and moves a persistent volume on the real runtimes, with damaged backups, a full destination and
//! agents that are killed.

use chaos_tests::command_line::{self, failure, json, text};
use chaos_tests::fault::{Disk, flip_bit};
use chaos_tests::need::{Need, require};
use chaos_tests::terminal::Terminal;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, image, processes, workload};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// An installation of two agents with the service `db`, whose volume is on `agent-1` at first.
struct Database {
    /// Declared first, so that it is unmounted before its directory is removed.
    destination: Disk,
    installation: Installation,
    volume: String,
}

impl Database {
    async fn start(runtime: Runtime) -> Self {
        let installation =
            Installation::start(Options { masters: 1, agents: 2, ..Options::new(runtime) }).await;
        let dir = installation.scratch_dir();
        let path = |name: &str| dir.join(name).display().to_string();
        fs::create_dir(path("backups")).unwrap();
        fs::write(path("key"), "a passphrase that is long enough for this test").unwrap();
        let destination = Disk::mount_over(&dir.join("backups"), &dir.join("backups.img"), 32);

        // All tests share one Docker Engine.
        let volume = format!("db-{}-{}", std::process::id(), runtime.name());
        let container = json!({ "name": "main", "image": installation.image(), "command": ["serve"], "memory": 32,
            "mountPoints": [{ "sourceVolume": volume, "containerPath": "/data" }] });
        let volumes = json!([{ "name": volume, "dockerVolumeConfiguration": { "scope": "shared" } }]);
        let definition = json!({ "family": "db", "containerDefinitions": [container], "volumes": volumes });
        fs::write(path("db.json"), definition.to_string()).unwrap();
        workload::load_image(&installation);

        let config = installation.data_dir().join("masters/master-1.toml").display().to_string();
        let settings =
            format!("backup.to={} backup.key_file={} backup.every_s=0", path("backups"), path("key"));
        let commands = [
            format!("config set {settings} --config {config}"),
            "volume create agent-1 VOLUME --persistent".to_owned(),
            format!("taskdef register {}", path("db.json")),
            "service create db --taskdef db --min-healthy 0 --max 100 --healthy-after 0 --wait".to_owned(),
        ];

        let database = Self { destination, installation, volume };
        commands.iter().for_each(|command| drop(database.run(command)));
        database
    }

    fn call<T>(&self, line: &str, call: fn(&Installation, &[&str]) -> T) -> T {
        call(&self.installation, &Vec::from_iter(line.replace("VOLUME", &self.volume).split(' ')))
    }

    fn run(&self, line: &str) -> String {
        self.call(line, text)
    }

    #[track_caller]
    fn assert_fails(&self, line: &str, expected: &str) {
        let error = self.call(line, failure);
        assert!(error.contains(expected), "{line}: {error}");
    }

    fn view(&self) -> Value {
        let listed = self.call("volume ls", json);
        listed["volumes"]
            .as_array()
            .unwrap()
            .iter()
            .find(|view| view["volume"]["key"]["name"] == *self.volume)
            .unwrap()
            .clone()
    }

    /// Runs the guest program in the volume's task, as soon as there is one that answers. Returns the task and the output.
    async fn exec(&self, arguments: &str) -> (String, String) {
        wait::until("the task answers", TIMEOUT, async || {
            let task = self.view()["tasks"][0].as_str().unwrap_or("none").to_owned();
            let output =
                self.call(&format!("exec {task} -- {} {arguments}", image::PROGRAM), command_line::run);
            let stdout = String::from_utf8_lossy(&output.stdout).trim().to_owned();
            if output.status.success() { Ok((task, stdout)) } else { Err(format!("{output:?}")) }
        })
        .await
    }

    /// Returns the names of the copies that an agent has of the volume.
    fn copies(&self, agent: &str) -> Vec<String> {
        let listed = self.call(&format!("volume ls {agent}"), command_line::run);
        let names = String::from_utf8(listed.stdout).unwrap();
        names.split_whitespace().filter(|word| word.starts_with(&self.volume)).map(str::to_owned).collect()
    }

    fn backups(&self) -> Vec<String> {
        let listed = self.call("volume backups VOLUME", json);
        let backups = listed["backups"].as_array().into_iter().flatten();
        backups.map(|backup| backup["id"].as_str().unwrap().to_owned()).collect()
    }

    /// Returns the directory with the volume's backups.
    fn backup_dir(&self) -> PathBuf {
        let entries = fs::read_dir(self.installation.scratch_dir().join("backups")).unwrap().flatten();
        let volumes =
            entries.map(|entry| entry.path()).find(|path| path.to_string_lossy().ends_with("-volumes"));
        volumes.unwrap().join("default").join(&self.volume)
    }

    /// Returns the host's path of the volume's data.
    fn data_dir(&self) -> PathBuf {
        let container = self.installation.containers().into_values().next().unwrap();
        format!("/proc/{}/root/data", container.pid).into()
    }

    /// Runs a command that must fail, and kills an agent as soon as that has opened the volume's directory `many`.
    /// Returns whether the volume's container was frozen at that time.
    fn interrupt(&self, line: &str, agent: &str) -> bool {
        let container = self.installation.containers().into_values().next().unwrap();
        let pid = self.installation.agent(agent).pid;
        let is_copying = || {
            let files = fs::read_dir(format!("/proc/{pid}/fd"))
                .unwrap()
                .flatten()
                .flat_map(|fd| fs::read_link(fd.path()));
            files.into_iter().any(|path| path.ends_with("many"))
        };

        let mut command = command_line::command(&self.installation);
        let mut child = command
            .args(line.replace("VOLUME", &self.volume).split(' '))
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        assert!(wait::blocking(TIMEOUT, is_copying), "{agent} did not begin to copy");
        let was_frozen = is_frozen(container.pid);
        processes::kill_now(pid);

        assert!(!child.wait().unwrap().success(), "{line}");
        was_frozen
    }
}

fn is_frozen(pid: i32) -> bool {
    let cgroups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    cgroups.lines().filter_map(|line| line.rsplit(':').next()).any(|group| {
        let read = |path: String| fs::read_to_string(path).unwrap_or_default();
        read(format!("/sys/fs/cgroup/freezer{group}/freezer.state")).contains("FROZEN")
            || read(format!("/sys/fs/cgroup{group}/cgroup.events")).contains("frozen 1")
    })
}

/// A damaged backup and a full destination change nothing.
async fn check_bad_backups(db: &Database) {
    let good = db.backups();
    let damaged = db.run("volume backup VOLUME");
    let before = (db.exec("read /data/row").await, db.copies("agent-1"));
    let _damaged_file = flip_bit(&db.backup_dir(), "data");
    db.assert_fails("volume restore VOLUME", "The volume is unchanged");
    assert_eq!((db.exec("read /data/row").await, db.copies("agent-1")), before);
    db.run(&format!("volume rm-backup VOLUME {}", damaged.trim()));

    db.destination.fill(0);
    db.assert_fails("volume backup VOLUME", "nearly full");
    assert_eq!((db.exec("read /data/row").await, db.backups()), (before.0, good));
    db.destination.clear();

    db.assert_fails("volume restore VOLUME --backup ../other", "has no backup ../other");
    db.assert_fails("volume backup ../VOLUME", "Invalid volume name");
    db.assert_fails("volume move VOLUME --to agent-1", "already on agent-1");
    db.assert_fails("volume move VOLUME --to agent-2 --no-copy", "would be empty");
    db.assert_fails("volume schedule VOLUME --keep 0", "keeps 1 to 1000");
}

/// An agent that is killed during a copy leaves no task paused, the source valid and no partial copy.
async fn check_interruptions(db: &Database) {
    let many = db.data_dir().join("many");
    fs::create_dir(&many).unwrap();
    (0..10_000).for_each(|number| fs::write(many.join(number.to_string()), "").unwrap());
    let before = (db.exec("read /data/row").await, db.backups());

    assert!(db.interrupt("volume backup VOLUME", "agent-1"), "a backup pauses the writers");
    assert_eq!((db.exec("read /data/row").await, db.backups()), before);

    let copies = db.copies("agent-1");
    db.interrupt("volume move VOLUME --to agent-2", "agent-2");
    assert_eq!(db.exec("read /data/row").await.1, before.0.1);
    assert_eq!(db.view()["volume"]["home_name"], "agent-1");

    let is_clean = async || {
        let is_connected = db.call("volume ls agent-2", command_line::run).status.success();
        is_connected && db.copies("agent-2").iter().all(|copy| copies.contains(copy))
    };
    wait::until_true("the target deletes its partial copy", is_clean).await;
    fs::remove_dir_all(db.data_dir().join("many")).unwrap();
}

async fn check_copies(runtime: Runtime) {
    let db = &Database::start(runtime).await;
    db.exec("write /data/row first").await;
    db.exec("own /data/row 1234").await;
    db.run("volume backup VOLUME");
    fs::write(db.data_dir().join("row"), "second").unwrap();

    check_bad_backups(db).await;
    check_interruptions(db).await;

    let mut drain = command_line::command(&db.installation);
    let mut terminal = Terminal::start(drain.args(["instance", "drain", "agent-1"]), 200, 24);
    terminal.wait_for_output("to which instance?").await;
    terminal.press("agent-2\n");
    assert_eq!(terminal.wait_for_exit().await, Some(0));
    assert_eq!(db.exec("read /data/row").await.1, "second");
    assert_eq!(db.view()["volume"]["home_name"], "agent-2");
    assert!(!db.copies("agent-1").contains(&db.volume), "the move deletes the source");

    db.run("volume restore VOLUME");
    assert_eq!(db.exec("read /data/row").await.1, "first");
    assert!(db.exec("owner /data/row").await.1.contains("1234"));
    assert_eq!(db.copies("agent-2").len(), 2, "the restore keeps the previous copy");

    check_old_copies(db).await;
}

/// An old copy can become current again, and none outlives its volume. The schedule does not either.
async fn check_old_copies(db: &Database) {
    let old = db.copies("agent-2").into_iter().find(|copy| *copy != db.volume).unwrap();
    db.assert_fails("volume restore VOLUME --from-copy other.g1", "has no old copy");
    db.assert_fails("volume create agent-2 VOLUME.g1", "reserved");
    db.run(&format!("volume restore VOLUME --from-copy {old}"));
    assert_eq!(db.exec("read /data/row").await.1, "second");

    db.run("volume schedule VOLUME");
    db.run("service update db --count 0 --wait");
    wait::until_true("the task stops", async || db.view()["tasks"].as_array().is_none_or(Vec::is_empty))
        .await;
    db.run("volume rm --persistent VOLUME");
    assert_eq!(db.copies("agent-2"), [""; 0]);
    assert!(db.call("volume backups VOLUME", json)["schedule"].is_null());

    db.run("volume restore VOLUME --to agent-2 --as VOLUME-check");
    db.assert_fails("volume restore VOLUME --to agent-2 --as VOLUME-check", "already exists");
    assert_eq!(db.copies("agent-2").len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn volume_survives_bad_backups_and_interrupted_copies() {
    require(&[Need::Root, Need::Oci]);
    check_copies(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn docker_volume_survives_bad_backups_and_interrupted_copies() {
    require(&[Need::Root, Need::Docker]);
    check_copies(Runtime::Docker).await;

    let filter = format!("name=db-{}-docker", std::process::id());
    let listed = processes::docker(None, &["volume", "ls", "--quiet", "--filter", &filter]);
    listed.lines().for_each(|volume| drop(processes::docker(None, &["volume", "rm", volume])));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn task_does_not_start_beside_a_newer_copy() {
    require(&[Need::Root, Need::Oci]);
    let db = &Database::start(Runtime::Oci).await;
    db.exec("write /data/row newer").await;

    // A host is in this state after the masters have been restored from before a restore of the volume.
    let volumes = db.installation.agent("agent-1").data_dir.join("oci/volumes");
    let newer = format!("{}.g1000000", db.volume);
    assert!(
        Command::new("cp").args(["-a", &db.volume, &newer]).current_dir(volumes).status().unwrap().success()
    );
    fs::write(db.data_dir().join("row"), "older").unwrap();
    assert!(db.run("volume ls").contains("newer copy"));

    db.run("service update db --force");
    let is_refused =
        async || db.call("task ls --all", json).to_string().contains(&format!("--from-copy {newer}"));
    wait::until_true("the task fails to start", is_refused).await;

    db.run(&format!("volume restore VOLUME --from-copy {newer}"));
    assert_eq!(db.exec("read /data/row").await.1, "newer");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn service_resumes_after_the_caller_of_a_move_is_killed() {
    require(&[Need::Root, Need::Oci]);
    let db = &Database::start(Runtime::Oci).await;
    db.exec("write /data/row first").await;

    // The move cannot end while its target is suspended.
    let target = Pid::from_raw(db.installation.agent("agent-2").pid.cast_signed());
    kill(target, Signal::SIGSTOP).unwrap();
    let mut command = command_line::command(&db.installation);
    let mut child = command
        .args(["volume", "move", &db.volume, "--to", "agent-2"])
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    wait::until_true("the task stops", async || db.view()["tasks"].as_array().is_none_or(Vec::is_empty))
        .await;

    child.kill().unwrap();
    child.wait().unwrap();
    kill(target, Signal::SIGCONT).unwrap();
    assert_eq!(db.exec("read /data/row").await.1, "first");
    assert_eq!(db.view()["volume"]["home_name"], "agent-1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn schedule_keeps_the_newest_backups_and_reports_an_overdue_one() {
    require(&[Need::Root, Need::Oci]);
    let db = &Database::start(Runtime::Oci).await;
    let has_alarm =
        || db.run("status").contains(&format!("the backup of the volume default/{} is overdue", db.volume));
    let manual = db.run("volume backup VOLUME").trim().to_owned();

    db.run("volume schedule VOLUME --every 5s --keep 1");
    let first =
        wait::until_some("a scheduled backup exists", || db.backups().into_iter().find(|id| *id != manual))
            .await;
    wait::until_true("a newer one replaces it", async || !db.backups().contains(&first)).await;

    db.destination.fill(0);
    wait::until_true("the alarm is raised", async || has_alarm()).await;
    let kept = db.backups();
    assert_eq!(kept[1..], [manual]);

    db.destination.clear();
    wait::until_true("the alarm ends", async || !has_alarm()).await;
    assert_ne!(db.backups()[0], kept[0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn backup_on_btrfs_pauses_no_task() {
    require(&[Need::Root, Need::Oci, Need::Programs(&["mkfs.btrfs", "btrfs"])]);
    let db = &Database::start(Runtime::Oci).await;
    let volumes = db.installation.agent("agent-2").data_dir.join("oci/volumes");
    let _disk = Disk::mount_btrfs(&volumes, &db.installation.scratch_dir().join("btrfs.img"));
    let pauses =
        || !db.call("volume backup VOLUME", command_line::run).stderr.ends_with(b"paused for 0 ms\n");

    db.run("volume move VOLUME --to agent-2");
    db.exec("write /data/row first").await;
    assert!(!pauses());
    assert!(!volumes.join(db.view()["copy_name"].as_str().unwrap()).join(".barque-snapshot").exists());
    db.run("volume restore VOLUME");
    assert_eq!(db.exec("read /data/row").await.1, "first");

    // A snapshot would omit a nested subvolume.
    let nested = volumes.join(db.view()["copy_name"].as_str().unwrap()).join("data/nested");
    assert!(
        Command::new("btrfs").args(["subvolume", "create"]).arg(nested).output().unwrap().status.success()
    );
    db.exec("write /data/nested/row second").await;
    assert!(pauses());
    db.run("volume restore VOLUME");
    assert_eq!(db.exec("read /data/nested/row").await.1, "second");
}
