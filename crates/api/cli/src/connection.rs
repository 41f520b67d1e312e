//! Selects a master and connects to it.

use crate::context::{Context, Contexts};
use crate::error::Error;
use barque_identity::{Credentials, Security, root_cause};
use clap::Args;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// Maximum response size, which is large enough for a page of tasks.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The first master of `barque dev`.
pub(crate) const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:7010";
/// Time after which the next master is tried while the previous one has not responded.
const ATTEMPT_DELAY: Duration = Duration::from_millis(300);
/// Timeout of a health check.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);
/// Time to wait for an election when masters are reachable but none is ready.
const ELECTION_WAIT: Duration = Duration::from_secs(3);

/// Connection options.
#[derive(Debug, Clone, Args)]
pub struct Target {
    /// gRPC address of a master, or several separated by commas, of which the first ready one is used
    /// [default: the current context, or else that of `barque dev`]
    #[arg(long, env = "BARQUE_ENDPOINT", value_name = "URL")]
    endpoint: Option<String>,
    /// Operator certificate file, as created by `barque authority operator`; not needed for masters without
    /// TLS
    #[arg(long, env = "BARQUE_IDENTITY", value_name = "FILE")]
    identity: Option<PathBuf>,
    /// Context to use instead of the current one
    #[arg(long, env = "BARQUE_CONTEXT", value_name = "NAME", conflicts_with = "endpoint")]
    context: Option<String>,
}

impl Target {
    /// Connects to a master that can serve requests. If none can after the time of an election, connects to
    /// any reachable master, which can still serve stale reads.
    pub(crate) async fn connect(&self) -> Result<Channel, Error> {
        self.connect_within(ELECTION_WAIT).await
    }

    /// Like [`Self::connect`], but does not wait for an election.
    pub(crate) async fn connect_any(&self) -> Result<Channel, Error> {
        self.connect_within(Duration::ZERO).await
    }

    async fn connect_within(&self, election_wait: Duration) -> Result<Channel, Error> {
        let context = self.resolve()?;
        let channel = connect(&context, election_wait).await?;
        crate::discovery::refresh(&context, channel.clone()).await;
        Ok(channel)
    }

    /// Returns a target with the same credentials for other masters of the installation. `endpoints` are
    /// separated by commas.
    pub(crate) fn with_endpoints(&self, endpoints: String) -> Result<Self, Error> {
        Ok(Self { endpoint: Some(endpoints), identity: self.resolve()?.identity, context: None })
    }

    /// Combines the options with the selected context.
    pub(crate) fn resolve(&self) -> Result<Context, Error> {
        let contexts = Contexts::visible()?;
        Ok(self.apply_to(contexts.select(self.context.as_deref())?))
    }

    fn apply_to(&self, context: Option<&Context>) -> Context {
        let mut resolved = context.cloned().unwrap_or_default();
        if let Some(list) = &self.endpoint {
            let endpoints: Vec<String> = list
                .split(',')
                .map(str::trim)
                .filter(|address| !address.is_empty())
                .map(Into::into)
                .collect();
            // Other addresses may belong to another installation, such as that of `barque dev`.
            let is_listed =
                |address: &String| resolved.endpoints.iter().any(|own| host(own) == host(address));
            if !endpoints.iter().any(is_listed) {
                let has_tls = endpoints.iter().any(|address| address.starts_with("https://"));
                resolved = Context { identity: resolved.identity.filter(|_| has_tls), ..Context::default() };
            }
            resolved.endpoints = endpoints;
        } else if context.is_none() {
            resolved.endpoints = vec![DEFAULT_ENDPOINT.to_owned()];
        }
        resolved.identity = self.identity.clone().or(resolved.identity);
        resolved
    }
}

/// Returns the `host:port` of an address that may have a scheme.
pub(crate) fn host(address: &str) -> &str {
    address.split_once("://").map_or(address, |(_, host)| host)
}

/// Checks that a context's addresses and identity file are usable, without connecting.
pub(crate) fn validate(context: &Context) -> Result<(), Error> {
    let security = security(context)?;
    context.endpoints.iter().try_for_each(|address| endpoint(address, &security).map(drop))
}

async fn connect(context: &Context, election_wait: Duration) -> Result<Channel, Error> {
    let security = security(context)?;
    let endpoints: Vec<Endpoint> =
        context.endpoints.iter().map(|address| endpoint(address, &security)).collect::<Result<_, _>>()?;
    let deadline = Instant::now() + election_wait;
    loop {
        match probe_all(&endpoints, &security).await {
            Probe::Ready(channel) => return Ok(channel),
            Probe::NotReady(channel) if Instant::now() >= deadline => return Ok(channel),
            Probe::NotReady(_) => tokio::time::sleep(ATTEMPT_DELAY).await,
            Probe::Unreachable(cause) => {
                return Err(Error::Unreachable { endpoint: context.endpoints.join(","), cause });
            }
        }
    }
}

/// The state of a master, as seen by a new connection.
enum Probe {
    Ready(Channel),
    NotReady(Channel),
    Unreachable(String),
}

/// Returns the best state among the masters. Attempts overlap, so that a silent host costs
/// [`ATTEMPT_DELAY`] instead of a connection timeout.
async fn probe_all(endpoints: &[Endpoint], security: &Security) -> Probe {
    let mut best = Probe::Unreachable("no address was given".into());
    let mut remaining = endpoints.iter();
    let mut attempts = FuturesUnordered::new();
    loop {
        attempts.extend(remaining.next().map(|endpoint| probe(endpoint, security, endpoints.len() > 1)));
        match tokio::time::timeout(ATTEMPT_DELAY, attempts.next()).await {
            Ok(None) => return best,
            Ok(Some(ready @ Probe::Ready(_))) => return ready,
            Ok(Some(other)) if matches!(best, Probe::Unreachable(_)) => best = other,
            Ok(Some(_)) | Err(_) => {}
        }
    }
}

async fn probe(endpoint: &Endpoint, security: &Security, has_alternative: bool) -> Probe {
    let channel = match security.connect(endpoint).await {
        Ok(channel) if has_alternative => channel,
        Ok(channel) => return Probe::Ready(channel),
        Err(error) => return Probe::Unreachable(root_cause(&error)),
    };
    let mut health = HealthClient::new(channel.clone());
    match tokio::time::timeout(HEALTH_TIMEOUT, health.check(HealthCheckRequest::default())).await {
        Ok(Ok(response)) if response.get_ref().status() == ServingStatus::Serving => Probe::Ready(channel),
        Ok(_) | Err(_) => Probe::NotReady(channel),
    }
}

fn endpoint(address: &str, security: &Security) -> Result<Endpoint, Error> {
    if address.starts_with("https://") && !security.is_tls() {
        let message = "masters with TLS require a client certificate; pass --identity FILE (create one with \
                       `barque authority operator`)";
        return Err(Error::Input(message.into()));
    }
    // The connector adds TLS and trusts the CA in the identity file, so the URL uses `http`.
    let endpoint = Endpoint::from_shared(format!("http://{}", host(address))).map_err(|_| {
        Error::Input(format!("'{address}' is not a valid address such as {DEFAULT_ENDPOINT}"))
    })?;
    Ok(endpoint.tcp_nodelay(true).http2_keep_alive_interval(Duration::from_secs(5)))
}

fn security(context: &Context) -> Result<Security, Error> {
    let Some(path) = &context.identity else { return Ok(Security::plain()) };
    let identity_error = |error: &dyn std::fmt::Display| Error::Input(format!("{}: {error}", path.display()));
    let text = std::fs::read_to_string(path).map_err(|error| identity_error(&error))?;
    Credentials::from_pem(&text)
        .and_then(|credentials| Security::from_credentials(&credentials))
        .map_err(|error| identity_error(&error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::AwsSettings;

    #[test]
    fn other_installations_do_not_receive_the_contexts_keys() {
        let context = Context {
            endpoints: vec!["https://a:7010".into(), "https://b:7010".into()],
            identity: Some("/admin.pem".into()),
            aws: Some(AwsSettings::default()),
        };
        let credentials = |endpoint: Option<&str>| {
            let target = Target { endpoint: endpoint.map(Into::into), identity: None, context: None };
            let resolved = target.apply_to(Some(&context));
            (resolved.identity.is_some(), resolved.aws.is_some())
        };
        assert_eq!(credentials(None), (true, true));
        assert_eq!(credentials(Some("b:7010")), (true, true));
        assert_eq!(credentials(Some("https://c:7010")), (true, false));
        assert_eq!(credentials(Some(DEFAULT_ENDPOINT)), (false, false));
    }
}
