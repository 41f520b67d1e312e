//! One root of an authority: a key that signs certificates, and the certificate by which others trust it.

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

/// Clocks may differ by so much.
pub(crate) const BACKDATED: Duration = Duration::from_secs(60 * 60);
/// How long a root lasts, if no other one takes its place before.
const LASTS: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);
/// The name that every master's certificate has: clients look for it, wherever the master is.
pub(crate) const MASTER_HOST: &str = "master.barque.internal";
/// The name of the first root. Its successors have their number behind it: TLS libraries look for roots by name.
const NAME: &str = "Barque authority";

/// A key that signs, and its certificate.
pub(super) struct Root {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
    number: u32,
}

impl Root {
    /// A new one. The first of an installation is 1, the one that takes its place is 2.
    pub(super) fn generate(number: u32) -> Result<Self, IdentityError> {
        let key = KeyPair::generate().map_err(broken)?;
        let name = if number == 1 { NAME.to_owned() } else { format!("{NAME} {number}") };
        let mut params = params(valid_for(LASTS), &name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key).map_err(broken)?.der().clone();
        Self::new(certificate, key)
    }

    fn new(certificate: CertificateDer<'static>, key: KeyPair) -> Result<Self, IdentityError> {
        let number = number(&parse(&certificate)?);
        let issuer = Issuer::from_ca_cert_der(&certificate, key)
            .map_err(|error| IdentityError::malformed("authority", &error))?;
        Ok(Self { certificate, issuer, number })
    }

    /// The one with this certificate, whose key is taken out of `keys`.
    pub(super) fn find(
        certificate: CertificateDer<'static>,
        keys: &mut Vec<KeyPair>,
    ) -> Result<Self, IdentityError> {
        let public = parse(&certificate)?.public_key().subject_public_key.data.to_vec();
        let place = keys.iter().position(|key| key.public_key_raw() == public);
        let place = place.ok_or_else(|| {
            IdentityError::malformed("authority", &"the key of one of its certificates is missing")
        })?;
        let key = keys.remove(place);
        Self::new(certificate, key)
    }

    pub(super) const fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// Its key, for what is derived from it.
    pub(super) fn secret(&self) -> &[u8] {
        self.issuer.key().serialized_der()
    }

    /// Which one of the installation's it is.
    pub(super) const fn number(&self) -> u32 {
        self.number
    }

    /// A certificate for a key, of somebody who is reached at these hosts (names or addresses).
    pub(super) fn certify(
        &self,
        key: &KeyPair,
        identity: &Identity,
        hosts: &[String],
        valid: Range<SystemTime>,
    ) -> Result<CertificateDer<'static>, IdentityError> {
        let certificate = owned_by(identity, hosts, valid)?.signed_by(key, &self.issuer).map_err(broken)?;
        Ok(certificate.der().clone())
    }

    /// A certificate for the key of a signing request. Of the request only the key counts.
    pub(super) fn sign(
        &self,
        request: &[u8],
        identity: &Identity,
        lasts: Duration,
    ) -> Result<CertificateDer<'static>, IdentityError> {
        let mut request =
            CertificateSigningRequestParams::from_der(&CertificateSigningRequestDer::from(request))
                .map_err(|error| IdentityError::malformed("signing request", &error))?;
        request.params = owned_by(identity, &[], valid_for(lasts))?;
        Ok(request.signed_by(&self.issuer).map_err(broken)?.der().clone())
    }
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, IdentityError> {
    let parsed = X509Certificate::from_der(certificate);
    Ok(parsed.map_err(|error| IdentityError::malformed("authority", &error))?.1)
}

fn number(certificate: &X509Certificate<'_>) -> u32 {
    let name = certificate.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
    name.and_then(|name| name.strip_prefix(NAME)?.trim().parse().ok()).unwrap_or(1)
}

fn owned_by(
    identity: &Identity,
    hosts: &[String],
    valid: Range<SystemTime>,
) -> Result<CertificateParams, IdentityError> {
    let mut params = params(valid, &identity.to_string());
    let text = |text: String| text.try_into().map_err(broken);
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

/// From now on.
pub(super) fn valid_for(lasts: Duration) -> Range<SystemTime> {
    let now = SystemTime::now();
    now - BACKDATED..now + lasts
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

pub(super) fn broken(error: rcgen::Error) -> IdentityError {
    IdentityError::malformed("certificate", &error)
}
