//! The parameters below `/aws/reference/secretsmanager/`, which stand for the secrets of Secrets Manager.

use crate::shapes::{self, ParameterType, code};
use barque_service_kit::{Context, Error};
use serde_json::{Value, json};

pub(super) const PREFIX: &str = "/aws/reference/secretsmanager/";

/// Reads a secret with the caller's permissions. `reference` is its name, with an optional `:LABEL` or `:VERSION_ID`.
pub(super) async fn get(
    context: &Context,
    reference: &str,
    decrypt: Option<bool>,
) -> Result<shapes::Parameter, Error> {
    if decrypt != Some(true) {
        return Err(Error::invalid("WithDecryption must be true to read a secret of Secrets Manager."));
    }

    // A secret has one parameter, so that a policy on that parameter cannot be evaded with the secret's ARN.
    let (name, selector) =
        reference.split_once(':').map_or((reference, None), |(name, selector)| (name, Some(selector)));
    let mut input = json!({"SecretId": name});
    if let Some(selector) = selector {
        let is_version_id =
            selector.len() >= 32 && selector.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        input[if is_version_id { "VersionId" } else { "VersionStage" }] = selector.into();
    }

    let action = "secretsmanager:GetSecretValue";
    let secret = context.services.invoke(&context.master, &context.requester, action, input).await;
    let secret = secret.map_err(|error| match error.code.json_name() {
        "ResourceNotFoundException" | "InvalidRequestException" => {
            Error::new(code::PARAMETER_NOT_FOUND, error.message)
        }
        _ => error,
    })?;

    let text = |value: &Value| value.as_str().map(str::to_owned);
    Ok(shapes::Parameter {
        arn: text(&secret["ARN"]),
        last_modified_date: serde_json::from_value(secret["CreatedDate"].clone()).ok(),
        name: Some(format!("{PREFIX}{name}")),
        selector: selector.map(|selector| format!(":{selector}")),
        source_result: Some(secret.to_string()),
        r#type: Some(ParameterType::SecureString),
        value: text(&secret["SecretString"]),
        version: Some(0),
        ..Default::default()
    })
}
