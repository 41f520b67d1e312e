//! Serves the metadata listeners: each container's until the container exits, and the host's for as long as
//! the agent runs.

use super::routes::router;
use super::state::{ActiveListener, Endpoint, Owner, view};
use crate::clock::wall_ms;
use crate::error::AgentError;
use axum::Router;
use barque_host::metadata_listener::HostMetadataListener;
use barque_runtime::{ContainerId, MetadataListener, RuntimeEvent};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;

/// Interval for closing unused listeners. Closing one late is harmless.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// A listener that is being served.
struct Served {
    server: AbortHandle,
    is_shared: bool,
    opened_at_ms: u64,
}

/// Serves each listener until its container exits or the agent stops.
pub(crate) async fn serve(
    endpoint: Arc<Endpoint>,
    mut host_listener: Option<HostMetadataListener>,
    mut incoming: mpsc::Receiver<MetadataListener>,
    stop: CancellationToken,
) -> Result<(), AgentError> {
    let mut events = endpoint.runtime.events();
    let mut served: BTreeMap<ContainerId, Served> = BTreeMap::new();
    let mut servers = JoinSet::new();
    // The rest of `host_listener`, with its firewall monitor, lives until this function returns.
    if let Some(host_listener) = &mut host_listener {
        let open = open(&endpoint, Owner::Host, std::mem::take(&mut host_listener.listeners));
        servers.spawn(open.map_err(|error| {
            AgentError::Internal(format!("failed to serve the host metadata listener: {error}"))
        })?);
    }
    // Delay the first sweep, because a starting agent receives listeners shortly before it has loaded their
    // tasks.
    let mut sweeps = tokio::time::interval_at(tokio::time::Instant::now() + SWEEP_INTERVAL, SWEEP_INTERVAL);
    loop {
        // Poll listeners before events. Otherwise the exit of a short-lived container could be handled before
        // its listener, which would then stay open.
        tokio::select! {
            biased;
            () = stop.cancelled() => return Ok(()),
            Some(listener) = incoming.recv() => {
                let container = listener.container.clone();
                let is_shared = listener.is_shared;
                // A listener that cannot be served affects only its container.
                let Ok(open) = open_with_dns(&endpoint, listener) else { continue };
                let server = servers.spawn(open);
                let opened = Served { server, is_shared, opened_at_ms: wall_ms() };
                if let Some(previous) = served.insert(container, opened) {
                    previous.server.abort();
                }
            }
            event = events.recv() => match event {
                Some(RuntimeEvent::Exited { id, at_ms, .. }) => {
                    // An exit may be reported late, after the container has restarted with a new listener.
                    if served.get(&id).is_some_and(|listener| !listener.is_shared && listener.opened_at_ms <= at_ms)
                        && let Some(listener) = served.remove(&id)
                    {
                        listener.server.abort();
                        endpoint.dns_sockets.retain(|container, _| *container != id);
                    }
                }
                // The next sweep handles any missed exits.
                Some(RuntimeEvent::Lagged) => {}
                None => return Err(AgentError::Internal("the runtime's event stream ended".to_owned())),
            },
            _ = sweeps.tick() => sweep(&endpoint, &mut served),
            Some(_) = servers.join_next() => {}
        }
    }
}

/// Closes the listeners whose containers have all exited.
fn sweep(endpoint: &Endpoint, served: &mut BTreeMap<ContainerId, Served>) {
    let is_used = |id: &ContainerId, is_shared: bool| {
        let Some(view) = view(&endpoint.views, &id.task) else { return false };
        let mut containers = view.containers.iter();
        containers.any(|container| (is_shared || container.name == id.name) && !container.has_ended)
    };
    endpoint.dns_sockets.retain(is_used);
    served.retain(|id, listener| {
        let keep = is_used(id, listener.is_shared);
        if !keep {
            listener.server.abort();
        }
        keep
    });
}

fn open_with_dns(
    endpoint: &Arc<Endpoint>,
    listener: MetadataListener,
) -> io::Result<impl Future<Output = ()> + use<>> {
    let task = listener.container.task.0.parse().ok();
    if let Some(sockets) = listener.dns {
        endpoint.dns_sockets.insert(&listener.container, listener.is_shared, sockets);
    }
    if let Some(task) = task {
        endpoint.views.put_addresses(task, &listener.container.name, listener.addresses);
    }
    let owner = if listener.is_shared {
        Owner::TaskOf(listener.container)
    } else {
        Owner::Container(listener.container)
    };
    open(endpoint, owner, listener.listeners)
}

/// Returns the router for a new listener.
pub(super) fn listener_router(endpoint: &Arc<Endpoint>, owner: Owner) -> Router {
    let (rate_limiter, previous_samples) = Default::default();
    let grpc_calls = Arc::new(tokio::sync::Semaphore::new(super::relay::GRPC_CALLS_MAX));
    router(Arc::new(ActiveListener {
        endpoint: Arc::clone(endpoint),
        owner,
        rate_limiter,
        grpc_calls,
        previous_samples,
    }))
}

fn open(
    endpoint: &Arc<Endpoint>,
    owner: Owner,
    listeners: Vec<TcpListener>,
) -> io::Result<impl Future<Output = ()> + use<>> {
    let listeners = listeners.into_iter().map(tokio::net::TcpListener::from_std);
    let listeners = listeners.collect::<io::Result<Vec<_>>>()?;
    let router = listener_router(endpoint, owner);
    Ok(async move {
        let service = router.into_make_service_with_connect_info::<SocketAddr>();
        join_all(listeners.into_iter().map(|listener| axum::serve(listener, service.clone()).into_future()))
            .await;
    })
}
