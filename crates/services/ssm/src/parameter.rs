//! Parameters and their versions: the resource kinds, their names and their conversion to shapes.

mod list;
mod metadata;
pub(crate) mod read;
mod secret;
mod write;

use barque_aws_protocol::shape::{Blob, Timestamp};
use barque_service_kit::recorded::{Field, RecordedFields};
use barque_service_kit::{Access, Code, Error, Reference, Resource, Stored, View, tags};

use crate::shapes::{self, ParameterTier, ParameterType, code};
use crate::stored::{Parameter, ParameterVersion};

/// The key that `SecureString` parameters report. It stands for the installation's own key.
const KEY_ID: &str = "alias/aws/ssm";
/// The data type of a parameter that has no recorded one.
const DATA_TYPE: &str = "text";
/// The number of versions that a parameter keeps.
const VERSIONS_MAX: i64 = 100;

/// The start of the IDs of AWS's public parameters. Only administrators can put one.
const PUBLIC_PREFIX: &str = "aws/service/";

pub(crate) static RECORDED: RecordedFields = RecordedFields {
    kind: Parameter::KIND,
    id: |_, parameter| parse_name(parameter["Name"].as_str()?).ok().map(str::to_owned),
    fields: &[
        Field::new("DataType", "The value is not checked against the data type.").default_json(r#""text""#)
    ],
    written_by: &["PutParameter"],
    returned_by: &[
        ("DescribeParameters", "Parameters"),
        ("GetParameter", "Parameter"),
        ("GetParameterHistory", "Parameters"),
        ("GetParameters", "Parameters"),
        ("GetParametersByPath", "Parameters"),
    ],
};

impl Resource for Parameter {
    const KIND: &'static str = "ssm:parameter";
    const QUOTA: u32 = 10_000;

    fn id(&self) -> String {
        without_root(&self.name).to_owned()
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &self.id())?.action("ssm:GetParameter")])
    }
}

impl Resource for ParameterVersion {
    const KIND: &'static str = "ssm:parameter-version";
    const QUOTA: u32 = Parameter::QUOTA * VERSIONS_MAX as u32;

    fn id(&self) -> String {
        version_id(&self.parameter, self.number)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Parameter::key(&self.parameter))]
    }

    fn read_access(&self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        let access = access(view, &self.parameter)?;
        Ok(vec![access.clone().action("ssm:GetParameter"), access.action("ssm:GetParameterHistory")])
    }
}

fn version_id(parameter: &str, number: i64) -> String {
    format!("{parameter}:{number:019}")
}

fn without_root(name: &str) -> &str {
    name.strip_prefix('/').unwrap_or(name)
}

/// Returns whether `text` is a valid label or level of a name.
fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
}

fn is_reserved(text: &str) -> bool {
    text.get(..3)
        .is_some_and(|prefix| prefix.eq_ignore_ascii_case("aws") || prefix.eq_ignore_ascii_case("ssm"))
}

/// Returns the ID for a name. As on AWS, surrounding spaces are removed.
fn parse_name(name: &str) -> Result<&str, Error> {
    let name = name.trim_matches(' ');
    let id = without_root(name);
    if !id.split('/').all(is_word) {
        return Err(Error::invalid(
            "Parameter name: if formed as a path, it can consist of sub-paths divided by slash symbol; each \
             sub-path can be formed as a mix of letters, numbers and the following 3 symbols .-_",
        ));
    }
    if id.contains('/') && !name.starts_with('/') {
        return Err(Error::invalid("Parameter name must be a fully qualified name."));
    }
    Ok(id)
}

/// Parses a name or an ARN of this account and region, with an optional `:VERSION` or `:LABEL`. Returns the ID
/// and that selector.
fn parse_reference<'t>(view: &View<'_>, text: &'t str) -> Result<(&'t str, Option<&'t str>), Error> {
    let text = text.trim_matches(' ');
    let prefix = arn(view, "");
    // The slash before the ID is kept, so that the rest is a fully qualified name.
    let text = if text.starts_with(&prefix) { &text[prefix.len() - 1..] } else { text };
    let (name, selector) =
        text.split_once(':').map_or((text, None), |(name, selector)| (name, Some(selector)));
    if selector.is_some_and(|selector| !is_word(selector)) {
        return Err(Error::invalid(format!(
            "Specify a parameter as NAME, NAME:VERSION or NAME:LABEL, or by an ARN that begins with {prefix}."
        )));
    }
    Ok((parse_name(name)?, selector))
}

/// Returns the ID for a name or an ARN.
fn parse_name_or_arn<'t>(view: &View<'_>, text: &'t str) -> Result<&'t str, Error> {
    match parse_reference(view, text)? {
        (id, None) => Ok(id),
        (_, Some(_)) => Err(Error::invalid("This operation does not accept a version or label in the name.")),
    }
}

fn arn(view: &View<'_>, id: &str) -> String {
    view.scope().arn("ssm", format_args!("parameter/{id}"))
}

/// Returns the permission on a parameter, with its tags as condition keys.
fn access(view: &View<'_>, id: &str) -> Result<Access, Error> {
    let access = Access::on(arn(view, id)).resource_tags(tags::of::<Parameter>(view, id)?);
    Ok(if id.starts_with(PUBLIC_PREFIX) { access.alias(public_arn(view, id)) } else { access })
}

/// Returns the ARN that a public parameter has on AWS, which names no account.
fn public_arn(view: &View<'_>, id: &str) -> String {
    format!("arn:aws:ssm:{}::parameter/{id}", view.scope().region)
}

fn find(view: &View<'_>, id: &str) -> Result<Stored<Parameter>, Error> {
    let name = if id.contains('/') { format!("/{id}") } else { id.to_owned() };
    view.get(id)?.ok_or_else(|| Error::new(code::PARAMETER_NOT_FOUND, format!("Parameter {name} not found.")))
}

fn find_version(
    view: &View<'_>,
    parameter: &Parameter,
    number: i64,
) -> Result<Stored<ParameterVersion>, Error> {
    view.get(&version_id(&parameter.id(), number))?
        .ok_or_else(|| version_not_found(parameter, &number.to_string()))
}

fn version_not_found(parameter: &Parameter, selector: &str) -> Error {
    let name = &parameter.name;
    let message = format!(
        "Systems Manager could not find version {selector} of {name}. Verify the version and try again."
    );
    Error::new(code::PARAMETER_VERSION_NOT_FOUND, message)
}

/// Returns the value of a version. Without `decrypt`, that of a `SecureString` is its ciphertext in base64.
fn value(
    view: &View<'_>,
    version: &Stored<ParameterVersion>,
    decrypt: Option<bool>,
) -> Result<String, Error> {
    match &version.secret {
        None => Ok(version.value.value.clone()),
        Some(secret) if decrypt == Some(true) => String::from_utf8(view.open(secret)?)
            .map_err(|_| Error::new(Code::Internal, "The decrypted value is not valid UTF-8.")),
        Some(secret) => Ok(Blob(secret.ciphertext().to_vec()).to_base64()),
    }
}

fn to_shape(
    view: &View<'_>,
    parameter: &Parameter,
    version: &Stored<ParameterVersion>,
    decrypt: Option<bool>,
) -> Result<shapes::Parameter, Error> {
    Ok(shapes::Parameter {
        arn: Some(arn(view, &version.parameter)),
        name: Some(parameter.name.clone()),
        r#type: ParameterType::parse(&version.r#type),
        value: Some(value(view, version, decrypt)?),
        version: Some(version.number),
        last_modified_date: Some(Timestamp::from_ms(version.created_at_ms)),
        data_type: Some(DATA_TYPE.to_owned()),
        ..Default::default()
    })
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

impl Parameter {
    fn labels_of(&self, number: i64) -> Vec<String> {
        self.labels
            .iter()
            .filter(|(_, labeled)| **labeled == number)
            .map(|(label, _)| label.clone())
            .collect()
    }
}

impl ParameterVersion {
    fn tier(&self) -> ParameterTier {
        if self.is_advanced { ParameterTier::Advanced } else { ParameterTier::Standard }
    }

    fn key_id(&self) -> Option<String> {
        (self.r#type == ParameterType::SecureString.as_str()).then(|| KEY_ID.to_owned())
    }
}
