//! The control plane of load balancing: it connects the stored load balancers and the tasks with the proxies.
//!
//! ```text
//! rows + tasks --compile--> model --sync--> each machine's configuration        (every master)
//! proxy statuses --reports--> leader: nodes, target health, drains, weights     (the leader)
//! ```
//!
//! # Invariants
//! - An agent receives only the configuration of its own instance, so a private key reaches only the machines that
//!   host a load balancer which uses it.
//! - A configuration with index N reflects every change up to N.
//! - A target is unhealthy only if a majority of its nodes report that. Silence changes nothing.
//! - A task that is being stopped is released only when every proxy has applied its deregistration and has nothing
//!   in flight to it, or when the time to wait for that is over.
//! - No other service gets a task's address or static host port until every proxy has dropped the task.
//! - Statuses are kept in memory. Only the decisions that follow from them enter the log, and their counters become
//!   [`metrics`].
//!
//! # Not here
//! The APIs (`barque-elb`), the rows (`barque-routing`), the proxy (`barque-proxy`), and what ECS does about health
//! and drains (`barque-reconcile`).
#![warn(missing_docs)]

mod challenges;
mod compile;
mod leader;
pub mod metrics;
mod model;
mod reports;
mod shift;
mod subscription;
mod sync;
mod validator;

pub use validator::Validator;

use std::ops::Deref;
use std::sync::Arc;

use barque_context::MasterContext;
use barque_identity::Security;
use barque_proxy_api::MAX_MESSAGE_BYTES;
use barque_proxy_api::proxy_report_service_server::ProxyReportServiceServer;
use barque_proxy_api::proxy_service_server::ProxyServiceServer;
use barque_service_kit::control::{Loop, repeat};
use model::Model;
use reports::Reports;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

/// The load balancing loops and services of one master. Cheap to clone.
#[derive(Clone)]
pub struct Traffic(Arc<Shared>);

/// The state that the clones of a [`Traffic`] share.
pub struct Shared {
    master: MasterContext,
    security: Security,
    model: watch::Sender<Arc<Model>>,
    /// The index up to which the model is current. It also advances with changes that leave the model as it is.
    compiled_index: watch::Sender<Option<u64>>,
    /// Signals each new model, even one that no agent needs to hear of.
    compilations: watch::Sender<()>,
    /// Asks for `compiled_index` to catch up with changes that do not affect the model.
    index_requested: Notify,
    /// Whether there has been anything to route. It never becomes false again.
    is_used: watch::Sender<bool>,
    hosts: subscription::Hosts,
    reports: Reports,
    /// Ends the agents' streams.
    stop: CancellationToken,
}

impl Deref for Traffic {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

impl std::fmt::Debug for Traffic {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Traffic").field("index", &*self.compiled_index.borrow()).finish_non_exhaustive()
    }
}

impl Traffic {
    /// Creates the handle. `security` authenticates this master to the leader. Nothing works until
    /// [`Traffic::loops`] run.
    #[must_use]
    pub fn new(master: MasterContext, security: Security) -> Self {
        Self(Arc::new(Shared {
            master,
            security,
            model: watch::Sender::default(),
            compiled_index: watch::Sender::default(),
            compilations: watch::Sender::default(),
            index_requested: Notify::new(),
            is_used: watch::Sender::default(),
            hosts: subscription::Hosts::default(),
            reports: Reports::default(),
            stop: CancellationToken::new(),
        }))
    }

    /// Returns all loops. Dropping them also ends the agents' streams.
    #[must_use]
    pub fn loops(&self) -> Vec<Loop> {
        let mut loops = self.leader_loops();
        loops.push(repeat(self.master.replica(), metrics::Publisher(self.clone())));

        let traffic = self.clone();
        loops.push(Box::pin(async move {
            let _stop = traffic.stop.clone().drop_guard();
            traffic.follow_state().await
        }));

        let traffic = self.clone();
        loops.push(Box::pin(async move {
            // The sender is a part of `traffic`.
            let _ = traffic.is_used.subscribe().wait_for(|is_used| *is_used).await.map(drop);
            traffic.forward_reports().await
        }));
        loops
    }

    /// Adds the gRPC services for agents and for other masters.
    #[must_use]
    pub fn add_services(&self, routes: Routes) -> Routes {
        routes
            .add_service(ProxyServiceServer::new(self.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES))
            .add_service(
                ProxyReportServiceServer::new(self.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES),
            )
    }

    /// Waits until the model reflects `index`, which this master has applied, and returns the index that it reflects.
    async fn compiled(&self, index: u64) -> u64 {
        let mut compiled = self.compiled_index.subscribe();
        if *compiled.borrow() < Some(index) {
            self.index_requested.notify_one();
        }
        let reached = compiled.wait_for(|compiled| *compiled >= Some(index)).await;
        reached.ok().and_then(|compiled| *compiled).unwrap_or(index)
    }
}
