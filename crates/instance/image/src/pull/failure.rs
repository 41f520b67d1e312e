//! A registry's failures: which of them may pass, and what to do about the others.

use std::io;

use barque_runtime::registry::advice;
use oci_client::Reference;
use oci_client::errors::{DigestError, OciDistributionError, OciEnvelope, OciErrorCode};
use oci_client::secrets::RegistryAuth;

use crate::ImageError;

/// Answers of token servers may be whole pages.
const ANSWER_LENGTH_MAX: usize = 200;

/// Why the transfer of a layer ended before the layer did.
pub(super) enum Interruption {
    /// This machine cannot take it.
    Here(ImageError),
    /// The registry, or what lies between.
    There(OciDistributionError),
}

impl From<ImageError> for Interruption {
    fn from(error: ImageError) -> Self {
        Self::Here(error)
    }
}

impl From<OciDistributionError> for Interruption {
    fn from(error: OciDistributionError) -> Self {
        Self::There(error)
    }
}

/// Whether the same request may succeed a moment later.
#[expect(clippy::wildcard_enum_match_arm, reason = "a long foreign list; what is not named is an answer")]
pub(super) fn may_pass(error: &OciDistributionError) -> bool {
    match error {
        OciDistributionError::RequestError(source) => !source.is_builder() && tls_failure(source).is_none(),
        OciDistributionError::IoError(source) => {
            !source.get_ref().is_some_and(|inner| inner.is::<DigestError>()) && tls_failure(source).is_none()
        }
        OciDistributionError::ServerError { code, .. } => *code >= 500 || *code == 429,
        OciDistributionError::RegistryError { envelope, .. } => {
            says(envelope, &[OciErrorCode::Toomanyrequests])
        }
        _ => false,
    }
}

/// A registry's failure, with what to do about it.
#[expect(clippy::wildcard_enum_match_arm, reason = "a long foreign list; the rest says itself what happened")]
pub(super) fn explain(image: &Reference, auth: &RegistryAuth, error: &OciDistributionError) -> ImageError {
    let (name, registry) = (image.whole(), image.registry());
    let user = if let RegistryAuth::Basic(user, _) = auth { Some(user.as_str()) } else { None };
    let absent = || match image.digest() {
        None => format!("no image \"{name}\" in the registry {registry}; check its name and tag"),
        Some(_) => format!(
            "no image \"{name}\" in the registry {registry} any more; a new deployment of a service takes what its tag stands \
             for now"
        ),
    };
    let refused = |answer: &str| {
        let answer: String = answer.trim().chars().take(ANSWER_LENGTH_MAX).collect();
        format!("the registry {registry} refused \"{name}\": {} ({answer})", advice(user))
    };
    let message = match error {
        OciDistributionError::ImageManifestNotFoundError(_) => absent(),
        OciDistributionError::AuthenticationFailure(answer) => refused(answer),
        OciDistributionError::UnauthorizedError { .. } => refused("unauthorized"),
        OciDistributionError::RegistryError { envelope, .. }
            if says(envelope, &[OciErrorCode::ManifestUnknown, OciErrorCode::NameUnknown]) =>
        {
            absent()
        }
        OciDistributionError::RegistryError { envelope, .. }
            if says(envelope, &[OciErrorCode::Unauthorized, OciErrorCode::Denied]) =>
        {
            refused(&envelope.to_string())
        }
        OciDistributionError::RequestError(source) => match tls_failure(source) {
            Some(failure) => distrusted(registry, failure),
            None => format!("the registry {registry} cannot be reached for \"{name}\": {}", chain(source)),
        },
        OciDistributionError::IoError(source) => {
            format!("the registry {registry} did not send \"{name}\" as it should: {}", chain(source))
        }
        _ => format!("pulling \"{name}\" from {registry} failed: {error}"),
    };
    ImageError::Registry(message)
}

fn says(envelope: &OciEnvelope, codes: &[OciErrorCode]) -> bool {
    envelope.errors.iter().any(|error| codes.contains(&error.code))
}

/// What to do about a registry whose TLS is not what it should be.
fn distrusted(registry: &str, failure: &rustls::Error) -> String {
    if matches!(failure, rustls::Error::InvalidMessage(_)) {
        return format!(
            "the registry {registry} does not speak TLS; if that is meant to be, say `plain_http = true` for it in the \
             agent's `[registries]`"
        );
    }
    format!(
        "the registry {registry} is not trusted: {failure}; name its `certificate_authority` in the agent's `[registries]`"
    )
}

fn tls_failure<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a rustls::Error> {
    let mut next = Some(error);
    while let Some(error) = next {
        // What an I/O error was made of is not among its causes.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        let found = wrapped.and_then(|inner| inner.downcast_ref()).or_else(|| error.downcast_ref());
        if found.is_some() {
            return found;
        }
        next = error.source();
    }
    None
}

/// An error with its causes: the outermost one alone says only that a request failed.
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}
