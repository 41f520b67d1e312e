//! Clients that read and write registers and record every operation.

use super::{Call, Operation, REGISTER_PREFIX};
use crate::api::Api;
use crate::wait::{self, TIMEOUT};
use crate::workload;
use barque_proto::control::v1::{ListTaskDefinitionsRequest, RegisterTaskDefinitionRequest};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;
use tonic::{Response, Status};

/// Number of clients per master.
const CLIENTS_PER_MASTER: usize = 2;
/// Number of registers in use at a time.
const REGISTERS: u64 = 3;
/// Number of calls after which new registers are used, to keep histories short enough for the checker.
const CALLS_PER_REGISTERS: u64 = 1800;
/// Minimum interval between calls, so that a client whose calls fail immediately does not spin.
const CALL_INTERVAL: Duration = Duration::from_millis(15);
/// Call timeout, after which the outcome of a call is unknown.
const CALL_TIMEOUT: Duration = Duration::from_millis(1500);

/// History shared by all clients.
#[derive(Debug)]
struct Recorder {
    began: Instant,
    calls: AtomicU64,
    operations: Mutex<Vec<Operation>>,
}

impl Recorder {
    fn operations(&self) -> MutexGuard<'_, Vec<Operation>> {
        self.operations.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Running clients. Each is pinned to one master and never fails over.
#[derive(Debug)]
pub struct Clients {
    recorder: Arc<Recorder>,
    tasks: JoinSet<()>,
}

impl Clients {
    /// Starts clients for each of `masters`.
    #[must_use]
    pub fn start(masters: &[Api]) -> Self {
        let recorder =
            Recorder { began: Instant::now(), calls: AtomicU64::new(0), operations: Mutex::default() };
        let mut clients = Self { recorder: Arc::new(recorder), tasks: JoinSet::new() };
        masters.iter().for_each(|master| clients.add_master(master));
        clients
    }

    /// Starts clients for an additional master.
    pub fn add_master(&mut self, master: &Api) {
        for _ in 0..CLIENTS_PER_MASTER {
            self.tasks.spawn(run_client(master.clone(), Arc::clone(&self.recorder)));
        }
    }

    /// Waits until `count` more writes and `count` more reads have completed.
    pub async fn wait_for_progress(&self, count: usize) {
        let before = self.completed();
        wait::until(&format!("{count} writes and {count} reads complete"), TIMEOUT, async || {
            let now = self.completed();
            let progress = (now.0 - before.0, now.1 - before.1);
            if progress.0.min(progress.1) >= count { Ok(()) } else { Err(format!("{progress:?}")) }
        })
        .await;
    }

    /// Returns the number of completed writes and reads.
    #[must_use]
    pub fn completed(&self) -> (usize, usize) {
        let operations = self.recorder.operations();
        let answered = operations.iter().filter(|operation| operation.ended.is_some());
        let writes = answered.clone().filter(|operation| matches!(operation.call, Call::Write(_))).count();
        (writes, answered.count() - writes)
    }

    /// Stops the clients and returns the history.
    pub async fn stop(mut self) -> Vec<Operation> {
        // In-flight writes stay in the history as incomplete, because each is recorded before it is sent.
        self.tasks.shutdown().await;
        std::mem::take(&mut *self.recorder.operations())
    }
}

async fn run_client(master: Api, recorder: Arc<Recorder>) {
    let mut ticker = tokio::time::interval(CALL_INTERVAL);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticker.tick().await;
        let number = recorder.calls.fetch_add(1, Ordering::Relaxed);
        let register =
            format!("{REGISTER_PREFIX}{}-{}", number / CALLS_PER_REGISTERS, rand::random_range(0..REGISTERS));
        if rand::random() {
            write(&master, &recorder, register, number).await;
        } else {
            read(&master, &recorder, register).await;
        }
    }
}

async fn write(master: &Api, recorder: &Recorder, register: String, number: u64) {
    let spec = workload::definition("guest", &register, &["say", &number.to_string()]);
    let operation = Operation {
        register,
        call: Call::Write(number),
        began: recorder.began.elapsed(),
        ended: None,
        index: 0,
    };
    let position = {
        let mut operations = recorder.operations();
        operations.push(operation);
        operations.len() - 1
    };
    let mut definitions = master.task_definitions();
    let call = definitions
        .register_task_definition(RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() });
    if let Some(response) = with_timeout(call).await {
        let mut operations = recorder.operations();
        operations[position].ended = Some(recorder.began.elapsed());
        operations[position].index = index_of(&response);
    }
}

async fn read(master: &Api, recorder: &Recorder, register: String) {
    let request = ListTaskDefinitionsRequest {
        family: register.clone(),
        descending: true,
        page_size: 1,
        ..ListTaskDefinitionsRequest::default()
    };
    let began = recorder.began.elapsed();
    let mut definitions = master.task_definitions();
    // A read without a response constrains nothing.
    let Some(response) = with_timeout(definitions.list_task_definitions(request)).await else { return };
    let ended = Some(recorder.began.elapsed());
    let index = index_of(&response);
    let newest = response.into_inner().task_definitions.into_iter().next();
    let call = Call::Read(newest.and_then(|definition| super::log::number(&definition)));
    recorder.operations().push(Operation { register, call, began, ended, index });
}

async fn with_timeout<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Option<Response<T>> {
    tokio::time::timeout(CALL_TIMEOUT, call).await.ok()?.ok()
}

fn index_of<T>(response: &Response<T>) -> u64 {
    let index = response.metadata().get("barque-index").and_then(|index| index.to_str().ok()?.parse().ok());
    index.expect("every response should have an index")
}
