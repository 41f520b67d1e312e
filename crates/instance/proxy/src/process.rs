//! The main loop of a proxy process.

use crate::control::{self, Reader};
use crate::handover;
use crate::proxy::Proxy;
use barque_proxy_api::local_request::Request;
use barque_proxy_api::{LocalRequest, LocalStatus};
use parking_lot::Mutex;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);
/// The delay of a status after a change of health, which batches the changes of many targets.
const HEALTH_STATUS_DELAY: Duration = Duration::from_millis(10);
/// The interval between statuses while a drain waits for one.
const BUSY_STATUS_INTERVAL: Duration = Duration::from_millis(50);
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// The time after which a draining process closes its remaining connections.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3600);
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(10);

struct Process {
    proxy: Mutex<Proxy>,
    dir: PathBuf,
    /// Cancelled when a drain begins.
    draining: CancellationToken,
    exit: CancellationToken,
}

/// Runs a proxy that is controlled through `listener`, which is bound at `path`. Returns when it has drained,
/// when the agent requests it, or when `path` is deleted, because nothing could control it any more.
///
/// # Errors
///
/// Returns an error if `listener` is not a listening socket.
pub async fn serve(listener: std::os::unix::net::UnixListener, path: &Path) -> io::Result<()> {
    listener.set_nonblocking(true)?;
    let listener = UnixListener::from_std(listener)?;
    let dir = path.parent().unwrap_or(Path::new("."));
    let own_inode = inode(path)?;
    let proxy = Proxy::new(dir);
    let tasks = proxy.context.tasks.clone();
    let draining = CancellationToken::new();
    let exit = CancellationToken::new();
    let process = Arc::new(Process { proxy: Mutex::new(proxy), dir: dir.to_owned(), draining, exit });
    let mut drained = std::pin::pin!(async {
        process.draining.cancelled().await;
        tokio::time::timeout(DRAIN_TIMEOUT, tasks.wait()).await.is_ok()
    });
    let mut maintenance = tokio::time::interval(MAINTENANCE_INTERVAL);
    maintenance.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut sessions = JoinSet::new();
    let reason = loop {
        tokio::select! {
            Ok((stream, _)) = listener.accept() => drop(sessions.spawn(Arc::clone(&process).session(stream))),
            Some(ended) = sessions.join_next() => {
                // A panic may have left the configuration half applied. The agent starts a new process.
                let error = ended?.err();
                tracing::debug!(?error, "control connection ended");
            }
            _ = maintenance.tick() => {
                // A later process can have got the same name.
                if inode(path).is_ok_and(|current| current.is_none() || current != own_inode) {
                    break "its control socket was deleted";
                }
                process.proxy.lock().maintain();
            }
            is_idle = &mut drained => break if is_idle { "it has drained" } else { "its drain timed out" },
            () = process.exit.cancelled() => break "it was stopped",
        }
    };
    tracing::info!("the proxy exits because {reason}");
    Ok(())
}

/// Returns the inode number of a file, or `None` if it does not exist.
fn inode(path: &Path) -> io::Result<Option<u64>> {
    match path.metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(|file| Some(file.ino())),
    }
}

impl Process {
    async fn session(self: Arc<Self>, stream: UnixStream) -> io::Result<()> {
        let (reader, mut writer) = stream.into_split();
        let mut requests = Reader::new(reader);
        let context = Arc::clone(&self.proxy.lock().context);
        let mut is_watched = false;
        let mut applied_updates = 0;
        let mut due = Instant::now();
        loop {
            let request = tokio::select! {
                request = requests.next::<LocalRequest>() => request?.request,
                () = tokio::time::sleep_until(due), if is_watched => None,
                () = context.health_changed.notified(), if is_watched => {
                    due = due.min(Instant::now() + HEALTH_STATUS_DELAY);
                    continue;
                }
            };
            match request {
                Some(Request::Update(update)) => {
                    self.proxy.lock().apply(update);
                    applied_updates += 1;
                }
                Some(Request::InheritFrom(name)) => self.inherit(&name).await?,
                Some(Request::ExportSockets(_)) => {
                    let clone = |(id, socket): (u64, std::os::fd::BorrowedFd<'_>)| {
                        Ok((id, socket.try_clone_to_owned()?))
                    };
                    let sockets = self.proxy.lock().ports.export().map(clone).collect::<io::Result<_>>()?;
                    return handover::export(writer.as_ref(), sockets).await;
                }
                Some(Request::Drain(_)) => {
                    self.proxy.lock().drain();
                    self.draining.cancel();
                }
                Some(Request::Exit(_)) => self.exit.cancel(),
                Some(Request::Watch(_)) => is_watched = true,
                None => {}
            }
            if is_watched {
                let status = self.proxy.lock().status();
                let mut groups = status.nodes.values().flat_map(|node| node.target_groups.values());
                let is_busy = groups.any(|group| !group.busy_targets.is_empty());
                due = Instant::now() + if is_busy { BUSY_STATUS_INTERVAL } else { STATUS_INTERVAL };
                let status = Some(status).filter(|status| status.applied_index > 0);
                let is_draining = self.draining.is_cancelled();
                let pid = std::process::id();
                control::send(&mut writer, &LocalStatus { status, is_draining, pid, applied_updates })
                    .await?;
            }
        }
    }

    /// Fetches another process's sockets. Without them, the ports are bound as soon as it has closed them.
    async fn inherit(&self, name: &str) -> io::Result<()> {
        match tokio::time::timeout(HANDOVER_TIMEOUT, handover::import(&self.dir, name)).await {
            Ok(Ok(sockets)) => {
                let mut proxy = self.proxy.lock();
                sockets.into_iter().try_for_each(|(namespace, socket)| proxy.ports.inherit(namespace, socket))
            }
            failure => {
                tracing::warn!(
                    name,
                    ?failure,
                    "failed to fetch the listening sockets of another proxy process"
                );
                Ok(())
            }
        }
    }
}
