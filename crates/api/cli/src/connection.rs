//! The connection to a master.

use crate::error::Error;
use barque_identity::{Credentials, Security, root_cause};
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// Answers are bounded by what a page of tasks takes.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Which masters to ask.
#[derive(Debug, Clone, Args)]
pub struct Target {
    /// gRPC address of a master; several, separated by commas, are tried in turn
    #[arg(long, env = "BARQUE_ENDPOINT", default_value = "http://127.0.0.1:7010", value_name = "URL")]
    pub(crate) endpoint: String,
    /// File with the certificate of an operator, as `barque authority operator` makes it; none for masters without TLS
    #[arg(long, env = "BARQUE_IDENTITY", value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
}

impl Target {
    /// A connection to the first master that accepts one.
    pub(crate) async fn connect(&self) -> Result<Channel, Error> {
        let security = self.security()?;
        let mut why = String::from("no address was given");
        for address in self.endpoint.split(',').map(str::trim).filter(|address| !address.is_empty()) {
            let (scheme, host) = address.split_once("://").unwrap_or(("", address));
            if scheme == "https" && !security.is_tls() {
                let message = "masters with TLS ask who you are: say --identity FILE (`barque authority operator` makes one)";
                return Err(Error::Input(message.into()));
            }
            // TLS is below: the identity's authority decides whom to trust.
            let endpoint = Endpoint::from_shared(format!("http://{host}"))
                .map_err(|_| {
                    Error::Input(format!("'{address}' is not an address such as http://127.0.0.1:7010"))
                })?
                .tcp_nodelay(true)
                .http2_keep_alive_interval(Duration::from_secs(5));
            match security.connect(&endpoint).await {
                Ok(channel) => return Ok(channel),
                Err(error) => why = root_cause(&error),
            }
        }
        Err(Error::Unreachable { endpoint: self.endpoint.clone(), why })
    }

    fn security(&self) -> Result<Security, Error> {
        let Some(path) = &self.identity else { return Ok(Security::plain()) };
        let unusable = |error: &dyn std::fmt::Display| Error::Input(format!("{}: {error}", path.display()));
        let text = std::fs::read_to_string(path).map_err(|error| unusable(&error))?;
        Credentials::read(&text).and_then(|own| Security::of(&own)).map_err(|error| unusable(&error))
    }
}
