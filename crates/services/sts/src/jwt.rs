//! Parses JSON Web Tokens and verifies their signatures (RFC 7515) with a JSON Web Key Set (RFC 7517).
//!
//! The algorithms are those that AWS accepts: RS256, RS384, RS512, ES256 and ES384. A key that a token carries or
//! links to is never used.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;
use serde_json::Value;

/// The reason a token is rejected. The messages quote no part of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The token is not a signed JWT in compact form.
    #[error("The web identity token is not a valid JWT.")]
    Malformed,
    /// The header has an unsupported algorithm or a critical extension.
    #[error(
        "The web identity token must be signed with RS256, RS384, RS512, ES256 or ES384, without extensions."
    )]
    UnsupportedAlgorithm,
    /// No key of the provider verifies the signature.
    #[error("The signature of the web identity token does not match any key of its provider.")]
    Signature,
    /// A claim is missing or malformed.
    #[error("The web identity token has a missing or invalid claim: {0}.")]
    Claim(&'static str),
    /// No provider is registered for the issuer.
    #[error("No OpenIDConnect provider found in your account for the issuer of the web identity token.")]
    UnknownIssuer,
    /// The audience is not among the provider's client IDs.
    #[error("Incorrect token audience. Add it to the client IDs of the OpenID Connect provider.")]
    Audience,
    /// The time in `exp` has passed.
    #[error("The web identity token has expired.")]
    Expired,
    /// The time in `nbf` has not been reached.
    #[error("The web identity token is not valid yet.")]
    NotYetValid,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<Value>,
}

/// A token whose signature has not been verified.
pub struct Token<'a> {
    header: Header,
    payload: Vec<u8>,
    /// The encoded header and payload.
    message: &'a str,
    signature: Vec<u8>,
}

/// The public keys of a provider.
#[derive(Debug, Deserialize)]
pub struct KeySet {
    keys: Vec<Key>,
}

/// A JSON Web Key. Members that do not apply to its type are empty.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Key {
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    kty: String,
    crv: String,
    n: String,
    e: String,
    x: String,
    y: String,
}

/// Maximum number of keys that are tried for one token.
const CANDIDATES_MAX: usize = 8;

impl<'a> Token<'a> {
    /// Parses a token. Surrounding white space, which token files often have, is ignored.
    ///
    /// # Errors
    ///
    /// Returns an error if the token is malformed or its algorithm is not supported.
    pub fn parse(text: &'a str) -> Result<Self, TokenError> {
        let split = |text: &'a str| text.rsplit_once('.').ok_or(TokenError::Malformed);
        let part = |text: &str| decode(text).ok_or(TokenError::Malformed);
        let (message, signature) = split(text.trim())?;
        let (header, payload) = split(message)?;
        let header: Header = serde_json::from_slice(&part(header)?).map_err(|_| TokenError::Malformed)?;
        if header.crit.is_some()
            || !["RS256", "RS384", "RS512", "ES256", "ES384"].contains(&header.alg.as_str())
        {
            return Err(TokenError::UnsupportedAlgorithm);
        }
        Ok(Self { header, payload: part(payload)?, message, signature: part(signature)? })
    }

    /// Returns the JSON document of the claims.
    #[must_use]
    pub fn payload(&self) -> &[u8] {
        &self.payload
    }

    /// Verifies the signature.
    ///
    /// # Errors
    ///
    /// Returns [`TokenError::Signature`] if no key verifies it.
    pub fn verify(&self, keys: &KeySet) -> Result<(), TokenError> {
        let is_valid = self.candidates(keys).take(CANDIDATES_MAX).any(|key| self.verify_with(key).is_some());
        if is_valid { Ok(()) } else { Err(TokenError::Signature) }
    }

    /// Returns whether `keys` has the key that the token names.
    pub(crate) fn has_key_in(&self, keys: &KeySet) -> bool {
        self.candidates(keys).next().is_some()
    }

    fn candidates<'k>(&self, keys: &'k KeySet) -> impl Iterator<Item = &'k Key> {
        keys.keys.iter().filter(|key| {
            (self.header.kid.is_none() || key.kid == self.header.kid)
                && key.alg.as_ref().is_none_or(|alg| *alg == self.header.alg)
                && key.usage.as_ref().is_none_or(|usage| usage == "sig")
        })
    }

    fn verify_with(&self, key: &Key) -> Option<()> {
        let message = self.message.as_bytes();
        let rsa = |parameters| {
            // Some providers encode the modulus as a signed integer.
            let n: Vec<u8> = decode(&key.n)?.into_iter().skip_while(|byte| *byte == 0).collect();
            RsaPublicKeyComponents { n, e: decode(&key.e)? }.verify(parameters, message, &self.signature).ok()
        };
        let ecdsa = |algorithm: &'static signature::EcdsaVerificationAlgorithm| {
            // The prefix marks an uncompressed point.
            let point = [vec![4], decode(&key.x)?, decode(&key.y)?].concat();
            UnparsedPublicKey::new(algorithm, point).verify(message, &self.signature).ok()
        };
        match (self.header.alg.as_str(), key.kty.as_str(), key.crv.as_str()) {
            ("RS256", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            ("RS384", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            ("RS512", "RSA", _) => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            ("ES256", "EC", "P-256") => ecdsa(&signature::ECDSA_P256_SHA256_FIXED),
            ("ES384", "EC", "P-384") => ecdsa(&signature::ECDSA_P384_SHA384_FIXED),
            _ => None,
        }
    }
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}
