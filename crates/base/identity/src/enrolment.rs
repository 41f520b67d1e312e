//! Enrolment of new hosts: masters issue certificates to agents and send the CA to new masters.

use crate::authority::CertificateAuthority;
use crate::connection::{Caller, Peer};
use crate::credentials::Credentials;
use crate::error::{IdentityError, root_cause};
use crate::name::{Identity, Role};
use crate::proxy::Proxy;
use crate::security::Security;
use crate::token::JoinToken;
use barque_model::{Grant, InstanceId};
use barque_proto::agent::v1::certificate_service_client::CertificateServiceClient;
use barque_proto::agent::v1::certificate_service_server::{CertificateService, CertificateServiceServer};
use barque_proto::agent::v1::{
    GetAuthorityRequest, GetAuthorityResponse, IssueCertificateRequest, IssueCertificateResponse,
};
use futures::future::BoxFuture;
use rcgen::{CertificateParams, KeyPair};
use rustls::pki_types::CertificateDer;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status};

/// Lifetime of an agent's certificate. The agent renews it halfway through.
const AGENT_CERTIFICATE_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);
/// Audit action names for requests made with a join token.
const ISSUE_CERTIFICATE_ACTION: &str = "barque:IssueCertificate";
const GET_AUTHORITY_ACTION: &str = "barque:GetAuthority";
/// Response timeout for one master, once connected.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Audit callback for join token requests. Receives the principal, source address, action and outcome (`OK`
/// or an error code).
pub type AuditHook = Arc<dyn Fn(&str, Option<IpAddr>, &str, &str) + Send + Sync>;

/// Stores the grant of an instance. Without a grant, it checks that the instance still has one.
pub type GrantHook =
    Arc<dyn Fn(InstanceId, Option<Grant>) -> BoxFuture<'static, Result<(), Status>> + Send + Sync>;

/// Issues certificates to agents and sends the CA to new masters.
#[derive(Clone)]
pub struct CertificateIssuer {
    ca: Arc<CertificateAuthority>,
    audit: AuditHook,
    grants: GrantHook,
}

impl std::fmt::Debug for CertificateIssuer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CertificateIssuer").finish_non_exhaustive()
    }
}

impl CertificateIssuer {
    /// Creates the service for the gRPC port.
    #[must_use]
    pub fn service(
        ca: Arc<CertificateAuthority>,
        audit: AuditHook,
        grants: GrantHook,
    ) -> CertificateServiceServer<Self> {
        CertificateServiceServer::new(Self { ca, audit, grants })
    }

    /// Verifies a join token for the role of `identity`, audits the attempt and returns the token's grant.
    fn admit(
        &self,
        peer: Option<&Peer>,
        join_token: &str,
        identity: &Identity,
        action: &str,
    ) -> Result<Grant, Status> {
        let verify = |token: JoinToken| token.verify(&self.ca, identity.role()).map(|()| token);
        let admitted = JoinToken::parse(join_token).and_then(verify);

        let source = peer.and_then(|peer| peer.address).map(|address| address.ip());
        match &admitted {
            Ok(_) => (self.audit)(&identity.to_string(), source, action, "OK"),
            Err(_) => (self.audit)("", source, action, "Unauthenticated"),
        }
        admitted
            .map(|token| token.grant().clone())
            .map_err(|error| Status::unauthenticated(error.to_string()))
    }
}

/// Returns the instance in the caller's agent certificate, even if that has expired.
fn certified_instance(peer: Option<&Peer>) -> Option<InstanceId> {
    let (Caller::Authenticated(identity) | Caller::Expired(identity)) = &peer?.caller else { return None };
    identity.name().parse().ok().filter(|_| identity.role() == Role::Agent)
}

fn invalid(error: IdentityError) -> Status {
    Status::invalid_argument(error.to_string())
}

#[tonic::async_trait]
impl CertificateService for CertificateIssuer {
    async fn issue_certificate(
        &self,
        request: Request<IssueCertificateRequest>,
    ) -> Result<Response<IssueCertificateResponse>, Status> {
        let peer = request.extensions().get::<Peer>();
        let IssueCertificateRequest { signing_request, join_token } = request.get_ref();
        let known = certified_instance(peer);
        let instance = known.unwrap_or_else(|| InstanceId(rand::random()));
        let identity = Identity::new(Role::Agent, &instance.to_string()).map_err(invalid)?;

        let needs_token = known.is_none() || !join_token.is_empty();
        let grant = needs_token.then(|| self.admit(peer, join_token, &identity, ISSUE_CERTIFICATE_ACTION));
        let grant = grant.transpose()?;
        let certificate = self.ca.sign(signing_request, &identity, AGENT_CERTIFICATE_LIFETIME);
        let certificate = certificate.map_err(invalid)?;
        (self.grants)(instance, grant).await?;

        tracing::info!(%identity, "issued a certificate");
        let authorities = self.ca.certificates().iter().map(|root| root.to_vec().into()).collect();
        Ok(Response::new(IssueCertificateResponse { certificate: certificate.to_vec().into(), authorities }))
    }

    async fn get_authority(
        &self,
        request: Request<GetAuthorityRequest>,
    ) -> Result<Response<GetAuthorityResponse>, Status> {
        // The name is a placeholder: a master takes its name from its own configuration.
        let peer = request.extensions().get::<Peer>();
        let master = Identity::new(Role::Master, "new").map_err(invalid)?;
        self.admit(peer, &request.get_ref().join_token, &master, GET_AUTHORITY_ACTION)?;
        tracing::warn!("sent the CA to a new master that presented a join token");
        Ok(Response::new(GetAuthorityResponse { authority: self.ca.to_pem() }))
    }
}

/// Requests a certificate with a join token, trying each master (`host:port`) in turn.
///
/// # Errors
///
/// Returns [`IdentityError::Rejected`] with each master's reason if none issues a certificate.
pub async fn enrol(
    masters: &[String],
    token: &JoinToken,
    proxy: &Proxy,
) -> Result<Credentials, IdentityError> {
    let security = Security::from_join_token(token)?.with_proxy(proxy.clone());
    request_certificate(masters, &security, &token.to_proof()).await
}

/// Requests new credentials for the identity in `credentials`.
///
/// # Errors
///
/// Same as [`enrol`].
pub async fn renew(
    masters: &[String],
    credentials: &Credentials,
    proxy: &Proxy,
) -> Result<Credentials, IdentityError> {
    let security = Security::from_credentials(credentials)?.with_proxy(proxy.clone());
    request_certificate(masters, &security, "").await
}

/// Like [`renew`], and replaces the instance's grant with that of `token`. A deregistered instance can return in
/// this way.
///
/// # Errors
///
/// Same as [`enrol`].
pub async fn rejoin(
    masters: &[String],
    credentials: &Credentials,
    token: &JoinToken,
    proxy: &Proxy,
) -> Result<Credentials, IdentityError> {
    let security = Security::from_credentials(credentials)?.with_proxy(proxy.clone());
    request_certificate(masters, &security, &token.to_proof()).await
}

/// Fetches the installation's CA for a new master, using a master join token.
///
/// # Errors
///
/// Same as [`enrol`].
pub async fn fetch_ca(masters: &[String], token: &JoinToken) -> Result<CertificateAuthority, IdentityError> {
    let request = GetAuthorityRequest { join_token: token.to_proof() };
    let security = Security::from_join_token(token)?;
    let response = call_first_available(masters, &security, async |mut client| {
        client.get_authority(request.clone()).await
    });
    CertificateAuthority::from_pem(&response.await?.authority)
}

async fn request_certificate(
    masters: &[String],
    security: &Security,
    join_token: &str,
) -> Result<Credentials, IdentityError> {
    let key = KeyPair::generate().map_err(|error| IdentityError::malformed("key", &error))?;
    let signing_request = CertificateParams::default()
        .serialize_request(&key)
        .map_err(|error| IdentityError::malformed("signing request", &error))?;
    let request = IssueCertificateRequest {
        signing_request: signing_request.der().to_vec().into(),
        join_token: join_token.to_owned(),
    };
    let response = call_first_available(masters, security, async |mut client| {
        client.issue_certificate(request.clone()).await
    });
    let IssueCertificateResponse { certificate, authorities } = response.await?;
    let trusted = authorities.iter().map(|root| CertificateDer::from(root.to_vec())).collect();
    Credentials::new(key.serialize_der(), CertificateDer::from(certificate.to_vec()), trusted)
}

/// Calls each master in turn and returns the first successful response.
async fn call_first_available<T>(
    masters: &[String],
    security: &Security,
    call: impl AsyncFn(CertificateServiceClient<Channel>) -> Result<Response<T>, Status>,
) -> Result<T, IdentityError> {
    let mut failures = Vec::new();
    security.prefetch(masters);
    for master in masters {
        let response = async {
            let endpoint =
                Endpoint::from_shared(format!("http://{master}")).map_err(|error| error.to_string())?;
            let channel = security.connect(&endpoint).await.map_err(|error| root_cause(&error))?;
            let response =
                tokio::time::timeout(RESPONSE_TIMEOUT, call(CertificateServiceClient::new(channel))).await;
            let response = response.map_err(|_elapsed| "the request timed out".to_owned())?;
            response.map_err(|status| status.message().to_owned())
        };
        match response.await {
            Ok(response) => return Ok(response.into_inner()),
            Err(failure) => failures.push(format!("{master}: {failure}")),
        }
    }
    Err(IdentityError::Rejected(failures.join("; ")))
}
