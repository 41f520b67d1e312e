//! Lets a task definition use an image in the installation's registry, by the same rules as `barque service`.

use barque_client::image::{EXECUTION_ROLE, builtin_name};
use serde_json::{Value, json};
use tonic::Code;

use crate::api::{Api, ApiError};
use crate::pages::listing::Document as _;

/// What a definition still needs so that its tasks can pull their image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pull {
    Ready,
    /// The definition names the default role, which does not exist yet.
    RoleMissing,
    /// The definition has no role, because the user may not read the default one.
    RoleDenied,
}

impl Pull {
    /// Returns what the review says about the role.
    pub(super) fn note(self) -> Option<String> {
        match self {
            Self::Ready => None,
            Self::RoleMissing => Some(format!(
                "Barque also creates the role {EXECUTION_ROLE}, with which tasks pull images and write logs."
            )),
            Self::RoleDenied => Some(format!(
                "The tasks get no execution role, because you lack iam:GetRole for {EXECUTION_ROLE}. They can pull the image \
                 only on instances whose instance profile allows it."
            )),
        }
    }
}

/// If the image at `pointer` is in the registry, sets its full name and a default execution role. Stores nothing.
pub(super) async fn resolve(api: &Api, definition: &mut Value, pointer: &str) -> Result<Pull, ApiError> {
    let Some(image) = definition.pointer_mut(pointer) else { return Ok(Pull::Ready) };
    let Some(name) = builtin_name(api, image.text("")).await? else { return Ok(Pull::Ready) };
    *image = name.into();

    if !definition.text("/executionRoleArn").is_empty() {
        return Ok(Pull::Ready);
    }

    let (role, pull) = match api.invoke("iam:GetRole", json!({"RoleName": EXECUTION_ROLE})).await {
        Ok(found) => (found.text("/Role/Arn").to_owned(), Pull::Ready),
        Err(error) if error.name == "NoSuchEntity" => (EXECUTION_ROLE.to_owned(), Pull::RoleMissing),
        Err(error) if error.code == Code::PermissionDenied => return Ok(Pull::RoleDenied),
        Err(error) => return Err(error),
    };
    definition["executionRoleArn"] = role.into();
    Ok(pull)
}
