//! Resolves the secrets that task definitions reference from this host's configuration; there is no secret
//! store yet.
//!
//! References use AWS's formats: Secrets Manager (`arn:aws:secretsmanager:...:secret:NAME-AbCdEf[:KEY::]`,
//! where KEY selects a field of a JSON document) and Parameter Store (`arn:aws:ssm:...:parameter/NAME`, or
//! the bare name).

use barque_model::ContainerDefinition;
use barque_model::container_definition::LogConfiguration;
use barque_runtime::{RegistryCredentials, RuntimeError, RuntimeErrorKind};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A secret cannot be resolved. The messages never include its value.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SecretError {
    #[error("unable to pull secrets: secret {0} was not found on this container instance")]
    NotFound(String),
    #[error("unable to pull secrets: {0} specifies a key, but the secret is not JSON")]
    NotJson(String),
    #[error("unable to pull secrets: {secret} has no key {key}")]
    MissingKey { secret: String, key: String },
    #[error("secret {0} must be a JSON object with the keys \"username\" and \"password\"")]
    NotRegistryCredentials(String),
}

/// Length of the suffix that Secrets Manager appends to a name, including the hyphen.
const RANDOM_SUFFIX_LENGTH: usize = 7;

/// Sources of environment variables whose values are not part of the container definition.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Secrets {
    /// Secret values by name or ARN.
    pub values: BTreeMap<String, String>,
    /// Location of environment files: an S3-compatible endpoint (`http://...`, `https://...`), or a directory
    /// that contains them as `BUCKET/FILE.env`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment_files: Option<String>,
}

impl fmt::Debug for Secrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secrets").field("names", &self.values.keys()).finish_non_exhaustive()
    }
}

impl Secrets {
    /// Returns the capability attributes for the sources configured on this host.
    pub(crate) fn capabilities(&self) -> Vec<&'static str> {
        let mut abilities = Vec::new();
        if !self.values.is_empty() {
            abilities.extend([
                "ecs.capability.secrets.ssm.environment-variables",
                "ecs.capability.secrets.asm.environment-variables",
                "ecs.capability.secrets.ssm.bootstrap.log-driver",
                "ecs.capability.secrets.asm.bootstrap.log-driver",
                "ecs.capability.private-registry-authentication.secretsmanager",
            ]);
        }
        if self.environment_files.is_some() {
            abilities.push("ecs.capability.env-files.s3");
        }
        abilities
    }

    /// Builds a container's environment. Secrets override the definition's variables, which override those
    /// from `files`.
    ///
    /// # Errors
    ///
    /// Returns an error that names the first secret that cannot be resolved.
    pub(crate) fn environment(
        &self,
        container: &ContainerDefinition,
        files: &[String],
    ) -> Result<BTreeMap<String, String>, RuntimeError> {
        let missing = |error: SecretError| {
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, error.to_string())
        };
        let mut environment = BTreeMap::new();
        for text in files {
            for (name, value) in environment_variables(text) {
                // The first file wins.
                environment.entry(name).or_insert(value);
            }
        }
        environment.extend(container.environment.clone());
        for secret in &container.secrets {
            let value = self.value(&secret.value_from).map_err(missing)?;
            environment.insert(secret.name.clone(), value);
        }
        Ok(environment)
    }

    /// Returns the options of a log driver, including the resolved secret options.
    ///
    /// # Errors
    ///
    /// Returns an error that names the first secret that cannot be resolved.
    pub(crate) fn log_options(
        &self,
        log: &LogConfiguration,
    ) -> Result<BTreeMap<String, String>, RuntimeError> {
        let mut options = log.options.clone();
        for secret in &log.secret_options {
            let value = self.value(&secret.value_from);
            let missing = |error: SecretError| {
                RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, error.to_string())
            };
            options.insert(secret.name.clone(), value.map_err(missing)?);
        }
        Ok(options)
    }

    /// Reads the `username` and `password` fields of a secret, the format that ECS requires for
    /// `repositoryCredentials`.
    ///
    /// # Errors
    ///
    /// Returns an error if the secret does not exist or lacks either field.
    pub(crate) fn registry_credentials(&self, reference: &str) -> Result<RegistryCredentials, SecretError> {
        let document: serde_json::Value = serde_json::from_str(&self.value(reference)?).unwrap_or_default();
        let part = |key: &str| {
            let text = document.get(key).and_then(serde_json::Value::as_str);
            text.map(str::to_owned).ok_or_else(|| SecretError::NotRegistryCredentials(reference.to_owned()))
        };
        Ok(RegistryCredentials { user: part("username")?, password: part("password")? })
    }

    fn value(&self, reference: &str) -> Result<String, SecretError> {
        let not_found = || SecretError::NotFound(reference.to_owned());
        if let Some(value) = self.values.get(reference) {
            return Ok(value.clone());
        }
        let (name, key) = parse(reference);
        let lookup = |name: &str| {
            let has_name = |known: &String| known.trim_start_matches('/') == name;
            self.values.iter().find(|(known, _)| has_name(known)).map(|(_, value)| value)
        };
        // A secret's ARN ends with a random suffix that may be omitted, so try the full name first.
        let is_secret = reference.contains(":secretsmanager:");
        let base_name = name.len().checked_sub(RANDOM_SUFFIX_LENGTH).filter(|_| is_secret);
        let base_name = base_name.and_then(|end| name.get(..=end)?.strip_suffix('-'));
        let value = lookup(name).or_else(|| base_name.and_then(lookup)).ok_or_else(not_found)?;
        if key.is_empty() {
            return Ok(value.clone());
        }
        let document: serde_json::Value =
            serde_json::from_str(value).map_err(|_| SecretError::NotJson(reference.to_owned()))?;
        let found = document.get(key).filter(|found| !found.is_null());
        let found = found
            .ok_or_else(|| SecretError::MissingKey { secret: reference.to_owned(), key: key.to_owned() })?;
        Ok(found.as_str().map_or_else(|| found.to_string(), str::to_owned))
    }
}

/// Splits a reference into the name, without a leading slash, and the JSON key. An empty key selects the
/// whole value.
fn parse(reference: &str) -> (&str, &str) {
    let Some(resource) = reference.strip_prefix("arn:").and_then(|_| reference.splitn(6, ':').nth(5)) else {
        return (reference.trim_start_matches('/'), "");
    };
    if let Some(secret) = resource.strip_prefix("secret:") {
        let mut parts = secret.split(':');
        return (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    }
    (resource.trim_start_matches("parameter").trim_start_matches('/'), "")
}

/// Parses an environment file: one `NAME=value` per line. Lines that start with `#` are comments.
pub fn environment_variables(text: &str) -> impl Iterator<Item = (String, String)> {
    let line = |line: &str| {
        let (name, value) = line.split_once('=')?;
        let is_comment = name.trim_start().starts_with('#');
        (!is_comment && !name.trim().is_empty()).then(|| (name.trim().to_owned(), value.to_owned()))
    };
    text.lines().filter_map(line)
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::container_definition::Secret;

    fn check(secrets: &[(&str, &str)], files: &[&str], expected: &str) {
        let values = [
            ("db", "short"),
            ("db/password", "s3cret"),
            ("db-backup", "long"),
            ("/app/key", "k"),
            ("json", r#"{"user":"u","port":5}"#),
        ];
        let source = Secrets {
            values: values.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            environment_files: None,
        };
        let secret =
            |(name, from): &(&str, &str)| Secret { name: (*name).into(), value_from: (*from).into() };
        let container = ContainerDefinition {
            secrets: secrets.iter().map(secret).collect(),
            environment: BTreeMap::from([("A".into(), "own".into())]),
            ..ContainerDefinition::default()
        };
        let files: Vec<String> = files.iter().map(|text| (*text).to_owned()).collect();
        let actual = match source.environment(&container, &files) {
            Ok(found) => {
                found.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
            }
            Err(error) => error.to_string(),
        };
        assert_eq!(actual, expected);
    }

    #[test]
    fn resolves_secrets_by_name_and_arn() {
        let secret = "arn:aws:secretsmanager:us-east-1:000000000000:secret";
        let json = format!("{secret}:json-AbCdEf:user::");
        let port = format!("{secret}:json-AbCdEf:port::");
        let password = format!("{secret}:db/password-AbCdEf");
        let backup = format!("{secret}:db-backup");
        let parameter = "arn:aws:ssm:us-east-1:000000000000:parameter/app/key";
        let all = [
            ("BY_NAME", "db/password"),
            ("BY_ARN", &password),
            ("BY_SHORT_ARN", &backup),
            ("PARAMETER", parameter),
            ("USER", &json),
            ("PORT", &port),
        ];
        check(&all, &[], "A=own BY_ARN=s3cret BY_NAME=s3cret BY_SHORT_ARN=long PARAMETER=k PORT=5 USER=u");
        let missing = "unable to pull secrets: secret unknown was not found on this container instance";
        check(&[("NONE", "unknown")], &[], &format!("CannotCreateContainerError: {missing}"));
    }

    #[test]
    fn does_not_resolve_missing_secret_to_a_prefix_of_its_name() {
        let secrets =
            Secrets { values: [("db".to_owned(), "other".to_owned())].into(), ..Secrets::default() };
        let result = secrets.value("arn:aws:secretsmanager:us-east-1:000000000000:secret:dbreplica");
        assert!(matches!(result, Err(SecretError::NotFound(_))), "{result:?}");
    }

    #[test]
    fn reads_registry_credentials_from_secret() {
        let values =
            [("registry", r#"{"username":"ann","password":"s3"}"#), ("half", r#"{"username":"ann"}"#)];
        let values = values.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let secrets = Secrets { values, ..Secrets::default() };
        let arn = "arn:aws:secretsmanager:us-east-1:000000000000:secret:registry-AbCdEf";
        let found = secrets.registry_credentials(arn).unwrap();
        assert_eq!((found.user.as_str(), found.password.as_str()), ("ann", "s3"));
        for (name, expected) in [("half", "must be a JSON object"), ("none", "secret none was not found")] {
            let error = secrets.registry_credentials(name).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn definition_overrides_files_and_first_file_wins() {
        let first = "# remark\nA=first = 1\nB=first\n\nnonsense\n";
        check(&[], &[first, "B=second\nC=second\n"], "A=own B=first C=second");
    }
}
