//! The operator of the masters: he changes who they are while everything goes wrong, and puts away what machines that began anew have
//! left behind, and starts agents again that know no master any more. What he wants is asked of every master until one has done it.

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

/// A change of the members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Add(u64),
    Remove(u64),
    Replace { old: u64, new: u64 },
}

/// What he wants. Clones are the same operator.
#[derive(Debug, Clone, Default)]
pub(crate) struct Operator(Arc<Mutex<Wishes>>);

#[derive(Debug, Default)]
struct Wishes {
    founders: BTreeSet<u64>,
    /// Masters that an agent is told of when it starts.
    masters: Vec<u64>,
    /// Under way, and whether it is done.
    change: Option<(Change, bool)>,
    /// Names of machines that began anew.
    renewed: BTreeSet<String>,
    /// Names of machines whose agents no master hears.
    silent: BTreeSet<String>,
}

impl Operator {
    /// One who founds a cluster of these masters.
    pub(crate) fn of(founders: BTreeSet<u64>) -> Self {
        Self(Arc::new(Mutex::new(Wishes { founders, ..Wishes::default() })))
    }

    pub(crate) fn set_masters(&self, masters: Vec<u64>) {
        self.0.lock().masters = masters;
    }

    pub(crate) fn masters(&self) -> Vec<u64> {
        self.0.lock().masters.clone()
    }

    /// The first members, if this master is one of them.
    pub(crate) fn founders(&self, master: u64) -> Option<BTreeMap<u64, Node>> {
        let wishes = self.0.lock();
        let founders = wishes.founders.contains(&master).then_some(&wishes.founders);
        founders.map(|founders| founders.iter().map(|id| (*id, node(*id))).collect())
    }

    pub(crate) fn want(&self, change: Change) {
        self.0.lock().change = Some((change, false));
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.0.lock().change.is_none()
    }

    /// The change that has been made since this was asked last.
    pub(crate) fn take_done(&self) -> Option<Change> {
        self.0.lock().change.take_if(|(_, is_done)| *is_done).map(|(change, _)| change)
    }

    /// This machine has forgotten who it was.
    pub(crate) fn begins_anew(&self, machine: String) {
        self.0.lock().renewed.insert(machine);
    }

    /// Whether no master hears the agent of this machine.
    pub(crate) fn misses(&self, machine: &str) -> bool {
        self.0.lock().silent.contains(machine)
    }

    fn look(&self, state: &State) {
        let live = || state.instances().filter(|instance| instance.status != InstanceStatus::Inactive);
        let mut silent: BTreeSet<String> = live().map(|instance| instance.name.clone()).collect();
        for heard in live().filter(|instance| instance.connected) {
            silent.remove(&heard.name);
        }
        self.0.lock().silent = silent;
    }

    /// Instances that a machine was before, and that nobody will ever be again.
    fn left_behind(&self, state: &State) -> Vec<InstanceId> {
        let wishes = self.0.lock();
        let is_left = |name: &String| {
            let mut known: Vec<_> = state.instances().filter(|instance| instance.name == *name).collect();
            // The last one is what the machine is now: not always the newest, for it may have got an older disk.
            known.sort_by_key(|instance| (instance.connected, instance.registered_at));
            known.pop();
            known.retain(|instance| !instance.connected && instance.status != InstanceStatus::Inactive);
            known.into_iter().map(|instance| instance.id)
        };
        wishes.renewed.iter().flat_map(is_left).collect()
    }
}

/// Does at one master what he wants, until that dies.
pub(crate) async fn serve(replica: Replica, operator: Operator) {
    let Ok(cluster) = ClusterName::new(CLUSTER) else { return };
    loop {
        tokio::time::sleep(Duration::from_millis(system::below(1500))).await;
        let wanted = operator.0.lock().change.filter(|(_, is_done)| !is_done);
        if let Some((change, _)) = wanted
            && carry_out(&replica, change).await.is_ok()
        {
            let mut wishes = operator.0.lock();
            wishes.change = wishes.change.map(|(wanted, is_done)| (wanted, is_done || wanted == change));
        }
        let left_behind = replica.with_state(|state| {
            operator.look(state);
            operator.left_behind(state)
        });
        for instance in left_behind {
            let command = DeregisterInstance { cluster: cluster.clone(), instance, force: true };
            // Whatever becomes of it: he looks again.
            let _ = replica.propose(USER, Command::DeregisterInstance(command)).await;
        }
    }
}

async fn carry_out(replica: &Replica, change: Change) -> Result<(), MembershipError> {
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
