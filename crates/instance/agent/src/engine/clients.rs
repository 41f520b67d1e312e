//! Connects a container that [waits for its client](barque_model::container_labels::ATTACH_LABEL) to that client.
//!
//! The session exists before the container starts, so the client misses no output of a container that exits at once.

use barque_runtime::{ContainerId, ExecSession, ExecSpec, Runtime, RuntimeError, RuntimeErrorKind};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::{oneshot, watch};

/// How long a container that is ready to start waits for its client.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Client {
    terminal: ExecSpec,
    session: oneshot::Sender<ExecSession>,
}

/// The clients that wait for their containers to start.
#[derive(Debug, Default)]
pub(crate) struct Clients(watch::Sender<BTreeMap<ContainerId, Client>>);

/// The session of a container that is about to start.
pub(super) struct Attachment {
    session: ExecSession,
    client: Client,
}

impl Clients {
    /// Registers the client of a container. Returns `None` if the container already has one.
    pub(crate) fn register(
        &self,
        id: ContainerId,
        terminal: ExecSpec,
    ) -> Option<oneshot::Receiver<ExecSession>> {
        let (session, receiver) = oneshot::channel();

        let is_first = self.0.send_if_modified(|clients| {
            clients.retain(|_, client| !client.session.is_closed());
            !clients.contains_key(&id) && clients.insert(id, Client { terminal, session }).is_none()
        });
        is_first.then_some(receiver)
    }

    /// Waits for the client of a container that has been created, and attaches to its first process.
    pub(super) async fn attach(
        &self,
        runtime: &dyn Runtime,
        id: &ContainerId,
    ) -> Result<Attachment, RuntimeError> {
        let mut changes = self.0.subscribe();
        let registered = async { drop(changes.wait_for(|clients| clients.contains_key(id)).await) };
        let _ = tokio::time::timeout(CLIENT_TIMEOUT, registered).await;

        let mut client = None;
        self.0.send_modify(|clients| client = clients.remove(id));
        let client = client.ok_or_else(|| {
            let message = "no client attached to the container, which has the label barque.attach; start it with \
                `barque run --interactive`, or remove the label";
            RuntimeError::new(RuntimeErrorKind::CannotStartContainer, message)
        })?;

        let session = runtime.exec(id, client.terminal.clone()).await?;
        Ok(Attachment { session, client })
    }
}

impl Attachment {
    /// Gives the client the session of its container, which has started.
    pub(super) fn hand_over(self) {
        // If the client has gone, the session is dropped, which kills the container.
        let _ = self.client.session.send(self.session);
    }
}
