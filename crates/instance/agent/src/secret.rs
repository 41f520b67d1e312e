//! Secrets and environment files that this host's configuration defines.
//!
//! References use AWS's formats: Secrets Manager (`arn:aws:secretsmanager:...:secret:NAME-AbCdEf[:KEY::]`,
//! where KEY selects a field of a JSON document) and Parameter Store (`arn:aws:ssm:...:parameter/NAME`, or
//! the bare name).

use barque_model::Arn;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A secret cannot be resolved. The messages never include its value.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SecretError {
    #[error("{0} specifies a key, but the secret is not JSON")]
    NotJson(String),
    #[error("{secret} has no key {key}")]
    MissingKey { secret: String, key: String },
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
    /// Returns the capability attributes for secrets, which every agent can get from the masters, and for the
    /// sources configured on this host.
    pub(crate) fn capabilities(&self) -> Vec<&'static str> {
        let mut abilities = vec![
            "ecs.capability.secrets.ssm.environment-variables",
            "ecs.capability.secrets.asm.environment-variables",
            "ecs.capability.secrets.ssm.bootstrap.log-driver",
            "ecs.capability.secrets.asm.bootstrap.log-driver",
            "ecs.capability.private-registry-authentication.secretsmanager",
        ];
        if self.environment_files.is_some() {
            abilities.push("ecs.capability.env-files.s3");
        }
        abilities
    }

    /// Returns the value of a secret, or `None` if this host does not define it.
    pub(crate) fn value(&self, reference: &str) -> Result<Option<String>, SecretError> {
        if let Some(value) = self.values.get(reference) {
            return Ok(Some(value.clone()));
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
        let Some(value) = lookup(name).or_else(|| base_name.and_then(lookup)) else { return Ok(None) };
        if key.is_empty() {
            return Ok(Some(value.clone()));
        }
        let document: serde_json::Value =
            serde_json::from_str(value).map_err(|_| SecretError::NotJson(reference.to_owned()))?;
        let found = document.get(key).filter(|found| !found.is_null());
        let found = found
            .ok_or_else(|| SecretError::MissingKey { secret: reference.to_owned(), key: key.to_owned() })?;
        Ok(Some(found.as_str().map_or_else(|| found.to_string(), str::to_owned)))
    }
}

/// Splits a reference into the name, without a leading slash, and the JSON key. An empty key selects the
/// whole value.
fn parse(reference: &str) -> (&str, &str) {
    let Some(Arn { resource, .. }) = Arn::parse(reference) else {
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

/// Adds the variables of environment files that are not set yet, so that the first file wins.
pub(crate) fn add_file_variables(environment: &mut BTreeMap<String, String>, files: &[String]) {
    for (name, value) in files.iter().flat_map(|text| environment_variables(text)) {
        environment.entry(name).or_insert(value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_secrets_by_name_and_arn() {
        let values = [
            ("db", "short"),
            ("db/password", "s3cret"),
            ("db-backup", "long"),
            ("/app/key", "k"),
            ("json", r#"{"user":"u","port":5}"#),
        ];
        let values = values.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let secrets = Secrets { values, environment_files: None };
        let secret = |rest: &str| format!("arn:aws:secretsmanager:us-east-1:000000000000:secret:{rest}");
        for (reference, expected) in [
            ("db/password".to_owned(), Some("s3cret")),
            (secret("db/password-AbCdEf"), Some("s3cret")),
            (secret("db-backup"), Some("long")),
            (secret("json-AbCdEf:user::"), Some("u")),
            (secret("json-AbCdEf:port::"), Some("5")),
            ("arn:aws:ssm:us-east-1:000000000000:parameter/app/key".to_owned(), Some("k")),
            ("unknown".to_owned(), None),
            (secret("dbreplica"), None),
        ] {
            assert_eq!(secrets.value(&reference).unwrap().as_deref(), expected, "{reference}");
        }
    }

    #[test]
    fn definition_overrides_files_and_first_file_wins() {
        let mut environment = BTreeMap::from([("A".to_owned(), "own".to_owned())]);
        let files = ["# remark\nA=first = 1\nB=first\n\nnonsense\n", "B=second\nC=second\n"];
        add_file_variables(&mut environment, &files.map(str::to_owned));
        assert_eq!(Vec::from_iter(environment.into_values()), ["own", "first", "second"]);
    }
}
