//! Certificate revocations.

use super::change::Change;
use crate::command::RevokeIdentity;
use crate::entry::Output;
use crate::event::AccessChange;
use crate::rejection::Rejection;
use alloc::borrow::ToOwned;
use alloc::sync::Arc;
use barque_model::{Invalid, Revocation, limits};

pub(super) fn revoke(change: &mut Change<'_>, command: &RevokeIdentity) -> Result<Output, Rejection> {
    add(change, &command.identity)?;
    Ok(Output::Done)
}

/// Revokes `identity` and drops old agent revocations, whose certificates have expired.
pub(super) fn add(change: &mut Change<'_>, identity: &str) -> Result<(), Rejection> {
    let now = change.now();
    let is_needed = |revocation: &Revocation| {
        !revocation.identity.starts_with("agent/")
            || now.0 < revocation.revoked_at.0.saturating_add(limits::AGENT_REVOCATION_RETENTION_MS)
    };
    let needed = change.state.revocations.values().filter(|revocation| is_needed(revocation)).count();
    if needed >= limits::REVOCATIONS_MAX && !change.state.revocations.contains_key(identity) {
        return Err(Invalid::client("Too many revocations: replace the certificate authority.").into());
    }
    let revocations = Arc::make_mut(&mut change.state.revocations);
    revocations.retain(|_, revocation| is_needed(revocation));
    revocations.insert(identity.to_owned(), Revocation { identity: identity.to_owned(), revoked_at: now });
    change.emit(AccessChange::Identity(identity.to_owned()).into());
    Ok(())
}
