//! What new machines get from masters: agents a certificate, masters the authority itself.

use crate::authority::Authority;
use crate::connection::{Caller, Peer};
use crate::credentials::Credentials;
use crate::error::{IdentityError, root_cause};
use crate::name::{Identity, Role};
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

/// How long an agent's certificate lasts. It asks for a new one when half of that is over.
const AGENT_LASTS: Duration = Duration::from_secs(24 * 60 * 60);
/// What is done for those who come with a token, as the audit trail calls it.
const ISSUES: &str = "barque:IssueCertificate";
const GIVES_AUTHORITY: &str = "barque:GetAuthority";
/// How long one master may take to answer, once it is connected.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// Hears who came with a join token, from where, for what, and with which outcome: `OK`, or why he got nothing.
pub type Witness = Arc<dyn Fn(&str, Option<IpAddr>, &str, &str) + Send + Sync>;

/// Issues certificates to agents, and gives new masters the authority.
#[derive(Clone)]
pub struct CertificateIssuer {
    authority: Arc<Authority>,
    witness: Witness,
}

impl std::fmt::Debug for CertificateIssuer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CertificateIssuer").finish_non_exhaustive()
    }
}

impl CertificateIssuer {
    /// The service, for the gRPC port.
    #[must_use]
    pub fn service(authority: Arc<Authority>, witness: Witness) -> CertificateServiceServer<Self> {
        CertificateServiceServer::new(Self { authority, witness })
    }

    /// Whom the certificate is for: whoever has one stays who he is, a machine with a token becomes a new instance.
    fn whom(&self, peer: Option<&Peer>, join_token: &str) -> Result<Identity, Status> {
        if let Some(Caller::Known(identity) | Caller::Expired(identity)) = peer.map(|peer| &peer.caller)
            && identity.role() == Role::Agent
        {
            return Ok(identity.clone());
        }
        let instance = format!("{:032x}", rand::random::<u128>());
        self.admit(peer, join_token, (Role::Agent, &instance), ISSUES)
    }

    /// Whom a token lets in, in this role and with this name.
    fn admit(
        &self,
        peer: Option<&Peer>,
        join_token: &str,
        (role, name): (Role, &str),
        action: &str,
    ) -> Result<Identity, Status> {
        let token = JoinToken::read(join_token).and_then(|token| token.check(&self.authority, role));
        let admitted = token.and_then(|()| Identity::new(role, name));
        let source = peer.and_then(|peer| peer.address).map(|address| address.ip());
        match &admitted {
            Ok(identity) => (self.witness)(&identity.to_string(), source, action, "OK"),
            Err(_) => (self.witness)("", source, action, "Unauthenticated"),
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
        let identity = self.whom(request.extensions().get::<Peer>(), &request.get_ref().join_token)?;
        let signing_request = &request.get_ref().signing_request;
        let certificate = self.authority.sign(signing_request, &identity, AGENT_LASTS);
        let certificate = certificate.map_err(|error| Status::invalid_argument(error.to_string()))?;
        tracing::info!(%identity, "issued a certificate");
        let authorities = self.authority.certificates().iter().map(|root| root.to_vec().into()).collect();
        Ok(Response::new(IssueCertificateResponse { certificate: certificate.to_vec().into(), authorities }))
    }

    async fn get_authority(
        &self,
        request: Request<GetAuthorityRequest>,
    ) -> Result<Response<GetAuthorityResponse>, Status> {
        // It takes its name from its own configuration.
        let (peer, master) = (request.extensions().get::<Peer>(), (Role::Master, "new"));
        self.admit(peer, &request.get_ref().join_token, master, GIVES_AUTHORITY)?;
        tracing::warn!("gave the authority to a new master, for its join token");
        Ok(Response::new(GetAuthorityResponse { authority: self.authority.to_pem() }))
    }
}

/// Joins with a token: asks the masters (`host:port`) in turn for a certificate.
///
/// # Errors
/// If none gives one; each one's reason.
pub async fn enrol(masters: &[String], token: &JoinToken) -> Result<Credentials, IdentityError> {
    ask(masters, &Security::joining(token)?, &token.to_string(), token.authorities()).await
}

/// New credentials for whom `credentials` are.
///
/// # Errors
/// As [`enrol`].
pub async fn renew(masters: &[String], credentials: &Credentials) -> Result<Credentials, IdentityError> {
    ask(masters, &Security::of(credentials)?, "", credentials.authorities()).await
}

/// The authority of the installation, for a new master with a token for masters.
///
/// # Errors
/// As [`enrol`].
pub async fn ask_for_authority(masters: &[String], token: &JoinToken) -> Result<Authority, IdentityError> {
    let request = GetAuthorityRequest { join_token: token.to_string() };
    let security = Security::joining(token)?;
    let answer =
        ask_in_turn(masters, &security, async |mut client| client.get_authority(request.clone()).await);
    Authority::read(&answer.await?.authority)
}

async fn ask(
    masters: &[String],
    security: &Security,
    join_token: &str,
    known: &[CertificateDer<'static>],
) -> Result<Credentials, IdentityError> {
    let key = KeyPair::generate().map_err(|error| IdentityError::malformed("key", &error))?;
    let signing_request = CertificateParams::default()
        .serialize_request(&key)
        .map_err(|error| IdentityError::malformed("signing request", &error))?;
    let request = IssueCertificateRequest {
        signing_request: signing_request.der().to_vec().into(),
        join_token: join_token.to_owned(),
    };
    let answer =
        ask_in_turn(masters, security, async |mut client| client.issue_certificate(request.clone()).await);
    let IssueCertificateResponse { certificate, authorities } = answer.await?;
    let mut trusted: Vec<_> = authorities.iter().map(|root| CertificateDer::from(root.to_vec())).collect();
    // Masters of an earlier release do not say it.
    if trusted.is_empty() {
        trusted = known.to_vec();
    }
    Credentials::new(key.serialize_der(), CertificateDer::from(certificate.to_vec()), trusted)
}

/// The answer of the first master that gives one.
async fn ask_in_turn<T>(
    masters: &[String],
    security: &Security,
    call: impl AsyncFn(CertificateServiceClient<Channel>) -> Result<Response<T>, Status>,
) -> Result<T, IdentityError> {
    let mut refusals = Vec::new();
    security.prefetch(masters);
    for master in masters {
        let answer = async {
            let endpoint =
                Endpoint::from_shared(format!("http://{master}")).map_err(|error| error.to_string())?;
            let channel = security.connect(&endpoint).await.map_err(|error| root_cause(&error))?;
            let answer =
                tokio::time::timeout(ANSWER_TIME_MAX, call(CertificateServiceClient::new(channel))).await;
            let answer = answer.map_err(|_elapsed| "it does not answer".to_owned())?;
            answer.map_err(|status| status.message().to_owned())
        };
        match answer.await {
            Ok(answer) => return Ok(answer.into_inner()),
            Err(refusal) => refusals.push(format!("{master}: {refusal}")),
        }
    }
    Err(IdentityError::Refused(refusals.join("; ")))
}
