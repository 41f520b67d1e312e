//! Certificate rotation: replaces the CA's root without downtime.
//!
//! ```text
//! [old]       -> [old, new]   the new root is distributed as trusted, but not yet required
//!             -> [new, old]   the new root signs; certificates from the old root remain valid
//!             -> [new]        the old root is no longer trusted; its key still decrypts what it sealed
//! ```
//!
//! **Invariant**: a certificate is presented only after every peer has had time to trust its root. Each of
//! the three steps must therefore reach all masters and the credentials of all agents before the next one
//! begins.

use super::root::Root;
use super::{CertificateAuthority, Roots};
use crate::error::IdentityError;
use std::mem;
use std::sync::Arc;

/// The step that [`CertificateAuthority::rotate`] performed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rotation {
    /// A new root is trusted alongside the old one, which still signs.
    Started,
    /// The new root signs, and the old one is still trusted.
    Switched,
    /// The old root is no longer trusted.
    Finished,
}

impl CertificateAuthority {
    /// Performs the next step of a root rotation.
    ///
    /// # Errors
    ///
    /// Returns an error if the system's random number generator fails.
    pub fn rotate(&self) -> Result<Rotation, IdentityError> {
        let mut roots = self.0.write();
        let newest = Arc::clone(roots.newest());
        if roots.others.is_empty() {
            roots.others.push(Arc::new(Root::generate(newest.number() + 1)?));
            return Ok(Rotation::Started);
        }
        if newest.number() > roots.signing.number() {
            roots.others.retain(|root| !Arc::ptr_eq(root, &newest));
            let old = mem::replace(&mut roots.signing, newest);
            roots.others.push(old);
            return Ok(Rotation::Switched);
        }
        let removed = mem::take(&mut roots.others);
        roots.retired.extend(removed.iter().map(|root| root.secret().to_vec()));
        Ok(Rotation::Finished)
    }

    /// Replaces the roots with those of a reloaded CA file. Returns whether anything changed.
    ///
    /// # Errors
    ///
    /// Returns an error if the two CAs share no root. The file then belongs to another installation, and no
    /// peer would trust this process.
    pub(crate) fn replace(&self, new: Self) -> Result<bool, IdentityError> {
        if new.to_pem() == self.to_pem() {
            return Ok(false);
        }
        let known = self.certificates();
        let new = new.0.into_inner();
        if !new.trusted().any(|root| known.contains(root.certificate())) {
            let message = "this CA shares no root with the CA in use and takes effect only after a restart";
            return Err(IdentityError::Malformed(message.to_owned()));
        }
        *self.0.write() = new;
        Ok(true)
    }

    /// Returns whether this CA is `earlier` or results from rotating it.
    #[must_use]
    pub fn is_successor_of(&self, earlier: &Self) -> bool {
        let current = self.0.read();
        let earlier = earlier.0.read();
        let current: &Roots = &current;
        let earlier: &Roots = &earlier;
        earlier.secrets().all(|secret| current.secrets().any(|known| known == secret))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{JoinToken, Role, Sealer};
    use std::time::Duration;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn rotation_takes_three_steps_and_round_trips_through_pem() {
        let first = CertificateAuthority::generate().unwrap();
        let mut ca = CertificateAuthority::from_pem(&first.to_pem()).unwrap();
        let mut signed = Vec::new();
        for (step, trusted) in [(Rotation::Started, 2), (Rotation::Switched, 2), (Rotation::Finished, 1)] {
            assert_eq!(ca.rotate().unwrap(), step);
            ca = CertificateAuthority::from_pem(&ca.to_pem()).unwrap();
            assert_eq!(ca.certificates().len(), trusted, "{step:?}");
            assert!(ca.is_successor_of(&first) && !first.is_successor_of(&ca), "{step:?}");
            signed.push(ca.0.read().signing.number());
        }
        assert_eq!(signed, [1, 2, 2]);
        assert_eq!(ca.rotate().unwrap(), Rotation::Started, "a new rotation should begin");
        assert_eq!(ca.0.read().newest().number(), 3);
    }

    #[test]
    fn sealed_data_stays_readable_throughout_rotation() {
        let ca = Arc::new(CertificateAuthority::generate().unwrap());
        let sealer = Sealer::from_ca(&ca);
        let mut sealed = vec![sealer.seal("AKIA1", b"secret").unwrap()];
        let mut steps = vec![CertificateAuthority::from_pem(&ca.to_pem()).unwrap()];
        for _ in 0..3 {
            ca.rotate().unwrap();
            sealed.push(sealer.seal("AKIA1", b"secret").unwrap());
            steps.push(CertificateAuthority::from_pem(&ca.to_pem()).unwrap());
        }
        // Masters can be one rotation step apart.
        for (step, file) in steps.into_iter().enumerate() {
            let master = Sealer::from_ca(&Arc::new(file));
            for sealed in &sealed[..sealed.len().min(step + 2)] {
                assert_eq!(master.open("AKIA1", sealed).as_deref(), Some(b"secret".as_slice()), "{step}");
            }
        }
    }

    #[test]
    fn token_issued_during_rotation_stays_valid() {
        let ca = CertificateAuthority::generate().unwrap();
        let before = JoinToken::new(&ca, HOUR);
        ca.rotate().unwrap();
        let between = JoinToken::parse(&JoinToken::new(&ca, HOUR).to_string()).unwrap();
        assert_eq!(between.ca_roots(), ca.certificates());
        for _ in 0..2 {
            assert!(before.verify(&ca, Role::Agent).is_ok() && between.verify(&ca, Role::Agent).is_ok());
            ca.rotate().unwrap();
        }
        assert!(between.verify(&ca, Role::Agent).is_ok());
        assert!(before.verify(&ca, Role::Agent).unwrap_err().to_string().contains("another installation"));
    }

    #[test]
    fn replace_rejects_ca_of_another_installation() {
        let ca = CertificateAuthority::generate().unwrap();
        let before = ca.to_pem();
        assert!(
            !ca.replace(CertificateAuthority::from_pem(&before).unwrap()).unwrap(),
            "an identical file should change nothing"
        );
        assert!(ca.replace(CertificateAuthority::generate().unwrap()).is_err());
        assert_eq!(ca.to_pem(), before);
    }

    #[test]
    fn rejects_missing_key_or_certificate() {
        let first = CertificateAuthority::generate().unwrap();
        let second = CertificateAuthority::generate().unwrap();
        let key = second.to_pem().replace(&second.certificate_pem(), "");
        let error =
            CertificateAuthority::from_pem(&(first.certificate_pem() + &key)).unwrap_err().to_string();
        assert!(error.contains("the private key of a root certificate is missing"), "{error}");
        assert!(
            CertificateAuthority::from_pem(&key)
                .unwrap_err()
                .to_string()
                .contains("the file contains no certificate")
        );
    }
}
