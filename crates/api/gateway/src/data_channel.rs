//! Terminals in containers, for ExecuteCommand: the data channel of AWS's Session Manager, as its plugin speaks it.
//!
//! ```text
//! ExecuteCommand --> ticket: signed, says who may run what and where --> the caller's plugin
//! plugin == WebSocket ==> open (ticket) > handshake > frames both ways > channel_closed
//!                                                       '--> Operations::exec --> the agent
//! ```
//!
//! **Invariants**
//! - Any master takes any ticket, and each takes it once: it is verified with the key of the caller it was made for. He has that key
//!   too, and could make a ticket himself: so he is judged, counted and recorded again where he shows it.
//! - Whoever has shown no ticket yet keeps nobody out who has one.
//! - A terminal ends when its caller may not run commands there any more.
//! - What a client has not acknowledged is said again, and a session ends only after all that its command said has arrived.
//! - Both directions are bounded: input that finds no room is not acknowledged, so that it comes again.
//! - However a client goes, its command loses its terminal.
//!
//! Facts of the protocol are from the sources of AWS's `session-manager-plugin` and `amazon-ssm-agent`.
//!
//! [`ticket`] who may, [`session`] the conversation, [`client`] its other end, [`delivery`] the order of frames, [`frame`]
//! their bytes.

mod client;
mod delivery;
mod frame;
mod session;
mod ticket;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use barque_identity::{ConnectionSlot, Peer, Places};
use barque_operations::Operations;
use http::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) use ticket::{Ticket, Tickets};

use crate::connection::OverTls;
use crate::credentials::Caller;
use crate::limits::Limits;

/// Where the sessions are, as on AWS. What follows is the session's id.
pub(crate) const PATH: &str = "/v1/data-channel/";

/// Bytes of one message of a client: its frames carry a kilobyte, a handshake a few.
const MESSAGE_BYTES_MAX: usize = 1 << 20;

/// The sessions of this master. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Sessions(Arc<Shared>);

struct Shared {
    operations: Operations,
    tickets: Tickets,
    slots: Semaphore,
    /// For those who have not shown a ticket yet.
    strangers: Places,
    /// By id, whose they are and what ends them.
    live: Mutex<BTreeMap<String, (String, CancellationToken)>>,
    /// Those that were begun, and when, until their tickets are worth nothing.
    begun: Mutex<BTreeMap<String, Instant>>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

/// Where a session comes from.
#[derive(Debug, Clone, Copy)]
struct Origin {
    source: Option<IpAddr>,
    is_tls: bool,
}

/// A session that is under way.
struct Live<'a> {
    sessions: &'a Shared,
    id: &'a str,
    end: CancellationToken,
}

impl Drop for Live<'_> {
    fn drop(&mut self) {
        self.sessions.live.lock().remove(self.id);
    }
}

impl Sessions {
    /// None yet.
    pub(crate) fn new(operations: Operations, tickets: Tickets, limits: Limits) -> Self {
        Self(Arc::new(Shared {
            operations,
            tickets,
            slots: Semaphore::new(limits.sessions_max),
            strangers: Places::new(limits.late_bodies_max.0, limits.late_bodies_max.1),
            live: Mutex::default(),
            begun: Mutex::default(),
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
        }))
    }

    /// Takes a request to open a data channel. Who asks is known by the ticket that comes as its first message.
    pub(crate) fn accept(&self, mut request: Request<Body>) -> Response {
        let response = match create_response_with_body(&request, Body::empty) {
            Ok(response) => response,
            Err(error) => return (StatusCode::BAD_REQUEST, error.to_string()).into_response(),
        };
        let peer = request.extensions().get::<Peer>().and_then(|peer| peer.address);
        let is_tls = request.extensions().get::<OverTls>().is_some();
        let origin = Origin { source: peer.map(|peer| peer.ip()), is_tls };
        let Some(place) = self.0.strangers.take(origin.source) else {
            return (StatusCode::SERVICE_UNAVAILABLE, "Too many sessions are opened at once.")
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
                    session::serve(socket, (origin, place, slot), &sessions).await;
                }
                Err(error) => tracing::debug!(%error, "a data channel was not opened after all"),
            }
        });
        response
    }

    /// Ends a session, for whom it belongs to or an administrator. False if there is none of this id here.
    pub(crate) fn end(&self, id: &str, by: &Caller) -> bool {
        let may_end = |owner: &String| *owner == by.arn || !self.0.operations.is_limited(&by.principal);
        let live = self.0.live.lock();
        live.get(id).filter(|(owner, _)| may_end(owner)).inspect(|(_, end)| end.cancel()).is_some()
    }

    /// Ends all of them, and waits until their clients have heard of it.
    pub(crate) async fn shutdown(&self) {
        self.0.stop.cancel();
        self.0.tasks.close();
        self.0.tasks.wait().await;
    }
}

impl Shared {
    /// Begins a session, unless its ticket was used already.
    fn begin<'a>(&'a self, id: &'a str, owner: &str) -> Option<Live<'a>> {
        let mut begun = self.begun.lock();
        begun.retain(|_, at| at.elapsed() <= ticket::VALID_FOR);
        if begun.insert(id.to_owned(), Instant::now()).is_some() {
            return None;
        }
        drop(begun);
        let end = self.stop.child_token();
        self.live.lock().insert(id.to_owned(), (owner.to_owned(), end.clone()));
        Some(Live { sessions: self, id, end })
    }
}
