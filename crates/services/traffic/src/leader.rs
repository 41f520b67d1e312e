//! The loops that run on the leader. Each is level-triggered: it compares the model with the proxies' statuses, and
//! commits the difference.

mod claims;
mod drain;
mod health;
mod nodes;
mod placement;
mod routes;

use std::sync::Arc;

use barque_context::{Caller, OperationError};
use barque_service_kit::control::{EVERYTHING, Event, Leader, Loop, PassResult, Reconciler, State, drive};
use barque_service_kit::{StoreError, Transaction, transact};
use barque_state::Command;
use tokio::sync::{Mutex, watch};

use crate::Traffic;
use crate::model::Model;
use crate::reports::Statuses;

/// The principal of the loops' proposals.
const PRINCIPAL: &str = "barque:traffic";
/// The longest time between passes, which bounds how late a deadline is noticed.
const POLL_INTERVAL_MS: u64 = 500;
/// Maximum number of rows or tasks in one proposal.
const BATCH_MAX: usize = 500;

/// The inputs of one pass of a loop.
struct Pass {
    traffic: Traffic,
    leader: Leader,
    /// For how long this master has led.
    leader_age_ms: u64,
    model: Arc<Model>,
    statuses: Statuses,
}

/// What a loop compares. Each is a loop of its own, so that a slow one does not delay drains.
#[derive(Clone, Copy)]
enum Step {
    Drains,
    Health,
    Nodes,
    Claims,
    Placement,
    Compilation,
}

/// A loop over the whole model, which commits its differences in batches.
struct ModelLoop {
    traffic: Traffic,
    step: Step,
    compilations: Mutex<watch::Receiver<()>>,
    reports: Mutex<watch::Receiver<()>>,
}

impl ModelLoop {
    /// Returns whether the step depends on the proxies and on the time, and not only on the model.
    const fn follows_proxies(&self) -> bool {
        matches!(self.step, Step::Drains | Step::Health | Step::Nodes)
    }
}

impl Reconciler for ModelLoop {
    type Key = &'static str;
    type Memory = nodes::FailingSince;

    const PAUSE_MS: u64 = 5;

    fn name(&self) -> &'static str {
        match self.step {
            Step::Drains => "load-balancer-drains",
            Step::Health => "load-balancer-health",
            Step::Nodes => "load-balancer-nodes",
            Step::Claims => "load-balancer-claims",
            Step::Placement => "load-balancer-placement",
            Step::Compilation => "load-balancer-configuration",
        }
    }

    fn all(&self, _: &State) -> Vec<Self::Key> {
        vec![EVERYTHING]
    }

    /// Changes arrive through the model instead.
    fn affected(&self, _: &State, _: &[&Event]) -> Vec<Self::Key> {
        Vec::new()
    }

    async fn woken(&self) -> Vec<Self::Key> {
        let mut compilations = self.compilations.lock().await;
        let mut reports = self.reports.lock().await;

        // The senders are parts of `self`.
        tokio::select! {
            _ = compilations.changed() => {}
            _ = reports.changed(), if self.follows_proxies() => {}
        }
        vec![EVERYTHING]
    }

    async fn reconcile(
        &self,
        leader: &Leader,
        _: &Self::Key,
        failing_since: &mut Self::Memory,
    ) -> PassResult {
        let pass = Pass::begin(&self.traffic, leader).await;
        match self.step {
            Step::Drains => drain::release(pass).await?,
            Step::Health => health::record(pass).await?,
            Step::Nodes => nodes::record(pass, failing_since).await?,
            Step::Claims => claims::record(pass).await?,
            Step::Placement => placement::place(pass).await?,
            Step::Compilation => pass.model.check()?,
        }

        let polls = self.follows_proxies() && *self.traffic.is_used.borrow();
        Ok(polls.then(|| leader.now().plus_ms(POLL_INTERVAL_MS)))
    }
}

impl Traffic {
    pub(crate) fn leader_loops(&self) -> Vec<Loop> {
        let new = |step| ModelLoop {
            traffic: self.clone(),
            step,
            compilations: self.compilations.subscribe().into(),
            reports: self.reports.changed.subscribe().into(),
        };

        let steps =
            [Step::Drains, Step::Health, Step::Nodes, Step::Claims, Step::Placement, Step::Compilation];
        let replica = self.master.replica();
        steps
            .into_iter()
            .map(|step| drive(replica, new(step)))
            .chain([drive(replica, routes::Routes(self.clone()))])
            .collect()
    }

    pub(crate) async fn transact<T, E: From<StoreError>>(
        &self,
        mutation: impl FnMut(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        transact(&self.master, &Caller { principal: PRINCIPAL.to_owned() }, mutation).await
    }
}

impl Pass {
    /// Waits until the model reflects everything that this master has applied.
    async fn begin(traffic: &Traffic, leader: &Leader) -> Self {
        let applied = leader.replica.with_state(State::last_applied);
        traffic.compiled(applied).await;

        let model = Arc::clone(&traffic.model.borrow());
        Self {
            traffic: traffic.clone(),
            leader: leader.clone(),
            leader_age_ms: leader.now().since_ms(leader.since),
            model,
            statuses: traffic.reports.statuses(),
        }
    }

    async fn propose(&self, command: Command) -> Result<(), StoreError> {
        let applied = self.leader.propose(PRINCIPAL, command).await;
        applied.map_err(OperationError::from)?.outcome.map_err(OperationError::from)?;
        Ok(())
    }
}
