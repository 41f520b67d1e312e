//! A CA root: a signing key and its self-signed certificate.

use crate::error::IdentityError;
use crate::name::{Identity, Role};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, SanType,
};
use rustls::pki_types::{CertificateDer, CertificateSigningRequestDer};
use std::net::IpAddr;
use std::ops::Range;
use std::time::{Duration, SystemTime};
use x509_parser::prelude::{FromDer, X509Certificate};

/// Certificates are backdated by this much to tolerate clock skew.
pub(crate) const CLOCK_SKEW_MAX: Duration = Duration::from_secs(60 * 60);
/// Lifetime of a root certificate.
const ROOT_LIFETIME: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);
/// DNS name in every master's certificate. Clients verify this name, regardless of the master's address.
pub(crate) const MASTER_HOST: &str = "master.barque.internal";
/// Common name of the first root. Later roots append their number, because TLS libraries look up roots by
/// name.
const NAME: &str = "Barque authority";

/// A signing key and its certificate.
pub(super) struct Root {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
    number: u32,
}

impl Root {
    /// Generates a root. An installation's roots are numbered from 1.
    pub(super) fn generate(number: u32) -> Result<Self, IdentityError> {
        let key = KeyPair::generate().map_err(certificate_error)?;
        let name = if number == 1 { NAME.to_owned() } else { format!("{NAME} {number}") };
        let mut params = params(valid_for(ROOT_LIFETIME), &name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key).map_err(certificate_error)?.der().clone();
        Self::new(certificate, key)
    }

    fn new(certificate: CertificateDer<'static>, key: KeyPair) -> Result<Self, IdentityError> {
        let number = number(&parse(&certificate)?);
        let issuer = Issuer::from_ca_cert_der(&certificate, key)
            .map_err(|error| IdentityError::malformed("certificate authority", &error))?;
        Ok(Self { certificate, issuer, number })
    }

    /// Builds the root for `certificate`, removing the matching key from `keys`.
    pub(super) fn find(
        certificate: CertificateDer<'static>,
        keys: &mut Vec<KeyPair>,
    ) -> Result<Self, IdentityError> {
        let public = parse(&certificate)?.public_key().subject_public_key.data.to_vec();
        let index = keys.iter().position(|key| key.public_key_raw() == public);
        let index = index.ok_or_else(|| {
            IdentityError::malformed(
                "certificate authority",
                &"the private key of a root certificate is missing",
            )
        })?;
        let key = keys.remove(index);
        Self::new(certificate, key)
    }

    pub(super) const fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// Returns the private key, for key derivation.
    pub(super) fn secret(&self) -> &[u8] {
        self.issuer.key().serialized_der()
    }

    /// Returns the root's sequence number within the installation.
    pub(super) const fn number(&self) -> u32 {
        self.number
    }

    /// Issues a certificate for `key` to `identity`, reachable at `hosts` (DNS names or IP addresses).
    pub(super) fn certify(
        &self,
        key: &KeyPair,
        identity: &Identity,
        hosts: &[String],
        valid: Range<SystemTime>,
    ) -> Result<CertificateDer<'static>, IdentityError> {
        let certificate =
            leaf_params(identity, hosts, valid)?.signed_by(key, &self.issuer).map_err(certificate_error)?;
        Ok(certificate.der().clone())
    }

    /// Issues a certificate for the key in a certificate signing request. The request's other fields are
    /// ignored.
    pub(super) fn sign(
        &self,
        request: &[u8],
        identity: &Identity,
        lifetime: Duration,
    ) -> Result<CertificateDer<'static>, IdentityError> {
        let mut request =
            CertificateSigningRequestParams::from_der(&CertificateSigningRequestDer::from(request))
                .map_err(|error| IdentityError::malformed("signing request", &error))?;
        request.params = leaf_params(identity, &[], valid_for(lifetime))?;
        Ok(request.signed_by(&self.issuer).map_err(certificate_error)?.der().clone())
    }
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, IdentityError> {
    let parsed = X509Certificate::from_der(certificate);
    Ok(parsed.map_err(|error| IdentityError::malformed("certificate authority", &error))?.1)
}

fn number(certificate: &X509Certificate<'_>) -> u32 {
    let name = certificate.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
    name.and_then(|name| name.strip_prefix(NAME)?.trim().parse().ok()).unwrap_or(1)
}

fn leaf_params(
    identity: &Identity,
    hosts: &[String],
    valid: Range<SystemTime>,
) -> Result<CertificateParams, IdentityError> {
    let mut params = params(valid, &identity.to_string());
    let text = |text: String| text.try_into().map_err(certificate_error);
    params.subject_alt_names.push(SanType::URI(text(identity.uri())?));
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    if identity.role() == Role::Master {
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        params.subject_alt_names.push(SanType::DnsName(text(MASTER_HOST.to_owned())?));
        for host in hosts {
            params.subject_alt_names.push(match host.parse::<IpAddr>() {
                Ok(address) => SanType::IpAddress(address),
                Err(_) => SanType::DnsName(text(host.clone())?),
            });
        }
    }
    Ok(params)
}

/// Returns a backdated validity period that ends `lifetime` from now.
pub(super) fn valid_for(lifetime: Duration) -> Range<SystemTime> {
    let now = SystemTime::now();
    now - CLOCK_SKEW_MAX..now + lifetime
}

fn params(valid: Range<SystemTime>, name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.not_before = valid.start.into();
    params.not_after = valid.end.into();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.use_authority_key_identifier_extension = true;
    params
}

pub(super) fn certificate_error(error: rcgen::Error) -> IdentityError {
    IdentityError::malformed("certificate", &error)
}
