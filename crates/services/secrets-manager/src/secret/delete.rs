//! Deletes secrets, at once or after a recovery window.

use std::convert::Infallible;
use std::ops::RangeInclusive;
use std::time::Duration;

use barque_aws_protocol::shape::Timestamp;
use barque_operations::Operations;
use barque_service_kit::{Access, Caller, Error, Mutation, Resource, Transaction, View, transact};

use super::{DELETED_INDEX, access, find, find_active, lookup, with_key};
use crate::shapes::{
    DeleteSecretRequest, DeleteSecretResponse, RestoreSecretRequest, RestoreSecretResponse, code, op,
};
use crate::stored::Secret;

const RECOVERY_DAYS: RangeInclusive<i64> = 7..=30;
const DAY_MS: u64 = 24 * 60 * 60 * 1000;
const PURGE_INTERVAL: Duration = Duration::from_secs(60);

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
        Ok(DeleteSecretResponse {
            arn: secret.as_ref().map(|secret| secret.arn(tx)),
            name: secret.map(|secret| secret.name),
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

/// Deletes one secret whose recovery window has ended, with its versions. Returns whether there was one.
///
/// # Errors
///
/// Returns an error if a secret cannot be decoded.
pub fn purge_expired(tx: &mut Transaction<'_>) -> Result<bool, Error> {
    let mut deleted = tx.find::<Secret>(DELETED_INDEX, "true", None);
    let expired =
        deleted.find(|secret| secret.as_ref().map_or(true, |secret| secret.is_expired(tx))).transpose()?;
    drop(deleted);
    Ok(expired.map(|secret| tx.delete::<Secret>(&secret.name)).transpose()?.is_some())
}

/// Purges expired secrets while this master is the leader.
pub(crate) async fn run_purge(operations: Operations) -> Infallible {
    let caller = barque_operations::Caller { principal: "secretsmanager.amazonaws.com".to_owned() };
    loop {
        operations.replica().wait_for_rows(&[Secret::KIND]).await;
        tokio::time::sleep(PURGE_INTERVAL).await;
        while operations.replica().consensus().leader_token().is_some() {
            match transact(&operations, &caller, purge_expired).await {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => {
                    tracing::warn!(%error, "failed to purge expired secrets; retrying in a minute");
                    break;
                }
            }
        }
    }
}
