//! An unused service costs a master nothing: its loops arm no timer, and other writes do not wake them.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use barque_identity::Security;
use barque_model::ClusterName;
use barque_operations::Operations;
use barque_service_kit::Services;
use barque_state::Command;
use barque_state::command::CreateCluster;
use barque_traffic::Traffic;
use serde_json::json;
use tokio::runtime::{Builder, Runtime};

use crate::master::Master;

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

#[derive(Default)]
struct Flag(AtomicBool);

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// The loops of all services, with a paused clock of their own.
struct Loops {
    all: Pin<Box<dyn Future<Output = Infallible>>>,
    is_woken: Arc<Flag>,
    clock: Runtime,
}

impl Loops {
    fn new(operations: Operations, services: Services) -> Self {
        let all = Box::pin(async move {
            let traffic = Traffic::new(operations.to_context(), Security::plain());
            tokio::select! {
                never = crate::master::run(services.loops(&operations)) => never,
                never = crate::master::run(barque_autoscaling::loops(&operations, None)) => never,
                never = crate::master::run(traffic.loops()) => never,
            }
        });
        let clock = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        Self { all, is_woken: Arc::new(Flag(AtomicBool::new(true))), clock }
    }

    /// Runs the loops until they wait. Returns whether they had been woken.
    fn run(&mut self) -> bool {
        let waker = Waker::from(Arc::clone(&self.is_woken));
        let _entered = self.clock.enter();
        let mut was_woken = false;
        while self.is_woken.0.swap(false, Ordering::SeqCst) {
            was_woken = true;
            assert!(self.all.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
        }
        was_woken
    }

    /// Returns whether a timer of the loops fires within a year.
    fn has_timer(&self) -> bool {
        // polls: the clock is paused, so this returns at once
        self.clock.block_on(async { tokio::time::sleep(YEAR).await });
        self.is_woken.0.load(Ordering::SeqCst)
    }
}

#[test]
fn unused_services_arm_no_timer_and_ignore_other_writes() {
    let runtime = Runtime::new().unwrap();
    let master = runtime.block_on(Master::start());
    let mut loops = Loops::new(master.operations.clone(), master.services.clone());

    // A new leader checks once whether each loop is needed.
    let reports = || master.operations.replica().control_loops().local();
    while loops.run() || reports().iter().any(|report| report.queue_depth > 0) {
        // polls: the clock is paused, and advances only far enough to end a pause between passes
        loops.clock.block_on(async { tokio::time::sleep(Duration::from_millis(1)).await });
        runtime.block_on(master.operations.replica().consensus().ping());
    }

    // A driver may still be resting after its first round. Any other timer would be armed again.
    loops.has_timer();
    loops.run();
    assert!(!loops.has_timer(), "the loop of an unused service has armed a timer");

    let create = CreateCluster { name: ClusterName::new("web").unwrap(), tags: Vec::new() };
    runtime.block_on(master.propose(Command::CreateCluster(create)));
    runtime.block_on(master.ok("ssm:PutParameter", json!({"Name": "a", "Value": "b", "Type": "String"})));
    assert!(!loops.run(), "an unrelated write has woken the loop of an unused service");

    let token = "0".repeat(32);
    runtime.block_on(
        master.ok("secretsmanager:CreateSecret", json!({"Name": "a", "ClientRequestToken": token})),
    );
    runtime.block_on(master.ok("secretsmanager:DeleteSecret", json!({"SecretId": "a"})));
    // Subscribers are notified after the batch, so the next write shows that the notification has been sent.
    runtime.block_on(master.ok("ssm:DeleteParameter", json!({"Name": "a"})));
    assert!(loops.run(), "the first deleted secret starts the loop of its service");
    assert!(loops.has_timer());
}
