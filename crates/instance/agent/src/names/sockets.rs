//! The DNS sockets of a host, and the servers that follow that set.

use super::resolver::Origin;
use super::standby::Standby;
use super::{Names, server};
use crate::config::AgentConfig;
use barque_runtime::{ContainerId, DnsSockets, TaskKey};
use rustix::net::{AddressFamily, SocketFlags, SocketType, sockopt};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

/// Retry backoff if the address for outside resolvers cannot be bound.
const BIND_BACKOFF: Duration = Duration::from_secs(10);
const BACKLOG: i32 = 128;

/// Who sends queries to a pair of sockets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Owner {
    /// The resolvers outside the installation that query this address.
    External(SocketAddr),
    /// A container or, if they share a network namespace, all containers of its task.
    Container { task: String, name: String, is_shared: bool },
}

pub(super) type SocketSet = BTreeMap<Owner, Arc<DnsSockets>>;

/// The sockets that are served. Clones share the set.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sockets(pub(super) watch::Sender<SocketSet>);

impl Sockets {
    /// Takes over the sockets of an earlier agent. It must precede the runtime's attempts to bind them.
    pub(crate) async fn inherit(config: &AgentConfig) -> Self {
        let Some(standby) = Standby::of(config) else { return Self::default() };
        Self(watch::Sender::new(standby.inherit().await))
    }

    /// Adds the sockets of a container, in place of those that it had before a restart.
    pub(crate) fn insert(&self, container: &ContainerId, is_shared: bool, sockets: DnsSockets) {
        let owner =
            Owner::Container { task: container.task.0.clone(), name: container.name.clone(), is_shared };
        self.0.send_modify(|set| drop(set.insert(owner, Arc::new(sockets))));
    }

    /// Closes the sockets of containers, except where `is_used` holds for the container and whether it shares them.
    pub(crate) fn retain(&self, is_used: impl Fn(&ContainerId, bool) -> bool) {
        self.0.send_if_modified(|set| {
            let before = set.len();
            set.retain(|owner, _| match owner.clone() {
                Owner::External(_) => true,
                Owner::Container { task, name, is_shared } => {
                    is_used(&ContainerId { task: TaskKey(task), name }, is_shared)
                }
            });
            set.len() != before
        });
    }

    /// Makes `address` the only one for outside resolvers. The agent's tasks do not depend on it, so a failure is retried.
    pub(super) async fn listen_for_resolvers(&self, address: Option<SocketAddr>) {
        self.0.send_modify(|set| {
            set.retain(|owner, _| !matches!(owner, Owner::External(old) if Some(*old) != address))
        });

        let Some(address) = address.filter(|it| !self.0.borrow().contains_key(&Owner::External(*it))) else {
            return;
        };
        loop {
            match bind(address) {
                Ok(sockets) => {
                    return self
                        .0
                        .send_modify(|set| drop(set.insert(Owner::External(address), Arc::new(sockets))));
                }
                Err(error) => {
                    tracing::error!(%address, %error, "failed to listen on ingress_dns_addr; retrying")
                }
            }
            tokio::time::sleep(BIND_BACKOFF).await;
        }
    }

    /// Serves each pair of sockets for as long as it is in the set.
    pub(super) async fn serve(&self, names: Arc<Names>) -> Infallible {
        let mut changes = self.0.subscribe();
        let mut servers = BTreeMap::<Owner, (Arc<DnsSockets>, AbortOnDropHandle<()>)>::new();

        loop {
            let set = changes.borrow_and_update().clone();
            servers.retain(|owner, (served, _)| {
                set.get(owner).is_some_and(|sockets| Arc::ptr_eq(sockets, served))
            });

            for (owner, sockets) in set {
                if servers.contains_key(&owner) {
                    continue;
                }
                let origin = match &owner {
                    Owner::External(_) => Origin::External,
                    Owner::Container { task, .. } => {
                        Origin::Container { task: task.parse().ok(), host_address: sockets.host_address }
                    }
                };
                match server::open(&names, origin, &sockets) {
                    Ok(serving) => {
                        drop(servers.insert(owner, (sockets, AbortOnDropHandle::new(tokio::spawn(serving)))))
                    }
                    Err(error) => tracing::warn!(?owner, %error, "failed to serve DNS"),
                }
            }

            // The sender is a part of `self`.
            let _ = changes.changed().await;
        }
    }
}

/// Binds an address that the host need not have yet, so that it can float.
fn bind(address: SocketAddr) -> io::Result<DnsSockets> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let open = |kind| {
        let socket =
            rustix::net::socket_with(family, kind, SocketFlags::NONBLOCK | SocketFlags::CLOEXEC, None)?;
        sockopt::set_ip_freebind(&socket, true)?;
        sockopt::set_socket_reuseaddr(&socket, kind == SocketType::STREAM)?;
        rustix::net::bind(&socket, &address).map(|()| socket)
    };

    let tcp = open(SocketType::STREAM)?;
    rustix::net::listen(&tcp, BACKLOG)?;
    Ok(DnsSockets { udp: open(SocketType::DGRAM)?.into(), tcp: tcp.into(), host_address: None })
}
