//! Streams DNS zones to agents.
//!
//! All streams of a master share one compilation. Whichever stream is idle drives it, so a master without
//! subscribers does no work, and a slow agent delays no other: it later receives one difference for all that it missed.

mod compile;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use barque_context::{Consistency, MasterContext, OperationError};
use barque_proxy_api::MAX_MESSAGE_BYTES;
use barque_proxy_api::dns::zone_service_server::{ZoneService, ZoneServiceServer};
use barque_proxy_api::dns::{WatchZonesRequest, Zone, Zones};
use barque_routing::Workloads;
use barque_routing::cloud_map::{Instance, Namespace, Service};
use barque_routing::elb::{CertificateRequest, LoadBalancer, Node};
use barque_service_kit::{Resource, View};
use barque_state::{Event, State};
use futures::StreamExt;
use futures::stream::BoxStream;
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

/// Maximum number of zones in one subscription.
const ZONES_MAX: usize = 4096;
/// A master that has more unread changes than this compiles without looking at them.
const CHANGES_MAX: usize = 1024;
/// The bounds of the delay before a compilation, in which changes accumulate.
const DELAY_MIN: Duration = Duration::from_millis(20);
const DELAY_MAX: Duration = Duration::from_millis(500);
/// The delay is this multiple of the last compilation's duration, so that compilations take a small part of a core.
const DELAY_FACTOR: u32 = 10;

/// The zones by ID. A zone that did not change keeps its allocation.
type Compiled = BTreeMap<String, Arc<Zone>>;

/// The gRPC service from which agents get the records of Cloud Map, load balancers and Service Connect.
#[derive(Debug, Clone)]
pub struct ZoneServer(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    master: MasterContext,
    zones: watch::Sender<Compiled>,
    /// The log index that `zones` reflects, and the duration of the last compilation.
    progress: Mutex<Option<(u64, Duration)>>,
    /// Held by the stream that drives the compilation.
    driver: tokio::sync::Mutex<()>,
}

impl ZoneServer {
    /// Creates the server of one master.
    #[must_use]
    pub fn new(master: MasterContext) -> Self {
        let (zones, progress, driver) = Default::default();
        Self(Arc::new(Shared { master, zones, progress, driver }))
    }

    /// Returns the gRPC service.
    #[must_use]
    pub fn service(self) -> ZoneServiceServer<Self> {
        ZoneServiceServer::new(self).max_encoding_message_size(MAX_MESSAGE_BYTES)
    }
}

impl Shared {
    /// Brings the zones up to date with the local state.
    fn refresh(&self) {
        let mut progress = self.progress.lock();
        let replica = self.master.replica();
        let started = Instant::now();
        if let Some((index, _)) = progress.as_mut()
            && let Ok(changes) = replica.changes_after(*index, CHANGES_MAX)
            && changes.len() < CHANGES_MAX
            && !replica.with_state(|state| {
                changes.iter().flat_map(|it| it.events.iter()).any(|it| affects(state, it))
            })
        {
            *index = changes.last().map_or(*index, |change| change.index);
            return;
        }
        let now = replica.now();
        let scope = self.master.scope();
        let (index, view, workloads) = replica.with_state(|state| {
            (state.last_applied(), View::new(state, now, scope, None), Workloads::of(state))
        });
        let compiled = compile::zones(&view, &workloads);
        *progress = Some((index, started.elapsed()));
        self.zones.send_if_modified(|zones| replace(zones, compiled));
    }

    /// Keeps the zones up to date until the future is dropped, unless another stream does.
    async fn drive(&self) -> Infallible {
        let _driver = self.driver.lock().await;
        let mut applied = self.master.replica().applied();
        loop {
            let duration = self.progress.lock().map(|(_, duration)| duration).unwrap_or_default();
            tokio::time::sleep((duration * DELAY_FACTOR).clamp(DELAY_MIN, DELAY_MAX)).await;
            applied.mark_unchanged();
            self.refresh();
            if applied.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }
}

/// Replaces the zones that differ. Returns whether any did.
fn replace(zones: &mut Compiled, compiled: BTreeMap<String, Zone>) -> bool {
    let count = zones.len();
    zones.retain(|id, _| compiled.contains_key(id));
    let mut has_changed = zones.len() != count;
    for (id, zone) in compiled {
        if zones.get(&id).is_none_or(|old| **old != zone) {
            zones.insert(id, Arc::new(zone));
            has_changed = true;
        }
    }
    has_changed
}

/// Returns whether an event can change a record.
#[expect(clippy::wildcard_enum_match_arm, reason = "records derive only from the listed resources")]
fn affects(state: &State, event: &Event) -> bool {
    match event {
        Event::ResourceChanged(key) => [
            Namespace::KIND,
            Service::KIND,
            Instance::KIND,
            LoadBalancer::KIND,
            Node::KIND,
            CertificateRequest::KIND,
        ]
        .contains(&key.kind.as_str()),
        Event::TaskStarted(task)
        | Event::TaskStopRequested(task)
        | Event::TaskReachedRunning(task)
        | Event::TaskUpdated(task)
        | Event::TaskStopped(task) => state
            .task(task.task)
            .is_none_or(|task| !task.registries().is_empty() || task.service_connect().is_some()),
        Event::ServiceCreated(key) | Event::ServiceUpdated(key) | Event::ServiceDeleted(key) => {
            state.service(key).is_none_or(|service| service.routing.service_connect.is_some())
        }
        Event::InstanceRegistered(_)
        | Event::InstanceUpdated(_)
        | Event::InstanceDeregistered(_)
        | Event::NetworkChanged => true,
        _ => false,
    }
}

/// One agent's stream.
struct Subscription {
    shared: Arc<Shared>,
    changes: watch::Receiver<Compiled>,
    /// The subscribed zones as the agent has them. `None` until they are first sent.
    sent: BTreeMap<String, Option<Arc<Zone>>>,
}

impl Subscription {
    /// Waits until a subscribed zone differs from what was sent, and returns the difference.
    async fn next(&mut self) -> Zones {
        loop {
            let current = self.changes.borrow_and_update().clone();
            let mut update = Zones::default();
            for (id, sent) in &mut self.sent {
                let zone = current.get(id).cloned().unwrap_or_default();
                let change = match sent.replace(Arc::clone(&zone)) {
                    None => Some(Zone::clone(&zone)),
                    Some(old) if Arc::ptr_eq(&old, &zone) => None,
                    Some(old) => old.diff(&zone),
                };
                update.zones.extend(change.map(|change| (id.clone(), change)));
            }
            if !update.zones.is_empty() {
                return update;
            }
            tokio::select! {
                _ = self.changes.changed() => {}
                never = self.shared.drive() => match never {},
            }
        }
    }
}

#[tonic::async_trait]
impl ZoneService for ZoneServer {
    type WatchZonesStream = BoxStream<'static, Result<Zones, Status>>;

    async fn watch_zones(
        &self,
        request: Request<WatchZonesRequest>,
    ) -> Result<Response<Self::WatchZonesStream>, Status> {
        let ids: BTreeSet<String> = request.into_inner().zones.into_iter().collect();
        if !(1..=ZONES_MAX).contains(&ids.len()) {
            return Err(Status::invalid_argument(format!("a subscription must have 1 to {ZONES_MAX} zones")));
        }
        // A lagging master must not take the agent back to older records.
        let ready = self.0.master.ready(Consistency::Linearizable).await;
        ready.map_err(|error| Status::unavailable(OperationError::from(error).message))?;
        self.0.refresh();
        let sent = ids.into_iter().map(|id| (id, None)).collect();
        let subscription =
            Subscription { shared: Arc::clone(&self.0), changes: self.0.zones.subscribe(), sent };
        let updates =
            futures::stream::unfold(subscription, |mut it| async move { Some((Ok(it.next().await), it)) });
        Ok(Response::new(updates.boxed()))
    }
}
