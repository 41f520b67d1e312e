//! A process that answers DNS queries while the agent is stopped, hangs or restarts.
//!
//! ```text
//! agent --sockets, heartbeats--> standby --sockets--> next agent
//!   '--> snapshot on disk -------> '
//! ```
//!
//! The standby holds a copy of each socket, so that no query is refused. It reads them only while the heartbeats are
//! missing. Each agent fetches the sockets from its predecessor's standby, and replaces it with one of its own build.
//! A standby exits when its control socket is deleted or replaced.

mod message;

use super::Names;
use super::sockets::{SocketSet, Sockets};
use crate::config::AgentConfig;
use barque_host::unix_socket;
use message::Channel;
use std::convert::Infallible;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, fs, io};
use tokio::io::AsyncReadExt;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

/// The directory of the control socket, in the agent's data directory.
const DIR_NAME: &str = "dns";
const SOCKET_NAME: &str = "standby.sock";
/// The name of the control socket until its standby has all sockets.
const NEW_SOCKET_NAME: &str = "new.sock";

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
/// The silence after which the standby takes over. DNS clients typically time out after five seconds.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);
/// The time after which a standby that does not respond is abandoned.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum time between the starts of two standbys.
const RESTART_INTERVAL: Duration = Duration::from_secs(1);

/// Starts standby processes.
pub trait DnsStandbyLauncher: fmt::Debug + Send + Sync {
    /// Starts a process that calls [`serve_dns_standby`] with these arguments and outlives this one. Its command
    /// line must contain `dns-standby` and `data_dir`.
    ///
    /// # Errors
    ///
    /// Returns an error if the process cannot be started.
    fn launch(&self, listener: UnixListener, data_dir: &Path) -> io::Result<()>;
}

/// The agent's side.
pub(super) struct Standby {
    data_dir: PathBuf,
    launcher: Arc<dyn DnsStandbyLauncher>,
}

impl Standby {
    pub(super) fn of(config: &AgentConfig) -> Option<Self> {
        Some(Self { launcher: config.dns_standby.clone()?, data_dir: config.state.mountable_dir()? })
    }

    /// Fetches the sockets of an earlier agent. If its standby does not respond, it is killed, so that the sockets can be
    /// bound again.
    pub(super) async fn inherit(&self) -> SocketSet {
        let mut set = SocketSet::new();
        let Ok(stream) = unix_socket::connect(&self.data_dir.join(DIR_NAME), SOCKET_NAME).await else {
            return set;
        };

        if !matches!(timeout(RESPONSE_TIMEOUT, Channel::new(stream).receive(&mut set)).await, Ok(Ok(()))) {
            tracing::warn!(
                "failed to fetch the DNS sockets from the standby of the previous agent; killing it"
            );
            barque_host::process::kill_by_arguments(&["dns-standby".as_ref(), self.data_dir.as_os_str()])
                .await;
        }
        set
    }

    /// Keeps a standby running from the moment at which there are sockets.
    pub(super) async fn supervise(&self, sockets: &Sockets) -> Infallible {
        loop {
            if sockets.0.borrow().is_empty() {
                // A standby may still hold sockets that this agent has closed.
                let _ = fs::remove_file(self.data_dir.join(DIR_NAME).join(SOCKET_NAME));
                let _ = sockets.0.subscribe().wait_for(|set| !set.is_empty()).await;
            }

            let Err(error) = self.feed(sockets).await;
            tracing::warn!(%error, "the DNS standby has failed; starting another");
            tokio::time::sleep(RESTART_INTERVAL).await;
        }
    }

    async fn feed(&self, sockets: &Sockets) -> io::Result<Infallible> {
        let dir = self.data_dir.join(DIR_NAME);
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&dir)?;
        let _ = fs::remove_file(dir.join(NEW_SOCKET_NAME));

        self.launcher.launch(unix_socket::bind(&dir, NEW_SOCKET_NAME)?, &self.data_dir)?;
        let mut channel = Channel::new(unix_socket::connect(&dir, NEW_SOCKET_NAME).await?);
        timeout(RESPONSE_TIMEOUT, channel.receive(&mut SocketSet::new())).await??;

        let mut changes = sockets.0.subscribe();
        let mut is_installed = false;
        loop {
            let set = changes.borrow_and_update().clone();
            timeout(RESPONSE_TIMEOUT, channel.send(set)).await??;

            if !std::mem::replace(&mut is_installed, true) {
                fs::rename(dir.join(NEW_SOCKET_NAME), dir.join(SOCKET_NAME))?;
            }
            let _ = timeout(HEARTBEAT_INTERVAL, changes.changed()).await;
        }
    }
}

/// Runs a standby that is controlled through `listener`, until its control socket is gone or it has nothing to serve.
///
/// # Errors
///
/// Returns an error if `listener` is not a listening socket that the agent of `data_dir` has just bound.
pub async fn serve_dns_standby(listener: UnixListener, data_dir: &Path) -> io::Result<()> {
    let inode = |name| fs::metadata(data_dir.join(DIR_NAME).join(name)).map(|file| file.ino());
    let own_inode = inode(NEW_SOCKET_NAME)?;
    let replaced = async {
        // The agent renames the socket from the first name to the second.
        while [NEW_SOCKET_NAME, SOCKET_NAME]
            .into_iter()
            .any(|name| inode(name).is_ok_and(|it| it == own_inode))
        {
            tokio::time::sleep(HEARTBEAT_INTERVAL).await;
        }
    };

    listener.set_nonblocking(true)?;
    tokio::select! {
        result = follow_agents(tokio::net::UnixListener::from_std(listener)?, data_dir) => result,
        () = replaced => Ok(()),
    }
}

async fn follow_agents(listener: tokio::net::UnixListener, data_dir: &Path) -> io::Result<()> {
    let sockets = Sockets::default();
    let take_over = || {
        let sockets = sockets.clone();
        let data_dir = data_dir.to_owned();
        let serving = async move { sockets.serve(Arc::new(Names::default().restore(&data_dir).await)).await };
        AbortOnDropHandle::new(tokio::spawn(serving))
    };

    let mut set = SocketSet::new();
    let mut serving = None;
    let mut agent = Channel::new(listener.accept().await?.0);
    agent.send(SocketSet::new()).await?;

    loop {
        let received = timeout(HEARTBEAT_TIMEOUT, agent.receive(&mut set)).await;
        sockets.0.send_replace(set.clone());
        match received {
            Ok(Ok(())) => serving = None,
            Err(_) => drop(serving.get_or_insert_with(take_over)),
            Ok(Err(_)) => break,
        }
    }

    let _serving = serving.unwrap_or_else(take_over);
    while !set.is_empty() {
        // A successor that fails is followed by another.
        let _ = timeout(RESPONSE_TIMEOUT, Channel::new(listener.accept().await?.0).send(set.clone())).await;
    }
    Ok(())
}

/// Ends the standby of the agent with `data_dir`, which must not be running.
pub async fn stop_dns_standby(data_dir: &Path) {
    let dir = data_dir.join(DIR_NAME);
    let _ = fs::remove_file(dir.join(NEW_SOCKET_NAME));

    // Nothing listens once the process has exited, whatever the socket's name is by then.
    if fs::hard_link(dir.join(SOCKET_NAME), dir.join("old.sock")).is_ok() {
        let _ = fs::remove_file(dir.join(SOCKET_NAME));
        let exited = async {
            while let Ok(mut stream) = unix_socket::connect(&dir, "old.sock").await {
                let _ = stream.read_to_end(&mut Vec::new()).await;
                tokio::time::sleep(HEARTBEAT_INTERVAL / 10).await;
            }
        };
        let _ = timeout(RESPONSE_TIMEOUT, exited).await;
    }
    let _ = fs::remove_dir_all(dir);
}
