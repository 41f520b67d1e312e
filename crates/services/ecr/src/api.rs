//! The operations of the ECR API, and the conversions that they share.

mod image_list;
mod images;
mod layers;
mod lifecycle;
mod policy;
mod preview;
mod pull_through;
mod repositories;
pub(crate) mod scanning;
mod tags;
mod token;

use barque_context::Consistency;
use barque_service_kit::{Access, Caller, Context, Error, View, read};
use serde_json::Value;

use crate::error::EcrError;
use crate::shapes::code;
use crate::stored::Repository;
use crate::{name, repository};
pub(crate) use pull_through::Rules;

/// The default of `maxResults`.
const PAGE_SIZE: i32 = 100;

/// Performs the operations that need the blob store or the state of ECS.
pub(crate) struct Api;

/// Rejects a call that names another account's registry.
pub(crate) fn check_registry_id(_operation: &str, caller: &Caller, input: &mut Value) -> Result<(), Error> {
    let listed = input.get("registryIds").and_then(Value::as_array).into_iter().flatten();
    let mut ids = listed.chain(input.get("registryId")).filter_map(Value::as_str);
    if ids.all(|id| id == caller.account) {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "The registry ID must be {}, the only registry of this server.",
        caller.account
    )))
}

/// Returns the operation's permission on a repository.
fn access(view: &View<'_>, name: &str) -> Result<Access, Error> {
    name::check_repository(name)?;
    Ok(repository::access(view, name)?)
}

fn registry_id(view: &View<'_>) -> Option<String> {
    Some(view.scope().account.clone())
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// Converts a size to the API's type.
fn long(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

fn proposer(context: &Context) -> barque_context::Caller {
    barque_context::Caller { principal: context.caller.arn.clone() }
}

async fn find_repository(context: &Context, name: &str) -> Result<Repository, EcrError> {
    read(&context.master, Consistency::Linearizable, |view| repository::find(view, name)).await
}

impl From<EcrError> for Error {
    fn from(error: EcrError) -> Self {
        let code = match &error {
            EcrError::Store(error) => return error.clone().into(),
            EcrError::InvalidName
            | EcrError::InvalidTag
            | EcrError::InvalidDigest
            | EcrError::InvalidManifest(_)
            | EcrError::ReferencedByIndex(_) => code::INVALID_PARAMETER,
            EcrError::RepositoryNotFound(_) => code::REPOSITORY_NOT_FOUND,
            EcrError::ImageNotFound(_) => code::IMAGE_NOT_FOUND,
            EcrError::BlobNotFound(_) | EcrError::MissingBlob(_) => code::LAYERS_NOT_FOUND,
            EcrError::UploadNotFound => code::UPLOAD_NOT_FOUND,
            EcrError::InvalidOffset { size_bytes } => {
                let last_byte = size_bytes.saturating_sub(1);
                return Self::new(code::INVALID_LAYER_PART, error.to_string())
                    .with("lastValidByteReceived", last_byte.into());
            }
            EcrError::DigestMismatch { .. } => code::INVALID_LAYER,
            EcrError::MissingChild(_) => code::REFERENCED_IMAGES_NOT_FOUND,
            EcrError::ImmutableTag(_) => code::IMAGE_TAG_ALREADY_EXISTS,
            EcrError::LimitExceeded { .. } => code::LIMIT_EXCEEDED,
            EcrError::Interrupted(_) | EcrError::BlobStore(_) => code::SERVER,
        };
        Self::new(code, error.to_string())
    }
}
