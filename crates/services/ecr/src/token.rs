//! The audiences of the bearer tokens that the API issues and the registry verifies.

use crate::name::Digest;

/// The audience of the password that `GetAuthorizationToken` returns for the user `AWS`.
pub(crate) const LOGIN_AUDIENCE: &str = "ecr";

/// Returns the audience of the token in a URL from `GetDownloadUrlForLayer`, which has the form
/// `/v2/NAME/blobs/DIGEST?token=TOKEN`.
pub(crate) fn download_audience(repository: &str, digest: &Digest) -> String {
    format!("ecr/{repository}@{digest}")
}
