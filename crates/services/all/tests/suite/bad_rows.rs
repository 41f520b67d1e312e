//! A row that cannot be decoded does not fail a pass over many rows.

use barque_service_kit::control::{EVERYTHING, Event, Leader, PassResult, Reconciler, State, drive};
use barque_state::Command;
use barque_state::store::{BASE_LEVEL, Commit, Key, Row, Write};
use barque_test_support::wait;

use crate::master::{Master, run};

/// Runs the work of the periodic loops once, without waiting for their intervals.
struct Sweeps(barque_context::MasterContext);

impl Reconciler for Sweeps {
    type Key = &'static str;
    type Memory = ();

    fn name(&self) -> &'static str {
        "sweeps"
    }

    fn all(&self, _: &State) -> Vec<Self::Key> {
        vec![EVERYTHING]
    }

    fn affected(&self, _: &State, _: &[&Event]) -> Vec<Self::Key> {
        Vec::new()
    }

    async fn reconcile(&self, leader: &Leader, _: &Self::Key, (): &mut ()) -> PassResult {
        let now_ms = leader.now().0;
        barque_monitoring::expire_series(&self.0, now_ms).await?;
        barque_cloud_map::purge_operations(&self.0, now_ms).await?;
        barque_logs::remove_streams(&self.0, now_ms).await?;
        barque_chunks::Maintenance::new(&barque_logs::LOGS, &self.0).sweep().await?;

        let mut registry = barque_ecr::Maintenance::new(&self.0);
        registry.expire_images().await?;
        registry.collect_garbage().await?;
        registry.sweep_objects().await?;
        Ok(None)
    }
}

pub(crate) async fn write(master: &Master, write: Write) {
    let commit = Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: vec![write] };
    master.propose(Command::Commit(commit)).await;
}

/// Stores a row that cannot be decoded.
pub(crate) async fn put(master: &Master, key: Key) {
    write(master, Write::Put { row: Row::new(key, vec![0xff]).into(), quota: 9 }).await;
}

/// Makes an existing row undecodable. It keeps its index entries and references.
pub(crate) async fn corrupt(master: &Master, key: &Key) {
    let stored = master.operations.replica().with_state(|state| state.store().get(key).cloned());
    let row = Row { body: vec![0xff], ..Row::clone(&stored.unwrap().row) };

    write(master, Write::Put { row: row.into(), quota: 9 }).await;
}

#[tokio::test]
async fn bad_row_is_skipped_and_named_until_it_is_deleted() {
    let cases = [
        ("event-routing", "events:pending-event"),
        ("command-retention", "ssm:command"),
        ("service-discovery", "servicediscovery:instance"),
        ("service-discovery", "servicediscovery:namespace"),
        ("service-discovery", "servicediscovery:service"),
        ("sweeps", "chunks:chunk"),
        ("sweeps", "chunks:retired"),
        ("sweeps", "cloudwatch:series"),
        ("sweeps", "ecr:blob"),
        ("sweeps", "ecr:lifecycle-policy"),
        ("sweeps", "ecr:upload"),
        ("sweeps", "logs:stream"),
        ("sweeps", "servicediscovery:operation"),
    ];
    futures::future::join_all(cases.map(|(name, kind)| check(name, kind))).await;
}

async fn check(name: &str, kind: &str) {
    let master = Master::start().await;
    let replica = master.operations.replica();

    // The IDs of chunks start with their family.
    let key = Key::new(kind, "logs/bad");
    put(&master, key.clone()).await;

    let mut loops = master.services.loops(&master.operations);
    loops.push(drive(replica, Sweeps(master.operations.to_context())));
    let running = tokio::spawn(run(loops));

    let report =
        || replica.control_loops().local().into_iter().find(|it| it.name == name && it.pass_count > 0);
    assert_eq!(wait::until_some("a pass ends", report).await.last_error, "", "{key}");

    let message = format!("{name} fails for {key}");
    let is_named = || replica.health().alarms.iter().any(|alarm| alarm.message.contains(&message));
    assert!(is_named(), "no alarm names {key}");

    write(&master, Write::Delete(key)).await;
    wait::until_true("the alarm ends", async || !is_named()).await;
    running.abort();
}
