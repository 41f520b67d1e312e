//! Rolling upgrades under load: one master is upgraded and rolled back, then the whole installation is upgraded and finalized.

use barque_codec::FEATURE_LEVEL;
use barque_codec::feature_level::NON_VOTERS;
use barque_model_codec::Release;
use barque_proto::control::v1::{CreateClusterRequest, GetClusterRequest};
use chaos_tests::api::Api;
use chaos_tests::command_line::{failure, json, run, text};
use chaos_tests::master::Master;
use chaos_tests::runbook::Operator;
use chaos_tests::{Installation, Options, Runtime, binary, need, report, workload};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

const TASKS: u32 = 3;

/// Somebody who writes through all masters in turn, whatever happens to them.
struct Writer {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU32>,
    writing: tokio::task::JoinHandle<Vec<String>>,
}

impl Writer {
    fn start(installation: &Installation) -> Self {
        let (stop, acknowledged) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU32::new(0)));
        let (masters, told, counted) = (Api::all(installation), Arc::clone(&stop), Arc::clone(&acknowledged));
        let writing = tokio::spawn(async move {
            let mut written = Vec::new();
            // He is one user among others, and no load.
            let mut pace = tokio::time::interval(Duration::from_millis(100));
            for (number, master) in (0..).zip(masters.iter().cycle()) {
                if told.load(Ordering::Relaxed) {
                    break;
                }
                let name = format!("written-{number}");
                let request = CreateClusterRequest { name: name.clone(), tags: Vec::new() };
                if master.clusters().create_cluster(request).await.is_ok() {
                    written.push(name);
                    counted.fetch_add(1, Ordering::Relaxed);
                }
                pace.tick().await;
            }
            written
        });
        Self { stop, acknowledged, writing }
    }

    /// How much was acknowledged since this was asked last.
    fn since(&self) -> u32 {
        self.acknowledged.swap(0, Ordering::Relaxed)
    }

    async fn end(self) -> Vec<String> {
        self.stop.store(true, Ordering::Relaxed);
        self.writing.await.unwrap()
    }
}

/// A program that says of which release it is, and is no master.
fn broken(dir: &Path) -> String {
    let file = dir.join("broken");
    let (first, last) = FEATURE_LEVEL.into_inner();
    let text = format!(
        "#!/bin/sh\n# barque release 9.9.9 runs at feature levels {first} to {last}.\n[ \"$1\" = --version ] && echo barque 9.9.9\n"
    );
    fs::write(&file, text).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
    file.display().to_string()
}

fn versions(on: &Installation, program: &str) -> String {
    text(on, &["upgrade", "--dry-run", "--skip-agents", "--binary", program])
}

/// Tests the upgrade procedure only: both binaries run the current code.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn from_a_relabeled_copy_of_the_current_binary() {
    if need::oci() {
        let dir = tempfile::tempdir().unwrap();
        rolling_upgrade(&binary::relabeled(dir.path(), "0.0.9", FEATURE_LEVEL.end() - 1)).await;
    }
}

/// Tests that this code works with the protocols, data directories and containers of an earlier commit.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "builds an earlier commit: cargo xtask chaos upgrade-from"]
async fn from_an_earlier_commit() {
    if let Some(earlier) = binary::earlier().filter(|_| need::oci()) {
        rolling_upgrade(&earlier).await;
    }
}

async fn rolling_upgrade(old: &Path) {
    let Release { version: from, levels } = binary::release(old);
    let to = env!("CARGO_PKG_VERSION");
    let installation = Installation::start_of(old.to_owned(), Options::new(Runtime::Oci)).await;
    let (on, old) = (&installation, old.display().to_string());
    let new = binary::path().display().to_string();
    let api = Api::first(on);
    workload::load_image(on);
    workload::register_web(on, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    workload::steady(&api, "web", TASKS).await;
    let containers = on.containers();
    let writer = Writer::start(on);
    let begun = Instant::now();

    // One master goes first, and back.
    assert_eq!(versions(on, &new).matches(&format!("{from} -> {to}")).count(), 3);
    let said = text(on, &["upgrade", "--binary", &new, "master-2"]);
    assert!(
        said.contains(&format!("master-2  {from} -> {to}")) && said.contains("2 masters are not"),
        "{said}"
    );
    assert!(writer.since() > 0, "masters of two releases take writes together");
    if levels.end() < FEATURE_LEVEL.end() {
        let refused = failure(on, &["upgrade", "--finalize"]);
        assert!(refused.contains(&from) && refused.contains("upgrade it first"), "{refused}");
    }
    let said = text(on, &["upgrade", "--binary", &old]);
    assert!(said.contains(&format!("master-2  {to} -> {from}")) && !said.contains("master-1 "), "{said}");

    // One that says that it is a release, and is none.
    let stopped =
        failure(on, &["upgrade", "--skip-agents", "--binary", &broken(on.scratch_dir()), "master-3"]);
    assert!(stopped.contains(&format!("master-3 goes on with {from}")), "{stopped}");

    // All of them, as the runbook says.
    writer.since();
    let said = Operator::new(on).follow("**To another release.**");
    assert_eq!(said.matches(&format!("{from} -> {to}, 1 tasks run on")).count(), 3, "{said}");
    assert!(said.contains(&format!("all masters are of release {to}")), "{said}");
    assert_eq!(api.status().await.unwrap().feature_level, *levels.end());
    assert!(writer.since() > 0);
    report::figure(
        "three masters and three agents upgraded, one master there and back before",
        begun.elapsed(),
    );
    let again = text(on, &["upgrade", "--dry-run"]);
    assert!(again.contains("nothing to do"), "{again}");

    finalize(on, &old, *levels.end()).await;

    // Nothing was lost on the way.
    let written = writer.end().await;
    for name in &written {
        let request = GetClusterRequest { cluster: name.clone(), stale: false };
        api.clusters().get_cluster(request).await.unwrap();
    }
    assert_eq!(on.containers(), containers);
    workload::steady(&api, "web", TASKS).await;
    let late = run(on, &["audit", "export"]);
    // One there and back, then all three; each ends the master that answers it.
    let updates = String::from_utf8_lossy(&late.stdout).matches("barque:UpdateMaster").count();
    assert!(updates >= 5, "{updates}: {late:?}");
}

/// Raises the feature level from `old_level`, the highest that the binary `old` supports, and adds a master.
async fn finalize(on: &Installation, old: &str, old_level: u32) {
    let cluster_id = Api::first(on).status().await.unwrap().cluster_id;
    let fourth = Master::start(on, &cluster_id, "master-4", 0);
    let add = [&["master", "add", "--non-voter"][..], &fourth.arguments()].concat();
    if old_level < NON_VOTERS {
        let early = failure(on, &add);
        assert!(early.contains("need feature level 2, and 1 is in force"), "{early}");
    }
    let output = Operator::new(on).follow("**Back, or for good.**");
    assert!(output.contains(&format!("feature level {} is in force", FEATURE_LEVEL.end())), "{output}");
    text(on, &add);
    let never = failure(on, &["master", "promote", "master-4"]);
    assert!(never.contains("never votes"), "{never}");
    let events = json(on, &["events", "master-4"]).to_string();
    assert!(events.contains("master master-4 is a member, without a vote"), "{events}");
    if old_level < *FEATURE_LEVEL.end() {
        let late = failure(on, &["upgrade", "--binary", old]);
        assert!(late.contains("Cannot downgrade"), "{late}");
    }
}
