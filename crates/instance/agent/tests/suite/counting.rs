//! A runtime wrapper that counts calls. The runtime is idempotent, so a duplicate start would otherwise go
//! unnoticed.

use barque_files::{Archive, FileStat, FilesError};
use barque_runtime::{
    ContainerId, ContainerSpec, ContainerStats, Disk, ExecSession, ExecSpec, ImageInfo, LogLine, LogQuery,
    MetadataListener, ObservedContainer, PortStream, PullBehavior, PulledImage, RegistryCredentials, Runtime,
    RuntimeError, RuntimeEvent, SandboxSpec, StartedContainer, TaskKey, TaskNetwork,
};
use barque_runtime_sim::SimRuntime;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};

/// Create or start calls per container, across all agents of a fixture.
pub(crate) type Counts = Arc<Mutex<BTreeMap<String, u32>>>;

/// The environment that each container was created with.
pub(crate) type Environments = Arc<Mutex<BTreeMap<String, BTreeMap<String, String>>>>;

/// The requested image pulls, as `IMAGE` or `IMAGE as USER`.
pub(crate) type Pulls = Arc<Mutex<Vec<String>>>;

pub(crate) struct CountingRuntime {
    pub(crate) inner: SimRuntime,
    pub(crate) creates: Counts,
    pub(crate) starts: Counts,
    pub(crate) environments: Environments,
    pub(crate) pulls: Pulls,
    pub(crate) capabilities: Vec<String>,
    pub(crate) sandboxes: Arc<Mutex<Vec<SandboxSpec>>>,
    /// The tasks for which `disconnect` was called.
    pub(crate) disconnects: Arc<Mutex<Vec<TaskKey>>>,
    /// The arguments of `join_network`.
    pub(crate) networks: Arc<Mutex<Vec<TaskNetwork>>>,
    /// Holding the only permit blocks `disconnect`.
    pub(crate) disconnect_gate: Arc<Semaphore>,
    /// The number of images returned by each `images` call.
    pub(crate) image_counts: Arc<Mutex<Vec<usize>>>,
    /// Number of `list` calls.
    pub(crate) lists: Arc<AtomicU32>,
    /// Delay before `start_container` returns.
    pub(crate) start_delay: Duration,
}

fn count(counts: &Counts, id: &ContainerId) {
    *counts.lock().entry(id.to_string()).or_default() += 1;
}

#[async_trait::async_trait]
impl Runtime for CountingRuntime {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn capabilities(&self) -> Vec<String> {
        [self.inner.capabilities(), self.capabilities.clone()].concat()
    }

    async fn join_network(&self, network: &TaskNetwork) -> Result<(), RuntimeError> {
        self.networks.lock().push(network.clone());
        Ok(())
    }

    async fn pull(
        &self,
        image: &str,
        behavior: PullBehavior,
        credentials: Option<&RegistryCredentials>,
    ) -> Result<ImageInfo, RuntimeError> {
        let user = credentials.map(|login| format!(" as {}", login.user)).unwrap_or_default();
        self.pulls.lock().push(format!("{image}{user}"));
        self.inner.pull(image, behavior, credentials).await
    }

    async fn images(&self) -> Result<Vec<PulledImage>, RuntimeError> {
        let images = self.inner.images().await?;
        self.image_counts.lock().push(images.len());
        Ok(images)
    }

    async fn remove_image(&self, reference: &str) -> Result<(), RuntimeError> {
        self.inner.remove_image(reference).await
    }

    async fn disks(&self) -> Result<Vec<Disk>, RuntimeError> {
        self.inner.disks().await
    }

    async fn create_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError> {
        self.sandboxes.lock().push(sandbox.clone());
        self.inner.create_sandbox(sandbox).await
    }

    async fn disconnect(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        self.disconnects.lock().push(task.clone());
        let _permit = self.disconnect_gate.acquire().await;
        self.inner.disconnect(task).await
    }

    async fn create_container(&self, container: &ContainerSpec) -> Result<(), RuntimeError> {
        count(&self.creates, &container.id);
        self.environments.lock().insert(container.id.to_string(), container.environment.clone());
        self.inner.create_container(container).await
    }

    async fn start_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        count(&self.starts, id);
        let started = self.inner.start_container(id).await;
        let _ = tokio::time::timeout(self.start_delay, std::future::pending::<()>()).await;
        started
    }

    async fn restart_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError> {
        self.inner.restart_container(id).await
    }

    async fn signal_container(&self, id: &ContainerId, signal: i32) -> Result<(), RuntimeError> {
        self.inner.signal_container(id, signal).await
    }

    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        self.inner.remove_container(id).await
    }

    async fn remove_sandbox(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        self.inner.remove_sandbox(task).await
    }

    async fn list(&self) -> Result<Vec<ObservedContainer>, RuntimeError> {
        let listed = self.inner.list().await;
        self.lists.fetch_add(1, Ordering::SeqCst);
        listed
    }

    fn events(&self) -> mpsc::Receiver<RuntimeEvent> {
        self.inner.events()
    }

    fn metadata_listeners(&self) -> Option<mpsc::Receiver<MetadataListener>> {
        self.inner.metadata_listeners()
    }

    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        // Simulated containers use no memory, so report a fixed amount.
        let stats = self.inner.stats(id).await?;
        Ok(ContainerStats { memory_usage_bytes: 1 << 20, ..stats })
    }

    async fn logs(&self, id: &ContainerId, query: LogQuery) -> Result<mpsc::Receiver<LogLine>, RuntimeError> {
        self.inner.logs(id, query).await
    }

    async fn exec(&self, id: &ContainerId, exec: ExecSpec) -> Result<ExecSession, RuntimeError> {
        self.inner.exec(id, exec).await
    }

    async fn stat_file(&self, id: &ContainerId, path: &str) -> Result<Option<FileStat>, FilesError> {
        self.inner.stat_file(id, path).await
    }

    async fn read_files(&self, id: &ContainerId, path: &str) -> Result<Archive, FilesError> {
        self.inner.read_files(id, path).await
    }

    async fn write_files(
        &self,
        id: &ContainerId,
        directory: &str,
        archive: Archive,
    ) -> Result<(), FilesError> {
        self.inner.write_files(id, directory, archive).await
    }

    async fn connect(&self, id: &ContainerId, port: u16) -> std::io::Result<PortStream> {
        self.inner.connect(id, port).await
    }
}
