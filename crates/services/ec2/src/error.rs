//! EC2's errors. Its model declares none, so their codes are written where they are returned.

use barque_aws_protocol::protocol::shorten;
use barque_service_kit::{Code, Error, StoreError, Transaction};
use barque_state::command::NetworkChange;

pub(crate) const fn code(name: &'static str) -> Code {
    Code::Declared { name, status: 400 }
}

pub(crate) fn error(name: &'static str, message: impl Into<String>) -> Error {
    Error::new(code(name), message)
}

/// Returns the value of a parameter that the model declares as optional but the operation needs.
pub(crate) fn required<'a>(value: Option<&'a str>, parameter: &str) -> Result<&'a str, Error> {
    value.ok_or_else(|| missing(parameter))
}

pub(crate) fn missing(parameter: &str) -> Error {
    error("MissingParameter", format!("The request must contain the parameter {parameter}"))
}

pub(crate) fn invalid_value(parameter: &str, value: &str, reason: &str) -> Error {
    Error::invalid(format!("Value ({}) for parameter {parameter} is invalid. {reason}", shorten(value)))
}

/// Returns the error for deleting the resource `id`, which `dependent` still needs.
pub(crate) fn in_use(noun: &str, id: &str, dependent: &str) -> Error {
    let message = format!("The {noun} '{id}' has dependencies and cannot be deleted: {dependent}.");
    error("DependencyViolation", message)
}

pub(crate) fn token_mismatch() -> Error {
    error("IdempotentParameterMismatch", "The client token was already used with different parameters.")
}

/// Converts an error of the network tables, keeping its EC2 code.
pub(crate) fn from_network(rejection: barque_model::vpc::NetworkError) -> Error {
    error(rejection.code.as_str(), rejection.message)
}

/// Changes the network tables.
pub(crate) fn change_network(tx: &mut Transaction<'_>, change: NetworkChange) -> Result<(), Error> {
    tx.change_network(change).map_err(|failure| {
        if let StoreError::Network(rejection) = failure { from_network(rejection) } else { failure.into() }
    })
}

pub(crate) fn association_not_found(id: &str) -> Error {
    error("InvalidAssociationID.NotFound", format!("The association ID '{}' does not exist", shorten(id)))
}
