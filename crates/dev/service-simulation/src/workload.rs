//! Starts the services on each master, and takes a workload through the phases of a run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use barque_agent::AgentConfig;
use barque_controller::{Controller, MachineProvisioner};
use barque_identity::Sealer;
use barque_operations::Operations;
use barque_operations::rate::RateLimits;
use barque_service_kit::Error;
use barque_simulation::{MasterParts, Oracle, Scenario, SharedScenario};
use barque_state::{Event, State};
use barque_traffic::Traffic;
use parking_lot::Mutex;
use tonic::service::Routes;

use crate::client::{Client, Occurrences, SERVICES, pause};

/// The users of a service, and what they expect of it.
pub(crate) trait Workload: Send + Sync + 'static {
    /// Maximum pause between two actions of one master's user.
    const PAUSE_MS_MAX: u64;

    /// Creates the resources, before the faults begin.
    fn prepare(&self, client: &Client) -> impl Future<Output = ()> + Send;

    /// Does one thing at random.
    fn act(&self, client: &Client) -> impl Future<Output = Result<(), Error>> + Send;

    /// Checks the invariants after a master has applied `events`, each with its log index. `state` may be a little newer.
    fn check(&self, client: &Client, state: &State, events: &[(u64, &Event)]);

    /// Runs repeatedly after the repair, and returns what has yet to happen.
    fn settle(&self, client: &Client) -> impl Future<Output = Result<Option<String>, Error>> + Send;

    fn start_agent(&self, _config: &mut AgentConfig, _oracle: Oracle) {}

    fn machine_driver(&self) -> Option<Arc<dyn MachineProvisioner>> {
        None
    }
}

pub(crate) fn scenario(workload: impl Workload) -> SharedScenario {
    Some(Arc::new(Run {
        workload,
        is_prepared: AtomicBool::new(false),
        unsettled: Mutex::new(Some("no master has answered the workload".to_owned())),
        occurrences: Occurrences::default(),
    }))
}

struct Run<W> {
    workload: W,
    is_prepared: AtomicBool,
    unsettled: Mutex<Option<String>>,
    occurrences: Occurrences,
}

impl<W: Workload> Scenario for Run<W> {
    fn start_master(self: Arc<Self>, parts: MasterParts) -> Routes {
        let MasterParts { replica, dispatcher, security, scope, oracle } = parts;
        let operations = Operations::new(replica.clone(), scope, Arc::new(dispatcher));
        let operations = operations.configure(barque_services::install).configure(|master| {
            master
                .with_sealer(Sealer::from_secret(b"simulated").expect("any secret is accepted"))
                .with_rate_limits(RateLimits { users: 0, administrators: 0 })
        });

        let traffic = Traffic::new(operations.to_context(), security);
        let loops = [
            barque_application_autoscaling::service().loops(&operations, &SERVICES),
            barque_events::service().loops(&operations, &SERVICES),
            barque_autoscaling::loops(&operations, self.workload.machine_driver()),
            traffic.loops(),
        ];

        let client = Client { operations, oracle, occurrences: Arc::clone(&self.occurrences) };
        tokio::spawn(Arc::clone(&self).run_user(client.clone()));
        tokio::spawn(async move {
            let _controller = Controller::spawn(&replica, loops.into_iter().flatten());
            self.observe(&client).await;
        });
        traffic.add_services(Routes::default())
    }

    fn start_agent(self: Arc<Self>, config: &mut AgentConfig, oracle: Oracle) {
        self.workload.start_agent(config, oracle);
    }

    fn is_prepared(&self) -> bool {
        self.is_prepared.load(Ordering::Relaxed)
    }

    fn unsettled(&self) -> Option<String> {
        self.unsettled.lock().clone()
    }

    fn counts(&self) -> Vec<(String, u64)> {
        self.occurrences
            .lock()
            .iter()
            .map(|(kind, ids)| (format!("seen: {kind}"), ids.len() as u64))
            .collect()
    }
}

impl<W: Workload> Run<W> {
    async fn run_user(self: Arc<Self>, client: Client) {
        if client.operations.replica().consensus().node_id() == 1 && !self.is_prepared() {
            client.prepare().await;
            self.workload.prepare(&client).await;
            self.is_prepared.store(true, Ordering::Relaxed);
        }

        while !client.oracle.is_repaired() {
            if self.is_prepared() {
                // The invariants hold whatever the outcome is.
                let _ = self.workload.act(&client).await;
            }
            pause(W::PAUSE_MS_MAX).await;
        }

        // This repeats forever, because an earlier call may still be in flight.
        loop {
            let unsettled =
                self.workload.settle(&client).await.unwrap_or_else(|error| Some(error.to_string()));
            *self.unsettled.lock() = unsettled;
            pause(3000).await;
        }
    }

    async fn observe(&self, client: &Client) {
        let replica = client.operations.replica();
        let mut applied = replica.applied();
        let mut cursor = 0;

        while applied.changed().await.is_ok() {
            replica.with_state(|state| {
                // Other masters have seen the changes that arrived in a snapshot.
                let changes = replica.changes_after(cursor, usize::MAX).unwrap_or_default();
                let events =
                    changes.iter().flat_map(|change| change.events.iter().map(|event| (change.index, event)));

                self.workload.check(client, state, &Vec::from_iter(events));
                cursor = state.last_applied();
            });
        }
    }
}
