//! Client tokens, which make retried calls idempotent.

use crate::Operations;
use crate::error::OperationError;
use barque_state::command::ClientToken;
use sha2::{Digest, Sha256};
use std::fmt::Debug;

/// Maximum length of the token of a call that ECS does not define one for.
const LENGTH_MAX: usize = 64;

impl Operations {
    /// Returns the token with which [`MasterContext::once`](crate::MasterContext::once) recognizes a repeated
    /// `request`, or `None` if `token` is empty. Each user and role has its own tokens.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed token.
    pub fn client_token(
        &self,
        operation: &str,
        token: &str,
        request: &impl Debug,
    ) -> Result<Option<ClientToken>, OperationError> {
        let owner = self.call.as_ref().map(|call| call.requester().principal.payer());
        client_token(operation, &owner.unwrap_or_default(), Some(token), LENGTH_MAX, request)
    }
}

/// Builds the token for `operation` in `cluster`, with a digest of all parameters.
///
/// The digest covers their `Debug` output, which only has to be stable while the token is stored. If a
/// release changes that output, a retry fails with a conflict and is never executed twice.
pub(crate) fn client_token(
    operation: &str,
    cluster: &str,
    token: Option<&str>,
    length_max: usize,
    parameters: &impl Debug,
) -> Result<Option<ClientToken>, OperationError> {
    let Some(token) = token.filter(|token| !token.is_empty()) else { return Ok(None) };
    if token.len() > length_max || !token.bytes().all(|b| (33..=126).contains(&b)) {
        return Err(OperationError::invalid(format!(
            "clientToken must be up to {length_max} characters of ASCII 33 to 126."
        )));
    }
    let digest = Sha256::digest(format!("{parameters:?}"));
    let mut head = [0_u8; 16];
    head.copy_from_slice(&digest[..16]);
    let parameters_digest = u128::from_be_bytes(head);
    Ok(Some(ClientToken { token: format!("{operation}/{cluster}/{token}"), parameters_digest }))
}

/// Derives a number from the token and its parameters, for IDs that must be the same on a retry.
pub(crate) fn entropy(token: &ClientToken) -> u64 {
    let digest = Sha256::digest(format!("{}/{}", token.token, token.parameters_digest));
    let mut head = [0_u8; 8];
    head.copy_from_slice(&digest[..8]);
    u64::from_be_bytes(head)
}
