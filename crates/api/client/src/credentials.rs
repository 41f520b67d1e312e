//! Turns AWS credentials into bearer tokens, in the format of `aws eks get-token`.

use crate::config::variable;
use crate::masters::root_cause;
use aws_credential_types::Credentials;
use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::{ProvideCredentials, SharedCredentialsProvider, future};
use aws_sigv4::http_request::{SignableBody, SignableRequest, SignatureLocation, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::HeaderValue;
use http_body_util::{BodyExt, Empty};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::Mutex;
use tonic::Status;

/// The request that a token signs. It is never sent.
const URL: &str = "https://sts.barque.internal/?Action=GetCallerIdentity&Version=2011-06-15";
/// The signed header that binds a token to its audience, which is the gRPC API or a Kubernetes cluster.
const AUDIENCE_HEADER: &str = "x-k8s-aws-id";
const GRPC_AUDIENCE: &str = "barque.grpc";
/// How long a token is used before the provider is asked again. Masters accept it for 15 minutes.
const TOKEN_LIFETIME: Duration = Duration::from_secs(60);
const FETCH_TIMEOUT: Duration = Duration::from_secs(15);

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Creates and caches tokens.
#[derive(Debug)]
pub(crate) struct Signer {
    provider: SharedCredentialsProvider,
    region: String,
    /// The last token, and when it was created.
    cache: Mutex<Option<(HeaderValue, Instant)>>,
}

impl Signer {
    pub(crate) fn new(provider: impl ProvideCredentials + 'static, region: &str) -> Self {
        Self {
            provider: SharedCredentialsProvider::new(provider),
            region: region.to_owned(),
            cache: Mutex::default(),
        }
    }

    /// Returns the value of the `authorization` header.
    pub(crate) async fn header(&self) -> Result<HeaderValue, Status> {
        let mut cache = self.cache.lock().await;
        if let Some((header, _)) =
            cache.as_ref().filter(|(_, created_at)| created_at.elapsed() < TOKEN_LIFETIME)
        {
            return Ok(header.clone());
        }

        // A task's credentials come from the masters, so their absence can be temporary.
        let credentials = self.provider.provide_credentials().await;
        let credentials = credentials.map_err(|error| {
            Status::unavailable(format!("failed to obtain credentials: {}", root_cause(&error)))
        })?;
        let expires_soon =
            credentials.expiry().is_some_and(|expiry| expiry < SystemTime::now() + TOKEN_LIFETIME);

        let header = self
            .sign(credentials)
            .map_err(|error| Status::unauthenticated(format!("failed to sign a token: {error}")))?;
        *cache = (!expires_soon).then(|| (header.clone(), Instant::now()));
        Ok(header)
    }

    fn sign(&self, credentials: Credentials) -> Result<HeaderValue, BoxError> {
        let token = sign_token(credentials, &self.region, GRPC_AUDIENCE)?;

        let mut header = HeaderValue::try_from(format!("Bearer {token}"))?;
        header.set_sensitive(true);
        Ok(header)
    }
}

/// Returns the bearer token with which a role session logs in to the Kubernetes cluster `cluster`. It is valid for 15
/// minutes.
///
/// # Errors
///
/// Returns `UNAUTHENTICATED` if the request cannot be signed.
pub fn kubernetes_token(
    [access_key_id, secret_access_key, session_token]: [&str; 3],
    region: &str,
    cluster: &str,
) -> Result<String, Status> {
    let credentials =
        Credentials::new(access_key_id, secret_access_key, Some(session_token.to_owned()), None, "role");
    sign_token(credentials, region, cluster)
        .map_err(|error| Status::unauthenticated(format!("failed to sign a token: {error}")))
}

fn sign_token(credentials: Credentials, region: &str, audience: &str) -> Result<String, BoxError> {
    let mut settings = SigningSettings::default();
    settings.signature_location = SignatureLocation::QueryParams;
    settings.expires_in = Some(TOKEN_LIFETIME);

    let identity = credentials.into();
    let parameters = SigningParams::builder()
        .identity(&identity)
        .region(region)
        .name("sts")
        .time(SystemTime::now())
        .settings(settings)
        .build()?;
    let request = SignableRequest::new(
        "GET",
        URL,
        [(AUDIENCE_HEADER, audience)].into_iter(),
        SignableBody::Bytes(&[]),
    )?;
    let (signature, _) = sign(request, &parameters.into())?.into_parts();

    let mut url = url::Url::parse(URL)?;
    url.query_pairs_mut().extend_pairs(signature.params());
    Ok(format!("k8s-aws-v1.{}", URL_SAFE_NO_PAD.encode(url.as_str())))
}

/// The credentials of a task's role, which its agent serves at this URL.
#[derive(Debug)]
pub(crate) struct ContainerCredentials(String);

#[derive(serde::Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Document {
    access_key_id: String,
    secret_access_key: String,
    token: Option<String>,
}

impl ContainerCredentials {
    pub(crate) fn from_env() -> Option<Self> {
        let relative = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
            .map(|path| format!("http://169.254.170.2{path}"));
        relative.or_else(|| variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")).map(Self)
    }

    async fn fetch(&self) -> Result<Credentials, BoxError> {
        let client = Client::builder(TokioExecutor::new()).build_http::<Empty<Bytes>>();
        let uri: http::Uri = self.0.parse()?;
        let response = client.get(uri).await?;
        if !response.status().is_success() {
            return Err(format!("the agent responded with {}", response.status()).into());
        }

        let body = response.into_body().collect().await?.to_bytes();
        let Document { access_key_id, secret_access_key, token } = serde_json::from_slice(&body)?;
        Ok(Credentials::new(access_key_id, secret_access_key, token, None, "task role"))
    }
}

impl ProvideCredentials for ContainerCredentials {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(async {
            let fetched = tokio::time::timeout(FETCH_TIMEOUT, self.fetch()).await;
            fetched.map_err(CredentialsError::provider_error)?.map_err(CredentialsError::provider_error)
        })
    }
}
