//! Reads parameters by name.

use super::{arn, public_arn, secret};
use barque_context::Consistency;
use barque_service_kit::{Action, Context, read};
use std::collections::BTreeMap;

use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Error, Page, Query, View};

use super::{
    DATA_TYPE, access, find, find_version, non_empty, parse_name_or_arn, parse_reference, to_shape, value,
    version_not_found,
};
use crate::shapes::{
    self, GetParameterHistoryRequest, GetParameterHistoryResult, GetParameterRequest, GetParameterResult,
    GetParametersRequest, GetParametersResult, ParameterHistory, ParameterType, code, op,
};
use crate::stored::ParameterVersion;

const HISTORY_PAGE_SIZE: i32 = 50;

fn get(view: &View<'_>, reference: &str, decrypt: Option<bool>) -> Result<shapes::Parameter, Error> {
    let (id, selector) = parse_reference(view, reference)?;
    if let Some(value) = barque_compute::image::public_parameter(id).filter(|_| selector.is_none())
        && view.get::<crate::stored::Parameter>(id)?.is_none()
    {
        return Ok(shapes::Parameter {
            arn: Some(public_arn(view, id)),
            name: Some(format!("/{id}")),
            r#type: Some(ParameterType::String),
            value: Some(value),
            version: Some(1),
            data_type: Some(DATA_TYPE.to_owned()),
            ..Default::default()
        });
    }
    let parameter = find(view, id)?;
    let number = match selector {
        None => parameter.latest_version,
        Some(selector) => {
            let number = parameter.labels.get(selector).copied().or_else(|| selector.parse().ok());
            number.ok_or_else(|| version_not_found(&parameter, selector))?
        }
    };
    let shape = to_shape(view, &parameter, &find_version(view, &parameter, number)?, decrypt)?;

    // `a` and `/a` are the same parameter, and clients look for the name that they asked for.
    let requested =
        reference.trim_matches(' ').split(':').next().filter(|name| name.ends_with(id) && *name != "arn");
    let name = requested.map(str::to_owned).or(shape.name.clone());
    Ok(shapes::Parameter { name, selector: selector.map(|selector| format!(":{selector}")), ..shape })
}

fn read_access(view: &View<'_>, reference: &str) -> Result<Access, Error> {
    if reference.starts_with(secret::PREFIX) {
        return Ok(Access::on(arn(view, reference[1..].split(':').next().unwrap_or_default())));
    }
    access(view, parse_reference(view, reference)?.0)
}

/// Reads parameters, and the secrets that parameters stand for.
pub(crate) struct Reader;

impl Action<op::GetParameter> for Reader {
    const FIELDS: &'static [&'static str] = &["Name", "WithDecryption"];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &GetParameterRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![read_access(view, &input.name)?])
    }

    async fn run(&self, context: &Context, input: &GetParameterRequest) -> Result<GetParameterResult, Error> {
        let decrypt = input.with_decryption;
        let parameter = match input.name.strip_prefix(secret::PREFIX) {
            Some(reference) => secret::get(context, reference, decrypt).await?,
            None => {
                read(&context.master, Consistency::Linearizable, |view| get(view, &input.name, decrypt))
                    .await?
            }
        };
        Ok(GetParameterResult { parameter: Some(parameter) })
    }
}

impl Action<op::GetParameters> for Reader {
    const FIELDS: &'static [&'static str] = &["Names", "WithDecryption"];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &GetParametersRequest) -> Result<Vec<Access>, Error> {
        input.names.iter().map(|name| read_access(view, name)).collect()
    }

    async fn run(
        &self,
        context: &Context,
        input: &GetParametersRequest,
    ) -> Result<GetParametersResult, Error> {
        let decrypt = input.with_decryption;
        // AWS returns each name once, in alphabetical order.
        let get_all = |view: &View<'_>| {
            Ok::<_, Error>(BTreeMap::from_iter(
                input.names.iter().map(|name| (name, get(view, name, decrypt))),
            ))
        };
        let outcomes = read(&context.master, Consistency::Linearizable, get_all).await?;

        let mut found = Vec::new();
        let mut invalid = Vec::new();
        for (name, outcome) in outcomes {
            let outcome = match name.strip_prefix(secret::PREFIX) {
                Some(reference) => secret::get(context, reference, decrypt).await,
                None => outcome,
            };
            match outcome {
                Ok(parameter) => found.push(parameter),
                Err(error)
                    if [code::PARAMETER_NOT_FOUND, code::PARAMETER_VERSION_NOT_FOUND]
                        .contains(&error.code) =>
                {
                    invalid.push(name.clone());
                }
                Err(error) => return Err(error),
            }
        }
        Ok(GetParametersResult { parameters: Some(found), invalid_parameters: Some(invalid) })
    }
}

impl Query for op::GetParameterHistory {
    const FIELDS: &'static [&'static str] = &["Name", "WithDecryption", "MaxResults", "NextToken"];

    fn access(view: &View<'_>, input: &GetParameterHistoryRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, parse_name_or_arn(view, &input.name)?)?])
    }

    fn run(view: &View<'_>, input: &GetParameterHistoryRequest) -> Result<GetParameterHistoryResult, Error> {
        let id = parse_name_or_arn(view, &input.name)?;
        let parameter = find(view, id)?;
        let size = input.max_results.unwrap_or(HISTORY_PAGE_SIZE);
        let page = Page::new(&format!("history {id}"), input.next_token.as_deref(), size)?;
        let versions = view.list::<ParameterVersion>(&format!("{id}:"), page.after());
        let (history, next_token) = page.collect(versions, |version| {
            Ok(Some(ParameterHistory {
                name: Some(parameter.name.clone()),
                r#type: ParameterType::parse(&version.r#type),
                key_id: version.key_id(),
                last_modified_date: Some(Timestamp::from_ms(version.created_at_ms)),
                last_modified_user: Some(version.created_by.clone()),
                description: non_empty(&version.description),
                value: Some(value(view, version, input.with_decryption)?),
                allowed_pattern: non_empty(&version.allowed_pattern),
                version: Some(version.number),
                labels: Some(parameter.labels_of(version.number)),
                tier: Some(version.tier()),
                policies: Some(Vec::new()),
                data_type: Some(DATA_TYPE.to_owned()),
            }))
        })?;
        Ok(GetParameterHistoryResult { parameters: Some(history), next_token })
    }
}
