//! Join tokens: how a new machine knows whom to trust, and the masters know that it may join.

use crate::authority::Authority;
use crate::error::IdentityError;
use crate::name::Role;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use rustls::pki_types::CertificateDer;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How tokens begin, and what the keys of their proofs are derived for. People should see what they have found.
const KINDS: [(Role, &str, &[u8]); 2] = [
    (Role::Agent, "barque-join-", b"barque join token 1"),
    (Role::Master, "barque-master-", b"barque master token 1"),
];
const EXPIRY_BYTES: usize = 8;
const PROOF_BYTES: usize = 32;
/// The end of the year 9999: later there are no dates.
const LATEST_S: u64 = 253_402_300_799;

/// Lets machines join until it expires: as agents, or as masters. It holds the whole certificates of the authority, so that a machine that has
/// nothing else checks the first master it meets as it will check all later ones.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    role: Role,
    expires_at_s: u64,
    proof: [u8; PROOF_BYTES],
    authorities: Vec<CertificateDer<'static>>,
}

impl std::fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { role, expires_at_s, .. } = self;
        f.debug_struct("JoinToken")
            .field("role", role)
            .field("expires_at_s", expires_at_s)
            .finish_non_exhaustive()
    }
}

impl JoinToken {
    /// A token for agents that is good for so long.
    #[must_use]
    pub fn new(authority: &Authority, lasts: Duration) -> Self {
        Self::of(Role::Agent, authority, lasts)
    }

    /// A token for masters that is good for so long. They get the authority itself for it: it is as secret as that.
    #[must_use]
    pub fn for_masters(authority: &Authority, lasts: Duration) -> Self {
        Self::of(Role::Master, authority, lasts)
    }

    fn of(role: Role, authority: &Authority, lasts: Duration) -> Self {
        let expires_at_s = seconds(SystemTime::now() + lasts);
        let mut proof = [0; PROOF_BYTES];
        let key = authority.derive_lasting(|secret| key(role, secret));
        proof.copy_from_slice(hmac::sign(&key, &expires_at_s.to_be_bytes()).as_ref());
        Self { role, expires_at_s, proof, authorities: authority.certificates() }
    }

    /// Reads what [`Display`](std::fmt::Display) prints.
    ///
    /// # Errors
    /// If the text is no token, or not a whole one.
    pub fn read(text: &str) -> Result<Self, IdentityError> {
        let malformed = || IdentityError::Malformed("the join token is not whole: copy all of it".to_owned());
        let of_kind = |(role, prefix, _): (Role, &str, _)| Some((role, text.trim().strip_prefix(prefix)?));
        let (role, encoded) = KINDS.into_iter().find_map(of_kind).ok_or_else(malformed)?;
        let bytes = URL_SAFE_NO_PAD.decode(encoded).map_err(|_| malformed())?;
        let (expiry, rest) = bytes.split_first_chunk::<EXPIRY_BYTES>().ok_or_else(malformed)?;
        let (proof, mut rest) = rest.split_first_chunk::<PROOF_BYTES>().ok_or_else(malformed)?;
        let mut authorities = Vec::new();
        while authorities.is_empty() || !rest.is_empty() {
            let (after, _) = x509_parser::parse_x509_certificate(rest).map_err(|_| malformed())?;
            let (one, _) = rest.split_at(rest.len() - after.len());
            authorities.push(CertificateDer::from(one.to_vec()));
            rest = after;
        }
        Ok(Self { role, expires_at_s: u64::from_be_bytes(*expiry), proof: *proof, authorities })
    }

    /// Whether this authority made it for those who are to be `role`, and it is still good.
    ///
    /// # Errors
    /// What is wrong with it.
    pub(crate) fn check(&self, authority: &Authority, role: Role) -> Result<(), IdentityError> {
        if self.role != role {
            let (made, wanted) = (self.role.with_article(), role.with_article());
            return Err(IdentityError::Malformed(format!(
                "the join token is for {made}, and not for {wanted}"
            )));
        }
        let expiry = self.expires_at_s.to_be_bytes();
        let is_ours = |secret: &[u8]| hmac::verify(&key(role, secret), &expiry, &self.proof).is_ok();
        if !authority.has_trusted(is_ours) {
            return Err(IdentityError::Malformed("the join token is of another installation".to_owned()));
        }
        if self.expires_at_s <= seconds(SystemTime::now()) {
            return Err(IdentityError::Expired("the join token"));
        }
        Ok(())
    }

    /// Until when machines can join with it.
    #[must_use]
    pub fn expires_at(&self) -> SystemTime {
        // Whoever made the token wrote the number.
        UNIX_EPOCH + Duration::from_secs(self.expires_at_s.min(LATEST_S))
    }

    pub(crate) fn authorities(&self) -> &[CertificateDer<'static>] {
        &self.authorities
    }
}

impl std::fmt::Display for JoinToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let authorities: Vec<u8> = self.authorities.iter().flat_map(|root| root.to_vec()).collect();
        let bytes = [self.expires_at_s.to_be_bytes().as_slice(), &self.proof, &authorities].concat();
        f.write_str(kind(self.role).0)?;
        f.write_str(&URL_SAFE_NO_PAD.encode(bytes))
    }
}

fn key(role: Role, secret: &[u8]) -> hmac::Key {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, secret);
    hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&secret, kind(role).1).as_ref())
}

fn kind(role: Role) -> (&'static str, &'static [u8]) {
    let [agent, master] = KINDS;
    let (_, prefix, purpose) = if role == Role::Master { master } else { agent };
    (prefix, purpose)
}

fn seconds(at: SystemTime) -> u64 {
    at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
