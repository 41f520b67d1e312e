//! Host name resolution that tolerates a slow or unavailable name server.
//!
//! Every connection attempt starts a lookup, unless one is already running for that name. If the lookup is
//! slow or fails, the attempt uses the cached result, so only the first connection to a name waits for the
//! name server. A stale address is safe: TLS and the cluster ID identify the peer, not its address.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, ToSocketAddrs as _};
use std::time::Duration;
use thiserror::Error;
use tokio::sync::watch;

/// How long to wait for a name that is not cached. Resolvers commonly spend 5 s on each name server that is
/// down.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for a fresh result before using the cached one.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(200);

/// The resolver of this process. It holds only the names of masters.
pub(crate) static SYSTEM: Resolver =
    Resolver::new(|host| Ok((host, 0).to_socket_addrs()?.map(|address| address.ip()).collect()));

/// A name has no usable address.
#[derive(Debug, Error)]
#[error("failed to resolve the host name {host}: {cause}")]
pub(crate) struct ResolveError {
    host: String,
    cause: String,
}

/// Caches the results of a blocking lookup function.
pub(crate) struct Resolver {
    lookup: fn(&str) -> io::Result<Vec<IpAddr>>,
    names: Mutex<BTreeMap<String, watch::Sender<Entry>>>,
}

#[derive(Debug, Default)]
struct Entry {
    is_pending: bool,
    /// The result of the last successful lookup.
    addresses: Vec<IpAddr>,
    /// The error of the last failed lookup.
    error: Option<String>,
}

impl Entry {
    fn complete(&mut self, result: io::Result<Vec<IpAddr>>) {
        self.is_pending = false;
        match result {
            Ok(addresses) => (self.addresses, self.error) = (addresses, None),
            Err(error) => self.error = Some(error.to_string()),
        }
    }
}

impl Resolver {
    const fn new(lookup: fn(&str) -> io::Result<Vec<IpAddr>>) -> Self {
        Self { lookup, names: Mutex::new(BTreeMap::new()) }
    }

    /// Returns at least one address for a host name or an IP address.
    pub(crate) async fn resolve(&self, host: &str) -> Result<Vec<IpAddr>, ResolveError> {
        if let Ok(address) = host.parse() {
            return Ok(vec![address]);
        }
        let mut entry = self.refresh(host);
        let timeout = if entry.borrow().addresses.is_empty() { TIMEOUT } else { REFRESH_TIMEOUT };
        let is_late = tokio::time::timeout(timeout, entry.wait_for(|entry| !entry.is_pending)).await.is_err();
        let entry = entry.borrow();
        if !entry.addresses.is_empty() {
            return Ok(entry.addresses.clone());
        }
        let cause = match &entry.error {
            Some(error) => error.clone(),
            None if is_late => format!("the name server did not respond within {} s", TIMEOUT.as_secs()),
            None => "the name has no addresses".to_owned(),
        };
        Err(ResolveError { host: host.to_owned(), cause })
    }

    /// Starts a lookup in the background if this is a name that has not been looked up yet.
    pub(crate) fn prefetch(&self, host: &str) {
        let is_known = host.parse::<IpAddr>().is_ok() || self.names.lock().contains_key(host);
        if !is_known {
            self.refresh(host);
        }
    }

    /// Starts a lookup unless one is running. A lookup cannot be cancelled, so it gets a detached thread: a
    /// blocking task would delay the shutdown of its runtime.
    fn refresh(&self, host: &str) -> watch::Receiver<Entry> {
        let entry = self.names.lock().entry(host.to_owned()).or_default().clone();
        if entry.send_if_modified(|entry| !std::mem::replace(&mut entry.is_pending, true)) {
            let lookup = self.lookup;
            let host = host.to_owned();
            let shared = entry.clone();
            let spawned = std::thread::Builder::new().name("resolver".to_owned()).spawn(move || {
                let result = lookup(&host);
                shared.send_modify(|entry| entry.complete(result));
            });
            if let Err(error) = spawned {
                entry.send_modify(|entry| entry.complete(Err(error)));
            }
        }
        entry.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU8, Ordering};

    fn ip(last: u8) -> Vec<IpAddr> {
        vec![IpAddr::from([10, 0, 0, last])]
    }

    #[tokio::test]
    async fn error_names_host_and_cause() {
        let resolver = Resolver::new(|_| Err(io::Error::other("no such name")));
        let error = resolver.resolve("master-1").await.unwrap_err();
        assert_eq!(error.to_string(), "failed to resolve the host name master-1: no such name");
        assert_eq!(resolver.resolve("10.0.0.7").await.unwrap(), ip(7), "an address needs no lookup");
    }

    #[tokio::test]
    async fn stalled_name_server_delays_only_first_connection() {
        static STALL: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
        static LOOKUPS: AtomicU8 = AtomicU8::new(0);
        let resolver = Resolver::new(|_| {
            let count = LOOKUPS.fetch_add(1, Ordering::SeqCst) + 1;
            drop(STALL.blocking_lock());
            if count > 2 { Err(io::Error::other("no name server")) } else { Ok(ip(count)) }
        });
        let stall = STALL.lock().await;
        let abandoned = tokio::time::timeout(2 * REFRESH_TIMEOUT, resolver.resolve("master-1")).await;
        assert!(abandoned.is_err(), "there is no previous answer to fall back on");
        let mut entry = resolver.refresh("master-1");
        drop(stall);
        drop(entry.wait_for(|entry| !entry.is_pending).await);

        let stall = STALL.lock().await;
        for _ in 0..2 {
            assert_eq!(resolver.resolve("master-1").await.unwrap(), ip(1), "the abandoned lookup counts");
        }
        drop(stall);
        drop(entry.wait_for(|entry| !entry.is_pending).await);
        assert_eq!(LOOKUPS.load(Ordering::SeqCst), 2, "concurrent attempts share one lookup");
        assert_eq!(resolver.resolve("master-1").await.unwrap(), ip(2), "a failure keeps the newest answer");
    }
}
