//! A server certificate from an external CA, for clients that trust only that CA.

use crate::credentials::validity;
use crate::crypto::provider;
use parking_lot::RwLock;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;
use std::{fs, io};
use thiserror::Error;

/// An error loading a server certificate.
#[derive(Debug, Error)]
pub enum ServerCertificateError {
    /// A file cannot be read.
    #[error("{path}: {error}")]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
    /// A file is not valid PEM.
    #[error("{path} is not a valid PEM file: {cause}")]
    Malformed {
        /// Path of the file.
        path: PathBuf,
        /// The parse error.
        cause: pem::Error,
    },
    /// The file contains no certificate.
    #[error(
        "{0} has no certificate: the file must contain this master's certificate (PEM), followed by \
         any intermediate certificates"
    )]
    NoCertificate(PathBuf),
    /// The file contains no unencrypted private key.
    #[error(
        "{0} has no private key, or only one with a passphrase: remove the passphrase with `openssl \
         pkey -in FILE -out KEY`"
    )]
    NoKey(PathBuf),
    /// The key does not match the certificate.
    #[error(
        "the key in {key} does not match the first certificate in {certificate}: this master's \
         certificate must come first"
    )]
    KeyMismatch {
        /// Path of the certificate file.
        certificate: PathBuf,
        /// Path of the key file.
        key: PathBuf,
    },
    /// The TLS library rejected the certificate or key.
    #[error("{path} cannot be used for TLS: {cause}")]
    Unusable {
        /// Path of the file.
        path: PathBuf,
        /// The TLS library's error message.
        cause: String,
    },
}

/// A certificate and key, loaded from files that may be renewed at any time.
#[derive(Debug)]
pub struct ServerCertificate {
    certificate: PathBuf,
    key: PathBuf,
    active: RwLock<Arc<CertifiedKey>>,
}

impl ServerCertificate {
    /// Loads a certificate chain (server certificate first) and its key from PEM files, which may be the same
    /// file.
    ///
    /// # Errors
    ///
    /// Returns an error if a file is unreadable or malformed, or if the key does not match the certificate.
    pub fn read(certificate: &Path, key: &Path) -> Result<Self, ServerCertificateError> {
        let active = RwLock::new(load(certificate, key)?);
        Ok(Self { certificate: certificate.to_owned(), key: key.to_owned(), active })
    }

    /// Reloads the files for use in new connections. Returns whether the certificate changed.
    ///
    /// # Errors
    ///
    /// Same as [`Self::read`]. The previous certificate then stays in use.
    pub fn reload(&self) -> Result<bool, ServerCertificateError> {
        let new = load(&self.certificate, &self.key)?;
        let is_new = self.active.read().cert != new.cert;
        if is_new {
            *self.active.write() = new;
        }
        Ok(is_new)
    }

    /// Returns when the certificate expires.
    ///
    /// # Errors
    ///
    /// Returns an error if the certificate's validity period cannot be parsed.
    pub fn expires_at(&self) -> Result<SystemTime, ServerCertificateError> {
        let unusable =
            |cause: String| ServerCertificateError::Unusable { path: self.certificate.clone(), cause };
        let active = Arc::clone(&self.active.read());
        let leaf = active.end_entity_cert().map_err(|error| unusable(error.to_string()))?;
        Ok(validity(leaf).map_err(|error| unusable(error.to_string()))?.end)
    }
}

impl ResolvesServerCert for ServerCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.active.read()))
    }
}

fn load(certificate: &Path, key: &Path) -> Result<Arc<CertifiedKey>, ServerCertificateError> {
    let read = |path: &Path| {
        fs::read(path).map_err(|error| ServerCertificateError::File { path: path.to_owned(), error })
    };
    let malformed = |path: &Path, cause| ServerCertificateError::Malformed { path: path.to_owned(), cause };
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(certificate)?).collect();
    let chain = chain.map_err(|cause| malformed(certificate, cause))?;
    if chain.is_empty() {
        return Err(ServerCertificateError::NoCertificate(certificate.to_owned()));
    }
    let private = PrivateKeyDer::from_pem_slice(&read(key)?).map_err(|cause| {
        if matches!(cause, pem::Error::NoItemsFound) {
            ServerCertificateError::NoKey(key.to_owned())
        } else {
            malformed(key, cause)
        }
    })?;
    let certified = CertifiedKey::from_der(chain, private, &provider()).map_err(|error| {
        if matches!(error, rustls::Error::InconsistentKeys(_)) {
            ServerCertificateError::KeyMismatch { certificate: certificate.to_owned(), key: key.to_owned() }
        } else {
            let path = if matches!(error, rustls::Error::InvalidCertificate(_)) { certificate } else { key };
            ServerCertificateError::Unusable { path: path.to_owned(), cause: error.to_string() }
        }
    })?;
    Ok(Arc::new(certified))
}
