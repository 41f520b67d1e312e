//! The AWS Session Manager data channel, which carries `ExecuteCommand` terminals to the Session Manager
//! plugin.
//!
//! ```text
//! ExecuteCommand --> signed ticket (caller, command, container) --> the caller's plugin
//! plugin == WebSocket ==> open (ticket) > handshake > frames in both directions > channel_closed
//!                                                       '--> Operations::exec --> the agent
//! ```
//!
//! **Invariants**
//! - Any master accepts any ticket, and each master accepts it once. A ticket is signed with the caller's own
//!   key, so the caller could forge one. The call is therefore authorized, rate limited and audited again
//!   when the ticket is presented.
//! - Connections that have not presented a ticket cannot exhaust the slots of those that have.
//! - A terminal closes when its caller loses permission to run commands in the container.
//! - Unacknowledged output is retransmitted, and a session ends only after all of its command's output is
//!   acknowledged.
//! - Both directions are bounded. Input that does not fit in the queue is not acknowledged, so the client
//!   retransmits it.
//! - The command loses its terminal whenever the client disconnects, for any reason.
//! - If the cluster logs sessions, output is queued for the transcript before the client receives it.
//!
//! The protocol details come from the sources of AWS's `session-manager-plugin` and `amazon-ssm-agent`.
//!
//! [`ticket`] authenticates clients, [`session`] runs a session, [`client`] exchanges frames with the plugin,
//! [`delivery`] orders and retransmits them, and [`frame`] encodes them.

mod client;
mod delivery;
mod frame;
mod session;
mod ticket;
mod transcript;

use barque_service_kit::Services;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use barque_gateway::{Caller, Channel, Limits, OverTls};
use barque_identity::{CallerLimiter, ConnectionSlot, Peer};
use barque_operations::Operations;
use http::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) use ticket::{Ticket, Tickets};

/// The URL path prefix of data channels, as on AWS. The session ID follows it.
pub(crate) const PATH: &str = "/v1/data-channel/";

/// Maximum size of a client message. Data frames carry about a kilobyte, and a handshake a few.
const MESSAGE_BYTES_MAX: usize = 1 << 20;

/// The sessions of this master. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Sessions(Arc<Shared>);

struct Shared {
    operations: Operations,
    services: Services,
    tickets: Tickets,
    slots: CallerLimiter,
    /// Limits the connections that have not presented a ticket yet.
    unauthenticated: CallerLimiter,
    /// The owner and cancellation token of each active session, by ID.
    active: Mutex<BTreeMap<String, (String, CancellationToken)>>,
    /// The start time of each session, kept until its ticket expires in order to detect replays.
    used_tickets: Mutex<BTreeMap<String, Instant>>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

/// The properties of a session's connection.
#[derive(Debug, Clone, Copy)]
struct Origin {
    source: Option<IpAddr>,
    is_tls: bool,
}

/// An active session, which is unregistered on drop.
struct ActiveSession<'a> {
    sessions: &'a Shared,
    id: &'a str,
    end: CancellationToken,
}

impl Drop for ActiveSession<'_> {
    fn drop(&mut self) {
        self.sessions.active.lock().remove(self.id);
    }
}

impl Sessions {
    /// Creates an empty session registry.
    pub(crate) fn new(operations: Operations, services: Services, tickets: Tickets, limits: Limits) -> Self {
        Self(Arc::new(Shared {
            operations,
            services,
            tickets,
            slots: CallerLimiter::new(limits.sessions_max, limits.sessions_max),
            unauthenticated: CallerLimiter::new(limits.pending_bodies_max.0, limits.pending_bodies_max.1),
            active: Mutex::default(),
            used_tickets: Mutex::default(),
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
        }))
    }

    /// Ends a session on behalf of its owner or an administrator. Returns false if this master has no such
    /// session that `caller` may end.
    pub(crate) fn end(&self, id: &str, caller: &Caller) -> bool {
        let may_end =
            |owner: &String| *owner == caller.arn || self.0.operations.is_administrator(&caller.principal);
        let active = self.0.active.lock();
        active.get(id).filter(|(owner, _)| may_end(owner)).inspect(|(_, end)| end.cancel()).is_some()
    }

    pub(crate) fn tickets(&self) -> &Tickets {
        &self.0.tickets
    }
}

#[async_trait::async_trait]
impl Channel for Sessions {
    fn path_prefix(&self) -> &'static str {
        PATH
    }

    /// Accepts a WebSocket upgrade for a data channel. The client is authenticated by the ticket in its first
    /// message.
    fn accept(&self, mut request: Request<Body>) -> Response {
        let response = match create_response_with_body(&request, Body::empty) {
            Ok(response) => response,
            Err(error) => return (StatusCode::BAD_REQUEST, error.to_string()).into_response(),
        };
        let peer = request.extensions().get::<Peer>().and_then(|peer| peer.address);
        let is_tls = request.extensions().get::<OverTls>().is_some();
        let origin = Origin { source: peer.map(|peer| peer.ip()), is_tls };
        let Some(permit) = self.0.unauthenticated.try_acquire(origin.source) else {
            return (StatusCode::SERVICE_UNAVAILABLE, "Too many sessions are being opened at once.")
                .into_response();
        };
        let slot = request.extensions().get::<ConnectionSlot>().cloned();
        let upgrade = hyper::upgrade::on(&mut request);
        let sessions = Arc::clone(&self.0);
        self.0.tasks.spawn(async move {
            match upgrade.await {
                Ok(upgraded) => {
                    let config = WebSocketConfig::default()
                        .max_message_size(Some(MESSAGE_BYTES_MAX))
                        .max_frame_size(Some(MESSAGE_BYTES_MAX))
                        .max_write_buffer_size(MESSAGE_BYTES_MAX);
                    let socket = TokioIo::new(upgraded);
                    let socket = WebSocketStream::from_raw_socket(socket, Role::Server, Some(config)).await;
                    session::serve(socket, (origin, permit, slot), &sessions).await;
                }
                Err(error) => tracing::debug!(%error, "failed to upgrade a data channel connection"),
            }
        });
        response
    }

    /// Ends all sessions and waits until their clients have been notified.
    async fn shutdown(&self) {
        self.0.stop.cancel();
        self.0.tasks.close();
        self.0.tasks.wait().await;
    }
}

impl Shared {
    /// Registers a session, or returns `None` if its ticket was already used.
    fn begin<'a>(&'a self, id: &'a str, owner: &str) -> Option<ActiveSession<'a>> {
        let mut used_tickets = self.used_tickets.lock();
        used_tickets.retain(|_, at| at.elapsed() <= ticket::TICKET_LIFETIME);
        if used_tickets.insert(id.to_owned(), Instant::now()).is_some() {
            return None;
        }
        drop(used_tickets);
        let end = self.stop.child_token();
        self.active.lock().insert(id.to_owned(), (owner.to_owned(), end.clone()));
        Some(ActiveSession { sessions: self, id, end })
    }
}
