//! Creates, overwrites and deletes parameters.

use std::collections::BTreeSet;

use barque_service_kit::{Access, Caller, Code, Error, Mutation, Resource, Transaction, View, tags};

use super::metadata::to_tags;
use super::{VERSIONS_MAX, access, arn, find, find_version, is_reserved, parse_name, version_id};
use crate::shapes::{
    DeleteParameterRequest, DeleteParameterResult, DeleteParametersRequest, DeleteParametersResult,
    ParameterTier, ParameterType, PutParameterRequest, PutParameterResult, code, op,
};
use crate::stored::{Parameter, ParameterVersion};

const ARN_LENGTH_MAX: usize = 1011;
const LEVELS_MAX: usize = 15;
const STANDARD_BYTES_MAX: usize = 4096;
const ADVANCED_BYTES_MAX: usize = 8192;
/// Maximum size of a compiled `AllowedPattern`, which bounds the time that matching takes.
const PATTERN_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of capture groups in an `AllowedPattern`. Matching allocates a slot per group and state.
const PATTERN_GROUPS_MAX: usize = 32;

impl Mutation for op::PutParameter {
    const FIELDS: &'static [&'static str] = &[
        "Name",
        "Value",
        "Type",
        "Description",
        "Overwrite",
        "AllowedPattern",
        "Tags",
        "Tier",
        "KeyId=alias/aws/ssm",
    ];

    fn access(view: &View<'_>, input: &PutParameterRequest) -> Result<Vec<Access>, Error> {
        let tags = to_tags(input.tags.as_deref().unwrap_or_default());
        let parameter = access(view, parse_name(&input.name)?)?.request_tags(&tags);
        let put = parameter.clone().key("ssm:Overwrite", input.overwrite == Some(true));
        Ok(if tags.is_empty() { vec![put] } else { vec![put, parameter.action("ssm:AddTagsToResource")] })
    }

    fn run(
        tx: &mut Transaction<'_>,
        caller: &Caller,
        input: &PutParameterRequest,
    ) -> Result<PutParameterResult, Error> {
        let id = parse_name(&input.name)?;
        let name = input.name.trim_matches(' ');
        if !is_public_and_writable(tx, caller, id)? {
            check_unreserved(id, name)?;
        }
        check_size(tx, id)?;
        let overwrite = input.overwrite == Some(true);
        let tags = to_tags(input.tags.as_deref().unwrap_or_default());
        if overwrite && !tags.is_empty() {
            return Err(Error::invalid(
                "Invalid request: tags and overwrite can't be used together. To create a parameter with tags, \
                 please remove overwrite flag. To update tags for an existing parameter, please use \
                 AddTagsToResource or RemoveTagsFromResource.",
            ));
        }
        let (mut parameter, previous) = match tx.get::<Parameter>(id)? {
            None => {
                (Parameter { name: name.to_owned(), ..Parameter::default() }, ParameterVersion::default())
            }
            Some(existing) if overwrite => {
                let previous = find_version(tx, &existing, existing.latest_version)?;
                (existing.value, previous.value)
            }
            Some(_) => {
                let message = "The parameter already exists. To overwrite this value, set the overwrite option in \
                               the request to true.";
                return Err(Error::new(code::PARAMETER_ALREADY_EXISTS, message));
            }
        };
        parameter.latest_version += 1;
        let version = ParameterVersion {
            parameter: id.to_owned(),
            number: parameter.latest_version,
            created_at_ms: tx.now().0,
            created_by: caller.arn.clone(),
            ..next_version(input, previous)?
        };
        delete_oldest_version(tx, &parameter)?;
        tx.put(&parameter)?;
        tags::add::<Parameter>(tx, id, tags)?;
        tx.put(&version)?;
        if version.key_id().is_some() {
            tx.set_secret::<ParameterVersion>(&version.id(), Some(input.value.as_bytes()))?;
        }
        Ok(PutParameterResult { version: Some(version.number), tier: Some(version.tier()) })
    }
}

/// Returns whether a parameter is public. Every team reads those, so only an administrator can change one.
pub(super) fn is_public_and_writable(view: &View<'_>, caller: &Caller, id: &str) -> Result<bool, Error> {
    let is_public = id.starts_with(super::PUBLIC_PREFIX);
    if is_public && !view.master().is_some_and(|master| master.is_administrator(&caller.principal)) {
        return Err(Error::new(Code::AccessDenied, format!("No access to reserved parameter name: /{id}.")));
    }
    Ok(is_public)
}

fn check_unreserved(id: &str, name: &str) -> Result<(), Error> {
    if id.split_once('/').is_some_and(|(first, _)| first.eq_ignore_ascii_case("aws")) {
        return Err(Error::new(Code::AccessDenied, format!("No access to reserved parameter name: {name}.")));
    }
    if is_reserved(id) {
        return Err(Error::invalid(
            r#"Parameter name: can't be prefixed with "aws" or "ssm" (case-insensitive)."#,
        ));
    }
    Ok(())
}

fn check_size(view: &View<'_>, id: &str) -> Result<(), Error> {
    if id.split('/').count() > LEVELS_MAX {
        let message = format!("A parameter name hierarchy can have a maximum of {LEVELS_MAX} levels.");
        return Err(Error::new(code::HIERARCHY_LEVEL_LIMIT_EXCEEDED, message));
    }
    if arn(view, id).len() > ARN_LENGTH_MAX {
        return Err(Error::invalid(format!(
            "The ARN of a parameter can have at most {ARN_LENGTH_MAX} characters."
        )));
    }
    Ok(())
}

/// Returns the content of the next version. Settings that the request omits are kept from `previous`.
fn next_version(input: &PutParameterRequest, previous: ParameterVersion) -> Result<ParameterVersion, Error> {
    let kind = input.r#type.or_else(|| ParameterType::parse(&previous.r#type));
    let kind =
        kind.ok_or_else(|| Error::invalid("A parameter type is required when you create a parameter."))?;
    let is_secure = kind == ParameterType::SecureString;
    if input.key_id.is_some() && !is_secure {
        return Err(Error::invalid("KeyId is required for SecureString type parameter only."));
    }
    let is_advanced = match input.tier {
        Some(ParameterTier::Standard) if previous.is_advanced => {
            return Err(Error::invalid(
                "This parameter uses the advanced-parameter tier. You can't downgrade a parameter from the \
                 advanced-parameter tier to the standard-parameter tier.",
            ));
        }
        Some(ParameterTier::Advanced) => true,
        Some(ParameterTier::IntelligentTiering) => {
            previous.is_advanced || input.value.len() > STANDARD_BYTES_MAX
        }
        Some(ParameterTier::Standard) | None => previous.is_advanced,
    };
    let allowed_pattern = input.allowed_pattern.clone().unwrap_or(previous.allowed_pattern);
    check_value(&input.value, is_advanced, &allowed_pattern)?;
    Ok(ParameterVersion {
        r#type: kind.as_str().to_owned(),
        value: if is_secure { String::new() } else { input.value.clone() },
        description: input.description.clone().unwrap_or(previous.description),
        allowed_pattern,
        is_advanced,
        ..ParameterVersion::default()
    })
}

fn check_value(value: &str, is_advanced: bool, pattern: &str) -> Result<(), Error> {
    if value.is_empty() {
        return Err(Error::invalid(
            "1 validation error detected: Value at 'Value' failed to satisfy constraint: Member must have length \
             greater than or equal to 1",
        ));
    }
    let (tier, bytes_max) =
        if is_advanced { ("Advanced", ADVANCED_BYTES_MAX) } else { ("Standard", STANDARD_BYTES_MAX) };
    if value.len() > bytes_max {
        return Err(Error::invalid(format!(
            "{tier} tier parameters support a maximum parameter value of {bytes_max} bytes."
        )));
    }
    if value.split_once("{{").is_some_and(|(_, rest)| rest.contains("}}")) {
        return Err(Error::invalid(
            r#"Parameter value can't nest another parameter. Do not use "{{}}" in the value."#,
        ));
    }
    if pattern.is_empty() {
        return Ok(());
    }
    let compile =
        |pattern: &str| regex_lite::RegexBuilder::new(pattern).size_limit(PATTERN_BYTES_MAX).build();
    // The pattern is compiled alone first, so that its parentheses cannot pair with those of the anchors.
    let anchored = compile(pattern).and_then(|_| compile(&format!("^(?:{pattern})$"))).map_err(|error| {
        Error::new(
            code::INVALID_ALLOWED_PATTERN,
            format!("The allowed pattern is invalid or not supported: {error}."),
        )
    })?;
    if anchored.captures_len() > PATTERN_GROUPS_MAX + 1 {
        let message = format!("The allowed pattern has more than {PATTERN_GROUPS_MAX} capture groups.");
        return Err(Error::new(code::INVALID_ALLOWED_PATTERN, message));
    }
    if !anchored.is_match(value) {
        let message = format!("Parameter value, cannot be validated against allowedPattern: {pattern}");
        return Err(Error::new(code::PARAMETER_PATTERN_MISMATCH, message));
    }
    Ok(())
}

/// Deletes the version that the parameter's new latest version displaces, if any.
fn delete_oldest_version(tx: &mut Transaction<'_>, parameter: &Parameter) -> Result<(), Error> {
    let name = &parameter.name;
    let oldest = parameter.latest_version - VERSIONS_MAX;
    if !parameter.labels_of(oldest).is_empty() {
        let message = format!(
            "You attempted to create a new version of {name} by calling the PutParameter API with the overwrite \
             flag. Version {oldest}, the oldest version, can't be deleted because it has a label associated with \
             it. Move the label to another version of the parameter, and try again."
        );
        return Err(Error::new(code::PARAMETER_MAX_VERSION_LIMIT_EXCEEDED, message));
    }
    tx.delete::<ParameterVersion>(&version_id(&parameter.id(), oldest))?;
    Ok(())
}

impl Mutation for op::DeleteParameter {
    const FIELDS: &'static [&'static str] = &["Name"];

    fn access(view: &View<'_>, input: &DeleteParameterRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, parse_name(&input.name)?)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        caller: &Caller,
        input: &DeleteParameterRequest,
    ) -> Result<DeleteParameterResult, Error> {
        let parameter = find(tx, parse_name(&input.name)?)?;
        is_public_and_writable(tx, caller, &parameter.id())?;
        tx.delete::<Parameter>(&parameter.id())?;
        Ok(DeleteParameterResult {})
    }
}

impl Mutation for op::DeleteParameters {
    const FIELDS: &'static [&'static str] = &["Names"];

    fn access(view: &View<'_>, input: &DeleteParametersRequest) -> Result<Vec<Access>, Error> {
        input.names.iter().map(|name| access(view, parse_name(name)?)).collect()
    }

    fn run(
        tx: &mut Transaction<'_>,
        caller: &Caller,
        input: &DeleteParametersRequest,
    ) -> Result<DeleteParametersResult, Error> {
        let mut deleted = Vec::new();
        let mut invalid = Vec::new();
        for name in BTreeSet::from_iter(&input.names) {
            is_public_and_writable(tx, caller, parse_name(name)?)?;
            let list = if tx.delete::<Parameter>(parse_name(name)?)? { &mut deleted } else { &mut invalid };
            list.push(name.clone());
        }
        Ok(DeleteParametersResult { deleted_parameters: Some(deleted), invalid_parameters: Some(invalid) })
    }
}
