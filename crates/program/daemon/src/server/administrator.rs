//! The initial principal for AWS clients: a configured root key, or the first administrator.

use super::ServerConfig;
use crate::error::Error;
use barque_gateway::StaticKey;
use barque_identity::{CertificateAuthority, Sealer};
use barque_operations::MasterContext;
use barque_operations::access::Principal;
use barque_operations::user::ADMINISTRATOR;
use barque_operations::{Caller, Operations};
use std::sync::Arc;

/// Returns the configured root key, if any, and the sealer that encrypts the secrets of all other keys.
pub(super) fn keys(
    config: &ServerConfig,
    authority: Option<&Arc<CertificateAuthority>>,
) -> Result<(Option<StaticKey>, Sealer), Error> {
    let configured = match (&config.access_key_id, &config.secret_access_key) {
        (Some(id), Some(secret)) => Some((id, secret)),
        (None, None) => None,
        _ => return Err("set both access_key_id and secret_access_key, or neither".into()),
    };
    let sealer = match (authority, configured) {
        (Some(authority), _) => Sealer::from_ca(authority),
        (None, Some((_, secret))) => Sealer::from_secret(secret.as_bytes())?,
        (None, None) => {
            return Err(
                "without `authority`, access_key_id and secret_access_key must be set, with the same \
             values on all masters"
                    .into(),
            );
        }
    };
    let key = configured.map(|(id, secret)| StaticKey::new(id, secret, &config.account)).transpose()?;
    Ok((key, sealer))
}

/// Creates the first administrator of a new installation. The first leader does this. It creates no access
/// key, because it could deliver the secret only through its log.
pub(super) async fn bootstrap(operations: &Operations) {
    let mut leadership = operations.replica().consensus().watch_leader();
    let Ok(true) = leadership.wait_for(|state| state.leader.is_some()).await.map(|state| state.is_local)
    else {
        return;
    };
    let caller = Caller { principal: Principal::Root.arn(operations.scope()) };
    match operations.create_administrator(&caller).await {
        Ok(false) => {}
        Ok(true) => tracing::info!(
            "created the user {ADMINISTRATOR}; `barque key create {ADMINISTRATOR}` prints an access key for \
             AWS clients"
        ),
        Err(error) => tracing::error!(
            %error,
            "failed to create the user {ADMINISTRATOR}: create it with `barque user create` and `barque policy`"
        ),
    }
}

/// Binds the root user's sessions and tokens to the root key of the configuration, if it has one.
pub(super) fn install_root_key(config: &ServerConfig, master: MasterContext) -> MasterContext {
    match (&config.access_key_id, &config.secret_access_key) {
        (Some(id), Some(secret)) => master.with_root_key(id, secret),
        _ => master,
    }
}
