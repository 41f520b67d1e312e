//! A certificate of somebody else's authority, for clients that know only that one.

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

/// Why files cannot be shown as a certificate.
#[derive(Debug, Error)]
pub enum ServerCertificateError {
    /// A file cannot be read.
    #[error("{path}: {error}")]
    File {
        /// The file.
        path: PathBuf,
        /// Why not.
        error: io::Error,
    },
    /// A file is damaged.
    #[error("{path} is no whole PEM file: {why}")]
    Malformed {
        /// The file.
        path: PathBuf,
        /// What is wrong in it.
        why: pem::Error,
    },
    /// There is none in the file.
    #[error(
        "{0} has no certificate: put the one of this master there (PEM), and after it those between it and its authority"
    )]
    NoCertificate(PathBuf),
    /// There is none in the file, or none that can be read without a passphrase.
    #[error(
        "{0} has no private key, or only one with a passphrase: `openssl pkey -in FILE -out KEY` takes that off"
    )]
    NoKey(PathBuf),
    /// The key is another certificate's.
    #[error(
        "the key in {key} is not that of the first certificate in {certificate}: the one of this master has to be the first"
    )]
    OtherKey {
        /// The file of the certificates.
        certificate: PathBuf,
        /// The file of the key.
        key: PathBuf,
    },
    /// TLS cannot do anything with it.
    #[error("{path} cannot be used for TLS: {why}")]
    Unusable {
        /// The file.
        path: PathBuf,
        /// Why not.
        why: String,
    },
}

/// A certificate with its key, in files that may be renewed at any time.
#[derive(Debug)]
pub struct ServerCertificate {
    certificate: PathBuf,
    key: PathBuf,
    shown: RwLock<Arc<CertifiedKey>>,
}

impl ServerCertificate {
    /// The one in these files (PEM), which may be the same: the server's certificate, those between it and its authority, the key.
    ///
    /// # Errors
    /// What is wrong with them.
    pub fn read(certificate: &Path, key: &Path) -> Result<Self, ServerCertificateError> {
        let shown = RwLock::new(load(certificate, key)?);
        Ok(Self { certificate: certificate.to_owned(), key: key.to_owned(), shown })
    }

    /// Shows what the files say now, in new connections. Whether that is another certificate.
    ///
    /// # Errors
    /// What is wrong with them; then the last good one is shown on.
    pub fn reread(&self) -> Result<bool, ServerCertificateError> {
        let new = load(&self.certificate, &self.key)?;
        let is_new = self.shown.read().cert != new.cert;
        if is_new {
            *self.shown.write() = new;
        }
        Ok(is_new)
    }

    /// Until when it is good.
    ///
    /// # Errors
    /// If the certificate does not say it.
    pub fn expires_at(&self) -> Result<SystemTime, ServerCertificateError> {
        let unusable = |why: String| ServerCertificateError::Unusable { path: self.certificate.clone(), why };
        let shown = Arc::clone(&self.shown.read());
        let own = shown.end_entity_cert().map_err(|error| unusable(error.to_string()))?;
        Ok(validity(own).map_err(|error| unusable(error.to_string()))?.end)
    }
}

impl ResolvesServerCert for ServerCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.shown.read()))
    }
}

fn load(certificate: &Path, key: &Path) -> Result<Arc<CertifiedKey>, ServerCertificateError> {
    let read = |path: &Path| {
        fs::read(path).map_err(|error| ServerCertificateError::File { path: path.to_owned(), error })
    };
    let malformed = |path: &Path, why| ServerCertificateError::Malformed { path: path.to_owned(), why };
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(certificate)?).collect();
    let chain = chain.map_err(|why| malformed(certificate, why))?;
    if chain.is_empty() {
        return Err(ServerCertificateError::NoCertificate(certificate.to_owned()));
    }
    let private = PrivateKeyDer::from_pem_slice(&read(key)?).map_err(|why| {
        if matches!(why, pem::Error::NoItemsFound) {
            ServerCertificateError::NoKey(key.to_owned())
        } else {
            malformed(key, why)
        }
    })?;
    let certified = CertifiedKey::from_der(chain, private, &provider()).map_err(|error| {
        if matches!(error, rustls::Error::InconsistentKeys(_)) {
            ServerCertificateError::OtherKey { certificate: certificate.to_owned(), key: key.to_owned() }
        } else {
            let path = if matches!(error, rustls::Error::InvalidCertificate(_)) { certificate } else { key };
            ServerCertificateError::Unusable { path: path.to_owned(), why: error.to_string() }
        }
    })?;
    Ok(Arc::new(certified))
}
