//! Interprets the claims of an OpenID Connect token as AWS does.

use barque_model::Tag;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

use crate::jwt::TokenError;

/// How far the provider's clock may be ahead of this master's.
const CLOCK_SKEW_S: f64 = 300.0;
const TAGS_CLAIM: &str = "https://aws.amazon.com/tags";
const SOURCE_IDENTITY_CLAIM: &str = "https://aws.amazon.com/source_identity";
const TAGS_MAX: usize = 50;

/// The claims of a token. Only [`Claims::issuer`] may be used before its signature is verified.
pub struct Claims(Map<String, Value>);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct TagsClaim {
    principal_tags: BTreeMap<String, Value>,
    transitive_tag_keys: Vec<String>,
}

impl Claims {
    /// Parses the payload of a token.
    ///
    /// # Errors
    ///
    /// Returns an error if it is not a JSON object with an issuer and a subject.
    pub fn parse(payload: &[u8]) -> Result<Self, TokenError> {
        let claims = Self(serde_json::from_slice(payload).map_err(|_| TokenError::Malformed)?);
        let missing = ["iss", "sub"].into_iter().find(|name| claims.text(name).is_empty());
        missing.map_or(Ok(claims), |name| Err(TokenError::Claim(name)))
    }

    /// Returns the URL of the provider.
    #[must_use]
    pub fn issuer(&self) -> &str {
        self.text("iss")
    }

    pub(crate) fn subject(&self) -> &str {
        self.text("sub")
    }

    /// Checks `exp` and `nbf` against a time in milliseconds since the Unix epoch.
    ///
    /// # Errors
    ///
    /// Returns an error if the token is not valid at that time, or has no expiry.
    pub fn check_time(&self, now_ms: u64) -> Result<(), TokenError> {
        let now_s = now_ms as f64 / 1000.0;
        let time =
            |name| self.0.get(name).map(|time| time.as_f64().ok_or(TokenError::Claim(name))).transpose();
        if now_s >= time("exp")?.ok_or(TokenError::Claim("exp"))? {
            return Err(TokenError::Expired);
        }
        if time("nbf")?.is_some_and(|not_before_s| now_s + CLOCK_SKEW_S < not_before_s) {
            return Err(TokenError::NotYetValid);
        }
        Ok(())
    }

    /// Returns the client ID for which the token was issued. As on AWS, `azp` takes precedence over `aud`.
    pub(crate) fn audience(&self, client_ids: &[String]) -> Result<String, TokenError> {
        let audiences = self.0.get("azp").or(self.0.get("aud")).map(scalars).unwrap_or_default();
        audiences.into_iter().find(|audience| client_ids.contains(audience)).ok_or(TokenError::Audience)
    }

    /// Returns the values of the condition keys `ISSUER:CLAIM`. `aud` is `audience`, and `oaud` the original claim.
    #[must_use]
    pub fn condition_values(&self, audience: &str) -> BTreeMap<String, Vec<String>> {
        // Condition keys ignore case, so a claim such as `SUB` must not replace `sub`, which sorts after it.
        let sorted: BTreeMap<&String, &Value> = self.0.iter().collect();
        let mut values: BTreeMap<_, _> =
            sorted.into_iter().map(|(name, value)| (name.to_ascii_lowercase(), scalars(value))).collect();
        let original = values.insert("aud".to_owned(), vec![audience.to_owned()]);
        values.insert("oaud".to_owned(), original.unwrap_or_default());
        values.retain(|_, values| !values.is_empty());
        values
    }

    /// Returns the session tags and the transitive keys, from the nested or the flattened form of the claim.
    ///
    /// # Errors
    ///
    /// Returns an error if a tag is malformed, or if there are too many.
    pub fn session_tags(&self) -> Result<(Vec<Tag>, Vec<String>), TokenError> {
        let invalid = TokenError::Claim(TAGS_CLAIM);
        let nested = self.0.get(TAGS_CLAIM).map(TagsClaim::deserialize).transpose().map_err(|_| invalid)?;
        let TagsClaim { mut principal_tags, mut transitive_tag_keys } = nested.unwrap_or_default();
        for (name, value) in
            self.0.iter().filter_map(|(name, value)| Some((name.strip_prefix(TAGS_CLAIM)?, value)))
        {
            if let Some(key) = name.strip_prefix("/principal_tags/") {
                principal_tags.insert(key.to_owned(), value.clone());
            } else if name == "/transitive_tag_keys" {
                transitive_tag_keys.extend(scalars(value));
            }
        }
        let tag = |(key, value): (String, Value)| {
            let [value] = <[String; 1]>::try_from(scalars(&value)).ok()?;
            let is_valid =
                !key.is_empty() && is_text(&key, 128, " _.:/=+-@") && is_text(&value, 256, " _.:/=+-@");
            is_valid.then_some(Tag { key, value })
        };
        let tags: Option<Vec<Tag>> = principal_tags.into_iter().map(tag).collect();
        Ok((tags.filter(|tags| tags.len() <= TAGS_MAX).ok_or(invalid)?, transitive_tag_keys))
    }

    pub(crate) fn source_identity(&self) -> Result<Option<String>, TokenError> {
        let Some(claim) = self.0.get(SOURCE_IDENTITY_CLAIM) else { return Ok(None) };
        let identity = claim.as_str().filter(|text| text.len() >= 2 && is_text(text, 256, "_+=,.@-"));
        identity.map(|text| Some(text.to_owned())).ok_or(TokenError::Claim(SOURCE_IDENTITY_CLAIM))
    }

    fn text(&self, name: &str) -> &str {
        self.0.get(name).and_then(Value::as_str).unwrap_or_default()
    }
}

/// Returns a scalar, or the scalars of a list, as strings.
fn scalars(value: &Value) -> Vec<String> {
    let scalar = |value: &Value| match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    };
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter().filter_map(scalar).collect()
}

fn is_text(text: &str, length_max: usize, punctuation: &str) -> bool {
    text.chars().count() <= length_max
        && text.chars().all(|character| character.is_alphanumeric() || punctuation.contains(character))
}
