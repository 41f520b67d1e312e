use super::*;
use crate::{Controller, PassResult, ProviderError};
use barque_replica::AlarmKind;
use barque_state::Command;
use barque_state::store::{BASE_LEVEL, Commit, Key, Row, Write};
use barque_test_support::master::Masters;
use barque_test_support::wait;
use parking_lot::Mutex;

const KIND: &str = "test:row";

/// Records its passes over rows, whose IDs say how a pass ends.
#[derive(Clone, Default)]
struct Rows(Arc<Mutex<Vec<String>>>);

impl Reconciler for Rows {
    type Key = Key;
    type Memory = ();

    fn name(&self) -> &'static str {
        "rows"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        state.store().rows().map(|found| found.row.key.clone()).collect()
    }

    fn affected(&self, _: &State, events: &[&Event]) -> Vec<Key> {
        let keys = events
            .iter()
            .filter_map(|event| if let Event::ResourceChanged(key) = event { Some(key) } else { None });
        keys.filter(|key| key.kind == KIND).cloned().collect()
    }

    async fn reconcile(&self, leader: &Leader, key: &Key, (): &mut ()) -> PassResult {
        if leader.replica.with_state(|state| state.store().get(key).is_some()) {
            self.0.lock().push(key.id.clone());

            assert!(key.id != "panics", "a bug");
            if key.id == "sweeps" {
                let work = async { assert!(key.id.is_empty(), "a bug") };
                crate::contain_row(Key::new("test:other", "bad"), work).await;
            }
            if key.id == "hangs" {
                std::future::pending::<()>().await;
            }
        }
        Ok(None)
    }
}

impl Rows {
    fn start(replica: &Replica) -> (Self, Controller) {
        let rows = Self::default();
        (rows.clone(), Controller::spawn(replica, [drive(replica, rows)]))
    }

    async fn wait_for_pass(&self, id: &str) {
        wait::until_true("the row is reconciled", async || self.0.lock().iter().any(|seen| seen == id)).await;
    }
}

async fn write(replica: &Replica, write: Write) {
    let commit = Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: vec![write] };
    replica.propose("test", Command::Commit(commit)).await.unwrap().outcome.unwrap();
}

async fn put(replica: &Replica, kind: &str, id: &str) {
    write(replica, Write::Put { row: Row::new(Key::new(kind, id), Vec::new()).into(), quota: 9 }).await;
}

fn alarm(replica: &Replica) -> Option<String> {
    let alarms = replica.health().alarms;
    alarms.into_iter().find(|alarm| alarm.kind == AlarmKind::ControlLoopFailing).map(|alarm| alarm.message)
}

#[tokio::test]
async fn bad_row_affects_only_its_key_and_is_named_until_it_is_deleted() {
    let masters = Masters::one().await;
    let replica = masters.only();
    let (rows, _controller) = Rows::start(replica);

    for id in ["panics", "hangs", "works"] {
        put(replica, KIND, id).await;
        rows.wait_for_pass(id).await;
    }
    assert_eq!(
        alarm(replica).unwrap(),
        "the control loop rows fails for test:row/panics: it panicked: a bug"
    );
    assert_eq!(replica.control_loops().local()[0].failing_count, 1);

    write(replica, Write::Delete(Key::new(KIND, "panics"))).await;
    wait::until_true("the alarm ends", async || alarm(replica).is_none()).await;
}

#[tokio::test]
async fn write_reconciles_only_its_own_key() {
    let masters = Masters::one().await;
    let replica = masters.only();
    put(replica, KIND, "old").await;
    let (rows, controller) = Rows::start(replica);
    rows.wait_for_pass("old").await;

    put(replica, "test:other", "unrelated").await;
    put(replica, KIND, "new").await;
    rows.wait_for_pass("new").await;
    assert_eq!(*rows.0.lock(), ["old", "new"]);

    controller.shutdown().await;
    assert_eq!(Arc::strong_count(&rows.0), 1, "the replica must not keep the reconciler alive");
}

#[tokio::test]
async fn loop_and_its_alarm_move_with_the_leadership() {
    let masters = Masters::three().await;
    let _loops = Vec::from_iter(masters.running.values().map(Rows::start));
    let old = &masters.running[&masters.leader().await];
    put(old, KIND, "panics").await;
    wait::until_some("the leader has the alarm", || alarm(old)).await;

    old.consensus().transfer_leadership(None).await.unwrap();
    let new = &masters.running[&masters.leader().await];
    wait::until_some("only the new leader has the alarm", || alarm(new).filter(|_| alarm(old).is_none()))
        .await;
    assert_eq!(old.control_loops().local(), []);
}

#[tokio::test]
async fn only_lasting_failures_raise_the_alarm() {
    let masters = Masters::one().await;
    let mut status = Status::new(masters.only().clone(), "rows");
    let error = ProviderError::from("refused");

    let passes = [(0, Some(&error)), (0, None), (1, Some(&error)), (2, Some(&error)), (2, None)];
    let alarms = passes.map(|(periods, error)| {
        status.record(&"web", error, Timestamp(periods * status::ALARM_AFTER_MS));
        alarm(masters.only()).is_some()
    });
    assert_eq!(alarms, [false, false, false, true, false]);
}

#[tokio::test]
async fn snapshot_ending_with_raft_entries_wakes_all_jobs_once() {
    let masters = Masters::with_snapshot_ahead_of_state().await;
    let scheduler =
        crate::scheduler::ServiceScheduler::new(crate::Retention::default(), Arc::new(crate::NoLoadBalancer));
    let mut driver = Driver { cursor: 0, ..Driver::new(masters.only(), &Arc::new(scheduler), 1) };

    let woken = [(); 3].map(|()| {
        driver.read_changes();
        std::mem::take(&mut driver.queue).len()
    });
    assert_eq!(woken, [3, 0, 0]);
}

#[tokio::test]
async fn repeated_failures_delay_a_woken_key_for_at_most_a_second() {
    let masters = Masters::one().await;
    let replica = masters.only();
    let mut driver = Driver::new(replica, &Arc::new(Rows::default()), 1);
    let key = Key::new(KIND, "fails");

    for failures in 1..=30 {
        let result = Err("refused".into());
        driver.finish(Finished {
            key: key.clone(),
            memory: (),
            result,
            skipped: BTreeMap::new(),
            index: 0,
            started_at: replica.now(),
            busy: Duration::ZERO,
        });
        driver.queue.wake([key.clone()]);

        if failures > 1 {
            assert_eq!(driver.queue.take(), None);
            driver.queue.advance(replica.now().plus_ms(1000));
        }
        assert_eq!(driver.queue.take(), Some(key.clone()));
    }
}

#[tokio::test]
async fn alarm_of_skipped_row_ends_without_another_pass() {
    let masters = Masters::one().await;
    let replica = masters.only();
    put(replica, "test:other", "bad").await;
    let (rows, _controller) = Rows::start(replica);
    rows.wait_for_pass("bad").await;

    put(replica, KIND, "sweeps").await;
    let message = wait::until_some("the alarm is raised", || alarm(replica)).await;
    assert_eq!(message, "the control loop rows fails for test:other/bad: it panicked: a bug");

    write(replica, Write::Delete(Key::new("test:other", "bad"))).await;
    wait::until_true("the alarm ends", async || alarm(replica).is_none()).await;
    assert_eq!(*rows.0.lock(), ["bad", "sweeps"]);
}
