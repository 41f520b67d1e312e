//! What `barque authority` asks the masters.

use super::scope::Scope;
use crate::error::Error;
use crate::output::{age, table};
use barque_proto::control::v1::identities_client::IdentitiesClient;
use barque_proto::control::v1::{ListRevocationsRequest, RevokeIdentityRequest};
use barque_proto::types::v1;
use clap::Subcommand;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// What to do about lost keys.
#[derive(Debug, Subcommand)]
pub enum Revocation {
    /// Revoke the certificates that somebody has now; all masters cut him off at once
    Revoke {
        /// Whose: operator/NAME, agent/INSTANCE or master/NAME
        whose: String,
        #[command(flatten)]
        scope: Scope,
    },
    /// List whose certificates were revoked
    Revoked {
        #[command(flatten)]
        scope: Scope,
    },
}

impl Revocation {
    pub(crate) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Revoke { whose, scope: Scope { target, output } } => {
                let mut client = IdentitiesClient::new(target.connect().await?);
                let request = RevokeIdentityRequest { identity: whose };
                let revoked = client.revoke_identity(request).await?.into_inner();
                // Certificates know the second they were made in: one that is made after this returns must be younger.
                tokio::time::sleep(left_of_second()).await;
                output.print(&revoked, |revoked| people(revoked.revocation.as_slice()))
            }
            Self::Revoked { scope: Scope { target, output } } => {
                let mut client = IdentitiesClient::new(target.connect().await?);
                let listed = client.list_revocations(ListRevocationsRequest::default()).await?.into_inner();
                output.print(&listed, |listed| people(&listed.revocations))
            }
        }
    }
}

fn left_of_second() -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Duration::from_secs(now.as_secs() + 1).saturating_sub(now)
}

fn people(revocations: &[v1::Revocation]) -> String {
    let row = |revocation: &v1::Revocation| {
        let afterwards = if revocation.identity.starts_with("operator/") {
            "new certificates count"
        } else {
            "nothing counts"
        };
        vec![revocation.identity.clone(), age(revocation.revoked_at_ms), afterwards.into()]
    };
    table(&["revoked", "since", "afterwards"], revocations.iter().map(row))
}
