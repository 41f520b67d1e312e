//! Runs loops as supervised tasks.

use crate::alarms::{AlarmPoller, AlarmSource, NoAlarms};
use crate::driver::{Loop, drive};
use crate::periodic::repeat;
use crate::scheduler::ServiceScheduler;
use crate::traffic::{NoLoadBalancer, Traffic};
use barque_reconcile::Retention;
use barque_replica::Replica;
use std::sync::Arc;
use tokio::task::JoinSet;

/// A set of running loops. Dropping it stops them.
#[derive(Debug)]
pub struct Controller(JoinSet<()>);

impl Controller {
    /// Runs each loop as a task of the current runtime. The master halts if one panics outside a pass.
    #[must_use]
    pub fn spawn(replica: &Replica, loops: impl IntoIterator<Item = Loop>) -> Self {
        let supervise = |work: Loop| {
            let replica = replica.clone();
            async move { replica.supervise("background loop", async { match work.await {} }).await }
        };
        Self(loops.into_iter().map(supervise).collect())
    }

    /// Starts the loops of ECS without a load balancer or alarm source.
    #[must_use]
    pub fn start(replica: Replica, retention: Retention) -> Self {
        Self::start_with(replica, retention, Arc::new(NoLoadBalancer), Arc::new(NoAlarms))
    }

    /// Starts the loops of ECS with the given traffic router and alarm source.
    #[must_use]
    pub fn start_with(
        replica: Replica,
        retention: Retention,
        traffic: Arc<dyn Traffic>,
        alarms: Arc<dyn AlarmSource>,
    ) -> Self {
        let scheduler = drive(&replica, ServiceScheduler::new(retention, traffic));
        Self::spawn(&replica, [scheduler, repeat(&replica, AlarmPoller(alarms))])
    }

    /// Stops the loops and abandons the passes in progress. The next leader repeats them.
    pub async fn shutdown(mut self) {
        self.0.shutdown().await;
    }
}
