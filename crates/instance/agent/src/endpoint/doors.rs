//! Opens and closes the doors: each is served until its container has ended, that of the machine as long as the agent runs.

use super::routes::router;
use super::state::{Endpoint, OpenDoor, Owner, view};
use crate::clock::wall_ms;
use crate::engine::Views;
use crate::error::AgentError;
use crate::names;
use axum::Router;
use barque_host::door::MachineDoor;
use barque_runtime::{ContainerId, Door, RuntimeEvent};
use futures::future::join_all;
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;

/// How often doors are looked at that nobody may come through any more: one that stays a little longer harms nobody.
const SWEEP_EVERY: Duration = Duration::from_secs(10);

/// A door that is served.
struct Served {
    server: AbortHandle,
    is_shared: bool,
    opened_at_ms: u64,
}

/// Serves every door until its container has ended, or the agent stops.
pub(crate) async fn serve(
    endpoint: Arc<Endpoint>,
    mut machine: Option<MachineDoor>,
    mut doors: mpsc::Receiver<Door>,
    stop: CancellationToken,
) -> Result<(), AgentError> {
    let mut events = endpoint.runtime.events();
    let mut served: BTreeMap<ContainerId, Served> = BTreeMap::new();
    let mut servers = JoinSet::new();
    // The rest of `machine`, with its firewall monitor, lives until this function returns.
    if let Some(machine) = &mut machine {
        let addresses = endpoint.address.into_iter().collect();
        let open = open(&endpoint, Owner::Machine, std::mem::take(&mut machine.listeners), addresses);
        servers.spawn(open.map_err(|error| AgentError::Broken(format!("the machine's door: {error}")))?);
    }
    // Not at once: an agent that has just started knows its tasks a moment later than their doors.
    let mut sweeps = tokio::time::interval_at(tokio::time::Instant::now() + SWEEP_EVERY, SWEEP_EVERY);
    loop {
        // Doors first: the end of a container that was short must find its door, or the door would stay for ever.
        tokio::select! {
            biased;
            () = stop.cancelled() => return Ok(()),
            Some(door) = doors.recv() => {
                let (container, is_shared) = (door.container.clone(), door.is_shared);
                // A door that cannot be served is missed by its container alone.
                let Ok(open) = open_with_names(&endpoint, door) else { continue };
                let server = servers.spawn(open);
                let opened = Served { server, is_shared, opened_at_ms: wall_ms() };
                if let Some(former) = served.insert(container, opened) {
                    former.server.abort();
                }
            }
            event = events.recv() => match event {
                Some(RuntimeEvent::Exited { id, at_ms, .. }) => {
                    // An end may be told late, when the container runs again and has another door.
                    if served.get(&id).is_some_and(|door| !door.is_shared && door.opened_at_ms <= at_ms)
                        && let Some(door) = served.remove(&id)
                    {
                        door.server.abort();
                    }
                }
                // What it would have told, the next sweep finds out.
                Some(RuntimeEvent::Lagged) => {}
                None => return Err(AgentError::Broken("the runtime's events ended".to_owned())),
            },
            _ = sweeps.tick() => sweep(&endpoint.views, &mut served),
            Some(_) = servers.join_next() => {}
        }
    }
}

/// Closes the doors that nobody comes through any more.
fn sweep(views: &Views, served: &mut BTreeMap<ContainerId, Served>) {
    let is_used = |id: &ContainerId, is_shared: bool| {
        let Some(view) = view(views, &id.task) else { return false };
        let mut containers = view.containers.iter();
        containers.any(|container| (is_shared || container.name == id.name) && !container.has_ended)
    };
    served.retain(|id, door| {
        let stays = is_used(id, door.is_shared);
        if !stays {
            door.server.abort();
        }
        stays
    });
}

fn open_with_names(endpoint: &Arc<Endpoint>, door: Door) -> io::Result<impl Future<Output = ()> + use<>> {
    let names = door.names.map(|sockets| names::open(&endpoint.names, sockets)).transpose()?;
    let owner = if door.is_shared { Owner::TaskOf(door.container) } else { Owner::Container(door.container) };
    let open = open(endpoint, owner, door.listeners, door.addresses)?;
    Ok(async move {
        // They end only with an error of a socket, which is the container's own loss.
        let names = async {
            if let Some(names) = names {
                names.await;
            }
        };
        tokio::join!(open, names);
    })
}

/// What is answered at a door, from now on to others of the task that ask where it is, too.
pub(super) fn answers(endpoint: &Arc<Endpoint>, owner: Owner, addresses: Vec<Ipv4Addr>) -> Router {
    let (rates, earlier) = Default::default();
    let door = Arc::new(OpenDoor { endpoint: Arc::clone(endpoint), owner, addresses, rates, earlier });
    endpoint.doors.note(&door);
    router(door)
}

fn open(
    endpoint: &Arc<Endpoint>,
    owner: Owner,
    listeners: Vec<TcpListener>,
    addresses: Vec<Ipv4Addr>,
) -> io::Result<impl Future<Output = ()> + use<>> {
    let listeners = listeners.into_iter().map(tokio::net::TcpListener::from_std);
    let listeners = listeners.collect::<io::Result<Vec<_>>>()?;
    let router = answers(endpoint, owner, addresses);
    Ok(async move {
        join_all(listeners.into_iter().map(|listener| axum::serve(listener, router.clone()).into_future()))
            .await;
    })
}
