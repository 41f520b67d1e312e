//! The settings that CreateFunction and UpdateFunctionConfiguration share.

use crate::function::invalid;
use crate::pool::TIMEOUT_S_MAX;
use crate::shapes::{Environment, ImageConfig, LoggingConfig, Runtime};
use crate::stored::Function;
use barque_context::MasterContext;
use barque_context::function::arn;
use barque_service_kit::{Error, Transaction};
use std::collections::BTreeMap;

/// Lambda's limit on the total size of environment variables. It also applies to `ImageConfig` here.
const ENVIRONMENT_BYTES_MAX: usize = 4096;
const MEMORY_MIB_MAX: i32 = 10_240;

/// The variables that Lambda sets, in addition to those that begin with [`RESERVED_PREFIXES`].
const RESERVED_VARIABLES: [&str; 10] = [
    "AWS_ACCESS_KEY",
    "AWS_ACCESS_KEY_ID",
    "AWS_DEFAULT_REGION",
    "AWS_EXECUTION_ENV",
    "AWS_LAMBDA_INITIALIZATION_TYPE",
    "AWS_REGION",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "LAMBDA_RUNTIME_DIR",
    "LAMBDA_TASK_ROOT",
];
const RESERVED_PREFIXES: [&str; 5] = [
    "AWS_CONTAINER_CREDENTIALS_",
    "AWS_LAMBDA_FUNCTION_",
    "AWS_LAMBDA_LOG_GROUP_NAME",
    "AWS_LAMBDA_LOG_STREAM_NAME",
    "AWS_LAMBDA_RUNTIME_API",
];

/// The members of a request. `None` keeps the function's value.
pub(super) struct Settings<'a> {
    pub(super) description: Option<&'a String>,
    pub(super) role: Option<&'a String>,
    pub(super) runtime: Option<Runtime>,
    pub(super) handler: Option<&'a String>,
    pub(super) image: Option<&'a ImageConfig>,
    pub(super) timeout_s: Option<i32>,
    pub(super) memory_mib: Option<i32>,
    pub(super) environment: Option<&'a Environment>,
    pub(super) logging: Option<&'a LoggingConfig>,
}

impl Settings<'_> {
    /// Applies the settings to `function`, and stores it under a new revision.
    pub(super) fn save(
        &self,
        master: &MasterContext,
        tx: &mut Transaction<'_>,
        mut function: Function,
    ) -> Result<(), Error> {
        self.apply(&mut function);
        self.check(master, &function)?;
        save(tx, function.clone())?;
        let Some(environment) = self.environment else { return Ok(()) };
        let plaintext = environment.variables.as_ref().filter(|variables| !variables.is_empty());
        let plaintext = plaintext.map(encode_variables).transpose()?;
        Ok(tx.set_secret::<Function>(&function.name, plaintext.as_ref().map(String::as_bytes))?)
    }

    fn apply(&self, function: &mut Function) {
        let texts = [
            (&mut function.description, self.description.map(String::as_str)),
            (&mut function.role_arn, self.role.map(String::as_str)),
            (&mut function.runtime, self.runtime.map(Runtime::as_str)),
            (&mut function.handler, self.handler.map(String::as_str)),
            (
                &mut function.log_group,
                self.logging.map(|logging| logging.log_group.as_deref().unwrap_or_default()),
            ),
        ];
        for (field, value) in texts {
            if let Some(value) = value {
                value.clone_into(field);
            }
        }
        if let Some(image) = self.image {
            function.entry_point = image.entry_point.clone().unwrap_or_default();
            function.command = image.command.clone().unwrap_or_default();
            function.working_directory = image.working_directory.clone().unwrap_or_default();
        }
        function.timeout_s = self.timeout_s.unwrap_or(function.timeout_s);
        function.memory_mib = self.memory_mib.unwrap_or(function.memory_mib);
    }

    fn check(&self, master: &MasterContext, function: &Function) -> Result<(), Error> {
        if function.timeout_s > TIMEOUT_S_MAX {
            return Err(invalid(format!("Timeout must be at most {TIMEOUT_S_MAX} seconds.")));
        }
        if function.memory_mib > MEMORY_MIB_MAX {
            return Err(invalid(format!("MemorySize must be at most {MEMORY_MIB_MAX}.")));
        }
        let words = function.entry_point.iter().chain(&function.command).chain([&function.working_directory]);
        if words.clone().map(String::len).sum::<usize>() > ENVIRONMENT_BYTES_MAX {
            return Err(invalid(format!("ImageConfig must not exceed {ENVIRONMENT_BYTES_MAX} bytes.")));
        }
        let [has_runtime, has_handler] = [&function.runtime, &function.handler].map(|text| !text.is_empty());
        if function.is_image() && (has_runtime || has_handler) {
            return Err(invalid(
                "Runtime and Handler are not supported for functions created with container images.",
            ));
        }
        if !function.is_image()
            && (!has_runtime || !has_handler || words.into_iter().any(|word| !word.is_empty()))
        {
            return Err(invalid(
                "A function from a zip file needs Runtime and Handler, and cannot have ImageConfig.",
            ));
        }
        if let Some(role) = self.role {
            let arn = arn(master.scope(), &function.name);
            let trusted = master.replica().with_state(|state| master.check_function_role(state, role, &arn));
            trusted.map_err(|_| invalid("The role defined for the function cannot be assumed by Lambda."))?;
        }
        Ok(())
    }
}

/// Stores a function under a new revision.
pub(super) fn save(tx: &mut Transaction<'_>, function: Function) -> Result<(), Error> {
    let function = Function { revision: tx.uuid(), modified_at_ms: tx.now().0, ..function };
    Ok(tx.put(&function)?)
}

fn encode_variables(variables: &BTreeMap<String, String>) -> Result<String, Error> {
    let is_reserved = |name: &&String| {
        RESERVED_VARIABLES.contains(&name.as_str())
            || RESERVED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
    };
    if let Some(name) = variables.keys().find(is_reserved) {
        return Err(invalid(format!("The environment variable {name:.128} is reserved and cannot be set.")));
    }
    let encoded = serde_json::json!(variables).to_string();
    if encoded.len() > ENVIRONMENT_BYTES_MAX || variables.values().any(|value| value.contains('\0')) {
        let message = "The environment variables must not exceed 4 KB as JSON, or contain NUL characters.";
        return Err(invalid(message));
    }
    Ok(encoded)
}
