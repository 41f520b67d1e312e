//! Whose certificates count: asked at each handshake, so that a root comes and goes without a restart.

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

/// The roots that are trusted now, and no others.
#[derive(Debug)]
pub(crate) struct Trust(RwLock<Arc<Trusted>>);

/// Those of a moment, with rustls's own verifiers for them.
#[derive(Debug)]
pub(crate) struct Trusted {
    roots: Vec<CertificateDer<'static>>,
    masters: Arc<WebPkiServerVerifier>,
    callers: Arc<dyn ClientCertVerifier>,
}

impl Trusted {
    fn new(roots: &[CertificateDer<'static>]) -> Result<Self, IdentityError> {
        let broken = |error: &dyn std::fmt::Display| IdentityError::malformed("authority", error);
        let mut store = RootCertStore::empty();
        for root in roots {
            store.add(root.clone()).map_err(|error| broken(&error))?;
        }
        let store = Arc::new(store);
        let masters = WebPkiServerVerifier::builder_with_provider(Arc::clone(&store), provider()).build();
        let callers = WebPkiClientVerifier::builder_with_provider(store, provider()).build();
        Ok(Self {
            roots: roots.to_vec(),
            masters: masters.map_err(|error| broken(&error))?,
            callers: callers.map_err(|error| broken(&error))?,
        })
    }

    /// Whether one of them has signed a certificate, which was good at that time.
    pub(crate) fn includes(&self, certificate: &CertificateDer<'_>, at: SystemTime) -> bool {
        let at = UnixTime::since_unix_epoch(at.duration_since(UNIX_EPOCH).unwrap_or_default());
        self.callers.verify_client_cert(certificate, &[], at).is_ok()
    }
}

impl Trust {
    pub(crate) fn new(roots: &[CertificateDer<'static>]) -> Result<Self, IdentityError> {
        Ok(Self(RwLock::new(Arc::new(Trusted::new(roots)?))))
    }

    pub(crate) fn now(&self) -> Arc<Trusted> {
        Arc::clone(&self.0.read())
    }

    /// Trusts these from now on. Whether they are others than before.
    pub(crate) fn replace(&self, roots: &[CertificateDer<'static>]) -> Result<bool, IdentityError> {
        let is_new = self.now().roots != roots;
        if is_new {
            *self.0.write() = Arc::new(Trusted::new(roots)?);
        }
        Ok(is_new)
    }
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.now().masters.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.now().masters.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.now().masters.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.now().masters.supported_verify_schemes()
    }
}

/// Asks callers for a certificate of a trusted root. That of an agent may have expired: it is let in to get a new one.
#[derive(Debug)]
pub(crate) struct Callers {
    pub(crate) trust: Arc<Trust>,
    /// Whether those without one stay outside.
    pub(crate) need_one: bool,
}

impl ClientCertVerifier for Callers {
    fn client_auth_mandatory(&self) -> bool {
        self.need_one
    }

    /// None: whoever has several certificates knows which one is for us.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let at = Owner::of(end_entity).map_or(now, |owner| owner.checked_at(now));
        self.trust.now().callers.verify_client_cert(end_entity, intermediates, at)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.now().callers.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.now().callers.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.now().callers.supported_verify_schemes()
    }
}
