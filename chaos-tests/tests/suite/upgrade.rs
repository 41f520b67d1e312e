//! Tests rolling upgrades under load: one master is upgraded and rolled back, then the whole installation is
//! upgraded and finalized.

use barque_codec::FEATURE_LEVEL;
use barque_codec::feature_level::NEXT_LEVEL_CLUSTER;
use barque_model_codec::Release;
use barque_proto::control::v1::{CreateClusterRequest, GetClusterRequest};
use chaos_tests::api::Api;
use chaos_tests::command_line::{failure, json, run, text};
use chaos_tests::master::Master;
use chaos_tests::need::{Need, require};
use chaos_tests::runbook::Operator;
use chaos_tests::{Installation, Options, Runtime, binary, report, workload};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

const TASKS: u32 = 3;

/// A background client that writes through all masters in rotation and ignores failures.
struct Writer {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU32>,
    task: tokio::task::JoinHandle<Vec<String>>,
}

impl Writer {
    fn start(installation: &Installation) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let acknowledged = Arc::new(AtomicU32::new(0));
        let masters = Api::all(installation);
        let stop_flag = Arc::clone(&stop);
        let counter = Arc::clone(&acknowledged);
        let task = tokio::spawn(async move {
            let mut written = Vec::new();
            // Paced like a normal user. This is not a load test.
            let mut ticker = tokio::time::interval(Duration::from_millis(100));
            for (number, master) in (0..).zip(masters.iter().cycle()) {
                if stop_flag.load(Ordering::Relaxed) {
                    break;
                }
                let name = format!("written-{number}");
                let request =
                    CreateClusterRequest { name: name.clone(), tags: Vec::new(), ..Default::default() };
                if master.clusters().create_cluster(request).await.is_ok() {
                    written.push(name);
                    counter.fetch_add(1, Ordering::Relaxed);
                }
                ticker.tick().await;
            }
            written
        });
        Self { stop, acknowledged, task }
    }

    /// Returns the number of writes acknowledged since the previous call.
    fn take_acknowledged(&self) -> u32 {
        self.acknowledged.swap(0, Ordering::Relaxed)
    }

    async fn finish(self) -> Vec<String> {
        self.stop.store(true, Ordering::Relaxed);
        self.task.await.unwrap()
    }
}

/// Writes a script that has a release stamp and a version but cannot run as a master.
fn broken_binary(dir: &Path) -> String {
    let file = dir.join("broken");
    let (first, last) = FEATURE_LEVEL.into_inner();
    let text = format!(
        "#!/bin/sh\n# barque release 9.9.9 runs at feature levels {first} to {last}.\n[ \"$1\" = --version ] && echo barque 9.9.9\n"
    );
    fs::write(&file, text).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
    file.display().to_string()
}

fn versions(installation: &Installation, program: &str) -> String {
    text(installation, &["upgrade", "--dry-run", "--skip-agents", "--binary", program])
}

/// Tests the upgrade procedure only: both binaries run the current code.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn from_a_relabeled_copy_of_the_current_binary() {
    require(&[Need::Oci]);

    let old_dir = tempfile::tempdir().unwrap();
    rolling_upgrade(&binary::relabeled(old_dir.path(), "0.0.9", *FEATURE_LEVEL.end())).await;
}

async fn rolling_upgrade(old: &Path) {
    let Release { version: from, levels } = binary::release(old);
    let to = env!("CARGO_PKG_VERSION");
    let installation = Installation::start_with_binary(old.to_owned(), Options::new(Runtime::Oci)).await;
    let inst = &installation;
    let old = old.display().to_string();
    let new_dir = tempfile::tempdir().unwrap();
    let new_binary = new_dir.path().join("barque");
    fs::rename(binary::relabeled(new_dir.path(), to, levels.end() + 1), &new_binary).unwrap();
    let new = new_binary.display().to_string();
    let mut operator = Operator::new(inst);
    operator.binary = &new_binary;

    let api = Api::first(inst);
    workload::load_image(inst);
    workload::register_web(inst, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    workload::steady(&api, "web", TASKS).await;
    let containers = inst.containers();
    let writer = Writer::start(inst);
    let started = Instant::now();

    // Upgrade one master, then roll it back.
    assert_eq!(versions(inst, &new).matches(&format!("{from} -> {to}")).count(), 3);
    let output = text(inst, &["upgrade", "--binary", &new, "master-2"]);
    assert!(
        output.contains(&format!("master-2  {from} -> {to}"))
            && output.contains("2 masters do not run release"),
        "{output}"
    );
    assert!(writer.take_acknowledged() > 0, "masters of two releases accept writes together");
    let rejection = failure(inst, &["upgrade", "--finalize"]);
    assert!(rejection.contains(&from) && rejection.contains("upgrade it first"), "{rejection}");
    let output = text(inst, &["upgrade", "--binary", &old]);
    assert!(
        output.contains(&format!("master-2  {to} -> {from}")) && !output.contains("master-1 "),
        "{output}"
    );

    // A binary with a valid stamp that fails its trial run.
    let stopped = failure(
        inst,
        &["upgrade", "--skip-agents", "--binary", &broken_binary(inst.scratch_dir()), "master-3"],
    );
    assert!(stopped.contains(&format!("master-3 is still running {from}")), "{stopped}");

    // Upgrade everything by following the runbook.
    writer.take_acknowledged();
    let output = operator.follow("Upgrade the installation");
    assert_eq!(output.matches(&format!("{from} -> {to}, 1 tasks kept running")).count(), 3, "{output}");
    assert!(output.contains(&format!("all masters run release {to}")), "{output}");
    assert_eq!(api.status().await.unwrap().feature_level, *levels.end());
    assert!(writer.take_acknowledged() > 0);
    report::figure(
        "upgrade of three masters and three agents, after one master's rollback",
        started.elapsed(),
    );
    let dry_run = text(inst, &["upgrade", "--dry-run", "--binary", &new]);
    assert!(dry_run.contains("nothing to do"), "{dry_run}");

    non_voter_blocks_finalization(inst).await;
    finalize(inst, &mut operator, &old);

    // No acknowledged write was lost.
    let written = writer.finish().await;
    for name in &written {
        let request = GetClusterRequest { cluster: name.clone(), stale: false };
        api.clusters().get_cluster(request).await.unwrap();
    }
    assert_eq!(inst.containers(), containers);
    workload::steady(&api, "web", TASKS).await;
    let audit_export = run(inst, &["audit", "export"]);
    // One upgrade, one rollback and three more upgrades. Each is audited although it stops the master that
    // handles it.
    let updates = String::from_utf8_lossy(&audit_export.stdout).matches("barque:UpdateMaster").count();
    assert!(updates >= 5, "{updates}: {audit_export:?}");
}

/// Adds a permanent non-voter that does not support the next level, and removes it again.
async fn non_voter_blocks_finalization(installation: &Installation) {
    let cluster_id = Api::first(installation).status().await.unwrap().cluster_id;
    let fourth = Master::start(installation, &cluster_id, "master-4", 0);
    text(installation, &[&["master", "add", "--non-voter"][..], &fourth.arguments()].concat());

    let promote_error = failure(installation, &["master", "promote", "master-4"]);
    assert!(promote_error.contains("is a permanent non-voter"), "{promote_error}");
    let events = json(installation, &["events", "master-4"]).to_string();
    assert!(events.contains("master master-4 is a member, without a vote"), "{events}");

    let rejection = failure(installation, &["upgrade", "--finalize"]);
    assert!(rejection.contains("Master master-4"), "{rejection}");
    text(installation, &["master", "rm", "master-4"]);
}

/// Raises the feature level, which enables a command and rules out the binary `old`.
fn finalize(installation: &Installation, operator: &mut Operator<'_>, old: &str) {
    let next_level = FEATURE_LEVEL.end() + 1;
    let gated = ["cluster", "create", NEXT_LEVEL_CLUSTER];
    let rejection = failure(installation, &gated);
    assert!(rejection.contains(&format!("requires feature level {next_level}")), "{rejection}");

    let output = operator.follow("Finalize the upgrade");
    assert!(output.contains(&format!("feature level {next_level} is active")), "{output}");
    text(installation, &gated);

    let downgrade_error = failure(installation, &["upgrade", "--binary", old]);
    assert!(downgrade_error.contains("Cannot downgrade"), "{downgrade_error}");
}
