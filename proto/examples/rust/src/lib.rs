//! The code that the example programs share: TLS, failover between masters and resumable watches.
//!
//! **Invariants**
//! - The examples use only generated code and public libraries, so they can be copied into another project.
//!
//! **Not here**: the programs, which are in `examples/`.

use anyhow::Context;
use barque_proto::control::v1::watch_service_client::WatchServiceClient;
use barque_proto::control::v1::{Change, WatchRequest, WatchResponse};
use std::time::Duration;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};
use tonic::{Code, Response, Status, Streaming};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// Interval and timeout of HTTP/2 pings, which detect a host that disappears without closing the connection.
const KEEPALIVE: Duration = Duration::from_secs(5);
/// Timeout for connecting to a master and checking its health.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before the next master is tried.
const RETRY_BACKOFF: Duration = Duration::from_millis(250);

/// A connection to one of several masters.
#[derive(Debug)]
pub struct Client {
    /// The masters, starting with the one in use.
    endpoints: Vec<Endpoint>,
    channel: Option<Channel>,
}

impl Client {
    /// Reads the addresses from `BARQUE_ENDPOINT`, and the path of the operator certificate from
    /// `BARQUE_IDENTITY` if the masters use TLS.
    ///
    /// # Errors
    ///
    /// Returns an error if a variable is missing or invalid.
    pub fn from_env() -> anyhow::Result<Self> {
        let addresses = std::env::var("BARQUE_ENDPOINT").context("failed to read BARQUE_ENDPOINT")?;
        let mut endpoints = Vec::new();
        for address in addresses.split(',') {
            let mut endpoint = Endpoint::from_shared(address.to_owned())?
                .http2_keep_alive_interval(KEEPALIVE)
                .keep_alive_timeout(KEEPALIVE);
            if address.starts_with("https://") {
                let path = std::env::var("BARQUE_IDENTITY").context("failed to read BARQUE_IDENTITY")?;
                // One file holds the private key, the client certificate and the CA certificate.
                let pem = std::fs::read(&path).with_context(|| format!("failed to read {path}"))?;
                let tls = ClientTlsConfig::new()
                    .identity(Identity::from_pem(&pem, &pem))
                    .ca_certificate(Certificate::from_pem(&pem));
                endpoint = endpoint.tls_config(tls)?;
            }
            endpoints.push(endpoint);
        }
        Ok(Self { endpoints, channel: None })
    }

    /// Returns the current connection, or waits until a master is ready and connects to it.
    pub async fn channel(&mut self) -> Channel {
        loop {
            if let Some(channel) = &self.channel {
                return channel.clone();
            }
            match connect_if_ready(&self.endpoints[0]).await {
                Ok(channel) => {
                    eprintln!("connected to {}", self.endpoints[0].uri());
                    self.channel = Some(channel);
                }
                Err(error) => self.fail_over(&format!("{error:#}")).await,
            }
        }
    }

    /// Switches to the next master if `status` means that the current one failed.
    ///
    /// # Errors
    ///
    /// Returns `status` if another master would return it too.
    pub async fn recover(&mut self, status: Status) -> Result<(), Status> {
        // tonic reports a broken connection with various codes, but always with a source error.
        let is_transport_error = std::error::Error::source(&status).is_some();
        if !is_transport_error && !matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded) {
            return Err(status);
        }
        self.fail_over(status.message()).await;
        Ok(())
    }

    async fn fail_over(&mut self, cause: &str) {
        eprintln!("{} failed: {cause}", self.endpoints[0].uri());
        self.channel = None;
        self.endpoints.rotate_left(1);
        tokio::time::sleep(RETRY_BACKOFF).await;
    }

    /// Repeats a call until a master responds. A failed attempt may have taken effect, so the call must be
    /// a read or an idempotent write.
    ///
    /// # Errors
    ///
    /// Returns the status if a master rejects the call.
    pub async fn retry<T>(&mut self, call: impl AsyncFn(Channel) -> Result<T, Status>) -> Result<T, Status> {
        loop {
            match call(self.channel().await).await {
                Ok(response) => return Ok(response),
                Err(status) => self.recover(status).await?,
            }
        }
    }
}

/// A master without quorum still accepts connections, so its health must be checked too.
async fn connect_if_ready(endpoint: &Endpoint) -> anyhow::Result<Channel> {
    let connect = async {
        let channel = endpoint.connect().await?;
        let health = HealthClient::new(channel.clone()).check(HealthCheckRequest::default()).await?;
        anyhow::ensure!(health.get_ref().status() == ServingStatus::Serving, "the master is not ready");
        Ok(channel)
    };
    tokio::time::timeout(CONNECT_TIMEOUT, connect).await?
}

/// Returns the log index that a response reflects. A watch from this index misses no later change.
///
/// # Errors
///
/// Returns an error if the response has no index.
pub fn index_of<T>(response: &Response<T>) -> anyhow::Result<u64> {
    Ok(response.metadata().get("barque-index").context("the response has no index")?.to_str()?.parse()?)
}

/// A watch that resumes on another master after a failure.
#[derive(Debug)]
pub struct Watch {
    request: WatchRequest,
    stream: Option<Streaming<WatchResponse>>,
}

impl Watch {
    /// Watches the changes in `cluster` after `index`.
    #[must_use]
    pub fn after(index: u64, cluster: &str) -> Self {
        Self {
            request: WatchRequest { after_index: index, cluster: cluster.to_owned(), ..Default::default() },
            stream: None,
        }
    }

    /// Returns the next changes. `None` means that the masters no longer have them: read the current state
    /// and start a new watch. A change can be repeated after a failover.
    ///
    /// # Errors
    ///
    /// Returns the status if a master rejects the watch.
    pub async fn next(&mut self, client: &mut Client) -> Result<Option<Vec<Change>>, Status> {
        loop {
            let stream = match &mut self.stream {
                Some(stream) => stream,
                None => {
                    let open =
                        async |channel| WatchServiceClient::new(channel).watch(self.request.clone()).await;
                    let stream = client.retry(open).await?.into_inner();
                    eprintln!("watching after index {}", self.request.after_index);
                    self.stream.insert(stream)
                }
            };
            let failure = match stream.message().await {
                Ok(Some(response)) if response.expired.is_some() => return Ok(None),
                Ok(Some(response)) => {
                    self.request.after_index = response.index;
                    return Ok(Some(response.changes));
                }
                Ok(None) => Status::unavailable("the watch ended"),
                Err(status) => status,
            };
            self.stream = None;
            client.recover(failure).await?;
        }
    }
}
