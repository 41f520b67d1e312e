//! The settings of a channel.

use crate::channel::Channel;
use crate::credentials::{ContainerCredentials, Signer};
use crate::masters::Masters;
use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};

/// The name in the certificate of every master, whatever its address.
const MASTER_HOST: &str = "master.barque.internal";
/// Timeout for a name's resolution and the TCP and TLS handshakes.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval and timeout of HTTP/2 pings, which detect a host that disappears without closing the connection.
const KEEPALIVE: Duration = Duration::from_secs(5);
/// The largest HTTP/2 window, so that unread streams cannot block the other calls of the connection.
const WINDOW_BYTES_MAX: u32 = i32::MAX.unsigned_abs();

/// A channel could not be configured or connected.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// `BARQUE_ENDPOINT` is not set.
    #[error("BARQUE_ENDPOINT is not set: set it to the masters' URLs, or give the task a role")]
    NoEndpoint,
    /// A file could not be read.
    #[error("failed to read {path}: {cause}")]
    File {
        /// The path of the file.
        path: String,
        /// The cause.
        cause: std::io::Error,
    },
    /// An address is malformed.
    #[error("'{0}' is not a valid address such as http://127.0.0.1:7010")]
    Address(String),
    /// An address has the scheme `https`, but no CA is trusted.
    #[error(
        "failed to verify {0}: supply an identity (BARQUE_IDENTITY) or the installation's CA (AWS_CA_BUNDLE)"
    )]
    NoCa(String),
    /// The identity or the CA certificate is unusable.
    #[error("failed to set up TLS: {0}")]
    Tls(String),
    /// No master accepted a connection.
    #[error("failed to connect to a master at {endpoints}: {cause}")]
    Unreachable {
        /// The addresses that were tried, separated by commas.
        endpoints: String,
        /// The last connection error.
        cause: String,
    },
}

/// The masters to connect to, and the credentials for them.
#[derive(Debug, Clone)]
pub struct Config {
    addresses: Vec<String>,
    tls: Option<ClientTlsConfig>,
    signer: Option<Arc<Signer>>,
    election_timeout: Duration,
    retry_timeout: Duration,
}

impl Config {
    /// Creates the settings for masters without TLS, at addresses such as `http://127.0.0.1:7010`. Earlier addresses
    /// are preferred.
    pub fn new(addresses: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            addresses: addresses.into_iter().map(Into::into).collect(),
            tls: None,
            signer: None,
            election_timeout: Duration::from_secs(3),
            retry_timeout: Duration::from_secs(60),
        }
    }

    /// Reads the addresses from `BARQUE_ENDPOINT`, or in a task from `BARQUE_AGENT_ENDPOINT`, and uses the first of these
    /// credentials that is set:
    ///
    /// 1. the operator certificate in the file `BARQUE_IDENTITY`;
    /// 2. the access key in `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`;
    /// 3. the role of the task that runs this process.
    ///
    /// Without a certificate, the file `AWS_CA_BUNDLE` verifies masters with TLS, and `AWS_REGION` or
    /// `AWS_DEFAULT_REGION` names the installation's region.
    ///
    /// # Errors
    ///
    /// Returns an error if no address is set or a file cannot be read.
    pub fn from_env() -> Result<Self, Error> {
        let addresses = variable("BARQUE_ENDPOINT").or_else(|| variable("BARQUE_AGENT_ENDPOINT"));
        let addresses = addresses.ok_or(Error::NoEndpoint)?;
        let mut config = Self::new(addresses.split(',').map(str::trim));
        if let Some(path) = variable("BARQUE_IDENTITY") {
            return Ok(config.with_identity(read(path)?));
        }

        if let Some(path) = variable("AWS_CA_BUNDLE").filter(|_| addresses.contains("https://")) {
            config = config.with_ca(read(path)?);
        }

        let region = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION"));
        let region = region.as_deref().unwrap_or("us-east-1");
        if let Some((id, secret)) = variable("AWS_ACCESS_KEY_ID").zip(variable("AWS_SECRET_ACCESS_KEY")) {
            let key = Credentials::new(id, secret, variable("AWS_SESSION_TOKEN"), None, "environment");
            return Ok(config.with_credentials(key, region));
        }
        Ok(match ContainerCredentials::from_env() {
            Some(role) => config.with_credentials(role, region),
            None => config,
        })
    }

    /// Uses TLS with an operator's identity: the PEM text of a private key, its certificate and the CA's certificates.
    #[must_use]
    pub fn with_identity(self, pem: impl AsRef<[u8]>) -> Self {
        let tls = trusting(&pem).identity(Identity::from_pem(&pem, &pem));
        Self { tls: Some(tls), ..self }
    }

    /// Uses TLS without a client certificate, and trusts the CA certificates in `pem`.
    #[must_use]
    pub fn with_ca(self, pem: impl AsRef<[u8]>) -> Self {
        Self { tls: Some(trusting(pem)), ..self }
    }

    /// Authenticates each call with AWS credentials of the installation, from any provider of the AWS SDK.
    #[must_use]
    pub fn with_credentials(self, provider: impl ProvideCredentials + 'static, region: &str) -> Self {
        Self { signer: Some(Arc::new(Signer::new(provider, region))), ..self }
    }

    /// Sets how long [`Self::connect`] waits while masters are reachable but none has a leader. The default is 3 s.
    #[must_use]
    pub fn with_election_timeout(self, election_timeout: Duration) -> Self {
        Self { election_timeout, ..self }
    }

    /// Sets for how long after its first failure a call is repeated. The default is 60 s.
    #[must_use]
    pub fn with_retry_timeout(self, retry_timeout: Duration) -> Self {
        Self { retry_timeout, ..self }
    }

    /// Checks the addresses and certificates without connecting.
    ///
    /// # Errors
    ///
    /// Returns the first invalid setting.
    pub fn validate(&self) -> Result<(), Error> {
        self.endpoints().map(drop)
    }

    /// Connects to a master that has a leader or, after the election timeout, to any master, which can still serve
    /// stale reads.
    ///
    /// # Errors
    ///
    /// Returns an error if a setting is invalid or no master is reachable.
    pub async fn connect(self) -> Result<Channel, Error> {
        let masters = Masters::connect(self.endpoints()?, self.election_timeout).await;
        let masters = masters.map_err(|status| Error::Unreachable {
            endpoints: self.addresses.join(","),
            cause: status.message().to_owned(),
        })?;
        Ok(Channel::new(masters, self.signer, self.retry_timeout))
    }

    fn endpoints(&self) -> Result<Vec<Endpoint>, Error> {
        self.addresses.iter().map(|address| self.endpoint(address)).collect()
    }

    fn endpoint(&self, address: &str) -> Result<Endpoint, Error> {
        let (scheme, authority) = address.split_once("://").unwrap_or(("", address));
        if scheme == "https" && self.tls.is_none() {
            return Err(Error::NoCa(address.to_owned()));
        }

        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let endpoint = Endpoint::from_shared(format!("{scheme}://{authority}"))
            .map_err(|_| Error::Address(address.to_owned()))?
            .connect_timeout(CONNECT_TIMEOUT)
            .http2_keep_alive_interval(KEEPALIVE)
            .keep_alive_timeout(KEEPALIVE)
            .initial_connection_window_size(WINDOW_BYTES_MAX);

        let Some(tls) = self.tls.clone() else { return Ok(endpoint) };
        endpoint.tls_config(tls).map_err(|error| Error::Tls(crate::masters::root_cause(&error)))
    }
}

fn trusting(pem: impl AsRef<[u8]>) -> ClientTlsConfig {
    ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(pem))
        .domain_name(MASTER_HOST)
        .timeout(CONNECT_TIMEOUT)
}

/// Returns an environment variable that is set and not empty.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn read(path: String) -> Result<Vec<u8>, Error> {
    std::fs::read(&path).map_err(|cause| Error::File { path, cause })
}
