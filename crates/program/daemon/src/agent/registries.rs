//! The `[registries]` table of the agent configuration file.

use super::error::ConfigError;
use barque_agent::RegistryAuth;
use barque_image::RegistrySettings;
use barque_runtime::RegistryCredentials;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

/// Settings for one registry.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RegistryTable {
    /// User name, used if the task definition specifies no credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    password: Option<String>,
    /// Whether the registry uses plain HTTP instead of TLS.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    plain_http: bool,
    /// PEM file with the registry's CA certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate_authority: Option<PathBuf>,
}

impl fmt::Debug for RegistryTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegistryTable").field("user", &self.user).finish_non_exhaustive()
    }
}

/// Merges the credentials in `tables` with the Docker-style credentials (format, data), which take
/// precedence.
///
/// # Errors
///
/// Returns an error if a registry has only one of `user` and `password`, or if the Docker-style data is
/// malformed.
pub(super) fn users(
    tables: &BTreeMap<String, RegistryTable>,
    docker_auth: Option<(&str, &str)>,
) -> Result<RegistryAuth, ConfigError> {
    let mut users = RegistryAuth::default();
    for (registry, table) in tables {
        match (&table.user, &table.password) {
            (None, None) => {}
            (Some(user), Some(password)) => {
                users
                    .insert(registry, RegistryCredentials { user: user.clone(), password: password.clone() });
            }
            (Some(_), None) | (None, Some(_)) => {
                return Err(ConfigError::PartialCredentials(registry.clone()));
            }
        }
    }
    if let Some((auth_type, data)) = docker_auth {
        users.extend(RegistryAuth::read(auth_type, data)?);
    }
    Ok(users)
}

/// Returns the non-default connection settings, by registry.
///
/// # Errors
///
/// Returns an error if a CA file cannot be read or has no certificates, or if connection settings are scoped
/// to a path.
pub(super) fn settings(
    tables: &BTreeMap<String, RegistryTable>,
) -> Result<BTreeMap<String, RegistrySettings>, ConfigError> {
    let mut by_registry = BTreeMap::new();
    for (registry, table) in tables {
        let authorities = table.certificate_authority.as_deref().map(certificates).transpose()?;
        let settings = RegistrySettings {
            plain_http: table.plain_http,
            ca_certificates: authorities.unwrap_or_default(),
        };
        if settings == RegistrySettings::default() {
            continue;
        }
        if registry.contains('/') {
            return Err(ConfigError::RepositorySettings(registry.clone()));
        }
        by_registry.insert(registry.clone(), settings);
    }
    Ok(by_registry)
}

fn certificates(path: &Path) -> Result<Vec<Vec<u8>>, ConfigError> {
    let with_path = |source| ConfigError::Certificates { path: path.to_owned(), source };
    let found = CertificateDer::pem_file_iter(path).map_err(with_path)?;
    let found = found.map(|certificate| certificate.map(|der| der.to_vec())).collect::<Result<Vec<_>, _>>();
    let found = found.map_err(with_path)?;
    if found.is_empty() { Err(ConfigError::NoCertificates(path.to_owned())) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tables(text: &str) -> BTreeMap<String, RegistryTable> {
        toml::from_str(text).expect("tables")
    }

    #[test]
    fn docker_credentials_take_precedence() {
        let registry = |name: &str| format!("[\"{name}\"]\nuser = \"file\"\npassword = \"p\"\n");
        let tables = tables(&[registry("a.example"), registry("b.example")].concat());
        let data = r#"{"a.example":{"username":"docker","password":"p"}}"#;
        let users = users(&tables, Some(("docker", data))).unwrap();
        let user_for = |image: &str| users.for_image(image).map(|found| found.user.as_str());
        assert_eq!(
            (user_for("a.example/web"), user_for("b.example/web"), user_for("web")),
            (Some("docker"), Some("file"), None)
        );
    }

    #[test]
    fn rejects_invalid_registry_settings() {
        let incomplete = users(&tables("[\"r.example\"]\nuser = \"ann\"\n"), None).unwrap_err().to_string();
        assert!(incomplete.contains("must be set together"), "{incomplete}");
        let malformed = users(&tables(""), Some(("docker", "nonsense"))).unwrap_err().to_string();
        assert!(malformed.contains("expected a JSON object"), "{malformed}");
        let path_scoped =
            settings(&tables("[\"r.example/team\"]\nplain_http = true\n")).unwrap_err().to_string();
        assert!(path_scoped.contains("can be set for part of a registry"), "{path_scoped}");
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ca.pem");
        std::fs::write(&path, "nothing\n").unwrap();
        let file = settings(&tables(&format!("[\"r.example\"]\ncertificate_authority = {path:?}\n")))
            .unwrap_err()
            .to_string();
        assert!(file.contains("contains no PEM certificate"), "{file}");
    }
}
