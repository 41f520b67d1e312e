//! Trusted CA roots. They are consulted at each handshake, so roots can change without a restart.

use crate::crypto::provider;
use crate::error::IdentityError;
use crate::name::Owner;
use parking_lot::RwLock;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

/// The replaceable set of trusted roots.
#[derive(Debug)]
pub(crate) struct TrustStore(RwLock<Arc<TrustedRoots>>);

/// An immutable set of roots with their rustls verifiers.
#[derive(Debug)]
pub(crate) struct TrustedRoots {
    roots: Vec<CertificateDer<'static>>,
    server_verifier: Arc<WebPkiServerVerifier>,
    client_verifier: Arc<dyn ClientCertVerifier>,
}

impl TrustedRoots {
    fn new(roots: &[CertificateDer<'static>]) -> Result<Self, IdentityError> {
        let malformed =
            |error: &dyn std::fmt::Display| IdentityError::malformed("certificate authority", error);
        let mut store = RootCertStore::empty();
        for root in roots {
            store.add(root.clone()).map_err(|error| malformed(&error))?;
        }
        let store = Arc::new(store);
        let server_verifier =
            WebPkiServerVerifier::builder_with_provider(Arc::clone(&store), provider()).build();
        let client_verifier = WebPkiClientVerifier::builder_with_provider(store, provider()).build();
        Ok(Self {
            roots: roots.to_vec(),
            server_verifier: server_verifier.map_err(|error| malformed(&error))?,
            client_verifier: client_verifier.map_err(|error| malformed(&error))?,
        })
    }

    /// Returns whether `certificate` is signed by one of the roots and was valid at `at`.
    pub(crate) fn verifies(&self, certificate: &CertificateDer<'_>, at: SystemTime) -> bool {
        let at = UnixTime::since_unix_epoch(at.duration_since(UNIX_EPOCH).unwrap_or_default());
        self.client_verifier.verify_client_cert(certificate, &[], at).is_ok()
    }
}

impl TrustStore {
    pub(crate) fn new(roots: &[CertificateDer<'static>]) -> Result<Self, IdentityError> {
        Ok(Self(RwLock::new(Arc::new(TrustedRoots::new(roots)?))))
    }

    pub(crate) fn current(&self) -> Arc<TrustedRoots> {
        Arc::clone(&self.0.read())
    }

    /// Replaces the trusted roots. Returns whether they changed.
    pub(crate) fn replace(&self, roots: &[CertificateDer<'static>]) -> Result<bool, IdentityError> {
        let is_new = self.current().roots != roots;
        if is_new {
            *self.0.write() = Arc::new(TrustedRoots::new(roots)?);
        }
        Ok(is_new)
    }
}

impl ServerCertVerifier for TrustStore {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.current().server_verifier.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            now,
        )
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.current().server_verifier.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.current().server_verifier.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.current().server_verifier.supported_verify_schemes()
    }
}

/// Verifies client certificates against the trusted roots. Accepts an expired agent certificate, so that the
/// agent can renew it.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) trust: Arc<TrustStore>,
    /// Whether clients without a certificate are rejected.
    pub(crate) is_mandatory: bool,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    /// Sends no hints: a client with several certificates knows which one to use.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let at = Owner::parse(end_entity).map_or(now, |owner| owner.verification_time(now));
        self.trust.current().client_verifier.verify_client_cert(end_entity, intermediates, at)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.current().client_verifier.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.current().client_verifier.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.current().client_verifier.supported_verify_schemes()
    }
}
