//! Loads the environment files that task definitions reference as S3 objects. They are read from an
//! S3-compatible service, or from a local directory laid out as `BUCKET/FILE.env`.

use crate::role::RoleCredentials;
use barque_model::Arn;
use barque_runtime::{RuntimeError, RuntimeErrorKind};
use object_store::aws::AmazonS3Builder;
use object_store::{ClientOptions, ObjectStoreExt, RetryConfig, path};
use std::path::{Component, Path};
use std::time::Duration;

/// An environment file could not be loaded.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error("not available on this container instance; check the ARN and `secrets.environment_files`")]
    Unavailable,
    #[error(transparent)]
    Download(#[from] object_store::Error),
    #[error(transparent)]
    Read(#[from] std::io::Error),
    #[error("the file is not valid UTF-8")]
    NotUtf8,
}

/// Maximum size of a downloaded environment file, in bytes.
const BYTES_MAX: u64 = 1 << 20;
/// Timeouts for a single attempt and for all attempts together.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(30);
const RETRIES: usize = 3;

/// The source of environment files and the credentials to read them.
pub(crate) struct Reader<'a> {
    /// A directory or an S3-compatible endpoint, or `None` if this host has no source configured.
    pub(crate) location: Option<&'a str>,
    /// The region used to sign requests.
    pub(crate) region: &'a str,
    /// The signing credentials. Without them only public objects can be read.
    pub(crate) credentials: Option<&'a RoleCredentials>,
}

impl Reader<'_> {
    /// Reads the objects with the given ARNs (`arn:aws:s3:::BUCKET/FILE.env`), in order.
    ///
    /// # Errors
    ///
    /// Returns an error that names the first object that cannot be read and the cause.
    pub(crate) async fn read_all(&self, arns: &[String]) -> Result<Vec<String>, RuntimeError> {
        let mut texts = Vec::new();
        for arn in arns {
            texts.push(self.read(arn).await.map_err(|cause| {
                let message = format!("unable to download env files: {arn}: {cause}");
                RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
            })?);
        }
        Ok(texts)
    }

    async fn read(&self, arn: &str) -> Result<String, FetchError> {
        let object = Arn::parse(arn).map_or(arn, |arn| arn.resource);
        let is_plain = Path::new(object).components().all(|part| matches!(part, Component::Normal(_)));
        let location = self.location.filter(|_| is_plain);
        let (Some(location), Some((bucket, file))) = (location, object.split_once('/')) else {
            return Err(FetchError::Unavailable);
        };
        let bytes = if location.starts_with("http://") || location.starts_with("https://") {
            self.download(location, bucket, file).await?
        } else {
            tokio::fs::read(Path::new(location).join(object)).await?
        };
        String::from_utf8(bytes).map_err(|_| FetchError::NotUtf8)
    }

    async fn download(&self, endpoint: &str, bucket: &str, file: &str) -> object_store::Result<Vec<u8>> {
        let options = ClientOptions::new()
            .with_timeout(ATTEMPT_TIMEOUT)
            .with_allow_http(endpoint.starts_with("http://"));
        let retry =
            RetryConfig { max_retries: RETRIES, retry_timeout: DOWNLOAD_TIMEOUT, ..RetryConfig::default() };
        let mut builder = AmazonS3Builder::new()
            .with_endpoint(endpoint)
            .with_region(self.region)
            .with_bucket_name(bucket)
            .with_client_options(options)
            .with_retry(retry)
            .with_skip_signature(self.credentials.is_none());
        if let Some(credentials) = self.credentials {
            builder = builder
                .with_access_key_id(&credentials.access_key_id)
                .with_secret_access_key(&credentials.secret_access_key);
            if !credentials.session_token.is_empty() {
                builder = builder.with_token(&credentials.session_token);
            }
        }
        let object = builder.build()?.get(&path::Path::parse(file)?).await?;
        if object.meta.size > BYTES_MAX {
            let source =
                format!("the file size of {} bytes exceeds the limit of {BYTES_MAX}", object.meta.size)
                    .into();
            return Err(object_store::Error::Generic { store: "S3", source });
        }
        Ok(object.bytes().await?.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn check(object: &str, expected: &str) {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("bucket")).unwrap();
        std::fs::write(dir.path().join("bucket/a.env"), "A=1\n").unwrap();
        std::fs::write(dir.path().join("bucket/no.env"), [0xff, 0xfe]).unwrap();
        let reader = Reader { location: dir.path().to_str(), region: "us-east-1", credentials: None };
        let actual = match reader.read_all(&[format!("arn:aws:s3:::{object}")]).await {
            Ok(contents) => contents.concat(),
            Err(error) => error.to_string(),
        };
        assert_eq!(actual, expected);
    }

    #[tokio::test]
    async fn reads_files_only_from_bucket_directory() {
        check("bucket/a.env", "A=1\n").await;
        let error_message = |detail: &str| {
            format!("CannotCreateContainerError: unable to download env files: arn:aws:s3:::{detail}")
        };
        check(
            "bucket/../../etc/a.env",
            &error_message(&format!("bucket/../../etc/a.env: {}", FetchError::Unavailable)),
        )
        .await;
        check("a.env", &error_message(&format!("a.env: {}", FetchError::Unavailable))).await;
        check("bucket/no.env", &error_message("bucket/no.env: the file is not valid UTF-8")).await;
        check("bucket/b.env", &error_message("bucket/b.env: No such file or directory (os error 2)")).await;
    }
}
