//! Classifies registry errors as transient or permanent, and explains them to the user.

use std::io;

use barque_runtime::registry::access_denied_hint;
use oci_client::Reference;
use oci_client::errors::{DigestError, OciDistributionError, OciEnvelope, OciErrorCode};
use oci_client::secrets::RegistryAuth;

use crate::ImageError;

/// Maximum length of a quoted response. Token servers may return whole web pages.
const RESPONSE_LENGTH_MAX: usize = 200;

/// The reason that a layer transfer ended early.
pub(super) enum Interruption {
    /// The layer could not be accepted or stored locally.
    Local(ImageError),
    /// The registry or the network failed.
    Remote(OciDistributionError),
}

impl From<ImageError> for Interruption {
    fn from(error: ImageError) -> Self {
        Self::Local(error)
    }
}

impl From<OciDistributionError> for Interruption {
    fn from(error: OciDistributionError) -> Self {
        Self::Remote(error)
    }
}

/// Returns whether retrying the request may succeed.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "large external enum; unlisted variants are permanent errors"
)]
pub(super) fn is_transient(error: &OciDistributionError) -> bool {
    match error {
        OciDistributionError::RequestError(source) => !source.is_builder() && tls_failure(source).is_none(),
        OciDistributionError::IoError(source) => {
            !source.get_ref().is_some_and(|inner| inner.is::<DigestError>()) && tls_failure(source).is_none()
        }
        OciDistributionError::ServerError { code, .. } => *code >= 500 || *code == 429,
        OciDistributionError::RegistryError { envelope, .. } => {
            has_code(envelope, &[OciErrorCode::Toomanyrequests])
        }
        _ => false,
    }
}

/// Converts a registry error into a message that includes a remedy.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "large external enum; the other variants are self-explanatory"
)]
pub(super) fn explain(image: &Reference, auth: &RegistryAuth, error: &OciDistributionError) -> ImageError {
    let name = image.whole();
    let registry = image.registry();
    let user = if let RegistryAuth::Basic(user, _) = auth { Some(user.as_str()) } else { None };
    let not_found = || match image.digest() {
        None => format!("no image \"{name}\" in the registry {registry}; check its name and tag"),
        Some(_) => format!(
            "no image \"{name}\" in the registry {registry} any more; a new deployment of the service \
             resolves its tag again"
        ),
    };
    let denied = |response: &str| {
        let response: String = response.trim().chars().take(RESPONSE_LENGTH_MAX).collect();
        format!("the registry {registry} refused \"{name}\": {} ({response})", access_denied_hint(user))
    };
    let message = match error {
        OciDistributionError::ImageManifestNotFoundError(reason) if reason.contains("index manifest") => {
            format!(
                "no matching manifest for linux/{} in the index of \"{name}\"",
                crate::platform::host_architecture()
            )
        }
        OciDistributionError::ImageManifestNotFoundError(_) => not_found(),
        OciDistributionError::AuthenticationFailure(response) => denied(response),
        OciDistributionError::UnauthorizedError { .. } => denied("unauthorized"),
        OciDistributionError::RegistryError { envelope, .. }
            if has_code(envelope, &[OciErrorCode::ManifestUnknown, OciErrorCode::NameUnknown]) =>
        {
            not_found()
        }
        OciDistributionError::RegistryError { envelope, .. }
            if has_code(envelope, &[OciErrorCode::Unauthorized, OciErrorCode::Denied]) =>
        {
            denied(&envelope.to_string())
        }
        OciDistributionError::RequestError(source) => match tls_failure(source) {
            Some(failure) => explain_tls_failure(registry, failure),
            None => {
                format!("the registry {registry} cannot be reached for \"{name}\": {}", error_chain(source))
            }
        },
        OciDistributionError::IoError(source) => {
            format!("failed to download \"{name}\" from the registry {registry}: {}", error_chain(source))
        }
        _ => format!("failed to pull \"{name}\" from {registry}: {error}"),
    };
    ImageError::Registry(message)
}

fn has_code(envelope: &OciEnvelope, codes: &[OciErrorCode]) -> bool {
    envelope.errors.iter().any(|error| codes.contains(&error.code))
}

/// Returns the message and remedy for a TLS failure.
fn explain_tls_failure(registry: &str, failure: &rustls::Error) -> String {
    if matches!(failure, rustls::Error::InvalidMessage(_)) {
        return format!(
            "the registry {registry} does not speak TLS; if that is intended, set `plain_http = true` \
             for it in the agent's `[registries]`"
        );
    }
    format!(
        "the registry {registry} is not trusted: {failure}; set its `certificate_authority` in the \
         agent's `[registries]`"
    )
}

fn tls_failure<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a rustls::Error> {
    let mut next = Some(error);
    while let Some(error) = next {
        // `io::Error::source` skips the wrapped error, so check it explicitly.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        let found = wrapped.and_then(|inner| inner.downcast_ref()).or_else(|| error.downcast_ref());
        if found.is_some() {
            return found;
        }
        next = error.source();
    }
    None
}

/// Formats an error with its source chain, because the outermost error reports only that a request failed.
fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}
