//! Preconditions of commands.

use super::change::Change;
use crate::command::{Command, Conditional, Precondition};
use crate::entry::Output;
use crate::rejection::Rejection;
use crate::request::TokenRecord;
use crate::version;
use alloc::string::ToString;
use alloc::vec::Vec;
use barque_model::Invalid;

pub(super) fn apply(change: &mut Change<'_>, wrapper: &Conditional) -> Result<Output, Rejection> {
    let Conditional { precondition, command } = wrapper;
    if matches!(**command, Command::Conditional(_)) {
        return Err(Invalid::parameter("A command cannot have two preconditions.").into());
    }

    match precondition {
        Precondition::Version(expected) => {
            let current = version::of_target(change.state, command.inner());
            if current != *expected {
                return Err(Rejection::VersionConflict(current));
            }
            super::dispatch(change, command)
        }
        Precondition::UnusedToken { token, resource } => {
            if change.state.token(&token.token).is_some() {
                return Err(Rejection::TokenConflict(Vec::new()));
            }
            let output = super::dispatch(change, command)?;

            let resource = if let Output::TaskDefinition(created) = &output {
                created.id.to_string()
            } else {
                resource.clone()
            };
            let record = TokenRecord { resource, ..TokenRecord::new(token.parameters_digest, change.now()) };
            change.state.tokens.insert(token.token.clone(), record);
            Ok(output)
        }
    }
}
