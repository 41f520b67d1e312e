//! The settings for signing in to the console through an OpenID Connect provider.

mod provider;

pub(super) use provider::Provider;

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use url::Url;

/// The values of a token's claims, by their names in lower case.
type ClaimValues = BTreeMap<String, Vec<String>>;

/// The `[oidc]` table of the master configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OidcConfig {
    /// The OpenID Connect provider through which people sign in to the console, as the URL in its tokens' `iss` claim.
    pub issuer: String,
    /// The ID under which the console is registered with the provider.
    pub client_id: String,
    /// The secret of `client_id`, unless the client is a public one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
    /// The scopes to request besides `openid`. If unset, they are `email` and `profile`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scopes: Option<Vec<String>>,
    /// Rules such as `{claim = "groups", value = "ops", role = "admin"}`. A person gets the IAM role of the first rule
    /// that the ID token matches, and cannot sign in if it matches none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<RoleRule>,
}

/// Gives a role to the people whose claim is, or contains, a value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RoleRule {
    claim: String,
    value: String,
    role: String,
}

/// The issuer in the `[oidc]` table is invalid.
#[derive(Debug, thiserror::Error)]
#[error("oidc.issuer must be an HTTPS URL without a query, such as https://login.example.com")]
pub(crate) struct InvalidIssuer;

impl OidcConfig {
    /// Returns the URL of the provider's discovery document.
    pub(crate) fn discovery_url(&self) -> Result<Url, InvalidIssuer> {
        let url = format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'));
        let url = Url::parse(&url).map_err(|_| InvalidIssuer)?;

        let is_loopback = matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));
        let is_secure = url.scheme() == "https" || url.scheme() == "http" && is_loopback;
        if is_secure && url.query().is_none() && url.fragment().is_none() {
            Ok(url)
        } else {
            Err(InvalidIssuer)
        }
    }

    /// Returns the role of the first rule that matches.
    fn role(&self, claims: &ClaimValues) -> Option<&str> {
        let matches =
            |rule: &&RoleRule| claim(claims, &rule.claim.to_ascii_lowercase()).contains(&rule.value);
        self.roles.iter().find(matches).map(|rule| rule.role.as_str())
    }
}

/// Returns the values of a claim. Some providers let people enter any address, so only a verified one counts.
fn claim<'a>(claims: &'a ClaimValues, name: &str) -> &'a [String] {
    let values = |name: &str| claims.get(name).map_or(&[][..], Vec::as_slice);
    if name == "email" && values("email_verified") != ["true"] { &[] } else { values(name) }
}

/// Returns the person's address or else the subject, in the form that the name of a role session must have.
fn session_name(claims: &ClaimValues) -> String {
    let name = claim(claims, "email").iter().chain(claim(claims, "sub")).next().map_or("", String::as_str);
    let valid =
        name.chars().map(|it| if it.is_ascii_alphanumeric() || "_+=,.@-".contains(it) { it } else { '-' });
    format!("{:-<2.64}", String::from_iter(valid))
}
