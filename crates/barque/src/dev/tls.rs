//! `--tls`: an authority of the installation's own, and what its clients need.

use super::layout::write_secret;
use crate::authority;
use crate::error::Error;
use barque_identity::{Authority, Credentials, Identity, JoinToken, Role, Security};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Longer than anybody keeps an installation on one machine.
const LASTS: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);

/// The keys of an installation on this machine.
#[derive(Debug, Clone)]
pub(super) struct Tls {
    /// The authority, for masters.
    pub(super) authority: PathBuf,
    /// Its certificate, for AWS clients.
    pub(super) certificate: PathBuf,
    /// An operator, for `barque` and other gRPC clients.
    pub(super) operator: PathBuf,
    /// For agents.
    pub(super) join_token: String,
    /// How `dev` itself connects.
    pub(super) security: Security,
}

impl Tls {
    /// The keys in this directory, made if they are missing.
    pub(super) fn prepare(data_dir: &Path) -> Result<Self, Error> {
        let file = |name: &str| data_dir.join(name);
        let (authority, certificate, operator) =
            (file("authority.pem"), file("ca.pem"), file("operator.pem"));
        if !authority.exists() {
            write_secret(&authority, &Authority::generate()?.to_pem())?;
        }
        let issuer = authority::read(&authority)?;
        write_secret(&certificate, &issuer.certificate_pem())?;
        let credentials: Credentials = issuer.identify(&Identity::new(Role::Operator, "dev")?, &[], LASTS)?;
        credentials.write(&operator)?;
        let join_token = JoinToken::new(&issuer, LASTS).to_string();
        Ok(Self { authority, certificate, operator, join_token, security: Security::of(&credentials)? })
    }
}
