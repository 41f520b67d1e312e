//! Tests killing all masters at once under write load.

use barque_proto::control::v1::{ListTaskDefinitionsRequest, RegisterTaskDefinitionRequest};
use chaos_tests::api::{self, Api};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, processes, report, workload};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tokio::task::JoinSet;

const WRITERS: usize = 6;
const ROUNDS: usize = 3;
/// Number of acknowledged writes per round before the masters are killed.
const WRITES: usize = 120;

/// The acknowledged revision of each write, keyed by (writer, unique sequence number).
pub(crate) type Acknowledged = Arc<Mutex<BTreeMap<(usize, usize), u32>>>;

/// Concurrent writers that run until they are stopped.
pub(crate) struct Writers {
    tasks: JoinSet<usize>,
    stop: Arc<AtomicBool>,
    count: Arc<AtomicUsize>,
}

impl Writers {
    /// Waits until `writes` more writes have been acknowledged.
    pub(crate) async fn wait_for_writes(&self, writes: usize) {
        let before = self.count.load(Ordering::Relaxed);
        wait::until(&format!("{writes} writes are acknowledged"), TIMEOUT, async || {
            let count = self.count.load(Ordering::Relaxed) - before;
            if count >= writes { Ok(()) } else { Err(format!("{count}")) }
        })
        .await;
    }

    /// Stops the writers and returns the number of calls with an unknown outcome.
    pub(crate) async fn stop(mut self) -> usize {
        self.stop.store(true, Ordering::Relaxed);
        let mut unknown = 0;
        while let Some(result) = self.tasks.join_next().await {
            unknown += result.unwrap();
        }
        unknown
    }
}

/// Starts writers that each register revisions of their own family, rotating through the masters and never
/// retrying a call.
pub(crate) fn start_writers(
    installation: &Installation,
    round: usize,
    acknowledged: &Acknowledged,
) -> Writers {
    let stop = Arc::new(AtomicBool::new(false));
    let count = Arc::new(AtomicUsize::new(0));
    let mut tasks = JoinSet::new();
    for writer in 0..WRITERS {
        let masters = Api::all(installation);
        let stop = stop.clone();
        let count = count.clone();
        let acknowledged = acknowledged.clone();
        tasks.spawn(async move {
            let mut number = round * 1_000_000;
            let mut unknown = 0;
            while !stop.load(Ordering::Relaxed) {
                number += 1;
                let api = &masters[(writer + number) % masters.len()];
                let spec =
                    workload::definition("guest", &format!("writer-{writer}"), &["say", &number.to_string()]);
                let request = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
                match api.task_definitions().register_task_definition(request).await {
                    Ok(response) => {
                        let response = response.into_inner().task_definition.unwrap_or_default();
                        acknowledged.lock().unwrap().insert((writer, number), response.revision);
                        count.fetch_add(1, Ordering::Relaxed);
                    }
                    Err(_) => {
                        unknown += 1;
                        // A refused connection fails immediately, so yield to the other writers.
                        tokio::task::yield_now().await;
                    }
                }
            }
            unknown
        });
    }
    Writers { tasks, stop, count }
}

/// Returns the revisions that hold each write, keyed by (writer, sequence number).
async fn read_back(api: &Api) -> BTreeMap<(usize, usize), Vec<u32>> {
    let mut found: BTreeMap<(usize, usize), Vec<u32>> = BTreeMap::new();
    let mut request = ListTaskDefinitionsRequest { page_size: 100, ..ListTaskDefinitionsRequest::default() };
    loop {
        let page = api.task_definitions().list_task_definitions(request.clone()).await.unwrap().into_inner();
        for definition in page.task_definitions {
            let writer = definition.family.trim_start_matches("writer-").parse().unwrap();
            let number = definition.spec.unwrap().containers[0].command[1].parse().unwrap();
            found.entry((writer, number)).or_default().push(definition.revision);
        }
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return found;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_survive_kill_of_all_masters_exactly_once() {
    let installation = Installation::start(Options::without_agents()).await;
    let acknowledged = Acknowledged::default();
    let mut unknown = 0;
    for round in 0..ROUNDS {
        api::leader(&installation).await;
        let writers = start_writers(&installation, round, &acknowledged);
        writers.wait_for_writes(WRITES).await;
        let masters = installation.file().masters;
        for master in &masters {
            processes::kill_now(master.pid);
        }
        unknown += writers.stop().await;
        wait::until("all masters have restarted", TIMEOUT, async || {
            let current = installation.file().masters;
            let has_restarted = current
                .iter()
                .zip(&masters)
                .all(|(current, previous)| current.pid != 0 && current.pid != previous.pid);
            if has_restarted { Ok(()) } else { Err(format!("{current:?}")) }
        })
        .await;
        assert_all_have_writes(&installation, &acknowledged).await;
    }
    let acknowledged = acknowledged.lock().unwrap().len();
    report::print(&format!(
        "figure: {acknowledged} acknowledged writes over {ROUNDS} kills of all masters, none lost or \
         duplicated; {unknown} calls without a response"
    ));
}

/// Asserts that every master has each acknowledged write exactly once.
pub(crate) async fn assert_all_have_writes(installation: &Installation, acknowledged: &Acknowledged) {
    api::leader(installation).await;
    for api in Api::all(installation) {
        assert_has_writes(&api, acknowledged).await;
    }
}

/// Asserts that one master has each acknowledged write exactly once.
pub(crate) async fn assert_has_writes(api: &Api, acknowledged: &Acknowledged) {
    let found = read_back(api).await;
    check(&acknowledged.lock().unwrap(), &found);
}

fn check(acknowledged: &BTreeMap<(usize, usize), u32>, found: &BTreeMap<(usize, usize), Vec<u32>>) {
    for (write, revision) in acknowledged {
        assert_eq!(found.get(write), Some(&vec![*revision]), "the acknowledged write {write:?}");
    }
    for (write, revisions) in found {
        assert_eq!(revisions.len(), 1, "the write {write:?} was applied more than once: {revisions:?}");
    }
}
