//! How another root takes the place of one, while everybody works on.
//!
//! ```text
//! [old]       -> [old, new]   everybody learns to trust the new one, and nobody needs that yet
//!             -> [new, old]   the new one signs; what the old one signed is still good
//!             -> [new]        the old one is trusted no more; its key still opens what was sealed with it
//! ```
//!
//! **Invariant**: what is signed by a root is shown only when everybody has had the time to learn to trust it. That is why there are
//! three steps, each of which goes to all masters and to the certificates of all agents before the next.

use super::root::Root;
use super::{Authority, Roots};
use crate::error::IdentityError;
use std::mem;
use std::sync::Arc;

/// What [`Authority::rotate`] has done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rotation {
    /// A new root is trusted beside the old one, which signs on.
    Begun,
    /// The new one signs; the old one is trusted on.
    Switched,
    /// The old one is trusted no more.
    Finished,
}

impl Authority {
    /// Does the next step of replacing its root.
    ///
    /// # Errors
    /// If the machine has no randomness to give.
    pub fn rotate(&self) -> Result<Rotation, IdentityError> {
        let mut roots = self.0.write();
        let newest = Arc::clone(roots.newest());
        if roots.others.is_empty() {
            roots.others.push(Arc::new(Root::generate(newest.number() + 1)?));
            return Ok(Rotation::Begun);
        }
        if newest.number() > roots.signing.number() {
            roots.others.retain(|root| !Arc::ptr_eq(root, &newest));
            let old = mem::replace(&mut roots.signing, newest);
            roots.others.push(old);
            return Ok(Rotation::Switched);
        }
        let gone = mem::take(&mut roots.others);
        roots.retired.extend(gone.iter().map(|root| root.secret().to_vec()));
        Ok(Rotation::Finished)
    }

    /// Becomes what its file says now. Whether that is anything new.
    ///
    /// # Errors
    /// If it has no root in common with what it was: then it is another installation's, and nobody here would know us any more.
    pub(crate) fn replace(&self, new: Self) -> Result<bool, IdentityError> {
        if new.to_pem() == self.to_pem() {
            return Ok(false);
        }
        let (known, new) = (self.certificates(), new.0.into_inner());
        if !new.trusted().any(|root| known.contains(root.certificate())) {
            let message =
                "this authority has nothing in common with the one in use, and counts only after a restart";
            return Err(IdentityError::Malformed(message.to_owned()));
        }
        *self.0.write() = new;
        Ok(true)
    }

    /// Whether this is `earlier`, or what has become of it.
    #[must_use]
    pub fn continues(&self, earlier: &Self) -> bool {
        let (now, earlier) = (self.0.read(), earlier.0.read());
        let (now, earlier): (&Roots, &Roots) = (&now, &earlier);
        earlier.secrets().all(|secret| now.secrets().any(|known| known == secret))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{JoinToken, Role, Sealer};
    use std::time::Duration;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn a_root_takes_the_place_of_another_in_three_steps_that_survive_their_file() {
        let first = Authority::generate().unwrap();
        let mut authority = Authority::read(&first.to_pem()).unwrap();
        let mut signed = Vec::new();
        for (step, trusted) in [(Rotation::Begun, 2), (Rotation::Switched, 2), (Rotation::Finished, 1)] {
            assert_eq!(authority.rotate().unwrap(), step);
            authority = Authority::read(&authority.to_pem()).unwrap();
            assert_eq!(authority.certificates().len(), trusted, "{step:?}");
            assert!(authority.continues(&first) && !first.continues(&authority), "{step:?}");
            signed.push(authority.0.read().signing.number());
        }
        assert_eq!(signed, [1, 2, 2]);
        assert_eq!(authority.rotate().unwrap(), Rotation::Begun, "the next one");
        assert_eq!(authority.0.read().newest().number(), 3);
    }

    #[test]
    fn what_was_sealed_before_is_read_after_by_every_master() {
        let authority = Arc::new(Authority::generate().unwrap());
        let sealer = Sealer::of_authority(&authority);
        let mut sealed = vec![sealer.seal("AKIA1", b"secret").unwrap()];
        let mut steps = vec![Authority::read(&authority.to_pem()).unwrap()];
        for _ in 0..3 {
            authority.rotate().unwrap();
            sealed.push(sealer.seal("AKIA1", b"secret").unwrap());
            steps.push(Authority::read(&authority.to_pem()).unwrap());
        }
        // One master has the file of a step already, another one still that of the step before.
        for (step, file) in steps.into_iter().enumerate() {
            let master = Sealer::of_authority(&Arc::new(file));
            for sealed in &sealed[..sealed.len().min(step + 2)] {
                assert_eq!(master.open("AKIA1", sealed).as_deref(), Some(b"secret".as_slice()), "{step}");
            }
        }
    }

    #[test]
    fn a_token_that_is_made_on_the_way_is_good_until_the_end() {
        let authority = Authority::generate().unwrap();
        let before = JoinToken::new(&authority, HOUR);
        authority.rotate().unwrap();
        let between = JoinToken::read(&JoinToken::new(&authority, HOUR).to_string()).unwrap();
        assert_eq!(between.authorities(), authority.certificates());
        for _ in 0..2 {
            assert!(
                before.check(&authority, Role::Agent).is_ok()
                    && between.check(&authority, Role::Agent).is_ok()
            );
            authority.rotate().unwrap();
        }
        assert!(between.check(&authority, Role::Agent).is_ok());
        assert!(
            before.check(&authority, Role::Agent).unwrap_err().to_string().contains("another installation")
        );
    }

    #[test]
    fn a_file_of_another_installation_changes_nothing() {
        let authority = Authority::generate().unwrap();
        let before = authority.to_pem();
        assert!(!authority.replace(Authority::read(&before).unwrap()).unwrap(), "it is the same");
        assert!(authority.replace(Authority::generate().unwrap()).is_err());
        assert_eq!(authority.to_pem(), before);
    }

    #[test]
    fn a_certificate_needs_its_key() {
        let (one, other) = (Authority::generate().unwrap(), Authority::generate().unwrap());
        let key = other.to_pem().replace(&other.certificate_pem(), "");
        let error = Authority::read(&(one.certificate_pem() + &key)).unwrap_err().to_string();
        assert!(error.contains("the key of one of its certificates is missing"), "{error}");
        assert!(Authority::read(&key).unwrap_err().to_string().contains("it has no certificate"));
    }
}
