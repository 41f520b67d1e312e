//! Sends log events to the master that holds the session, and follows the session to another master.

use crate::task_client::TaskClient;
use barque_log_driver::{Event, LogDriverError, LogStore, Stream};
use barque_model::TaskId;
use barque_proto::agent::v1::log_service_client::LogServiceClient;
use barque_proto::agent::v1::{PutLogsRequest, ShippedLogEvent};
use std::sync::Arc;
use tokio::sync::Semaphore;
use tonic::{Code, Status};

/// Maximum batches in flight from one agent, each of up to 1 MiB.
const CALLS_MAX: usize = 32;

/// An agent's client for the masters' log store.
#[derive(Clone)]
pub(crate) struct LogClient {
    masters: TaskClient,
    calls: Arc<Semaphore>,
}

impl LogClient {
    pub(crate) fn new(masters: TaskClient) -> Self {
        Self { masters, calls: Arc::new(Semaphore::new(CALLS_MAX)) }
    }

    /// Returns the store for a container's log, or for the agent's own.
    pub(super) fn store(&self, container: Option<(TaskId, &str)>) -> Arc<dyn LogStore> {
        let (task, container) =
            container.map(|(task, name)| (task.to_string(), name.to_owned())).unwrap_or_default();
        Arc::new(Source { client: self.clone(), task, container })
    }

    /// Waits for a session and makes the call. The caller applies the timeout.
    async fn put(&self, mut request: PutLogsRequest) -> Result<(), Status> {
        let mut connections = self.masters.connections.clone();
        let _permit = self.calls.acquire().await;
        let master = connections.wait_for(Option::is_some).await.ok().and_then(|master| master.clone());
        let master = master.ok_or_else(|| Status::unavailable("the agent is shutting down"))?;
        let instance = self.masters.session.lock().identity.instance;
        request.instance = instance.map(|id| id.to_string()).unwrap_or_default();
        let mut client = LogServiceClient::new(master.logs());
        tokio::select! {
            response = client.put_logs(request) => response.map(drop),
            _ = connections.changed() => Err(Status::unavailable("the session with the master has ended")),
        }
    }
}

struct Source {
    client: LogClient,
    task: String,
    container: String,
}

#[tonic::async_trait]
impl LogStore for Source {
    async fn put(&self, stream: &Stream, events: Vec<Event>) -> Result<(), LogDriverError> {
        let operation = if events.is_empty() { "create" } else { "write to" };
        let encode =
            |Event { position, timestamp_ms, message }| ShippedLogEvent { position, timestamp_ms, message };
        // A container that has no ID yet has no stream name either.
        if stream.name.is_empty() {
            return Ok(());
        }
        let request = PutLogsRequest {
            instance: String::new(),
            task: self.task.clone(),
            container: self.container.clone(),
            group: stream.group.clone(),
            stream: stream.name.clone(),
            create_group: stream.creates_group,
            events: events.into_iter().map(encode).collect(),
        };
        self.client.put(request).await.map_err(|status| {
            let cause = status.message();
            let reason = format!(
                "failed to {operation} Cloudwatch log stream {}/{}: {cause}",
                stream.group, stream.name
            );
            if matches!(status.code(), Code::InvalidArgument | Code::NotFound) {
                LogDriverError::Rejected(reason)
            } else {
                LogDriverError::Unavailable(reason)
            }
        })
    }
}
