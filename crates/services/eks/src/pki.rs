//! The certificate authorities and keys of a cluster.
//!
//! Only these are stored. Every other certificate is issued, with a new key, when a task or a request needs it.

use barque_model::Timestamp;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, PublicKeyData,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
const AUTHORITY_LIFETIME: Duration = YEAR.saturating_mul(30);
/// Certificates are backdated by this much to tolerate clock skew.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(3600);

/// A certificate could not be issued or used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PkiError {
    #[error("failed to issue a certificate: {0}")]
    Issue(#[from] rcgen::Error),
    #[error("failed to decode the cluster's keys: {0}")]
    Decode(#[from] serde_json::Error),
    #[error("failed to parse a certificate or key: {0}")]
    Pem(#[from] rustls::pki_types::pem::Error),
    #[error("failed to configure TLS: {0}")]
    Tls(#[from] rustls::Error),
}

/// The holder of a certificate.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Subject<'a> {
    /// The common name, which Kubernetes takes as the user.
    pub(crate) user: &'a str,
    /// The organization, which Kubernetes takes as a group.
    pub(crate) group: Option<&'a str>,
    /// The DNS names and addresses of a server. Without any, the certificate is valid only for clients.
    pub(crate) hosts: &'a [String],
}

/// A certificate authority. Both fields are PEM.
#[derive(Serialize, Deserialize)]
pub(crate) struct Authority {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

/// The secrets of a cluster.
#[derive(Serialize, Deserialize)]
pub(crate) struct Pki {
    /// Certifies API servers, their clients and kubelets.
    pub(crate) cluster: Authority,
    /// Certifies etcd members and their clients. No certificate that Kubernetes issues gives access to etcd.
    pub(crate) etcd: Authority,
    /// Certifies API servers to aggregated API servers.
    pub(crate) front_proxy: Authority,
    /// Signs service account tokens, in PEM.
    pub(crate) service_account_key: String,
    /// Encrypts Kubernetes Secrets in etcd and its snapshots: 32 bytes in base64.
    pub(crate) encryption_key: String,
}

impl Pki {
    pub(crate) fn generate(now: Timestamp) -> Result<Self, PkiError> {
        Ok(Self {
            cluster: Authority::generate("kubernetes", now)?,
            etcd: Authority::generate("etcd-ca", now)?,
            front_proxy: Authority::generate("front-proxy-ca", now)?,
            service_account_key: KeyPair::generate()?.serialize_pem(),
            encryption_key: STANDARD.encode(rand::random::<[u8; 32]>()),
        })
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, PkiError> {
        Ok(serde_json::from_slice(bytes)?)
    }

    pub(crate) fn encode(&self) -> Result<Vec<u8>, PkiError> {
        Ok(serde_json::to_vec(self)?)
    }

    /// Returns the certificate of the cluster's authority in PEM.
    pub(crate) fn ca_certificate(&self) -> &str {
        &self.cluster.certificate
    }

    /// Returns the key that verifies service account tokens, in PEM.
    pub(crate) fn service_account_public_key(&self) -> Result<String, PkiError> {
        Ok(KeyPair::from_pem(&self.service_account_key)?.public_key_pem())
    }

    /// Returns the same key as a JSON Web Key Set, with the ID that Kubernetes puts into tokens.
    pub(crate) fn service_account_key_set(&self) -> Result<serde_json::Value, PkiError> {
        let key = KeyPair::from_pem(&self.service_account_key)?;
        let id = URL_SAFE_NO_PAD.encode(Sha256::digest(key.subject_public_key_info()));

        // The first byte marks an uncompressed point.
        let point = key.public_key_raw().get(1..).unwrap_or_default();
        let (x, y) = point.split_at(point.len() / 2);
        let curve = format!("P-{}", x.len() * 8);
        let [x, y] = [x, y].map(|coordinate| URL_SAFE_NO_PAD.encode(coordinate));
        Ok(json!({"keys": [{"kid": id, "kty": "EC", "crv": curve, "x": x, "y": y}]}))
    }

    /// Issues a client certificate for a year, and returns it with its key in one PEM text.
    pub(crate) fn issue_client(
        &self,
        user: &str,
        group: Option<&str>,
        now: Timestamp,
    ) -> Result<String, PkiError> {
        self.cluster.issue(Subject { user, group, hosts: &[] }, now, YEAR)
    }

    /// Returns a self-contained kubeconfig for a certificate and key in one PEM text.
    pub(crate) fn kubeconfig_with(&self, server: &str, credentials: &str) -> String {
        let authority = STANDARD.encode(self.ca_certificate());
        let credentials = STANDARD.encode(credentials);
        kubeconfig(
            &json!({"server": server, "certificate-authority-data": authority}),
            &json!({"client-certificate-data": credentials, "client-key-data": credentials}),
        )
    }
}

/// Returns a kubeconfig with one context.
pub(crate) fn kubeconfig(cluster: &serde_json::Value, user: &serde_json::Value) -> String {
    let config = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "default", "cluster": cluster}],
        "users": [{"name": "default", "user": user}],
        "contexts": [{"name": "default", "context": {"cluster": "default", "user": "default"}}],
        "current-context": "default",
    });
    config.to_string()
}

impl Authority {
    fn generate(name: &str, now: Timestamp) -> Result<Self, PkiError> {
        let key = KeyPair::generate()?;
        let mut params = params(Subject { user: name, ..Subject::default() }, now, AUTHORITY_LIFETIME)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages.push(KeyUsagePurpose::KeyCertSign);
        Ok(Self { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() })
    }

    /// Issues a certificate for a new key, and returns both in one PEM text.
    pub(crate) fn issue(
        &self,
        subject: Subject<'_>,
        now: Timestamp,
        lifetime: Duration,
    ) -> Result<String, PkiError> {
        let issuer = Issuer::from_ca_cert_pem(&self.certificate, KeyPair::from_pem(&self.key)?)?;
        let key = KeyPair::generate()?;
        let mut params = params(subject, now, lifetime)?;
        params.use_authority_key_identifier_extension = true;
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        if !subject.hosts.is_empty() {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        Ok(params.signed_by(&key, &issuer)?.pem() + &key.serialize_pem())
    }

    /// Returns the TLS configuration of an administrator that trusts only this authority.
    pub(crate) fn administrator(&self, now: Timestamp) -> Result<Arc<rustls::ClientConfig>, PkiError> {
        let subject =
            Subject { user: barque_model::managed::PRINCIPAL, group: Some("system:masters"), hosts: &[] };
        let credentials = self.issue(subject, now, CLOCK_SKEW_MAX)?;
        let mut roots = rustls::RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.certificate.as_bytes())?)?;
        let config =
            rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
                .with_safe_default_protocol_versions()?
                .with_root_certificates(roots)
                .with_client_auth_cert(
                    vec![CertificateDer::from_pem_slice(credentials.as_bytes())?],
                    PrivateKeyDer::from_pem_slice(credentials.as_bytes())?,
                )?;
        Ok(Arc::new(config))
    }
}

fn params(subject: Subject<'_>, now: Timestamp, lifetime: Duration) -> Result<CertificateParams, PkiError> {
    let now = UNIX_EPOCH + Duration::from_millis(now.0);
    let mut params = CertificateParams::new(subject.hosts)?;
    params.not_before = (now - CLOCK_SKEW_MAX).into();
    params.not_after = (now + lifetime).into();
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.distinguished_name = DistinguishedName::new();
    if let Some(group) = subject.group {
        params.distinguished_name.push(DnType::OrganizationName, group);
    }
    params.distinguished_name.push(DnType::CommonName, subject.user);
    Ok(params)
}
