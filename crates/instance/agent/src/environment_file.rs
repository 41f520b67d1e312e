//! Files of environment: task definitions name them as objects in S3. They come from whatever speaks S3, or from a directory
//! of this machine that holds them as `BUCKET/FILE.env`.

use crate::role::RoleCredentials;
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

/// Whatever is longer is no file of environment.
const BYTES_MAX: u64 = 1 << 20;
/// For one attempt, and for all of them together.
const ATTEMPT_MAX: Duration = Duration::from_secs(10);
const DOWNLOAD_MAX: Duration = Duration::from_secs(30);
const RETRIES: usize = 3;

/// Who asks, and where.
pub(crate) struct Reader<'a> {
    /// A directory, or the address of what speaks S3; `None` if this machine has no such files.
    pub(crate) place: Option<&'a str>,
    /// The region that requests are signed for.
    pub(crate) region: &'a str,
    /// What they are signed with; unsigned ones get what everybody may read.
    pub(crate) signer: Option<&'a RoleCredentials>,
}

impl Reader<'_> {
    /// The texts of some objects, by their ARNs (`arn:aws:s3:::BUCKET/FILE.env`), in their order.
    ///
    /// # Errors
    /// Which of them is not to be had, and why.
    pub(crate) async fn texts(&self, arns: &[String]) -> Result<Vec<String>, RuntimeError> {
        let mut texts = Vec::new();
        for arn in arns {
            texts.push(self.text(arn).await.map_err(|why| {
                let message = format!("unable to download env files: {arn}: {why}");
                RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
            })?);
        }
        Ok(texts)
    }

    async fn text(&self, arn: &str) -> Result<String, FetchError> {
        let object = arn.splitn(6, ':').nth(5).unwrap_or(arn);
        let is_plain = Path::new(object).components().all(|part| matches!(part, Component::Normal(_)));
        let place = self.place.filter(|_| is_plain);
        let (Some(place), Some((bucket, file))) = (place, object.split_once('/')) else {
            return Err(FetchError::Unavailable);
        };
        let bytes = if place.starts_with("http://") || place.starts_with("https://") {
            self.download(place, bucket, file).await?
        } else {
            tokio::fs::read(Path::new(place).join(object)).await?
        };
        String::from_utf8(bytes).map_err(|_| FetchError::NotUtf8)
    }

    async fn download(&self, endpoint: &str, bucket: &str, file: &str) -> object_store::Result<Vec<u8>> {
        let options =
            ClientOptions::new().with_timeout(ATTEMPT_MAX).with_allow_http(endpoint.starts_with("http://"));
        let retry =
            RetryConfig { max_retries: RETRIES, retry_timeout: DOWNLOAD_MAX, ..RetryConfig::default() };
        let mut builder = AmazonS3Builder::new()
            .with_endpoint(endpoint)
            .with_region(self.region)
            .with_bucket_name(bucket)
            .with_client_options(options)
            .with_retry(retry)
            .with_skip_signature(self.signer.is_none());
        if let Some(signer) = self.signer {
            builder = builder
                .with_access_key_id(&signer.access_key_id)
                .with_secret_access_key(&signer.secret_access_key);
            if !signer.session_token.is_empty() {
                builder = builder.with_token(&signer.session_token);
            }
        }
        let found = builder.build()?.get(&path::Path::parse(file)?).await?;
        if found.meta.size > BYTES_MAX {
            let source = format!("it has {} bytes, and {BYTES_MAX} are allowed", found.meta.size).into();
            return Err(object_store::Error::Generic { store: "S3", source });
        }
        Ok(found.bytes().await?.into())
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
        let reader = Reader { place: dir.path().to_str(), region: "us-east-1", signer: None };
        let said = match reader.texts(&[format!("arn:aws:s3:::{object}")]).await {
            Ok(texts) => texts.concat(),
            Err(error) => error.to_string(),
        };
        assert_eq!(said, expected);
    }

    #[tokio::test]
    async fn files_lie_below_the_directory_of_their_bucket() {
        check("bucket/a.env", "A=1\n").await;
        let refused = |what: &str| {
            format!("CannotCreateContainerError: unable to download env files: arn:aws:s3:::{what}")
        };
        check(
            "bucket/../../etc/a.env",
            &refused(&format!("bucket/../../etc/a.env: {}", FetchError::Unavailable)),
        )
        .await;
        check("a.env", &refused(&format!("a.env: {}", FetchError::Unavailable))).await;
        check("bucket/no.env", &refused("bucket/no.env: the file is not valid UTF-8")).await;
        check("bucket/b.env", &refused("bucket/b.env: No such file or directory (os error 2)")).await;
    }
}
