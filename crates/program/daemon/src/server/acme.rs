//! The settings for certificates from an ACME CA.

use barque_services::AcmeSettings;
use serde::{Deserialize, Serialize};

/// The `[acme]` table of the master configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AcmeConfig {
    /// Whether you accept the terms of service of the CA. Until then, Barque contacts no CA and `RequestCertificate`
    /// fails.
    #[serde(default)]
    pub accept_terms: bool,
    /// The CA's directory URL. If unset, the CA is Let's Encrypt. The host's CA certificates verify it. Changing it
    /// renews every certificate.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "https_url")]
    pub directory: Option<String>,
    /// Whether orders are placed although Barque's own check of a name fails, for masters that cannot reach the
    /// installation's public addresses.
    #[serde(default)]
    pub skip_check: bool,
}

fn https_url<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let url = String::deserialize(deserializer)?;
    if !url.parse::<axum::http::Uri>().is_ok_and(|uri| uri.scheme_str() == Some("https")) {
        return Err(serde::de::Error::custom("expected a URL such as https://ca.example.com/directory"));
    }
    Ok(Some(url))
}

impl AcmeConfig {
    pub(crate) fn settings(&self) -> AcmeSettings {
        AcmeSettings {
            accepts_terms: self.accept_terms,
            directory: self.directory.clone(),
            skips_check: self.skip_check,
        }
    }
}
