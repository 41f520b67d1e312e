//! The function resource: its names, its permissions and its description.

use crate::shapes::{
    Architecture, EnvironmentResponse, EphemeralStorage, FunctionConfiguration, ImageConfig,
    ImageConfigResponse, LastUpdateStatus, LogFormat, LoggingConfig, PackageType, Runtime, SnapStartApplyOn,
    SnapStartOptimizationStatus, SnapStartResponse, State, TracingConfigResponse, TracingMode, code,
};
use crate::stored::{Code, Function};
use barque_context::function::arn;
use barque_service_kit::{Access, Error, Resource, Stored, View};
use std::collections::BTreeMap;

/// The only version of a function.
pub(crate) const LATEST: &str = "$LATEST";
/// The size of `/tmp` that functions report.
pub(crate) const EPHEMERAL_STORAGE_MIB: i32 = 512;
/// Maximum length of a function's name.
const NAME_LENGTH_MAX: usize = 64;

impl Resource for Function {
    const KIND: &'static str = "lambda:function";
    const QUOTA: u32 = 1000;

    fn id(&self) -> String {
        self.name.clone()
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &self.name)?.action("lambda:GetFunctionConfiguration")])
    }
}

impl Function {
    pub(crate) fn code(&self) -> Code {
        self.code.clone().unwrap_or_default()
    }

    pub(crate) fn is_image(&self) -> bool {
        self.code.as_ref().is_some_and(|code| !code.image.is_empty())
    }

    pub(crate) fn log_group(&self) -> String {
        if self.log_group.is_empty() { format!("/aws/lambda/{}", self.name) } else { self.log_group.clone() }
    }

    /// Returns the resource policy as JSON, unless it has no statements.
    pub(crate) fn policy(&self) -> Option<String> {
        let statements = self.statements.values().map(String::as_str).collect::<Vec<_>>().join(",");
        (!statements.is_empty())
            .then(|| format!(r#"{{"Version":"2012-10-17","Id":"default","Statement":[{statements}]}}"#))
    }
}

/// Returns an `InvalidParameterValueException`.
pub(crate) fn invalid(message: impl Into<String>) -> Error {
    Error::new(code::INVALID_PARAMETER_VALUE, message)
}

fn not_found(reference: &str) -> Error {
    Error::new(code::RESOURCE_NOT_FOUND, format!("Function not found: {reference}"))
}

/// Returns the name in a name, a partial ARN or an ARN. The only version that exists is `$LATEST`.
pub(crate) fn parse_name<'a>(
    view: &View<'_>,
    reference: &'a str,
    qualifier: Option<&str>,
) -> Result<&'a str, Error> {
    let (prefix, rest) = reference
        .split_once("function:")
        .filter(|(prefix, _)| prefix.ends_with(':'))
        .unwrap_or(("", reference));
    let account = &view.scope().account;
    let own = [String::new(), format!("{account}:"), view.scope().arn("lambda", "")];
    if !own.iter().any(|own| own == prefix) {
        return Err(not_found(reference));
    }
    let (name, suffix) = rest.split_once(':').map_or((rest, None), |(name, suffix)| (name, Some(suffix)));
    if let Some(version) = suffix.into_iter().chain(qualifier).find(|version| *version != LATEST) {
        let arn = arn(view.scope(), name);
        return Err(not_found(&format!("{arn}:{version}. Versions and aliases are not supported.")));
    }
    if name.len() > NAME_LENGTH_MAX {
        return Err(invalid(format!("FunctionName must have at most {NAME_LENGTH_MAX} characters.")));
    }
    Ok(name)
}

/// Returns the function that a reference names.
pub(crate) fn find(
    view: &View<'_>,
    reference: &str,
    qualifier: Option<&str>,
) -> Result<Stored<Function>, Error> {
    let name = parse_name(view, reference, qualifier)?;
    view.get::<Function>(name)?.ok_or_else(|| not_found(&arn(view.scope(), name)))
}

/// Returns the permission for the operation's action on a function, which its resource policy can grant.
pub(crate) fn access(view: &View<'_>, reference: &str) -> Result<Access, Error> {
    let name = parse_name(view, reference, None)?;
    let function = view.get::<Function>(name)?;
    let policy = function.as_ref().and_then(|function| function.policy());
    let tags = function.map(|function| function.tags).unwrap_or_default();
    let arn = arn(view.scope(), name);
    Ok(Access::on(arn.clone()).alias(format!("{arn}:{LATEST}")).resource_policy(policy).resource_tags(tags))
}

/// Fails if the caller expects a revision other than `current`.
pub(crate) fn check_revision(current: &str, expected: Option<&str>) -> Result<(), Error> {
    if expected.is_some_and(|expected| expected != current) {
        let message = "The RevisionId does not match the latest one. Read the function or its policy again.";
        return Err(Error::new(code::PRECONDITION_FAILED, message));
    }
    Ok(())
}

/// Decrypts the environment variables.
pub(crate) fn environment(
    view: &View<'_>,
    function: &Stored<Function>,
) -> Result<BTreeMap<String, String>, Error> {
    let plaintext = function.secret.as_ref().map(|secret| view.open(secret)).transpose()?;
    let variables = plaintext.map(|plaintext| serde_json::from_slice(&plaintext)).transpose();
    let malformed = |_| Error::new(code::SERVICE, "The function's stored environment is malformed.");
    Ok(variables.map_err(malformed)?.unwrap_or_default())
}

/// Describes a function.
pub(crate) fn configuration(
    view: &View<'_>,
    function: &Stored<Function>,
) -> Result<FunctionConfiguration, Error> {
    let code = function.code();
    let variables = environment(view, function)?;
    let text = |text: &String| (!text.is_empty()).then(|| text.clone());
    let list = |list: &Vec<String>| (!list.is_empty()).then(|| list.clone());
    let image = ImageConfig {
        command: list(&function.command),
        entry_point: list(&function.entry_point),
        working_directory: text(&function.working_directory),
    };
    let has_image =
        image.command.is_some() || image.entry_point.is_some() || image.working_directory.is_some();
    let modified = jiff::Timestamp::from_millisecond(function.modified_at_ms.try_into().unwrap_or_default());
    Ok(FunctionConfiguration {
        function_name: Some(function.name.clone()),
        function_arn: Some(arn(view.scope(), &function.name)),
        version: Some(LATEST.to_owned()),
        revision_id: Some(function.revision.clone()),
        last_modified: Some(modified.unwrap_or_default().strftime("%Y-%m-%dT%H:%M:%S%.3f+0000").to_string()),
        description: Some(function.description.clone()),
        role: Some(function.role_arn.clone()),
        package_type: Some(if function.is_image() { PackageType::Image } else { PackageType::Zip }),
        code_sha256: Some(code.sha256),
        code_size: Some(code.size_bytes),
        runtime: Runtime::parse(&function.runtime),
        handler: text(&function.handler),
        image_config_response: has_image
            .then_some(ImageConfigResponse { image_config: Some(image), error: None }),
        timeout: Some(function.timeout_s),
        memory_size: Some(function.memory_mib),
        architectures: Some(vec![Architecture::parse(&function.architecture).unwrap_or(Architecture::X8664)]),
        environment: (!variables.is_empty())
            .then_some(EnvironmentResponse { variables: Some(variables), error: None }),
        ephemeral_storage: Some(EphemeralStorage { size: EPHEMERAL_STORAGE_MIB }),
        logging_config: Some(LoggingConfig {
            log_format: Some(LogFormat::Text),
            log_group: Some(function.log_group()),
            ..LoggingConfig::default()
        }),
        tracing_config: Some(TracingConfigResponse { mode: Some(TracingMode::PassThrough) }),
        snap_start: Some(SnapStartResponse {
            apply_on: Some(SnapStartApplyOn::None),
            optimization_status: Some(SnapStartOptimizationStatus::Off),
        }),
        state: Some(State::Active),
        last_update_status: Some(LastUpdateStatus::Successful),
        ..FunctionConfiguration::default()
    })
}
