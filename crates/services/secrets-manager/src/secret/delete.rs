//! Deletes secrets, at once or after a recovery window.

use std::ops::RangeInclusive;

use barque_aws_protocol::shape::Timestamp;
use barque_context::MasterContext;
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State};
use barque_service_kit::{Access, Caller, Error, Key, Mutation, Resource, Transaction, View, transact};

use super::{DELETED_INDEX, access, find, find_active, lookup, with_key};
use crate::shapes::{
    DeleteSecretRequest, DeleteSecretResponse, RestoreSecretRequest, RestoreSecretResponse, code, op,
};
use crate::stored::Secret;

const RECOVERY_DAYS: RangeInclusive<i64> = 7..=30;
const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Returns the recovery window in days, or `None` for a forced deletion.
fn recovery_days(input: &DeleteSecretRequest) -> Result<Option<i64>, Error> {
    let message = match (input.force_delete_without_recovery, input.recovery_window_in_days) {
        (Some(true), None) => return Ok(None),
        (Some(true), Some(_)) => {
            "You can't use ForceDeleteWithoutRecovery in conjunction with RecoveryWindowInDays."
        }
        (_, None) => return Ok(Some(*RECOVERY_DAYS.end())),
        (_, Some(days)) if RECOVERY_DAYS.contains(&days) => return Ok(Some(days)),
        (_, Some(_)) => "The RecoveryWindowInDays value must be between 7 and 30 days (inclusive).",
    };
    Err(Error::new(code::INVALID_PARAMETER, message))
}

impl Mutation for op::DeleteSecret {
    const FIELDS: &'static [&'static str] =
        &["SecretId", "ForceDeleteWithoutRecovery", "RecoveryWindowInDays"];

    fn access(view: &View<'_>, input: &DeleteSecretRequest) -> Result<Vec<Access>, Error> {
        let days = recovery_days(input)?;
        let access =
            access(view, &input.secret_id)?.key("secretsmanager:ForceDeleteWithoutRecovery", days.is_none());
        Ok(vec![with_key(access, "secretsmanager:RecoveryWindowInDays", days)])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteSecretRequest,
    ) -> Result<DeleteSecretResponse, Error> {
        let now_ms = tx.now().0;
        let (secret, deletion_ms) = match recovery_days(input)? {
            Some(days) => {
                let expires_at_ms = now_ms + days.unsigned_abs() * DAY_MS;
                let secret = find_active(tx, &input.secret_id)?.value;
                let secret = Secret { deleted_at_ms: now_ms, changed_at_ms: now_ms, expires_at_ms, ..secret };
                tx.put(&secret)?;
                (Some(secret), expires_at_ms)
            }
            // As on AWS, a forced deletion succeeds even if the secret does not exist.
            None => {
                let secret = lookup(tx, &input.secret_id)?.map(|secret| secret.value);
                secret.as_ref().map(|secret| tx.delete::<Secret>(&secret.name)).transpose()?;
                (secret, now_ms)
            }
        };

        let name = input.secret_id.strip_prefix(&super::arn_prefix(tx)).unwrap_or(&input.secret_id);
        let missing = || Secret {
            name: name.to_owned(),
            suffix: super::UNKNOWN_SUFFIX.to_owned(),
            ..Secret::default()
        };
        let secret = secret.unwrap_or_else(missing);
        Ok(DeleteSecretResponse {
            arn: Some(secret.arn(tx)),
            name: Some(secret.name),
            deletion_date: Some(Timestamp::from_ms(deletion_ms)),
        })
    }
}

impl Mutation for op::RestoreSecret {
    const FIELDS: &'static [&'static str] = &["SecretId"];

    fn access(view: &View<'_>, input: &RestoreSecretRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.secret_id)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &RestoreSecretRequest,
    ) -> Result<RestoreSecretResponse, Error> {
        let secret = Secret { deleted_at_ms: 0, expires_at_ms: 0, ..find(tx, &input.secret_id)?.value };
        tx.put(&secret)?;
        Ok(RestoreSecretResponse { arn: Some(secret.arn(tx)), name: Some(secret.name) })
    }
}

/// Deletes a secret with its versions if its recovery window has ended. Returns the end of a window that has not.
///
/// # Errors
///
/// Returns an error if the secret cannot be decoded.
pub fn purge_expired(tx: &mut Transaction<'_>, name: &str) -> Result<Option<u64>, Error> {
    let Some(secret) = tx.get::<Secret>(name)?.filter(|secret| secret.is_deleted()) else { return Ok(None) };
    if !secret.is_expired(tx) {
        return Ok(Some(secret.expires_at_ms));
    }

    tx.delete::<Secret>(name)?;
    Ok(None)
}

/// Purges each deleted secret at the end of its recovery window.
pub(crate) struct Purger(pub(crate) MasterContext);

impl Reconciler for Purger {
    type Key = Key;
    type Memory = ();

    fn name(&self) -> &'static str {
        "secrets-purge"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        control::indexed_keys::<Secret>(state, DELETED_INDEX, "true")
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Key> {
        let is_deleted =
            |key: &&Key| control::index_values(state, key, DELETED_INDEX).any(|value| value == "true");
        control::changed(events, &[Secret::KIND]).filter(is_deleted).cloned().collect()
    }

    async fn reconcile(&self, _: &Leader, key: &Key, (): &mut ()) -> PassResult {
        let caller = barque_context::Caller { principal: "barque:secrets-manager".to_owned() };
        let expires_at_ms = transact(&self.0, &caller, |tx| purge_expired(tx, &key.id)).await?;
        Ok(expires_at_ms.map(control::Timestamp))
    }
}
