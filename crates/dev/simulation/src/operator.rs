//! A simulated operator that changes the membership during faults, deregisters the instances that reset
//! machines left behind, and restarts agents that know no current master. Each change is retried on every
//! master until one completes it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use barque_consensus::{MembershipError, Node};
use barque_model::{ClusterName, InstanceId, InstanceStatus};
use barque_replica::Replica;
use barque_state::command::DeregisterInstance;
use barque_state::{Command, State};
use parking_lot::Mutex;

use crate::master::node;
use crate::system;
use crate::user::{CLUSTER, USER};

/// A membership change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Add(u64),
    Remove(u64),
    Replace { old: u64, new: u64 },
}

/// The operator's desired state. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Operator(Arc<Mutex<OperatorState>>);

#[derive(Debug, Default)]
struct OperatorState {
    initial_members: BTreeSet<u64>,
    /// Seed masters for an agent that starts.
    masters: Vec<u64>,
    /// The membership change in progress, and whether it has completed.
    change: Option<(Change, bool)>,
    /// Names of machines that lost their agent state.
    reset: BTreeSet<String>,
    /// Names of machines whose agents are disconnected.
    disconnected: BTreeSet<String>,
}

impl Operator {
    /// Creates an operator that bootstraps a cluster of `initial_members`.
    pub(crate) fn new(initial_members: BTreeSet<u64>) -> Self {
        Self(Arc::new(Mutex::new(OperatorState { initial_members, ..OperatorState::default() })))
    }

    pub(crate) fn set_masters(&self, masters: Vec<u64>) {
        self.0.lock().masters = masters;
    }

    pub(crate) fn masters(&self) -> Vec<u64> {
        self.0.lock().masters.clone()
    }

    /// Returns the initial members if `master` is one of them.
    pub(crate) fn initial_members(&self, master: u64) -> Option<BTreeMap<u64, Node>> {
        let inner = self.0.lock();
        let initial_members = inner.initial_members.contains(&master).then_some(&inner.initial_members);
        initial_members.map(|initial_members| initial_members.iter().map(|id| (*id, node(*id))).collect())
    }

    pub(crate) fn request(&self, change: Change) {
        self.0.lock().change = Some((change, false));
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.0.lock().change.is_none()
    }

    /// Returns and clears the completed change, if any.
    pub(crate) fn take_done(&self) -> Option<Change> {
        self.0.lock().change.take_if(|(_, is_done)| *is_done).map(|(change, _)| change)
    }

    /// Records that a machine has lost its agent state.
    pub(crate) fn record_reset(&self, machine: String) {
        self.0.lock().reset.insert(machine);
    }

    /// Returns whether this machine's agent is disconnected.
    pub(crate) fn is_disconnected(&self, machine: &str) -> bool {
        self.0.lock().disconnected.contains(machine)
    }

    fn observe(&self, state: &State) {
        let live = || state.instances().filter(|instance| instance.status != InstanceStatus::Inactive);
        let mut disconnected: BTreeSet<String> = live().map(|instance| instance.name.clone()).collect();
        for instance in live().filter(|instance| instance.connected) {
            disconnected.remove(&instance.name);
        }
        self.0.lock().disconnected = disconnected;
    }

    /// Returns the former instances of reset machines, which will never reconnect.
    fn stale_instances(&self, state: &State) -> Vec<InstanceId> {
        let inner = self.0.lock();
        let stale_of = |name: &String| {
            let mut instances: Vec<_> = state.instances().filter(|instance| instance.name == *name).collect();
            // The last one is the machine's current instance. It is not always the newest, because an older
            // disk may have been restored.
            instances.sort_by_key(|instance| (instance.connected, instance.registered_at));
            instances.pop();
            instances.retain(|instance| !instance.connected && instance.status != InstanceStatus::Inactive);
            instances.into_iter().map(|instance| instance.id)
        };
        inner.reset.iter().flat_map(stale_of).collect()
    }
}

/// Executes the operator's changes through one master, until that master dies.
pub(crate) async fn serve(replica: Replica, operator: Operator) {
    let Ok(cluster) = ClusterName::new(CLUSTER) else { return };
    loop {
        tokio::time::sleep(Duration::from_millis(system::below(1500))).await;
        let pending = operator.0.lock().change.filter(|(_, is_done)| !is_done);
        if let Some((change, _)) = pending
            && apply_change(&replica, change).await.is_ok()
        {
            let mut inner = operator.0.lock();
            inner.change = inner.change.map(|(pending, is_done)| (pending, is_done || pending == change));
        }
        let left_behind = replica.with_state(|state| {
            operator.observe(state);
            operator.stale_instances(state)
        });
        for instance in left_behind {
            let command = DeregisterInstance { cluster: cluster.clone(), instance, force: true };
            // Failures are retried in the next iteration.
            let _ = replica.propose(USER, Command::DeregisterInstance(command)).await;
        }
    }
}

async fn apply_change(replica: &Replica, change: Change) -> Result<(), MembershipError> {
    let consensus = replica.consensus();
    match change {
        Change::Add(id) => {
            consensus.add_learner(id, &node(id)).await?;
            consensus.promote(id).await
        }
        Change::Remove(id) => consensus.remove(id).await,
        Change::Replace { old, new } => consensus.replace(old, new, &node(new)).await,
    }
}
