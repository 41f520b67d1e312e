//! `--tls`: creates the installation's CA and client credentials.

use super::layout::write_secret;
use barque_daemon::authority;
use barque_daemon::error::Error;
use barque_identity::{CertificateAuthority, Credentials, Identity, JoinToken, Security};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Validity period, longer than the life of any development installation.
const VALIDITY: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);

/// TLS files and credentials of a development installation.
#[derive(Debug, Clone)]
pub(super) struct Tls {
    /// CA file for the masters.
    pub(super) authority: PathBuf,
    /// CA certificate for AWS clients.
    pub(super) certificate: PathBuf,
    /// Operator credentials for `barque` and other gRPC clients.
    pub(super) operator: PathBuf,
    /// Join token for the agents.
    pub(super) join_token: String,
    /// Transport security of `barque dev` itself.
    pub(super) security: Security,
}

impl Tls {
    /// Loads the CA from `data_dir`, creating it if necessary, and issues the credentials.
    pub(super) fn prepare(data_dir: &Path) -> Result<Self, Error> {
        let file = |name: &str| data_dir.join(name);
        let authority = file("authority.pem");
        let certificate = file("ca.pem");
        let operator = file("operator.pem");
        if !authority.exists() {
            write_secret(&authority, &CertificateAuthority::generate()?.to_pem())?;
        }
        let issuer = authority::read(&authority)?;
        write_secret(&certificate, &issuer.certificate_pem())?;
        let credentials: Credentials = issuer.issue(&Identity::root("dev")?, &[], VALIDITY)?;
        credentials.write(&operator)?;
        let join_token = JoinToken::new(&issuer, VALIDITY).to_string();
        Ok(Self {
            authority,
            certificate,
            operator,
            join_token,
            security: Security::from_credentials(&credentials)?,
        })
    }
}
