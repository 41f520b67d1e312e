//! Tunnels an agent's connections to the masters through an HTTP proxy, with `CONNECT`.
//!
//! TLS runs end to end inside the tunnel, so the proxy can neither read the traffic nor act as a master. The
//! proxy resolves the masters' names.

use crate::error::root_cause;
use crate::security::{connect_tcp, is_loopback, with_timeout};
use http::Uri;
use http::uri::Scheme;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tower::ServiceExt;

/// Timeout for the proxy to resolve a master's name and connect to it.
const TUNNEL_TIMEOUT: Duration = Duration::from_secs(5);

/// The proxy through which a host reaches the masters. The default is no proxy.
#[derive(Debug, Clone, Default)]
pub struct Proxy(Option<Arc<Rules>>);

#[derive(Debug)]
struct Rules {
    /// `None` if the URL is unusable. That is an error only for the masters that do not bypass the proxy,
    /// because registries share the setting and support more schemes.
    server: Option<Intercept>,
    /// Intercepts every destination that `NO_PROXY` does not list.
    destinations: Matcher,
    /// The entries of `NO_PROXY`, for the forms that the matcher lacks: `host:port`, and `*` for addresses.
    bypassed: Vec<String>,
}

impl Proxy {
    /// Creates the settings from the values of `HTTPS_PROXY` (`[http://][user:password@]host[:port]`, or empty
    /// for none) and `NO_PROXY` (comma-separated hosts, domains and networks). Loopback always bypasses the proxy.
    #[must_use]
    pub fn new(url: &str, no_proxy: &str) -> Self {
        if url.trim().is_empty() {
            return Self::default();
        }
        let server = Matcher::builder().all(url.trim()).build().intercept(&Uri::from_static("http://master"));
        let server = server.filter(|server| server.uri().scheme() == Some(&Scheme::HTTP));
        let bypassed: Vec<String> =
            no_proxy.split(',').map(|entry| entry.trim().trim_start_matches("*.").to_owned()).collect();
        let destinations = Matcher::builder().all("proxy").no(bypassed.join(",")).build();
        Self(Some(Arc::new(Rules { server, destinations, bypassed })))
    }

    /// Returns the address (`host:port`) to which this host connects to reach `master`.
    #[must_use]
    pub fn next_hop(&self, master: &str) -> String {
        let uri = format!("http://{master}").parse().ok();
        let server = uri.and_then(|uri| self.rules_for(&uri)?.server.as_ref());
        server.map_or_else(|| master.to_owned(), |server| address_of(server.uri()))
    }

    /// Opens a TCP stream to the master at `uri`, which has the scheme `http`. It never falls back to a direct
    /// connection.
    pub(crate) async fn connect(&self, uri: &Uri) -> io::Result<TcpStream> {
        let Some(rules) = self.rules_for(uri) else { return connect_tcp(uri).await };
        // The URL is not quoted, because it can contain a password.
        let server = rules.server.as_ref().ok_or_else(|| {
            io::Error::other("the proxy URL must have the form http://[USER:PASSWORD@]HOST:PORT")
        })?;
        // The causes are flattened, because callers log only the innermost error.
        tunnel(server, uri).await.map_err(|error| {
            io::Error::new(error.kind(), format!("proxy {}: {error}", address_of(server.uri())))
        })
    }

    fn rules_for(&self, uri: &Uri) -> Option<&Rules> {
        let rules = self.0.as_deref()?;
        let address = address_of(uri);
        let is_listed =
            rules.bypassed.iter().any(|entry| entry == "*" || entry.eq_ignore_ascii_case(&address));
        (!is_listed && !is_loopback(&address) && rules.destinations.intercept(uri).is_some()).then_some(rules)
    }
}

async fn tunnel(server: &Intercept, master: &Uri) -> io::Result<TcpStream> {
    // Connecting first keeps name resolution out of the tunnel's timeout.
    let mut socket = Some(TokioIo::new(connect_tcp(server.uri()).await?));
    let connected = tower::service_fn(move |_: Uri| {
        std::future::ready(socket.take().ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected)))
    });
    let mut tunnel = Tunnel::new(server.uri().clone(), connected);
    if let Some(credentials) = server.basic_auth() {
        tunnel = tunnel.with_auth(credentials.clone());
    }
    let open = async {
        let opened = tunnel.oneshot(master.clone()).await;
        opened
            .map(TokioIo::into_inner)
            .map_err(|error| io::Error::other(format!("CONNECT failed ({})", root_cause(&error))))
    };
    with_timeout(TUNNEL_TIMEOUT, "CONNECT", open).await
}

fn address_of(uri: &Uri) -> String {
    format!("{}:{}", uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(80))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bypasses_loopback_and_no_proxy_entries() {
        for (no_proxy, master, is_direct) in [
            ("", "10.0.1.10:7010", false),
            ("", "127.0.0.1:7010", true),
            ("", "[::1]:7010", true),
            ("", "localhost:7010", true),
            ("*", "10.0.1.10:7010", true),
            ("169.254.169.254, 10.0.0.0/16,/var/run/docker.sock", "10.0.1.10:7010", true),
            ("10.0.0.0/24", "10.0.1.10:7010", false),
            ("10.0.1.10:7010", "10.0.1.10:7010", true),
            ("10.0.1.10:443", "10.0.1.10:7010", false),
            ("fd00::/8", "[fd00::1]:7010", true),
            (".corp.example", "m1.corp.example:7010", true),
            ("*.corp.example", "m1.corp.example:7010", true),
            ("corp.example", "m1.othercorp.example:7010", false),
        ] {
            let expected = if is_direct { master } else { "proxy.example:3128" };
            for url in ["proxy.example:3128", "http://ann:p%40ss@proxy.example:3128/"] {
                assert_eq!(Proxy::new(url, no_proxy).next_hop(master), expected, "{url} {no_proxy}");
            }
        }
    }

    #[tokio::test]
    async fn unusable_url_is_an_error_that_hides_the_password() {
        for url in ["socks5://ann:secret@proxy:1080", "https://ann:secret@proxy", "http://ann:secret x@proxy"]
        {
            let proxy = Proxy::new(url, "");
            let error = proxy.connect(&Uri::from_static("http://master.invalid:7010")).await.unwrap_err();
            assert!(error.to_string().contains("must have the form"), "{error}");
            assert!(!format!("{error} {proxy:?}").contains("secret"));
        }
        assert!(!format!("{:?}", Proxy::new("http://ann:secret@proxy:3128", "")).contains("secret"));
    }
}
