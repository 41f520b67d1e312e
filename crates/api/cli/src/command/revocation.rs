//! The `barque authority` subcommands that call the masters.

use super::scope::CommonArgs;
use crate::error::Error;
use crate::output::{age, table};
use barque_proto::control::v1::identity_service_client::IdentityServiceClient;
use barque_proto::control::v1::{ListRevocationsRequest, RevokeIdentityRequest};
use barque_proto::types::v1;
use clap::Subcommand;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Manage certificate revocations.
#[derive(Debug, Subcommand)]
pub enum Revocation {
    /// Revoke all current certificates of an identity; the masters disconnect it immediately
    Revoke {
        /// Identity: operator/NAME, agent/INSTANCE or master/NAME
        whose: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// List revoked identities
    Revoked {
        #[command(flatten)]
        scope: CommonArgs,
    },
}

impl Revocation {
    pub(crate) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Revoke { whose, scope: CommonArgs { target, output } } => {
                let mut client = IdentityServiceClient::new(target.connect().await?);
                let request = RevokeIdentityRequest { identity: whose };
                let revoked = client.revoke_identity(request).await?.into_inner();
                // Certificate timestamps have one-second resolution. Wait so that a certificate issued after
                // this returns is newer than the revocation.
                tokio::time::sleep(until_next_second()).await;
                output.print(&revoked, |revoked| render_table(revoked.revocation.as_slice()))
            }
            Self::Revoked { scope: CommonArgs { target, output } } => {
                let mut client = IdentityServiceClient::new(target.connect().await?);
                let listed = client.list_revocations(ListRevocationsRequest::default()).await?.into_inner();
                output.print(&listed, |listed| render_table(&listed.revocations))
            }
        }
    }
}

fn until_next_second() -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Duration::from_secs(now.as_secs() + 1).saturating_sub(now)
}

fn render_table(revocations: &[v1::Revocation]) -> String {
    let row = |revocation: &v1::Revocation| {
        let afterwards = if revocation.identity.starts_with("operator/") {
            "new certificates are accepted"
        } else {
            "no certificate is accepted"
        };
        vec![revocation.identity.clone(), age(revocation.revoked_at_ms), afterwards.into()]
    };
    table(&["revoked", "since", "afterwards"], revocations.iter().map(row))
}
