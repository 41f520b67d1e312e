//! The HTTP client that applies an address policy.

use std::sync::Arc;
use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{AUTHORIZATION, HeaderMap, LOCATION};
use reqwest::{ClientBuilder, Method, RequestBuilder, Response, Url, redirect};
use rustls::{ClientConfig, RootCertStore};

use crate::policy::{is_loopback, literal};
use crate::{AddressPolicy, Error, Forbidden, Proxies};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const REDIRECTS_MAX: usize = 10;

/// An HTTP client that connects only to the addresses that its policy allows. Clones share their connections.
#[derive(Debug, Clone)]
pub struct Client {
    http: reqwest::Client,
    resolver: Arc<Resolver>,
    requires_tls: bool,
}

#[derive(Debug)]
struct Resolver {
    policy: AddressPolicy,
    /// The operator has chosen these, so they may have any address.
    proxy_hosts: Vec<String>,
}

impl Client {
    /// Creates a client. `configure` can set TLS options, the user agent and timeouts, which default to 10 s for
    /// connecting and 60 s for each read.
    ///
    /// # Errors
    ///
    /// Returns an error if a proxy or a TLS option is invalid.
    pub fn new(
        policy: AddressPolicy,
        proxies: &Proxies,
        configure: impl FnOnce(ClientBuilder) -> ClientBuilder,
    ) -> Result<Self, Error> {
        // The provider may already be installed.
        let _ = rustls::crypto::ring::default_provider().install_default();

        let builder = ClientBuilder::new().user_agent(concat!("barque/", env!("CARGO_PKG_VERSION")));
        let builder = configure(builder.connect_timeout(CONNECT_TIMEOUT).read_timeout(READ_TIMEOUT));
        let (builder, proxy_hosts) = proxies.apply(builder)?;

        let resolver = Arc::new(Resolver { policy, proxy_hosts });
        let http = builder.redirect(redirect::Policy::none()).dns_resolver(Arc::clone(&resolver)).build()?;
        Ok(Self { http, resolver, requires_tls: false })
    }

    /// Refuses plain HTTP, except to a loopback address that the policy allows.
    #[must_use]
    pub fn requiring_tls(self) -> Self {
        Self { requires_tls: true, ..self }
    }

    /// Starts a request that follows no redirect. Convert the error of sending it to [`Error`], which recognizes a
    /// name without an allowed address.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Forbidden`] or [`Error::PlainHttp`] if the URL is not allowed.
    pub async fn request(&self, method: Method, url: Url) -> Result<RequestBuilder, Error> {
        let host = url.host_str().unwrap_or_default();
        if self.requires_tls && url.scheme() != "https" && !is_loopback(host) {
            return Err(Error::PlainHttp(host.to_owned()));
        }

        // The resolver sees neither literal addresses nor the names that are passed to a proxy.
        if literal(host).is_some() || !self.resolver.proxy_hosts.is_empty() {
            self.resolver.policy.check_host(host).await?;
        }
        Ok(self.http.request(method, url))
    }

    /// Sends a `GET` request and follows its redirects. The response may have any other status.
    ///
    /// # Errors
    ///
    /// Returns an error if a URL is not allowed or a request fails.
    pub async fn get(&self, mut url: Url, mut headers: HeaderMap) -> Result<Response, Error> {
        for _ in 0..=REDIRECTS_MAX {
            let request = self.request(Method::GET, url.clone()).await?;
            let response = request.headers(headers.clone()).send().await?;

            let location = response.headers().get(LOCATION).filter(|_| response.status().is_redirection());
            let Some(next) = location.and_then(|location| url.join(location.to_str().ok()?).ok()) else {
                return Ok(response);
            };

            // `reqwest` would restore the credentials when another origin redirects to itself.
            if next.origin() != url.origin() {
                headers.remove(AUTHORIZATION);
            }
            url = next;
        }
        Err(Error::TooManyRedirects)
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let is_proxy = self.proxy_hosts.iter().any(|host| host == name.as_str());
        let policy = if is_proxy { AddressPolicy::Unrestricted } else { self.policy.clone() };

        Box::pin(async move {
            match policy.resolve(&format!("{}:0", name.as_str())).await {
                Ok(addresses) => Ok(Box::new(addresses.into_iter()) as Addrs),
                // An `io::Error` would hide its cause from `Error::source`.
                Err(error) => Err(error.downcast::<Forbidden>().map_or_else(Box::from, Box::from)),
            }
        })
    }
}

/// Reads the body of a response into memory.
///
/// # Errors
///
/// Returns [`Error::TooLarge`] as soon as the body exceeds `bytes_max`, or the error of the connection.
pub async fn read(mut response: Response, bytes_max: usize) -> Result<Vec<u8>, Error> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > bytes_max {
            return Err(Error::TooLarge(bytes_max));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// Reads the system's CA certificates from disk, blocking the thread. The result is empty if there are none.
#[must_use]
pub fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

/// Returns the TLS settings of a client that trusts `roots`, which may be empty, and presents no certificate.
///
/// # Errors
///
/// Returns an error if the cryptographic provider lacks the default protocol versions.
pub fn tls_config(roots: RootCertStore) -> Result<ClientConfig, rustls::Error> {
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    Ok(builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    async fn get(client: &Client, url: &str) -> Result<Response, Error> {
        client.get(url.parse().unwrap(), HeaderMap::new()).await
    }

    #[tokio::test]
    async fn refuses_names_and_literals_of_forbidden_addresses() {
        let client = Client::new(AddressPolicy::default(), &Proxies::default(), |builder| builder).unwrap();
        for url in ["http://localhost:1", "http://2130706433:1", "https://[::ffff:127.0.0.1]:1"] {
            assert!(matches!(get(&client, url).await, Err(Error::Forbidden(_))), "{url}");
        }
    }

    #[tokio::test]
    async fn proxy_is_exempt_but_what_it_redirects_to_is_not() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("localhost:{}", listener.local_addr().unwrap().port());
        let proxies = Proxies { http: Some(address.clone()), ..Proxies::default() };
        let client = Client::new(AddressPolicy::default(), &proxies, |builder| builder).unwrap();

        let proxy = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert_ne!(stream.read(&mut [0; 1024]).await.unwrap(), 0);
            let response = format!("HTTP/1.1 302 Found\r\nLocation: http://{address}/\r\n\r\n");
            stream.write_all(response.as_bytes()).await.unwrap();
        };
        let (result, ()) = tokio::join!(get(&client, "http://203.0.113.77/"), proxy);
        assert!(matches!(result, Err(Error::Forbidden(_))), "{result:?}");
    }
}
