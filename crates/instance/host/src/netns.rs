//! Work inside the network of another process, and a few words of netlink.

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
use rtnetlink::{Error, Handle, LinkMessageBuilder, LinkUnspec, new_connection};

/// The interface that stays inside.
pub(crate) const LOOPBACK: &str = "lo";

/// Runs `work` in the network namespace of process `pid`; see [`within`].
///
/// # Errors
/// In words: those of `work`, or that the process is gone.
pub(crate) async fn inside<T, F>(
    pid: u32,
    work: impl FnOnce() -> F + Send + 'static,
) -> Result<T, NetworkError>
where
    T: Send + 'static,
    F: Future<Output = Result<T, NetworkError>>,
{
    let namespace = network_of(pid).map_err(|source| NetworkError::OpenNamespace { pid, source })?;
    within(namespace, work).await
}

/// The network namespace of a process, by its id or as `self`.
pub fn network_of(process: impl Display) -> io::Result<File> {
    File::open(format!("/proc/{process}/ns/net"))
}

/// Runs `work` in a network namespace, in a thread of its own that ends there.
///
/// # Errors
/// In words: those of `work`, or that the namespace is closed to us.
pub(crate) async fn within<T, F>(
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
        let joined =
            thread.and_then(|thread| thread.join().map_err(|_| io::Error::other("a thread panicked")));
        joined.map_err(NetworkError::Thread)?
    });
    joined.await?
}

/// Runs `work` in a network namespace that nobody is in, and that ends with it.
///
/// # Errors
/// Those of `work`, or that there can be no such namespace.
pub(crate) fn in_new(work: impl FnOnce() -> io::Result<()> + Send + 'static) -> io::Result<()> {
    let enter = || unshare(CloneFlags::CLONE_NEWNET).map_err(io::Error::from).and_then(|()| work());
    let thread = std::thread::Builder::new().name("netns".to_owned()).spawn(enter)?;
    thread.join().unwrap_or_else(|_| Err(io::Error::other("a thread panicked")))
}

/// Whether a network namespace is the one that this process is in.
pub fn is_ours(namespace: &File) -> io::Result<bool> {
    Ok(namespace.metadata()?.ino() == network_of("self")?.metadata()?.ino())
}

/// A netlink connection in the namespace of this thread. Its driver ends when the handle is dropped.
pub(crate) fn netlink() -> Result<Handle, NetworkError> {
    let (connection, handle, _) = new_connection().map_err(NetworkError::OpenNetlink)?;
    // The driver ends by itself with the last handle.
    drop(tokio::spawn(connection));
    Ok(handle)
}

/// Index of an interface, if there is one of this name.
pub(crate) async fn index(handle: &Handle, name: &str) -> Result<Option<u32>, NetworkError> {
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
    index(handle, name).await?.ok_or_else(|| NetworkError::MissingInterface(name.to_owned()))
}

/// Changes an interface.
pub(crate) async fn set(handle: &Handle, link: LinkMessageBuilder<LinkUnspec>) -> Result<(), NetworkError> {
    handle.link().set(link.build()).execute().await.map_err(NetworkError::netlink("configure an interface"))
}

/// Every IPv4 address in the namespace of this thread.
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

/// Whoever was here before has done it already.
pub(crate) fn exists_is_fine(result: Result<(), Error>) -> Result<(), Error> {
    match result {
        Err(Error::NetlinkError(err)) if err.raw_code() == -rustix::io::Errno::EXIST.raw_os_error() => Ok(()),
        other => other,
    }
}
