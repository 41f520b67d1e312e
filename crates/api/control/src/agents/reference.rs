//! The references to parameters and secrets in a task definition.

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

/// A parsed `valueFrom` or `credentialsParameter`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reference<'a> {
    /// The name or ARN of a parameter, optionally with a version or label.
    Parameter(&'a str),
    /// A secret. Empty parts select the whole value and the current version.
    Secret {
        /// The name or ARN.
        id: &'a str,
        /// A top-level key of the JSON object that the secret holds.
        key: &'a str,
        /// A staging label.
        stage: &'a str,
        /// A version ID.
        version: &'a str,
    },
}

/// A response lacks the referenced value. The messages never contain any part of a value.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    /// The parameter or its version does not exist.
    #[error("invalid parameters: {0}")]
    InvalidParameter(String),
    /// The secret has only a binary value.
    #[error("secret {0} is binary, which is supported only for a file")]
    Binary(String),
    /// The reference has a key, but the secret is not a JSON object.
    #[error("secret {0} is not a JSON object")]
    NotJson(String),
    /// The secret lacks the key.
    #[error("retrieved secret from Secrets Manager did not contain json key {0}")]
    MissingKey(String),
}

impl<'a> Reference<'a> {
    /// Parses a `valueFrom`. Anything but the ARN of a secret names a parameter. Returns `None` unless such an ARN
    /// has none or all of the parts `:KEY:STAGE:VERSION`.
    #[must_use]
    pub fn parse(text: &'a str) -> Option<Self> {
        match text.split(':').collect::<Vec<_>>()[..] {
            ["arn", _, "secretsmanager", _, _, "secret", _] => Some(Self::whole(text)),
            ["arn", _, "secretsmanager", _, _, "secret", _, key, stage, version] => {
                Some(Self::Secret { id: text.rsplitn(4, ':').last()?, key, stage, version })
            }
            ["arn", _, "secretsmanager", ..] => None,
            _ => Some(Self::Parameter(text)),
        }
    }

    /// Refers to the current value of the secret with this name or ARN.
    pub(super) const fn whole(id: &'a str) -> Self {
        Self::Secret { id, key: "", stage: "", version: "" }
    }

    /// Returns the action that reads the value, its resource and its input.
    #[must_use]
    pub fn request(&self) -> (&'static str, &'a str, Value) {
        match *self {
            // One name per call, because a call fails as a whole if any name is denied.
            Self::Parameter(name) => {
                ("ssm:GetParameters", name, json!({ "Names": [name], "WithDecryption": true }))
            }
            Self::Secret { id, stage, version, .. } => {
                let members = [("SecretId", id), ("VersionStage", stage), ("VersionId", version)];
                let input = members.into_iter().filter(|(_, value)| !value.is_empty()).collect();
                ("secretsmanager:GetSecretValue", id, input)
            }
        }
    }

    /// Extracts the value of a binary secret from the output of [`Reference::request`], unless a key is selected.
    pub(super) fn binary_value(&self, output: &Value) -> Option<Vec<u8>> {
        let Self::Secret { key: "", .. } = self else { return None };
        BASE64_STANDARD.decode(output["SecretBinary"].as_str()?).ok()
    }

    /// Extracts the value from the output of [`Reference::request`].
    ///
    /// # Errors
    ///
    /// Fails if the parameter does not exist, if the secret is binary, or if it lacks the requested JSON key.
    pub fn value(&self, output: &Value) -> Result<String, ValueError> {
        let (id, key) = match *self {
            Self::Parameter(name) => {
                let value = output["Parameters"][0]["Value"].as_str();
                return value.map(str::to_owned).ok_or_else(|| ValueError::InvalidParameter(name.to_owned()));
            }
            Self::Secret { id, key, .. } => (id, key),
        };
        let text = output["SecretString"].as_str().ok_or_else(|| ValueError::Binary(id.to_owned()))?;
        if key.is_empty() {
            return Ok(text.to_owned());
        }
        let object: serde_json::Map<String, Value> =
            serde_json::from_str(text).map_err(|_| ValueError::NotJson(id.to_owned()))?;
        let value = object.get(key).ok_or_else(|| ValueError::MissingKey(key.to_owned()))?;
        Ok(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    }
}
