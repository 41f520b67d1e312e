use barque_model_codec::convert::required;
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::log::v1 as log;
use barque_proto::log::v1::conditional::Precondition as Wire;
use barque_state::Command;
use barque_state::command::{Conditional, Precondition};

use crate::marker::Replicated;

impl ToProto<Replicated> for Conditional {
    type Proto = log::Conditional;

    fn to_proto(&self) -> log::Conditional {
        let precondition = match &self.precondition {
            Precondition::Version(version) => Wire::Version(*version),
            Precondition::UnusedToken { token, resource } => Wire::UnusedToken(log::UnusedToken {
                token: Some(token.to_proto()),
                resource: resource.clone(),
            }),
        };
        log::Conditional { entry: Some(nest(&self.command)), precondition: Some(precondition) }
    }
}

impl FromProto<Replicated> for Conditional {
    type Proto = log::Conditional;

    fn from_proto(proto: log::Conditional) -> Result<Self, DecodeError> {
        let precondition =
            match proto.precondition.ok_or(DecodeError::UnknownVariant { field: "precondition" })? {
                Wire::Version(version) => Precondition::Version(version),
                Wire::UnusedToken(log::UnusedToken { token, resource }) => {
                    Precondition::UnusedToken { token: required(token, "token")?, resource }
                }
            };
        Ok(Self { precondition, command: unnest(proto.entry, "Conditional")? })
    }
}

/// Encodes a command that another command wraps.
pub(super) fn nest(command: &Command) -> Box<log::Entry> {
    Box::new(log::Entry { command: Some(Command::to_proto(command)), ..log::Entry::default() })
}

/// Decodes the command that the message `message_name` wraps.
pub(super) fn unnest(
    entry: Option<Box<log::Entry>>,
    message_name: &'static str,
) -> Result<Box<Command>, DecodeError> {
    let mut entry = *entry.ok_or(DecodeError::UnknownCommand)?;
    let command = Command::from_proto(entry.command.take().ok_or(DecodeError::UnknownCommand)?)?;
    if entry != log::Entry::default() {
        return Err(DecodeError::UnknownField { message_name });
    }
    Ok(command.into())
}
