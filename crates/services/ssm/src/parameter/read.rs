//! Reads parameters by name.

use std::collections::BTreeSet;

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
    if let Some(value) = barque_compute::image::public_parameter(id).filter(|_| selector.is_none()) {
        return Ok(shapes::Parameter {
            arn: Some(format!("arn:aws:ssm:{}::parameter/{id}", view.scope().region)),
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
    Ok(shapes::Parameter { selector: selector.map(|selector| format!(":{selector}")), ..shape })
}

impl Query for op::GetParameter {
    const FIELDS: &'static [&'static str] = &["Name", "WithDecryption"];

    fn access(view: &View<'_>, input: &GetParameterRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, parse_reference(view, &input.name)?.0)?])
    }

    fn run(view: &View<'_>, input: &GetParameterRequest) -> Result<GetParameterResult, Error> {
        Ok(GetParameterResult { parameter: Some(get(view, &input.name, input.with_decryption)?) })
    }
}

impl Query for op::GetParameters {
    const FIELDS: &'static [&'static str] = &["Names", "WithDecryption"];

    fn access(view: &View<'_>, input: &GetParametersRequest) -> Result<Vec<Access>, Error> {
        input.names.iter().map(|name| access(view, parse_reference(view, name)?.0)).collect()
    }

    fn run(view: &View<'_>, input: &GetParametersRequest) -> Result<GetParametersResult, Error> {
        let mut found = Vec::new();
        let mut invalid = Vec::new();
        // AWS returns each name once, in alphabetical order.
        for name in BTreeSet::from_iter(&input.names) {
            match get(view, name, input.with_decryption) {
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
