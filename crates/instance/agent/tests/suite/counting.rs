//! A runtime that counts what it is asked to start: its own idempotence would hide a second start.

use barque_files::{Archive, FileStat, FilesError};
use barque_runtime::{
    ContainerId, ContainerSpec, ContainerStats, Disk, Door, ExecSession, ExecSpec, ImageInfo, KeptImage,
    LogLine, LogQuery, ObservedContainer, PortStream, PullBehavior, RegistryCredentials, Runtime,
    RuntimeError, RuntimeEvent, SandboxSpec, StartedContainer, TaskKey,
};
use barque_runtime_sim::SimRuntime;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};

/// How often each container was asked to be created or started, by all agents of a bench.
pub(crate) type Counts = Arc<Mutex<BTreeMap<String, u32>>>;

/// The environment that each container was created with.
pub(crate) type Environments = Arc<Mutex<BTreeMap<String, BTreeMap<String, String>>>>;

/// Images that were asked for, and as whom: `IMAGE` or `IMAGE as USER`.
pub(crate) type Pulls = Arc<Mutex<Vec<String>>>;

pub(crate) struct Counting {
    pub(crate) inner: SimRuntime,
    pub(crate) creates: Counts,
    pub(crate) starts: Counts,
    pub(crate) environments: Environments,
    pub(crate) pulls: Pulls,
    /// Tasks of whose shared things it was asked to let go.
    pub(crate) disconnects: Arc<Mutex<Vec<TaskKey>>>,
    /// Who takes the only permit keeps it from letting go of them.
    pub(crate) may_disconnect: Arc<Semaphore>,
    /// How many images there were, each time that somebody asked.
    pub(crate) kept_images: Arc<Mutex<Vec<usize>>>,
    /// How often the list was read.
    pub(crate) lists: Arc<AtomicU32>,
    /// How long it takes until it is answered that a container was started.
    pub(crate) start_answers_after: Duration,
}

fn count(counts: &Counts, id: &ContainerId) {
    *counts.lock().entry(id.to_string()).or_default() += 1;
}

#[async_trait::async_trait]
impl Runtime for Counting {
    fn name(&self) -> &'static str {
        self.inner.name()
    }

    fn capabilities(&self) -> Vec<String> {
        self.inner.capabilities()
    }

    async fn pull(
        &self,
        image: &str,
        behavior: PullBehavior,
        credentials: Option<&RegistryCredentials>,
    ) -> Result<ImageInfo, RuntimeError> {
        let user = credentials.map(|known| format!(" as {}", known.user)).unwrap_or_default();
        self.pulls.lock().push(format!("{image}{user}"));
        self.inner.pull(image, behavior, credentials).await
    }

    async fn images(&self) -> Result<Vec<KeptImage>, RuntimeError> {
        let images = self.inner.images().await?;
        self.kept_images.lock().push(images.len());
        Ok(images)
    }

    async fn remove_image(&self, reference: &str) -> Result<(), RuntimeError> {
        self.inner.remove_image(reference).await
    }

    async fn disks(&self) -> Result<Vec<Disk>, RuntimeError> {
        self.inner.disks().await
    }

    async fn create_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError> {
        self.inner.create_sandbox(sandbox).await
    }

    async fn disconnect(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        self.disconnects.lock().push(task.clone());
        let _permit = self.may_disconnect.acquire().await;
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
        let _ = tokio::time::timeout(self.start_answers_after, std::future::pending::<()>()).await;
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

    fn doors(&self) -> Option<mpsc::Receiver<Door>> {
        self.inner.doors()
    }

    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError> {
        // What is simulated uses nothing.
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
