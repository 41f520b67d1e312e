//! Selects a master and connects to it.

use crate::context::{Context, Contexts};
use crate::error::Error;
use barque_client::{Channel, Config};
use barque_identity::Credentials;
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;

/// Maximum response size, which is large enough for a page of tasks.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The first master of `barque dev`.
pub(crate) const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:7010";
/// For how long after its first failure a call is repeated: long enough for an election, and short enough for a person.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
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
        let channel = config(&context)?.with_election_timeout(election_wait).connect().await?;
        crate::discovery::refresh(&context, channel.clone()).await;
        Ok(channel)
    }

    /// Returns a target with the same credentials for other masters of the installation. `endpoints` are
    /// separated by commas.
    pub(crate) fn with_endpoints(&self, endpoints: String) -> Result<Self, Error> {
        Ok(Self { endpoint: Some(endpoints), identity: self.resolve()?.identity, context: None })
    }

    /// Returns the variables with which another `barque` process reaches the same installation, whatever the current
    /// context is by then.
    pub(crate) fn variables(&self) -> Result<Vec<(&'static str, String)>, Error> {
        let context = self.resolve()?;
        let selection = match &self.context {
            Some(name) => ("BARQUE_CONTEXT", name.clone()),
            None => ("BARQUE_ENDPOINT", context.endpoints.join(",")),
        };

        let identity = context.identity.map(std::path::absolute).transpose()?;
        Ok([selection]
            .into_iter()
            .chain(identity.map(|path| ("BARQUE_IDENTITY", path.display().to_string())))
            .collect())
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
    Ok(config(context)?.validate()?)
}

fn config(context: &Context) -> Result<Config, Error> {
    let config = Config::new(&context.endpoints).with_retry_timeout(RETRY_TIMEOUT);
    let Some(path) = &context.identity else { return Ok(config) };

    let identity_error = |error: &dyn std::fmt::Display| Error::Input(format!("{}: {error}", path.display()));
    let text = std::fs::read_to_string(path).map_err(|error| identity_error(&error))?;
    // A master would refuse an expired or malformed identity with a less precise error.
    Credentials::from_pem(&text).map_err(|error| identity_error(&error))?;
    Ok(config.with_identity(text))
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
