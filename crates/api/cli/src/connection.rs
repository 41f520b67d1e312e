//! The connection to a master.

use crate::error::Error;
use barque_identity::{Credentials, Security, root_cause};
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// Maximum response size, which is large enough for a page of tasks.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Connection options.
#[derive(Debug, Clone, Args)]
pub struct Target {
    /// gRPC address of a master, or several separated by commas, which are tried in order
    #[arg(long, env = "BARQUE_ENDPOINT", default_value = "http://127.0.0.1:7010", value_name = "URL")]
    pub(crate) endpoint: String,
    /// Operator certificate file, as created by `barque authority operator`; not needed for masters without
    /// TLS
    #[arg(long, env = "BARQUE_IDENTITY", value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
}

impl Target {
    /// Connects to the first reachable master.
    pub(crate) async fn connect(&self) -> Result<Channel, Error> {
        let security = self.security()?;
        let mut cause = String::from("no address was given");
        for address in self.endpoint.split(',').map(str::trim).filter(|address| !address.is_empty()) {
            let (scheme, host) = address.split_once("://").unwrap_or(("", address));
            if scheme == "https" && !security.is_tls() {
                let message = "masters with TLS require a client certificate; pass --identity FILE (create one with \
                 `barque authority operator`)";
                return Err(Error::Input(message.into()));
            }
            // The connector adds TLS and trusts the CA in the identity file, so the URL uses `http`.
            let endpoint = Endpoint::from_shared(format!("http://{host}"))
                .map_err(|_| {
                    Error::Input(format!("'{address}' is not a valid address such as http://127.0.0.1:7010"))
                })?
                .tcp_nodelay(true)
                .http2_keep_alive_interval(Duration::from_secs(5));
            match security.connect(&endpoint).await {
                Ok(channel) => return Ok(channel),
                Err(error) => cause = root_cause(&error),
            }
        }
        Err(Error::Unreachable { endpoint: self.endpoint.clone(), cause })
    }

    fn security(&self) -> Result<Security, Error> {
        let Some(path) = &self.identity else { return Ok(Security::plain()) };
        let identity_error =
            |error: &dyn std::fmt::Display| Error::Input(format!("{}: {error}", path.display()));
        let text = std::fs::read_to_string(path).map_err(|error| identity_error(&error))?;
        Credentials::from_pem(&text)
            .and_then(|credentials| Security::from_credentials(&credentials))
            .map_err(|error| identity_error(&error))
    }
}
