//! The key that AWS clients begin with: one that is configured, or the first user's.

use super::ServerConfig;
use crate::error::Error;
use barque_gateway::StaticKey;
use barque_identity::{Authority, Sealer};
use barque_operations::access::Principal;
use barque_operations::user::ADMINISTRATOR;
use barque_operations::{Caller, Operations};
use std::sync::Arc;

/// The configured key, and what the secrets of all other keys are encrypted with.
pub(super) fn keys(
    config: &ServerConfig,
    authority: Option<&Arc<Authority>>,
) -> Result<(Option<StaticKey>, Sealer), Error> {
    let configured = match (&config.access_key_id, &config.secret_access_key) {
        (Some(id), Some(secret)) => Some((id, secret)),
        (None, None) => None,
        _ => return Err("set both access_key_id and secret_access_key, or neither".into()),
    };
    let sealer = match (authority, configured) {
        (Some(authority), _) => Sealer::of_authority(authority),
        (None, Some((_, secret))) => Sealer::of_secret(secret.as_bytes())?,
        (None, None) => {
            return Err("without an authority, access_key_id and secret_access_key must be set, the same on all masters".into());
        }
    };
    let key = configured.map(|(id, secret)| StaticKey::new(id, secret, &config.account)).transpose()?;
    Ok((key, sealer))
}

/// Makes the first administrator of an installation that nobody has used yet. The master that leads it first does so, and says
/// the key to whoever reads its log.
pub(super) async fn found(operations: &Operations) {
    let mut leadership = operations.replica().consensus().watch_leader();
    let Ok(true) = leadership.wait_for(|now| now.leader.is_some()).await.map(|now| now.is_local) else {
        return;
    };
    let caller = Caller { principal: Principal::Root.arn(operations.scope()) };
    match operations.create_administrator(&caller).await {
        Ok(None) => {}
        Ok(Some(key)) => tracing::warn!(
            access_key_id = key.id,
            secret_access_key = key.secret,
            "this installation is new: its administrator signs with this key, which is shown this once"
        ),
        Err(error) => tracing::error!(
            %error,
            "no key was made for an administrator: `barque key create {ADMINISTRATOR}` makes one, after `barque user create`"
        ),
    }
}
