//! Join tokens, which give a new host the CA to trust and prove to the masters that it may join.

use crate::authority::CertificateAuthority;
use crate::credentials::Credentials;
use crate::error::IdentityError;
use crate::name::Role;
use barque_model::Grant;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use rustls::pki_types::CertificateDer;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Prefix and key derivation label for each kind of token. The prefix makes a leaked token recognizable.
const KINDS: [(Role, &str, &[u8]); 2] = [
    (Role::Agent, "barque-join-", b"barque join token 1"),
    (Role::Master, "barque-master-", b"barque master token 1"),
];
/// Ends the optional list of master addresses. The list comes first, so that no truncated token is valid.
const MASTERS_END: char = '.';
/// Ends the text of the grant, which follows the proof.
const GRANT_END: u8 = b'\n';
const EXPIRY_BYTES: usize = 8;
const PROOF_BYTES: usize = 32;
/// The end of the year 9999, the latest representable date.
const LATEST_S: u64 = 253_402_300_799;

/// Allows hosts to join as agents or masters until it expires. It embeds the CA certificates, so that a new
/// host verifies the first master it contacts in the same way as all later ones.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    role: Role,
    /// What an agent that joins with the token is trusted with. A master is trusted with everything.
    grant: Grant,
    expires_at_s: u64,
    proof: [u8; PROOF_BYTES],
    ca_roots: Vec<CertificateDer<'static>>,
    /// The proof does not cover these addresses, because a host verifies each master against `ca_roots`.
    masters: Vec<String>,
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
    /// Creates an agent token with the default grant that is valid for `lifetime`.
    #[must_use]
    pub fn new(ca: &CertificateAuthority, lifetime: Duration) -> Self {
        Self::for_agents(ca, lifetime, Grant::default())
    }

    /// Creates an agent token that is valid for `lifetime`.
    #[must_use]
    pub fn for_agents(ca: &CertificateAuthority, lifetime: Duration, grant: Grant) -> Self {
        Self::issue(Role::Agent, ca, lifetime, grant)
    }

    /// Creates a master token that is valid for `lifetime`. It can be exchanged for the CA key and must be
    /// kept equally secret.
    #[must_use]
    pub fn for_masters(ca: &CertificateAuthority, lifetime: Duration) -> Self {
        Self::issue(Role::Master, ca, lifetime, Grant::default())
    }

    fn issue(role: Role, ca: &CertificateAuthority, lifetime: Duration, grant: Grant) -> Self {
        let expires_at_s = seconds(SystemTime::now() + lifetime);
        let mut proof = [0; PROOF_BYTES];
        let key = ca.derive_from_newest(|secret| key(role, secret));
        proof.copy_from_slice(hmac::sign(&key, &claims(expires_at_s, &grant)).as_ref());
        Self { role, grant, expires_at_s, proof, ca_roots: ca.certificates(), masters: Vec::new() }
    }

    /// Sets the gRPC addresses (`host:port`) of the masters that a new host contacts.
    #[must_use]
    pub fn with_masters(self, masters: Vec<String>) -> Self {
        Self { masters, ..self }
    }

    /// Returns the addresses set by [`Self::with_masters`].
    #[must_use]
    pub fn masters(&self) -> &[String] {
        &self.masters
    }

    /// Returns the role in which the token admits a host.
    #[must_use]
    pub const fn role(&self) -> Role {
        self.role
    }

    /// Returns what an agent that joins with the token is trusted with.
    #[must_use]
    pub const fn grant(&self) -> &Grant {
        &self.grant
    }

    /// Returns the text to present to a master. It omits the addresses, which the master does not need.
    #[must_use]
    pub fn to_proof(&self) -> String {
        self.clone().with_masters(Vec::new()).to_string()
    }

    /// Returns whether the token names a root certificate of `ca`.
    #[must_use]
    pub fn matches_ca(&self, ca: &CertificateAuthority) -> bool {
        ca.certificates().iter().any(|root| self.ca_roots.contains(root))
    }

    /// Returns whether the token names a root certificate that `credentials` trust.
    #[must_use]
    pub fn matches_credentials(&self, credentials: &Credentials) -> bool {
        credentials.ca_roots().iter().any(|root| self.ca_roots.contains(root))
    }

    /// Parses the [`Display`](std::fmt::Display) format.
    ///
    /// # Errors
    ///
    /// Returns an error if the text is not a complete token.
    pub fn parse(text: &str) -> Result<Self, IdentityError> {
        let malformed = || {
            IdentityError::Malformed("the join token is malformed or incomplete: copy all of it".to_owned())
        };
        let strip_kind = |(role, prefix, _): (Role, &str, _)| Some((role, text.trim().strip_prefix(prefix)?));
        let (role, encoded) = KINDS.into_iter().find_map(strip_kind).ok_or_else(malformed)?;
        let (masters, encoded) = encoded.split_once(MASTERS_END).unwrap_or(("", encoded));
        let masters = decode_masters(masters).ok_or_else(malformed)?;
        let bytes = URL_SAFE_NO_PAD.decode(encoded).map_err(|_| malformed())?;
        let (expiry, rest) = bytes.split_first_chunk::<EXPIRY_BYTES>().ok_or_else(malformed)?;
        let (proof, rest) = rest.split_first_chunk::<PROOF_BYTES>().ok_or_else(malformed)?;
        let (grant, mut rest) = split_grant(rest).ok_or_else(malformed)?;
        let mut ca_roots = Vec::new();
        while ca_roots.is_empty() || !rest.is_empty() {
            let (after, _) = x509_parser::parse_x509_certificate(rest).map_err(|_| malformed())?;
            let (root, _) = rest.split_at(rest.len() - after.len());
            ca_roots.push(CertificateDer::from(root.to_vec()));
            rest = after;
        }
        Ok(Self { role, grant, expires_at_s: u64::from_be_bytes(*expiry), proof: *proof, ca_roots, masters })
    }

    /// Verifies that the CA issued this token for `role` and that it has not expired.
    ///
    /// # Errors
    ///
    /// Returns an error if the token is for another role or installation, or has expired.
    pub fn verify(&self, ca: &CertificateAuthority, role: Role) -> Result<(), IdentityError> {
        if self.role != role {
            let actual = self.role.with_article();
            let expected = role.with_article();
            return Err(IdentityError::Malformed(format!(
                "the join token is for {actual}, not for {expected}"
            )));
        }
        let claims = claims(self.expires_at_s, &self.grant);
        let is_signed_by = |secret: &[u8]| hmac::verify(&key(role, secret), &claims, &self.proof).is_ok();
        if !ca.any_trusted_key(is_signed_by) {
            return Err(IdentityError::Malformed(
                "the join token belongs to another installation".to_owned(),
            ));
        }
        if self.expires_at_s <= seconds(SystemTime::now()) {
            return Err(IdentityError::Expired("the join token"));
        }
        Ok(())
    }

    /// Returns when the token expires.
    #[must_use]
    pub fn expires_at(&self) -> SystemTime {
        // The value is untrusted input.
        UNIX_EPOCH + Duration::from_secs(self.expires_at_s.min(LATEST_S))
    }

    pub(crate) fn ca_roots(&self) -> &[CertificateDer<'static>] {
        &self.ca_roots
    }
}

impl std::fmt::Display for JoinToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let ca_roots: Vec<u8> = self.ca_roots.iter().flat_map(|root| root.to_vec()).collect();
        let expiry = self.expires_at_s.to_be_bytes();
        let grant = self.grant.to_string();
        let bytes = [expiry.as_slice(), &self.proof, grant.as_bytes(), &[GRANT_END], &ca_roots].concat();
        f.write_str(kind(self.role).0)?;
        if !self.masters.is_empty() {
            write!(f, "{}{MASTERS_END}", URL_SAFE_NO_PAD.encode(self.masters.join(",")))?;
        }
        f.write_str(&URL_SAFE_NO_PAD.encode(bytes))
    }
}

/// Returns the bytes that the proof covers.
fn claims(expires_at_s: u64, grant: &Grant) -> Vec<u8> {
    [expires_at_s.to_be_bytes().as_slice(), grant.to_string().as_bytes()].concat()
}

/// Returns the grant at the start of `bytes`, and the bytes after it.
fn split_grant(bytes: &[u8]) -> Option<(Grant, &[u8])> {
    let mut parts = bytes.splitn(2, |byte| *byte == GRANT_END);
    let grant = std::str::from_utf8(parts.next()?).ok()?.parse().ok()?;
    Some((grant, parts.next()?))
}

/// Decodes a comma-separated list of `host:port` addresses.
fn decode_masters(encoded: &str) -> Option<Vec<String>> {
    let text = String::from_utf8(URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()?;
    let validate = |address: &str| {
        address.parse::<http::uri::Authority>().ok()?.port_u16()?;
        Some(address.to_owned())
    };
    text.split_terminator(',').map(validate).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    fn token(ca: &CertificateAuthority) -> JoinToken {
        let masters = ["10.0.1.10:7010", "[fd00::2]:7010", "master-3.example:7010"];
        JoinToken::new(ca, Duration::from_secs(3600)).with_masters(masters.map(str::to_owned).into())
    }

    #[test]
    fn carries_master_addresses_except_in_its_proof() {
        let ca = CertificateAuthority::generate().unwrap();
        let token = token(&ca);
        assert_eq!(JoinToken::parse(&token.to_string()).unwrap(), token);
        let proof = JoinToken::parse(&token.to_proof()).unwrap();
        assert!(proof.masters().is_empty() && proof.verify(&ca, Role::Agent).is_ok());
        assert!(token.matches_ca(&ca) && !token.matches_ca(&CertificateAuthority::generate().unwrap()));
    }

    #[test]
    fn proof_covers_the_grant() {
        let ca = CertificateAuthority::generate().unwrap();
        let token = JoinToken::for_agents(&ca, Duration::from_secs(3600), "cluster=a".parse().unwrap());
        assert!(JoinToken::parse(&token.to_string()).unwrap().verify(&ca, Role::Agent).is_ok());

        for grant in ["cluster=b", "cluster=a,ingress", "cluster=a,group=web"] {
            let forged = JoinToken { grant: grant.parse().unwrap(), ..token.clone() };
            assert!(JoinToken::parse(&forged.to_string()).unwrap().verify(&ca, Role::Agent).is_err());
        }
    }

    #[test]
    fn rejects_truncated_tokens_and_invalid_addresses() {
        let token = token(&CertificateAuthority::generate().unwrap());
        let text = token.to_string();
        for end in 0..text.len() {
            assert!(JoinToken::parse(&text[..end]).is_err(), "{end}");
            assert!(JoinToken::parse(&format!("{}é{}", &text[..end], &text[end..])).is_err(), "{end}");
        }
        for address in ["no-port", "a b:1", "\u{1b}[2J:1", "host:99999"] {
            let text = token.clone().with_masters(vec![address.to_owned()]).to_string();
            assert!(JoinToken::parse(&text).is_err(), "{address}");
        }
    }
}
