//! `[registries]` of an agent's file.

use super::error::ConfigError;
use barque_agent::RegistryUsers;
use barque_image::RegistrySettings;
use barque_runtime::RegistryCredentials;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

/// What an agent knows of a registry.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct RegistryTable {
    /// Whom it is asked as, where task definitions say nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    password: Option<String>,
    /// It does not speak TLS.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    plain_http: bool,
    /// File with the certificate of whoever vouches for it, in PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate_authority: Option<PathBuf>,
}

impl fmt::Debug for RegistryTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegistryTable").field("user", &self.user).finish_non_exhaustive()
    }
}

/// Whom registries are asked as: by these tables, and by what Docker has written (its form, and the data), which counts more.
///
/// # Errors
/// A sentence that names a registry of which only half is said, or what is wrong with the form.
pub(super) fn users(
    tables: &BTreeMap<String, RegistryTable>,
    of_docker: Option<(&str, &str)>,
) -> Result<RegistryUsers, ConfigError> {
    let mut users = RegistryUsers::default();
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
    if let Some((form, data)) = of_docker {
        users.extend(RegistryUsers::read(form, data)?);
    }
    Ok(users)
}

/// How they are reached.
///
/// # Errors
/// A sentence that names a file without certificates.
pub(super) fn settings(
    tables: &BTreeMap<String, RegistryTable>,
) -> Result<BTreeMap<String, RegistrySettings>, ConfigError> {
    let mut all = BTreeMap::new();
    for (registry, table) in tables {
        let authorities = table.certificate_authority.as_deref().map(certificates).transpose()?;
        let settings =
            RegistrySettings { plain_http: table.plain_http, authorities: authorities.unwrap_or_default() };
        if settings == RegistrySettings::default() {
            continue;
        }
        if registry.contains('/') {
            return Err(ConfigError::RepositorySettings(registry.clone()));
        }
        all.insert(registry.clone(), settings);
    }
    Ok(all)
}

fn certificates(path: &Path) -> Result<Vec<Vec<u8>>, ConfigError> {
    let wrong = |source| ConfigError::Certificates { path: path.to_owned(), source };
    let found = CertificateDer::pem_file_iter(path).map_err(wrong)?;
    let found =
        found.map(|certificate| certificate.map(|known| known.to_vec())).collect::<Result<Vec<_>, _>>();
    let found = found.map_err(wrong)?;
    if found.is_empty() { Err(ConfigError::NoCertificates(path.to_owned())) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tables(text: &str) -> BTreeMap<String, RegistryTable> {
        toml::from_str(text).expect("tables")
    }

    #[test]
    fn what_docker_wrote_counts_more() {
        let registry = |name: &str| format!("[\"{name}\"]\nuser = \"file\"\npassword = \"p\"\n");
        let tables = tables(&[registry("a.example"), registry("b.example")].concat());
        let data = r#"{"a.example":{"username":"docker","password":"p"}}"#;
        let users = users(&tables, Some(("docker", data))).unwrap();
        let of = |image: &str| users.of_image(image).map(|found| found.user.as_str());
        assert_eq!(
            (of("a.example/web"), of("b.example/web"), of("web")),
            (Some("docker"), Some("file"), None)
        );
    }

    #[test]
    fn what_cannot_be_is_said() {
        let half = users(&tables("[\"r.example\"]\nuser = \"ann\"\n"), None).unwrap_err().to_string();
        assert!(half.contains("must be set together"), "{half}");
        let nonsense = users(&tables(""), Some(("docker", "nonsense"))).unwrap_err().to_string();
        assert!(nonsense.contains("expected a JSON object"), "{nonsense}");
        let part = settings(&tables("[\"r.example/team\"]\nplain_http = true\n")).unwrap_err().to_string();
        assert!(part.contains("part of a registry"), "{part}");
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ca.pem");
        std::fs::write(&path, "nothing\n").unwrap();
        let file = settings(&tables(&format!("[\"r.example\"]\ncertificate_authority = {path:?}\n")))
            .unwrap_err()
            .to_string();
        assert!(file.contains("contains no PEM certificate"), "{file}");
    }
}
