//! Enrolment of new hosts: masters issue certificates to agents and send the CA to new masters.

use crate::authority::CertificateAuthority;
use crate::connection::{Caller, Peer};
use crate::credentials::Credentials;
use crate::error::{IdentityError, root_cause};
use crate::name::{Identity, Role};
use crate::proxy::Proxy;
use crate::security::Security;
use crate::token::JoinToken;
use barque_proto::agent::v1::certificate_service_client::CertificateServiceClient;
use barque_proto::agent::v1::certificate_service_server::{CertificateService, CertificateServiceServer};
use barque_proto::agent::v1::{
    GetAuthorityRequest, GetAuthorityResponse, IssueCertificateRequest, IssueCertificateResponse,
};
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

/// Issues certificates to agents and sends the CA to new masters.
#[derive(Clone)]
pub struct CertificateIssuer {
    ca: Arc<CertificateAuthority>,
    audit: AuditHook,
}

impl std::fmt::Debug for CertificateIssuer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CertificateIssuer").finish_non_exhaustive()
    }
}

impl CertificateIssuer {
    /// Creates the service for the gRPC port.
    #[must_use]
    pub fn service(ca: Arc<CertificateAuthority>, audit: AuditHook) -> CertificateServiceServer<Self> {
        CertificateServiceServer::new(Self { ca, audit })
    }

    /// Returns the identity to certify. An agent with a certificate keeps its identity; a host with a join
    /// token becomes a new instance.
    fn resolve_identity(&self, peer: Option<&Peer>, join_token: &str) -> Result<Identity, Status> {
        if let Some(Caller::Authenticated(identity) | Caller::Expired(identity)) =
            peer.map(|peer| &peer.caller)
            && identity.role() == Role::Agent
        {
            return Ok(identity.clone());
        }
        let instance = format!("{:032x}", rand::random::<u128>());
        self.admit(peer, join_token, (Role::Agent, &instance), ISSUE_CERTIFICATE_ACTION)
    }

    /// Verifies a join token for `role`, audits the attempt and returns the new identity.
    fn admit(
        &self,
        peer: Option<&Peer>,
        join_token: &str,
        (role, name): (Role, &str),
        action: &str,
    ) -> Result<Identity, Status> {
        let token = JoinToken::parse(join_token).and_then(|token| token.verify(&self.ca, role));
        let admitted = token.and_then(|()| Identity::new(role, name));
        let source = peer.and_then(|peer| peer.address).map(|address| address.ip());
        match &admitted {
            Ok(identity) => (self.audit)(&identity.to_string(), source, action, "OK"),
            Err(_) => (self.audit)("", source, action, "Unauthenticated"),
        }
        admitted.map_err(|error| Status::unauthenticated(error.to_string()))
    }
}

#[tonic::async_trait]
impl CertificateService for CertificateIssuer {
    async fn issue_certificate(
        &self,
        request: Request<IssueCertificateRequest>,
    ) -> Result<Response<IssueCertificateResponse>, Status> {
        let identity =
            self.resolve_identity(request.extensions().get::<Peer>(), &request.get_ref().join_token)?;
        let signing_request = &request.get_ref().signing_request;
        let certificate = self.ca.sign(signing_request, &identity, AGENT_CERTIFICATE_LIFETIME);
        let certificate = certificate.map_err(|error| Status::invalid_argument(error.to_string()))?;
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
        let master = (Role::Master, "new");
        self.admit(peer, &request.get_ref().join_token, master, GET_AUTHORITY_ACTION)?;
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
