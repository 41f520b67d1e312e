//! Helpers for running code in another network namespace, and basic netlink operations.

use std::fmt::Display;
use std::fs::File;
use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;

use crate::NetworkError;
use futures::TryStreamExt;
use nix::sched::{CloneFlags, setns, unshare};
use rtnetlink::packet_route::address::AddressAttribute;
use rtnetlink::packet_route::rule::RuleAttribute;
use rtnetlink::{Error, Handle, IpVersion, LinkMessageBuilder, LinkUnspec, new_connection};

/// Name of the loopback interface.
pub(crate) const LOOPBACK: &str = "lo";

/// Runs `work` in the network namespace of process `pid`; see [`run_in_netns`].
///
/// # Errors
///
/// Returns an error if the process has exited, its namespace cannot be entered, or `work` fails.
pub(crate) async fn run_in_netns_of<T, F>(
    pid: u32,
    work: impl FnOnce() -> F + Send + 'static,
) -> Result<T, NetworkError>
where
    T: Send + 'static,
    F: Future<Output = Result<T, NetworkError>>,
{
    let namespace = open_netns(pid).map_err(|source| NetworkError::OpenNamespace { pid, source })?;
    run_in_netns(namespace, work).await
}

/// Opens the network namespace of a process, given as a PID or `self`.
pub fn open_netns(process: impl Display) -> io::Result<File> {
    File::open(format!("/proc/{process}/ns/net"))
}

/// Runs `work` in a network namespace on a dedicated thread, which exits afterwards.
///
/// # Errors
///
/// Returns an error if the namespace cannot be entered or `work` fails.
pub(crate) async fn run_in_netns<T, F>(
    namespace: File,
    work: impl FnOnce() -> F + Send + 'static,
) -> Result<T, NetworkError>
where
    T: Send + 'static,
    F: Future<Output = Result<T, NetworkError>>,
{
    let enter = move || -> Result<T, NetworkError> {
        setns(namespace.as_fd(), CloneFlags::CLONE_NEWNET).map_err(NetworkError::EnterNamespace)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(NetworkError::Thread)?.block_on(work())
    };
    let joined = tokio::task::spawn_blocking(move || {
        let thread = std::thread::Builder::new().name("netns".to_owned()).spawn(enter);
        let joined = thread.and_then(|thread| {
            thread.join().map_err(|_| io::Error::other("the network namespace thread panicked"))
        });
        joined.map_err(NetworkError::Thread)?
    });
    joined.await?
}

/// Runs `work` in a new, temporary network namespace.
///
/// # Errors
///
/// Fails if the namespace cannot be created or `work` fails.
pub(crate) fn run_in_new_netns<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let enter = || unshare(CloneFlags::CLONE_NEWNET).map_err(io::Error::from).and_then(|()| work());
    let thread = std::thread::Builder::new().name("netns".to_owned()).spawn(enter)?;
    thread.join().unwrap_or_else(|_| Err(io::Error::other("the network namespace thread panicked")))
}

/// Returns whether `namespace` is the network namespace of this process.
pub fn is_current_netns(namespace: &File) -> io::Result<bool> {
    Ok(namespace.metadata()?.ino() == open_netns("self")?.metadata()?.ino())
}

/// Opens a netlink connection in the namespace of this thread. Its driver task ends when the handle is
/// dropped.
pub(crate) fn netlink() -> Result<Handle, NetworkError> {
    let (connection, handle, _) = new_connection().map_err(NetworkError::OpenNetlink)?;
    // The driver task exits when the last handle is dropped.
    drop(tokio::spawn(connection));
    Ok(handle)
}

/// Returns the index of the named interface, if it exists.
pub(crate) async fn link_index(handle: &Handle, name: &str) -> Result<Option<u32>, NetworkError> {
    match handle.link().get().match_name(name.to_owned()).execute().try_next().await {
        Ok(link) => Ok(link.map(|link| link.header.index)),
        Err(Error::NetlinkError(err)) if err.raw_code() == -rustix::io::Errno::NODEV.raw_os_error() => {
            Ok(None)
        }
        Err(err) => Err(NetworkError::netlink(format!("look up interface {name}"))(err)),
    }
}

/// Returns the index of an interface that must exist.
pub(crate) async fn existing_index(handle: &Handle, name: &str) -> Result<u32, NetworkError> {
    link_index(handle, name).await?.ok_or_else(|| NetworkError::MissingInterface(name.to_owned()))
}

/// Updates an interface.
pub(crate) async fn set_link(
    handle: &Handle,
    link: LinkMessageBuilder<LinkUnspec>,
) -> Result<(), NetworkError> {
    handle.link().set(link.build()).execute().await.map_err(NetworkError::netlink("configure an interface"))
}

/// Returns all IPv4 addresses in the namespace of this thread.
pub(crate) async fn addresses(handle: &Handle) -> Result<Vec<Ipv4Addr>, NetworkError> {
    let mut found = Vec::new();
    let mut messages = handle.address().get().execute();
    while let Some(message) = messages.try_next().await.map_err(NetworkError::netlink("list addresses"))? {
        found.extend(message.attributes.iter().filter_map(|attribute| {
            let AddressAttribute::Address(IpAddr::V4(ip)) = attribute else { return None };
            Some(*ip)
        }));
    }
    Ok(found)
}

/// Treats `EEXIST` as success, for idempotent setup.
pub(crate) fn ignore_exists(result: Result<(), Error>) -> Result<(), Error> {
    match result {
        Err(Error::NetlinkError(err)) if err.raw_code() == -rustix::io::Errno::EXIST.raw_os_error() => Ok(()),
        other => other,
    }
}

/// Removes an interface and its veth peer. A missing interface is not an error.
pub(crate) async fn remove_link(handle: &Handle, name: &str) -> Result<(), NetworkError> {
    let Some(link) = link_index(handle, name).await? else { return Ok(()) };
    let removed = handle.link().del(link).execute().await;
    match (removed, link_index(handle, name).await?) {
        (Err(err), Some(_)) => Err(NetworkError::netlink(format!("remove interface {name}"))(err)),
        (Ok(()) | Err(_), _) => Ok(()),
    }
}

/// Removes the IPv4 routing rules that have the given priority.
pub(crate) async fn remove_routing_rules(handle: &Handle, priority: u32) -> Result<(), NetworkError> {
    let rules = handle.rule().get(IpVersion::V4).execute().try_collect::<Vec<_>>().await;
    for rule in rules.map_err(NetworkError::netlink("list the routing rules"))? {
        if rule.attributes.contains(&RuleAttribute::Priority(priority)) {
            handle
                .rule()
                .del(rule)
                .execute()
                .await
                .map_err(NetworkError::netlink("remove a routing rule"))?;
        }
    }
    Ok(())
}
