//! The errors that the kit raises for any service. [`Service::rename`](crate::Service::rename) gives them the
//! names that a particular service uses.

use crate::store_error::StoreError;
use barque_aws_protocol::{Code, Error};
use barque_context::{ErrorKind, OperationError};
use barque_store::StoreRejection;

/// Every attempt of a transaction conflicted with other writes.
pub const CONFLICT: Code = Code::Declared { name: "ConcurrentModification", status: 409 };
/// The input set `DryRun`, and the caller has the permissions for the call. Nothing was done.
pub const DRY_RUN: Code = Code::Declared { name: "DryRunOperation", status: 412 };
/// A quota or size limit of the store was exceeded.
pub const LIMIT_EXCEEDED: Code = Code::Declared { name: "LimitExceeded", status: 400 };
/// A resource would have too many tags.
pub const TOO_MANY_TAGS: Code = Code::Declared { name: "TooManyTags", status: 400 };
/// A pagination token is malformed or belongs to another list.
pub const INVALID_TOKEN: Code = Code::Declared { name: "InvalidNextToken", status: 400 };
/// A stored secret was encrypted with a key that the masters no longer have. Retrying does not help.
pub const UNDECRYPTABLE: Code = Code::Declared { name: "DecryptionFailure", status: 400 };
/// The installation cannot perform the operation yet, for example during a rolling upgrade.
pub const UNSUPPORTED: Code = Code::Declared { name: "UnsupportedOperation", status: 400 };

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        if error == StoreError::Rejected(StoreRejection::Conflict) {
            Self::new(CONFLICT, error.to_string())
        } else if matches!(error, StoreError::Undecryptable(_)) {
            Self::new(UNDECRYPTABLE, error.to_string())
        } else {
            from_operation(error.into())
        }
    }
}

/// Converts the error of a method of `MasterContext`.
#[must_use]
pub fn from_operation(error: OperationError) -> Error {
    let codes = [
        (ErrorKind::AccessDenied, Code::AccessDenied),
        (ErrorKind::Throttled, Code::Throttled),
        (ErrorKind::LimitExceeded, LIMIT_EXCEEDED),
        (ErrorKind::UnsupportedFeature, UNSUPPORTED),
        (ErrorKind::Unavailable, Code::Internal),
        (ErrorKind::StorageFull, Code::Internal),
        (ErrorKind::Timeout, Code::Internal),
        (ErrorKind::Server, Code::Internal),
    ];
    // The other kinds are violated constraints for which the service has no error of its own.
    let code = codes.iter().find(|(kind, _)| *kind == error.kind).map_or(Code::Validation, |(_, code)| *code);
    Error::new(code, error.message)
}
