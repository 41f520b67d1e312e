//! Finds the network namespaces of interfaces and tasks.

use barque_proxy_api::{Namespaces, ProxyConfig};
use barque_runtime::{ContainerState, Runtime};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The age at which the list of containers is refreshed although the agent has reported no change.
const LIST_INTERVAL: Duration = Duration::from_secs(10);
/// The time for which a runtime that does not respond may delay a target change.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Resolver {
    runtime: Arc<dyn Runtime>,
    /// The namespaces of the running containers, by task ID.
    tasks: BTreeMap<String, Vec<String>>,
    listed_at: Option<Instant>,
    has_tasks: bool,
}

impl Resolver {
    pub(super) fn new(runtime: Arc<dyn Runtime>) -> Self {
        Self { runtime, tasks: BTreeMap::new(), listed_at: None, has_tasks: false }
    }

    /// Returns whether the last configuration had Service Connect nodes.
    pub(super) const fn has_tasks(&self) -> bool {
        self.has_tasks
    }

    /// Notes that a container may have started or exited.
    pub(super) fn invalidate(&mut self) {
        self.listed_at = None;
    }

    pub(super) async fn resolve(&mut self, config: &ProxyConfig) -> BTreeMap<String, Namespaces> {
        self.has_tasks = config.nodes.values().any(|node| !node.task.is_empty());
        if !self.has_tasks {
            self.invalidate();
        } else if self.listed_at.is_none_or(|at| at.elapsed() >= LIST_INTERVAL) {
            self.list_containers().await;
        }
        let found = config.nodes.iter().filter_map(|(id, node)| {
            let paths = match node.interface.as_str() {
                "" => self.tasks.get(&node.task)?.clone(),
                interface => vec![self.runtime.interface_namespace(interface)?.to_str()?.to_owned()],
            };
            Some((id.clone(), Namespaces { paths }))
        });
        found.collect()
    }

    async fn list_containers(&mut self) {
        self.listed_at = Some(Instant::now());
        let Ok(Ok(mut containers)) = tokio::time::timeout(LIST_TIMEOUT, self.runtime.list()).await else {
            return tracing::warn!("failed to list the containers for Service Connect");
        };
        containers.sort_by(|a, b| a.id.name.cmp(&b.id.name));
        self.tasks.clear();
        for container in containers {
            if let ContainerState::Running { pid, .. } = container.state {
                // A simulated container has no process.
                let process = if self.runtime.name() == "sim" { "self".to_owned() } else { pid.to_string() };
                self.tasks.entry(container.id.task.0).or_default().push(format!("/proc/{process}/ns/net"));
            }
        }
    }
}
