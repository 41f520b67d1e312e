//! Identifies and rate limits the container that sent a request to a metadata listener.

use crate::endpoint::state::{ActiveListener, view};
use crate::engine::TaskView;
use axum::response::Response;
use barque_runtime::ContainerId;
use std::sync::Arc;
use std::time::Duration;

/// Maximum time that a request waits for the agent to record the caller's start.
const START_TIMEOUT: Duration = Duration::from_secs(5);

/// The container that sent a request, with the current view of its task.
pub(super) struct Caller {
    pub(super) listener: Arc<ActiveListener>,
    pub(super) container: ContainerId,
    pub(super) view: Arc<TaskView>,
}

impl Caller {
    /// Counts a request against the container's rate limit. Returns `None` if the container is unknown.
    ///
    /// # Errors
    ///
    /// Returns a 429 response if the limit is exceeded.
    pub(super) fn admit(
        listener: &Arc<ActiveListener>,
        container: Option<ContainerId>,
    ) -> Result<Option<Self>, Response> {
        let Some(container) = container else { return Ok(None) };
        listener.rate_limiter.admit(Some(&container), listener.endpoint.rate)?;
        let view = view(&listener.endpoint.views, &container.task);
        Ok(view.map(|view| Self { listener: Arc::clone(listener), container, view }))
    }

    /// Waits until the view includes the caller's start. An entry point can send a request before the runtime
    /// has reported the container's ID and ports.
    pub(super) async fn started(self) -> Self {
        let views = &self.listener.endpoint.views;
        let _ = tokio::time::timeout(START_TIMEOUT, views.wait_for_start(self.view.id, &self.container.name))
            .await;
        let view = views.get(self.view.id).unwrap_or(self.view);
        Self { view, ..self }
    }

    /// Returns the ID of this agent's instance for a request to a master.
    pub(super) fn instance(&self) -> String {
        let instance = self.listener.endpoint.session.lock().identity.instance;
        instance.map(|id| id.to_string()).unwrap_or_default()
    }
}
