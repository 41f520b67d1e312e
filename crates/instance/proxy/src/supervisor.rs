//! Keeps a proxy process of this build running with the latest configuration.
//!
//! Each process has a control socket named `SEQUENCE-BUILD.sock`, through which a restarted agent finds it. The
//! newest process serves if it is of this build. Otherwise a new one is started, inherits the listening sockets
//! of the others and, once it has applied the configuration, replaces them. Draining processes still receive
//! updates and report what they have in flight.

mod namespaces;
mod report;
mod store;
mod worker;

use crate::control;
use barque_proxy_api::local_request::Request;
use barque_proxy_api::{LocalStatus, Namespaces, ProxyConfig, ProxyLink};
use barque_runtime::Runtime;
use futures::future::select_all;
use namespaces::Resolver;
use report::Reporter;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use store::Store;
use tokio::io::AsyncReadExt;
use tokio::sync::watch;
use tokio::time::Instant;
use worker::{SocketName, Worker};

/// The interval for retries, and for finding the namespaces of interfaces.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The minimum time between the starts of two processes.
const RESTART_INTERVAL: Duration = Duration::from_secs(1);
const CHECK_TIMEOUT: Duration = Duration::from_millis(800);
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts proxy processes.
pub trait Launcher: Send + Sync + 'static {
    /// Identifies the program, in letters and digits. A running process of another build is replaced.
    fn build(&self) -> &str;

    /// Starts a process that calls [`serve`](crate::serve) with these arguments and outlives this one.
    ///
    /// # Errors
    ///
    /// Returns an error if the process cannot be started.
    fn launch(&self, listener: UnixListener, path: &Path) -> io::Result<()>;
}

/// The supervisor of one agent's proxy.
pub struct Supervisor {
    /// The directory for the control sockets, the configuration and the logs. It is created when first needed.
    pub dir: PathBuf,
    /// Protects the key of the stored configuration. It must be stored outside `dir`.
    pub secret: Vec<u8>,
    /// The channels to the agent.
    pub link: ProxyLink,
    /// The runtime that has the namespaces of interfaces and tasks.
    pub runtime: Arc<dyn Runtime>,
    /// The ports of the machine that no listener may bind, and no target may name on a loopback address.
    pub reserved_ports: Vec<u16>,
    /// Starts the processes.
    pub launcher: Box<dyn Launcher>,
}

/// What the proxy should serve.
#[derive(Clone, Default, PartialEq)]
struct Desired {
    config: Arc<ProxyConfig>,
    namespaces: BTreeMap<String, Namespaces>,
    reserved_ports: Vec<u16>,
}

/// The running processes, oldest first.
struct Workers {
    all: Vec<Worker>,
    launched_at: Option<Instant>,
    /// Why the last process failed to start or ended.
    failure: Option<String>,
}

impl Supervisor {
    /// Supervises the proxy. When the future is dropped, the proxy keeps running.
    pub async fn run(self) -> Infallible {
        let store = Store::new(&self.dir, &self.secret);
        let stored = store.load().await;
        let saved = watch::Sender::new(stored.as_ref().map_or(0, |config| config.index));
        tokio::select! {
            never = store.save_changes(stored.clone(), self.link.config.subscribe(), &saved) => never,
            never = self.supervise(stored, saved.subscribe()) => never,
        }
    }

    async fn supervise(
        &self,
        mut config: Option<Arc<ProxyConfig>>,
        mut saved: watch::Receiver<u64>,
    ) -> Infallible {
        let mut updates = self.link.config.subscribe();
        let mut workers =
            Workers { all: Worker::find_all(&self.dir).await, launched_at: None, failure: None };
        let mut resolver = Resolver::new(Arc::clone(&self.runtime));
        let mut reporter = Reporter::default();
        loop {
            config = updates.borrow_and_update().clone().or(config);
            // Without a configuration, a running process keeps its own.
            if let Some(config) = &config {
                let desired = Desired {
                    config: Arc::clone(config),
                    namespaces: resolver.resolve(config).await,
                    reserved_ports: self.reserved_ports.clone(),
                };
                self.converge(&mut workers, &desired).await;
                reporter.report(&self.link.status, config, &workers, *saved.borrow_and_update());
            }
            let has_nodes = config.as_ref().is_some_and(|config| !config.nodes.is_empty());
            let is_idle = !has_nodes && workers.all.is_empty();
            let has_tasks = resolver.has_tasks();
            tokio::select! {
                _ = updates.changed() => {}
                _ = saved.changed() => reporter.invalidate(),
                () = self.link.tasks_changed.notified(), if has_tasks => resolver.invalidate(),
                () = workers.receive(&self.dir) => reporter.invalidate(),
                () = tokio::time::sleep(POLL_INTERVAL), if !is_idle => {}
            }
        }
    }

    async fn converge(&self, workers: &mut Workers, desired: &Desired) {
        let is_needed = !desired.config.nodes.is_empty();
        let is_current = |worker: &Worker| worker.name.build == self.launcher.build() && !worker.is_draining;
        let may_launch = workers.launched_at.is_none_or(|at| at.elapsed() >= RESTART_INTERVAL);
        if is_needed && may_launch && !workers.all.last().is_some_and(is_current) {
            workers.launched_at = Some(Instant::now());
            match self.launch(workers).await {
                Ok(worker) => workers.all.push(worker),
                Err(error) => {
                    tracing::warn!(%error, "failed to start the proxy; retrying");
                    workers.failure = Some(error.to_string());
                }
            }
        }
        let serving: Vec<SocketName> = workers
            .all
            .iter()
            .filter(|worker| !worker.is_draining)
            .map(|worker| worker.name.clone())
            .collect();
        for worker in &mut workers.all {
            worker.update(desired, &serving).await;
        }
        let replaced = match workers.all.split_last() {
            _ if !is_needed => workers.all.len(),
            Some((newest, older)) if is_current(newest) && newest.can_replace(older) => older.len(),
            Some(_) | None => 0,
        };
        for worker in &mut workers.all[..replaced] {
            worker.drain().await;
        }
    }

    async fn launch(&self, workers: &Workers) -> io::Result<Worker> {
        store::create_dir(&self.dir)?;
        let sequence = SocketName::list(&self.dir).last().map_or(0, |name| name.sequence + 1);
        let name = SocketName { sequence, build: self.launcher.build().to_owned() };
        let path = self.dir.join(name.to_string());
        let listener = control::bind(&self.dir, &name.to_string())?;
        let launched = async {
            self.launcher.launch(listener, &path)?;
            Worker::connect(&self.dir, name).await
        };
        let worker = launched.await.inspect_err(|_| drop(std::fs::remove_file(&path)))?;
        tracing::info!(socket = %worker.name, replaces = workers.all.len(), "started a proxy process");
        Ok(worker)
    }
}

impl Workers {
    /// Waits for a status, or for a process to end. It is cancel safe.
    async fn receive(&mut self, dir: &Path) {
        if self.all.is_empty() {
            return std::future::pending().await;
        }
        let (result, position, others): (io::Result<LocalStatus>, _, _) =
            select_all(self.all.iter_mut().map(|worker| Box::pin(worker.receive()))).await;
        drop(others);
        match result {
            Ok(status) => self.all[position].record(status),
            Err(error) => {
                let worker = self.all.remove(position);
                // A process that is still running exits when its socket is gone.
                let _ = std::fs::remove_file(dir.join(worker.name.to_string()));
                if !worker.is_draining {
                    tracing::warn!(%error, "the proxy process ended unexpectedly");
                    self.failure =
                        Some(format!("it ended unexpectedly; see {}", dir.join("proxy.log").display()));
                }
            }
        }
    }
}

/// Returns whether a proxy process of `dir` responds at once, and serves a load balancer.
pub async fn is_serving(dir: &Path) -> bool {
    for name in SocketName::list(dir).into_iter().rev() {
        let received =
            tokio::time::timeout(CHECK_TIMEOUT, async { Worker::connect(dir, name).await?.receive().await });
        let Ok(Ok(LocalStatus { status: Some(status), is_draining: false, .. })) = received.await else {
            continue;
        };

        let mut balancers = status.nodes.iter().filter(|(id, _)| !id.starts_with("task/"));
        if balancers.any(|(_, node)| node.errors.iter().all(|error| !error.listener.is_empty())) {
            return true;
        }
    }
    false
}

/// Ends the proxy processes of `dir`, whose supervisor must not be running, and deletes the stored
/// configuration.
pub async fn stop(dir: &Path) {
    for name in SocketName::list(dir).iter().map(ToString::to_string) {
        let exited = async {
            let mut stream = control::connect(dir, &name).await?;
            control::request(&mut stream, Request::Exit(true)).await?;
            stream.read_to_end(&mut Vec::new()).await
        };
        // A process that does not respond exits when it finds its socket gone.
        let _ = tokio::time::timeout(STOP_TIMEOUT, exited).await;
        let _ = std::fs::remove_file(dir.join(name));
    }
    store::delete(dir);
}
