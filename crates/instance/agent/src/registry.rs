//! Registry credentials that are configured for all tasks on the host.

use barque_image::reference::normalize;
use barque_runtime::RegistryCredentials;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Deserialize;
use std::collections::BTreeMap;

/// Registry credentials in Docker's format are invalid. The messages never quote the data, which contains
/// passwords.
#[derive(Debug, thiserror::Error)]
pub enum RegistryAuthError {
    /// The format is not supported.
    #[error("unknown type \"{0}\"; expected docker or dockercfg")]
    UnknownType(String),
    /// The data is not a JSON object.
    #[error("expected a JSON object keyed by registry")]
    NotAnObject,
    /// An entry has the wrong structure.
    #[error("a registry entry is not in Docker's format")]
    InvalidEntry,
    /// The entry of this registry is incomplete.
    #[error("the entry for {0} has no user name and password")]
    MissingCredentials(String),
}

/// Host names of Docker Hub in configuration files. Normalized image references use the first.
const DOCKER_HUB: [&str; 3] = ["docker.io", "index.docker.io", "registry-1.docker.io"];

/// Credentials keyed by registry (`host[:port]`) or repository prefix (`host[:port]/path`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RegistryAuth(BTreeMap<String, RegistryCredentials>);

impl RegistryAuth {
    /// Parses the values of `ECS_ENGINE_AUTH_TYPE` and `ECS_ENGINE_AUTH_DATA`. Type `docker` holds a plain
    /// user name and password; `dockercfg` is the format that `docker login` writes, with or without the
    /// enclosing `auths` object.
    ///
    /// # Errors
    ///
    /// Returns an error if the type is unknown or the data is malformed. The error never includes
    /// credentials.
    pub fn read(kind: &str, data: &str) -> Result<Self, RegistryAuthError> {
        let parse_entry: fn(&Entry) -> Option<RegistryCredentials> = match kind {
            "docker" => Entry::plain,
            "dockercfg" => Entry::encoded,
            _ => return Err(RegistryAuthError::UnknownType(kind.to_owned())),
        };
        let document: BTreeMap<String, serde_json::Value> =
            serde_json::from_str(data).map_err(|_| RegistryAuthError::NotAnObject)?;
        let entries = match document.get("auths") {
            Some(inner) => inner.clone(),
            None => serde_json::Value::from_iter(document),
        };
        let entries: BTreeMap<String, Entry> =
            serde_json::from_value(entries).map_err(|_| RegistryAuthError::InvalidEntry)?;
        let mut users = Self::default();
        for (registry, entry) in &entries {
            let credentials = parse_entry(entry);
            users.insert(
                registry,
                credentials.ok_or_else(|| RegistryAuthError::MissingCredentials(registry.clone()))?,
            );
        }
        Ok(users)
    }

    /// Adds credentials for a registry or repository prefix. `registry` may be a URL, as in Docker's
    /// configuration.
    pub fn insert(&mut self, registry: &str, credentials: RegistryCredentials) {
        let (name, is_url) =
            registry.split_once("://").map_or((registry, false), |(_scheme, rest)| (rest, true));
        let name = name.trim_end_matches('/');
        let (host, path) = name.split_at(name.find('/').unwrap_or(name.len()));
        // A URL refers to the registry API, whose version is not part of image names.
        let version =
            ["/v1", "/v2"].into_iter().find_map(|version| path.strip_prefix(version)).filter(|_| is_url);
        let host = if DOCKER_HUB.contains(&host) { DOCKER_HUB[0] } else { host };
        self.0.insert(format!("{host}{}", version.unwrap_or(path)), credentials);
    }

    /// Adds all entries of `others`, which take precedence.
    pub fn extend(&mut self, others: Self) {
        self.0.extend(others.0);
    }

    /// Returns the credentials with the longest prefix that matches the image.
    #[must_use]
    pub fn for_image(&self, image: &str) -> Option<&RegistryCredentials> {
        let image = normalize(image).ok()?;
        let is_prefix =
            |name: &str| image.strip_prefix(name).is_some_and(|rest| rest.starts_with(['/', ':', '@']));
        let users = self.0.iter().filter(|(name, _)| is_prefix(name));
        users.max_by_key(|(name, _)| name.len()).map(|(_, credentials)| credentials)
    }
}

/// A registry entry in Docker's configuration.
#[derive(Deserialize)]
struct Entry {
    #[serde(default)]
    username: String,
    #[serde(default)]
    password: String,
    /// `user:password` in base64.
    #[serde(default)]
    auth: String,
}

impl Entry {
    fn plain(&self) -> Option<RegistryCredentials> {
        let credentials =
            RegistryCredentials { user: self.username.clone(), password: self.password.clone() };
        Some(credentials).filter(|credentials| !credentials.user.is_empty())
    }

    fn encoded(&self) -> Option<RegistryCredentials> {
        let text = String::from_utf8(BASE64_STANDARD.decode(&self.auth).ok()?).ok()?;
        let (user, password) = text.split_once(':')?;
        Some(RegistryCredentials { user: user.to_owned(), password: password.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selects_longest_matching_prefix() {
        let mut users = RegistryAuth::default();
        for registry in [
            "https://index.docker.io/v1/",
            "https://index.docker.io/v1/someone",
            "r.example:5000",
            "http://r.example:5000/team",
            "r.example:5000/team/web/inner",
        ] {
            let credentials = RegistryCredentials { user: registry.to_owned(), password: String::new() };
            users.insert(registry, credentials);
        }
        for (image, user) in [
            ("nginx", "https://index.docker.io/v1/"),
            ("someone/web:2", "https://index.docker.io/v1/someone"),
            ("r.example:5000/web", "r.example:5000"),
            ("r.example:5000/teams/web", "r.example:5000"),
            ("r.example:5000/team/web:1", "http://r.example:5000/team"),
            ("r.example/web", ""),
            ("r.example:50001/web", ""),
        ] {
            assert_eq!(users.for_image(image).map_or("", |found| found.user.as_str()), user, "{image}");
        }
    }

    /// Checks the credentials selected for `r.example`, or the parse error.
    fn check(kind: &str, data: &str, expected: &str) {
        let actual = match RegistryAuth::read(kind, data) {
            Ok(users) => users.for_image("r.example/web").map_or_else(String::new, |credentials| {
                format!("{}:{}", credentials.user, credentials.password)
            }),
            Err(error) => error.to_string(),
        };
        assert_eq!(actual, expected, "{data}");
    }

    #[test]
    fn parses_docker_and_dockercfg_formats() {
        check("docker", r#"{"r.example":{"username":"ann","password":"a:b","email":"e"}}"#, "ann:a:b");
        check("dockercfg", r#"{"https://r.example/v1/":{"auth":"YW5uOmE6Yg==","email":"e"}}"#, "ann:a:b");
        check("dockercfg", r#"{"auths":{"r.example":{"auth":"YW5uOmE6Yg=="}},"credsStore":"x"}"#, "ann:a:b");
        check("docker", "{}", "");
        check("docker", r#"{"r.example":{}}"#, "the entry for r.example has no user name and password");
        check(
            "dockercfg",
            r#"{"r.example":{"auth":"YW5u"}}"#,
            "the entry for r.example has no user name and password",
        );
        check("dockercfg", "nonsense", "expected a JSON object keyed by registry");
        check("", "{}", "unknown type \"\"; expected docker or dockercfg");
    }
}
