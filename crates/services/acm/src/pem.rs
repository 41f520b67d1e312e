//! Parsing and validation of certificates and private keys in PEM.

use barque_aws_protocol::shape::Blob;
use barque_service_kit::Error;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use x509_parser::certificate::X509Certificate;
use x509_parser::prelude::FromDer;
use x509_parser::public_key::PublicKey;

use crate::shapes::KeyAlgorithm;

/// The maximum number of intermediate certificates.
const CHAIN_MAX: usize = 10;

/// An accepted import. Each part is encoded anew, so a key that was pasted into a certificate is never stored there.
pub(crate) struct Bundle {
    pub(crate) certificate: String,
    pub(crate) chain: String,
    pub(crate) private_key: String,
}

/// Returns the certificates in `pem`. `name` is the request member, for errors.
pub(crate) fn certificates(name: &str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
    let parsed = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>().ok();
    parsed
        .filter(|list| !list.is_empty())
        .ok_or_else(|| Error::invalid(format!("The {name} is not in valid PEM format.")))
}

pub(crate) fn parse(der: &[u8]) -> Result<X509Certificate<'_>, Error> {
    let malformed = |_| Error::invalid("A certificate is not a valid X.509 certificate.");
    X509Certificate::from_der(der).map(|(_, certificate)| certificate).map_err(malformed)
}

/// Returns the validity of the first certificate in `pem`, in milliseconds since the Unix epoch.
pub(crate) fn validity_ms(pem: &str) -> Result<std::ops::Range<u64>, Error> {
    let der = certificates("Certificate", pem.as_bytes())?.swap_remove(0);
    let certificate = parse(&der)?;
    let validity = certificate.validity();

    let to_ms = |time_s: i64| u64::try_from(time_s).unwrap_or_default() * 1000;
    Ok(to_ms(validity.not_before.timestamp())..to_ms(validity.not_after.timestamp()))
}

/// Returns the algorithm of a certificate's key, if the proxy supports it and ACM has a name for it.
pub(crate) fn key_algorithm(certificate: &X509Certificate<'_>) -> Option<KeyAlgorithm> {
    let key = certificate.public_key().parsed().ok()?;
    match (&key, key.key_size()) {
        (PublicKey::RSA(_), 2048) => Some(KeyAlgorithm::Rsa2048),
        (PublicKey::RSA(_), 3072) => Some(KeyAlgorithm::Rsa3072),
        (PublicKey::RSA(_), 4096) => Some(KeyAlgorithm::Rsa4096),
        (PublicKey::EC(_), 256) => Some(KeyAlgorithm::EcPrime256v1),
        (PublicKey::EC(_), 384) => Some(KeyAlgorithm::EcSecp384r1),
        _ => None,
    }
}

/// Checks that a certificate is valid at `now_s`, matches its key, and is issued by the start of its chain.
pub(crate) fn validate(
    certificate: &[u8],
    chain: Option<&[u8]>,
    key: &[u8],
    now_s: i64,
) -> Result<Bundle, Error> {
    let leaves = certificates("Certificate", certificate)?;
    let [leaf] = leaves.as_slice() else {
        return Err(Error::invalid(
            "The Certificate contains more than one certificate. Put the others in CertificateChain.",
        ));
    };
    let parsed = parse(leaf)?;
    let not_before = parsed.validity().not_before;
    let not_after = parsed.validity().not_after;
    if !(not_before.timestamp()..=not_after.timestamp()).contains(&now_s) {
        return Err(Error::invalid(format!(
            "The certificate is valid only from {not_before} to {not_after}."
        )));
    }
    if key_algorithm(&parsed).is_none() {
        let message =
            "The certificate's key must be RSA with 2048, 3072 or 4096 bits, or ECDSA on P-256 or P-384.";
        return Err(Error::invalid(message));
    }
    let chain = chain.map(|chain| certificates("CertificateChain", chain)).transpose()?.unwrap_or_default();
    if chain.len() > CHAIN_MAX {
        return Err(Error::invalid(format!(
            "The CertificateChain can have at most {CHAIN_MAX} certificates."
        )));
    }
    let issuers = chain.iter().map(|der| parse(der)).collect::<Result<Vec<_>, _>>()?;
    if !issuers.is_empty() && !issuers.iter().any(|issuer| issuer.subject() == parsed.issuer()) {
        return Err(Error::invalid("The CertificateChain does not contain the issuer of the certificate."));
    }
    Ok(Bundle {
        private_key: private_key(leaf, key)?,
        certificate: encode("CERTIFICATE", leaf),
        chain: chain.iter().map(|der| encode("CERTIFICATE", der)).collect(),
    })
}

fn private_key(leaf: &CertificateDer<'static>, pem: &[u8]) -> Result<String, Error> {
    // The parser's errors can quote the key.
    let unusable = || Error::invalid("The PrivateKey must be an unencrypted RSA or ECDSA key in PEM format.");
    let key = PrivateKeyDer::from_pem_slice(pem).map_err(|_| unusable())?;
    let signer = any_supported_type(&key).map_err(|_| unusable())?;
    CertifiedKey::new(vec![leaf.clone()], signer).keys_match().map_err(|error| {
        Error::invalid(if matches!(error, rustls::Error::InconsistentKeys(_)) {
            "The private key does not match the public key in the certificate.".to_owned()
        } else {
            format!("The certificate cannot be used for TLS: {error}.")
        })
    })?;
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        PrivateKeyDer::Pkcs8(_) | _ => "PRIVATE KEY",
    };
    Ok(encode(label, key.secret_der()))
}

fn encode(label: &str, der: &[u8]) -> String {
    // 48 bytes make a line of 64 characters.
    let lines: String = der.chunks(48).map(|chunk| Blob(chunk.to_vec()).to_base64() + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}
