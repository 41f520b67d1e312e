//! `barque image certificate`.

use super::registry::Registry;
use crate::connection::Target;
use crate::error::Error;
use crate::output::print;
use barque_identity::Credentials;
use clap::Args;
use std::path::PathBuf;

/// Options of `barque image certificate`.
#[derive(Debug, Args)]
pub struct Certificate {
    /// Write DIRECTORY/HOST:PORT/ca.crt instead of printing; Docker and skopeo read /etc/docker/certs.d
    #[arg(long, value_name = "DIRECTORY")]
    install: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

impl Certificate {
    pub(super) async fn run(self) -> Result<(), Error> {
        let no_tls = "the context has no identity file; masters without TLS need no certificate";
        let identity = self.target.resolve()?.identity.ok_or_else(|| Error::Input(no_tls.into()))?;
        let invalid =
            |error: &dyn std::fmt::Display| Error::Input(format!("{}: {error}", identity.display()));
        let text = std::fs::read_to_string(&identity).map_err(|error| invalid(&error))?;
        let pem = Credentials::from_pem(&text).map_err(|error| invalid(&error))?.ca_pem();
        let Some(directory) = self.install else { return print(&pem) };
        let directory = directory.join(Registry::log_in(self.target.connect().await?).await?.address);
        let file = directory.join("ca.crt");
        std::fs::create_dir_all(&directory)
            .and_then(|()| std::fs::write(&file, pem))
            .map_err(|error| Error::Input(format!("failed to write {}: {error}", file.display())))?;
        print(&format!("Wrote {}", file.display()))
    }
}
