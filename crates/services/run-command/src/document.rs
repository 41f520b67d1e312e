//! The document `AWS-RunShellScript` and its parameters.

use std::collections::BTreeMap;

use barque_aws_protocol::protocol::shorten;
use barque_proto::agent::v1::InvocationScript;
use barque_service_kit::{Error, StoreError, View};
use serde::{Deserialize, Serialize};

use crate::command::{STDERR_CHARS_MAX, STDOUT_CHARS_MAX};
use crate::shapes::{Target, code};
use crate::stored::Content;

pub(crate) const NAME: &str = "AWS-RunShellScript";
/// The name of the document's only step.
pub(crate) const PLUGIN: &str = "aws:runShellScript";

const EXECUTION_TIMEOUT_S: u32 = 3600;
/// The limit of `barque instance run`. AWS allows two days.
const EXECUTION_TIMEOUT_S_MAX: u32 = 24 * 60 * 60;
const PARAMETERS: [&str; 3] = ["commands", "executionTimeout", "workingDirectory"];

/// The members of `SendCommand` that are stored encrypted.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Arguments {
    pub(crate) parameters: BTreeMap<String, Vec<String>>,
    pub(crate) instance_ids: Vec<String>,
    pub(crate) targets: Vec<Target>,
}

/// Returns the document's ARN, which has no account because AWS owns the document.
pub(crate) fn arn(view: &View<'_>) -> String {
    format!("arn:aws:ssm:{}::document/{NAME}", view.scope().region)
}

/// Checks that a request names this document.
pub(crate) fn check(view: &View<'_>, name: &str, version: &str) -> Result<(), Error> {
    if name != NAME && name != arn(view) {
        let message = format!("The document {name} is not supported by this server. Use {NAME}.");
        return Err(Error::new(code::INVALID_DOCUMENT, message));
    }
    if !["$DEFAULT", "$LATEST", "1"].contains(&version) {
        return Err(Error::new(code::INVALID_DOCUMENT_VERSION, format!("{NAME} has only version 1.")));
    }
    Ok(())
}

impl Arguments {
    /// Returns the arguments of a stored command, or `None` if they cannot be decrypted.
    pub(crate) fn load(view: &View<'_>, command_id: &str) -> Result<Option<Self>, StoreError> {
        Ok(Content::open(view, command_id)?.and_then(|json| serde_json::from_slice(&json).ok()))
    }

    /// Validates the parameters and returns the script. An error never quotes a value.
    pub(crate) fn script(&self) -> Result<InvocationScript, Error> {
        let invalid = |message: String| Error::new(code::INVALID_PARAMETERS, message);
        for (name, values) in &self.parameters {
            if !PARAMETERS.contains(&name.as_str()) {
                let name = shorten(name);
                let known = PARAMETERS.join(", ");
                return Err(invalid(format!(
                    "{NAME} has no parameter '{name}'. Its parameters are {known}."
                )));
            }
            if name != "commands" && values.len() > 1 {
                return Err(invalid(format!("The parameter {name} takes one value.")));
            }
            if values.iter().any(|value| references_parameter_store(value)) {
                return Err(invalid(format!(
                    "The parameter {name} refers to Parameter Store with {{{{ssm:NAME}}}}, which this server \
                     does not support. Pass the value itself."
                )));
            }
        }
        let values = |name: &str| self.parameters.get(name).map_or(&[][..], Vec::as_slice);
        if values("commands").is_empty() {
            return Err(invalid("The parameter commands is required.".to_owned()));
        }
        let timeout = values("executionTimeout").first().map_or(Ok(EXECUTION_TIMEOUT_S), |text| text.parse());
        let timeout = timeout.ok().filter(|seconds| (1..=EXECUTION_TIMEOUT_S_MAX).contains(seconds));
        Ok(InvocationScript {
            text: values("commands").join("\n") + "\n",
            working_directory: values("workingDirectory").concat(),
            time_limit_s: timeout.ok_or_else(|| {
                invalid(format!(
                    "The parameter executionTimeout must be 1 to {EXECUTION_TIMEOUT_S_MAX} seconds."
                ))
            })?,
            // A character takes up to four bytes.
            stdout_bytes_max: 4 * STDOUT_CHARS_MAX,
            stderr_bytes_max: 4 * STDERR_CHARS_MAX,
        })
    }
}

/// Returns whether AWS would substitute a parameter into `value`. Running the reference as literal text could
/// do harm.
fn references_parameter_store(value: &str) -> bool {
    let mut references = value.split("{{").skip(1).map(str::trim_start);
    references.any(|reference| reference.starts_with("ssm:") || reference.starts_with("ssm-secure:"))
}
