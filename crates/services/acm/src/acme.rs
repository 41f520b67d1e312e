//! Issuance and renewal through ACME (RFC 8555).
//!
//! ```text
//! probe --check--> order --challenges, check--> validation --CSR--> certificate
//! ```
//!
//! Each step is committed before the CA learns of the next, so a new leader continues the same order.

mod account;
mod attempt;
mod check;
mod issuer;

pub(crate) use issuer::Issuer;

use barque_context::{Caller, MasterContext};
use barque_service_kit::{StoreError, Transaction, transact};

/// The directory of Let's Encrypt.
const DEFAULT_DIRECTORY: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// The installation's settings for ACME.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// Whether the operator has accepted the CA's terms of service. Until then, no CA is contacted.
    pub accepts_terms: bool,
    /// The directory URL of the CA. The default is Let's Encrypt.
    pub directory: Option<String>,
    /// Whether an order is placed although Barque's own check has failed.
    pub skips_check: bool,
}

impl Settings {
    fn directory(&self) -> &str {
        self.directory.as_deref().unwrap_or(DEFAULT_DIRECTORY)
    }

    /// Returns the message for as long as the terms have not been accepted.
    pub(crate) fn unaccepted_terms(&self) -> String {
        format!(
            "No operator has accepted the terms of the certificate authority, which its directory {} links to. To accept \
             them, run `barque config set acme.accept_terms=true` on a master.",
            self.directory()
        )
    }
}

/// Applies the settings to this master.
pub fn configure(master: &MasterContext, settings: Settings) {
    master.set_local(settings);
}

/// Why an attempt ended without a certificate.
#[derive(Debug, thiserror::Error)]
enum Failure {
    /// Names do not lead to the installation. There is one sentence for each.
    #[error("{}", .0.join(" "))]
    Check(Vec<String>),
    /// The order may still succeed.
    #[error("The certificate authority is unavailable: {0}.")]
    Connection(String),
    /// The order has failed, or was not accepted.
    #[error("The certificate authority did not issue the certificate: {0}.")]
    Order(String),
    /// The attempt could not read or record its progress.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<instant_acme::Error> for Failure {
    fn from(error: instant_acme::Error) -> Self {
        let instant_acme::Error::Api(problem) = &error else { return Self::Connection(root_cause(&error)) };

        let text = problem.to_string();
        let text = text.trim_start_matches("API error: ").to_owned();
        let is_bad_nonce = problem.r#type.as_deref() == Some("urn:ietf:params:acme:error:badNonce");
        if is_bad_nonce || problem.status >= Some(500) { Self::Connection(text) } else { Self::Order(text) }
    }
}

fn root_cause(error: &dyn std::error::Error) -> String {
    std::iter::successors(Some(error), |cause| cause.source()).last().unwrap_or(error).to_string()
}

async fn commit<T>(
    master: &MasterContext,
    mutation: impl FnMut(&mut Transaction<'_>) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    transact(master, &Caller { principal: "barque:acm".to_owned() }, mutation).await
}
