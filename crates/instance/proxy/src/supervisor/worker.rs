//! The supervisor's connection to one proxy process.

use super::Desired;
use crate::control::{self, Reader};
use barque_proxy_api::local_request::Request;
use barque_proxy_api::{LocalStatus, LocalUpdate};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, fs, io};
use tokio::io::AsyncWriteExt;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::time::Instant;

/// A process reports every second, and is killed after several intervals of silence. A pause of the whole
/// machine counts as only one.
const SILENCE_INTERVAL: Duration = Duration::from_secs(10);
const SILENT_INTERVALS_MAX: u32 = 3;
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// The time after which a new process replaces an old one even if it serves fewer nodes.
const TAKEOVER_TIMEOUT: Duration = Duration::from_secs(20);

/// The name of a control socket.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SocketName {
    pub(super) sequence: u64,
    pub(super) build: String,
}

impl SocketName {
    /// Returns the sockets in `dir`, oldest first.
    pub(super) fn list(dir: &Path) -> Vec<Self> {
        let parse = |entry: fs::DirEntry| {
            let name = entry.file_name();
            let (sequence, build) = name.to_str()?.strip_suffix(".sock")?.split_once('-')?;
            Some(Self { sequence: sequence.parse().ok()?, build: build.to_owned() })
        };
        let mut names: Vec<Self> =
            fs::read_dir(dir).into_iter().flatten().flatten().filter_map(parse).collect();
        names.sort();
        names
    }
}

impl fmt::Display for SocketName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}.sock", self.sequence, self.build)
    }
}

pub(super) struct Worker {
    pub(super) name: SocketName,
    pub(super) is_draining: bool,
    /// The latest status, or `None` before the first.
    pub(super) status: Option<LocalStatus>,
    reader: Reader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
    connected_at: Instant,
    heard_at: Instant,
    silent_intervals: u32,
    sent: Option<Desired>,
    sent_updates: u64,
}

impl Worker {
    /// Connects to the running processes, and deletes the sockets of those that have ended.
    pub(super) async fn find_all(dir: &Path) -> Vec<Self> {
        let mut workers = Vec::new();
        for name in SocketName::list(dir) {
            let path = dir.join(name.to_string());
            let found = async {
                let mut worker = Self::connect(dir, name).await?;
                let status = worker.receive().await?;
                worker.record(status);
                io::Result::Ok(worker)
            };
            match found.await {
                Ok(worker) => workers.push(worker),
                Err(error) => {
                    if error.kind() == io::ErrorKind::TimedOut {
                        // The process still has its ports, and has not reported its ID.
                        barque_host::process::kill_by_arguments(&[path.as_os_str()]).await;
                    }
                    let _ = fs::remove_file(path);
                }
            }
        }
        workers
    }

    pub(super) async fn connect(dir: &Path, name: SocketName) -> io::Result<Self> {
        let (reader, mut writer) = control::connect(dir, &name.to_string()).await?.into_split();
        control::request(&mut writer, Request::Watch(true)).await?;
        let reader = Reader::new(reader);
        let heard_at = Instant::now();
        Ok(Self {
            name,
            is_draining: false,
            status: None,
            reader,
            writer,
            connected_at: heard_at,
            heard_at,
            silent_intervals: 0,
            sent: None,
            sent_updates: 0,
        })
    }

    /// Returns the next status. It is cancel safe.
    pub(super) async fn receive(&mut self) -> io::Result<LocalStatus> {
        while self.silent_intervals < SILENT_INTERVALS_MAX {
            if let Ok(result) =
                tokio::time::timeout_at(self.heard_at + SILENCE_INTERVAL, self.reader.next()).await
            {
                return result;
            }
            (self.heard_at, self.silent_intervals) = (Instant::now(), self.silent_intervals + 1);
        }
        // The connection is still open, so the ID has not been reused.
        let pid = self.status.as_ref().map(|status| status.pid).filter(|pid| *pid != std::process::id());
        if let Some(pid) = pid.and_then(|pid| Pid::from_raw(pid.try_into().ok()?)) {
            kill_process(pid, Signal::KILL)?;
        }
        Err(io::ErrorKind::TimedOut.into())
    }

    /// Returns whether the process has missed several reports in a row.
    pub(super) fn is_silent(&self) -> bool {
        self.silent_intervals > 0 || self.heard_at.elapsed() > SILENCE_INTERVAL / 2
    }

    pub(super) fn record(&mut self, status: LocalStatus) {
        self.is_draining |= status.is_draining;
        (self.status, self.heard_at, self.silent_intervals) = (Some(status), Instant::now(), 0);
    }

    /// Returns whether the process has applied a configuration, and serves every node that one of `older`
    /// serves. A restarted agent may need a moment to find the namespaces.
    pub(super) fn can_replace(&self, older: &[Self]) -> bool {
        let served: BTreeSet<&String> = self.served_nodes().collect();
        let mut needed = older.iter().filter(|worker| !worker.is_draining).flat_map(Self::served_nodes);
        self.status.as_ref().is_some_and(|status| status.applied_updates > 0)
            && (needed.all(|node| served.contains(node)) || self.connected_at.elapsed() > TAKEOVER_TIMEOUT)
    }

    fn served_nodes(&self) -> impl Iterator<Item = &String> {
        let nodes = self.status.iter().flat_map(|status| &status.status).flat_map(|status| &status.nodes);
        nodes.filter(|(_, node)| node.errors.is_empty()).map(|(id, _)| id)
    }

    /// Sends what has changed. Before its first update, the process fetches the sockets of the older ones in
    /// `serving`.
    pub(super) async fn update(&mut self, desired: &Desired, serving: &[SocketName]) {
        // Waiting for the previous update merges the changes that a slow process has missed.
        let applied = self.status.as_ref().map(|status| status.applied_updates);
        if applied.is_none_or(|applied| applied < self.sent_updates) {
            return;
        }
        let update = match &self.sent {
            Some(sent)
                if Arc::ptr_eq(&sent.config, &desired.config) && sent.namespaces == desired.namespaces =>
            {
                return;
            }
            Some(sent) => sent.config.diff(&desired.config),
            None => {
                let older: Vec<String> =
                    serving.iter().filter(|name| **name < self.name).map(ToString::to_string).collect();
                for name in older {
                    self.send(Request::InheritFrom(name)).await;
                }
                desired.config.snapshot()
            }
        };
        self.send(Request::Update(LocalUpdate {
            update: Some(update),
            namespaces: desired.namespaces.clone(),
            reserved_ports: desired.reserved_ports.iter().copied().map(u32::from).collect(),
        }))
        .await;
        (self.sent, self.sent_updates) = (Some(desired.clone()), self.sent_updates + 1);
    }

    pub(super) async fn drain(&mut self) {
        if !std::mem::replace(&mut self.is_draining, true) {
            self.send(Request::Drain(true)).await;
        }
    }

    /// Sends a request. A failure ends the connection, which [`Self::receive`] reports.
    async fn send(&mut self, request: Request) {
        let writing = tokio::time::timeout(SEND_TIMEOUT, control::request(&mut self.writer, request));
        // The process reads nothing while it writes a status, so two large messages would block each other.
        // Each request is followed by a newer status than those that are discarded here.
        let discarding = async { while self.reader.next::<LocalStatus>().await.is_ok() {} };
        let sent = tokio::select! {
            biased;
            sent = writing => sent,
            () = discarding => return,
        };
        if !matches!(sent, Ok(Ok(()))) {
            let _ = self.writer.shutdown().await;
        }
    }
}
