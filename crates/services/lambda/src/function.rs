//! The function resource: its names, its permissions and its description.

use crate::shapes::{
    Architecture, EnvironmentResponse, EphemeralStorage, FunctionConfiguration, ImageConfig,
    ImageConfigResponse, LastUpdateStatus, LogFormat, LoggingConfig, PackageType, Runtime, SnapStartApplyOn,
    SnapStartOptimizationStatus, SnapStartResponse, State, TracingConfigResponse, TracingMode, code,
};
use crate::stored::{Code, Function};
use crate::version::Selected;
use barque_context::function::arn;
use barque_service_kit::recorded::{Field, RecordedFields};
use barque_service_kit::{Access, Error, Resource, Stored, View};
use std::collections::BTreeMap;

/// The version of a function that can be changed.
pub(crate) const LATEST: &str = "$LATEST";
/// The size of `/tmp` that functions report by default.
const EPHEMERAL_STORAGE_MIB: i32 = 512;
/// Maximum length of a function's name.
const NAME_LENGTH_MAX: usize = 64;

const PLAIN_LOGS: &str = "All output is logged as the function writes it.";

pub(crate) const RECORDED: RecordedFields = RecordedFields {
    kind: Function::KIND,
    id: |view, function| {
        let name = parse_reference(view, function["FunctionName"].as_str()?, None).ok()?.0;
        function["Version"].as_str().is_none_or(|version| version == LATEST).then(|| name.to_owned())
    },
    fields: &[
        Field::new("EphemeralStorage.Size", "/tmp uses the instance's disk, without a limit.")
            .default_json("512"),
        Field::new("LoggingConfig.ApplicationLogLevel", PLAIN_LOGS),
        Field::new("LoggingConfig.LogFormat", PLAIN_LOGS).default_json(r#""Text""#),
        Field::new("LoggingConfig.SystemLogLevel", PLAIN_LOGS),
        Field::new("SnapStart.ApplyOn", "Every task starts without a snapshot.").default_json(r#""None""#),
        Field::new("TracingConfig.Mode", "No trace is sent.").default_json(r#""PassThrough""#),
    ],
    written_by: &["CreateFunction", "UpdateFunctionConfiguration"],
    returned_by: &[
        ("CreateFunction", ""),
        ("GetFunction", "Configuration"),
        ("GetFunctionConfiguration", ""),
        ("ListFunctions", "Functions"),
        ("ListVersionsByFunction", "Versions"),
        ("PublishVersion", ""),
        ("UpdateFunctionCode", ""),
        ("UpdateFunctionConfiguration", ""),
    ],
};

/// The copies of the recorded fields that versions are published with.
pub(crate) const RECORDED_BY_VERSION: RecordedFields = RecordedFields {
    kind: crate::stored::Version::KIND,
    id: |_, version| {
        Some(crate::version::version_id(
            version["FunctionName"].as_str()?,
            version["Version"].as_str()?.parse().ok()?,
        ))
    },
    written_by: &[],
    ..RECORDED
};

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

    /// Returns the version's number, or `$LATEST`.
    pub(crate) fn version_name(&self) -> String {
        if self.version == 0 { LATEST.to_owned() } else { self.version.to_string() }
    }
}

/// Returns an `InvalidParameterValueException`.
pub(crate) fn invalid(message: impl Into<String>) -> Error {
    Error::new(code::INVALID_PARAMETER_VALUE, message)
}

pub(crate) fn not_found(reference: &str) -> Error {
    Error::new(code::RESOURCE_NOT_FOUND, format!("Function not found: {reference}"))
}

/// Returns the name in a name, a partial ARN or an ARN, and the qualifier unless that is `$LATEST`.
pub(crate) fn parse_reference<'a>(
    view: &View<'_>,
    reference: &'a str,
    qualifier: Option<&'a str>,
) -> Result<(&'a str, Option<&'a str>), Error> {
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
    if suffix.zip(qualifier).is_some_and(|(suffix, qualifier)| suffix != qualifier) {
        return Err(invalid("The qualifier in FunctionName does not match Qualifier."));
    }
    if name.len() > NAME_LENGTH_MAX {
        return Err(invalid(format!("FunctionName must have at most {NAME_LENGTH_MAX} characters.")));
    }
    Ok((name, suffix.or(qualifier).filter(|qualifier| *qualifier != LATEST)))
}

/// Returns the name in a reference to a whole function.
pub(crate) fn parse_name<'a>(view: &View<'_>, reference: &'a str) -> Result<&'a str, Error> {
    match parse_reference(view, reference, None)? {
        (name, None) => Ok(name),
        (_, Some(_)) => Err(invalid("This operation does not accept a version or an alias in FunctionName.")),
    }
}

/// Returns the function that a reference without a qualifier names.
pub(crate) fn find_latest(view: &View<'_>, reference: &str) -> Result<Stored<Function>, Error> {
    let name = parse_name(view, reference)?;
    view.get::<Function>(name)?.ok_or_else(|| not_found(&arn(view.scope(), name)))
}

/// Returns the permission for the operation's action on a function, which its resource policy can grant.
pub(crate) fn access(view: &View<'_>, reference: &str) -> Result<Access, Error> {
    let (name, qualifier) = parse_reference(view, reference, None)?;
    let arn = arn(view.scope(), name);
    with_policy(
        view,
        Access::on(qualifier.map_or(arn.clone(), |qualifier| format!("{arn}:{qualifier}"))),
        name,
        qualifier,
    )
}

/// Like [`access`], for a request about one version. As on AWS, a policy must name a version or an alias by its
/// own ARN, and each has its own resource policy.
pub(crate) fn qualified_access(
    view: &View<'_>,
    reference: &str,
    qualifier: Option<&str>,
) -> Result<Access, Error> {
    let (name, qualifier) = parse_reference(view, reference, qualifier)?;
    let arn = arn(view.scope(), name);
    let access = match qualifier {
        Some(qualifier) => Access::on(format!("{arn}:{qualifier}")),
        None => Access::on(arn.clone()).alias(format!("{arn}:{LATEST}")),
    };

    with_policy(view, access, name, qualifier)
}

fn with_policy(
    view: &View<'_>,
    access: Access,
    name: &str,
    qualifier: Option<&str>,
) -> Result<Access, Error> {
    let policy = Selected::find(view, name, qualifier).ok().and_then(|selected| selected.policy());
    Ok(access.resource_policy(policy).resource_tags(barque_service_kit::tags::of::<Function>(view, name)?))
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
    let arn = arn(view.scope(), &function.name);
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
        function_arn: Some(if function.version == 0 { arn } else { format!("{arn}:{}", function.version) }),
        version: Some(function.version_name()),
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
