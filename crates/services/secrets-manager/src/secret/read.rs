//! Returns secret values.

use barque_aws_protocol::shape::{Blob, Timestamp};
use barque_service_kit::{Access, Error, Page, Query, View};

use super::list::matches;
use super::{CURRENT, access, find_active, with_key};
use crate::shapes::{
    APIErrorType, BatchGetSecretValueRequest, BatchGetSecretValueResponse, GetSecretValueRequest,
    GetSecretValueResponse, SecretValueEntry, code, op,
};
use crate::stored::Secret;

const BATCH_SIZE: i32 = 20;

/// Returns the staging label that selects the version, if one does.
fn stage(input: &GetSecretValueRequest) -> Option<&str> {
    input.version_stage.as_deref().or(input.version_id.is_none().then_some(CURRENT))
}

impl Query for op::GetSecretValue {
    const FIELDS: &'static [&'static str] = &["SecretId", "VersionId", "VersionStage"];
    const IS_AUDITED: bool = true;

    fn access(view: &View<'_>, input: &GetSecretValueRequest) -> Result<Vec<Access>, Error> {
        let access = with_key(access(view, &input.secret_id)?, "secretsmanager:VersionStage", stage(input));
        Ok(vec![with_key(access, "secretsmanager:VersionId", input.version_id.as_ref())])
    }

    fn run(view: &View<'_>, input: &GetSecretValueRequest) -> Result<GetSecretValueResponse, Error> {
        let secret = find_active(view, &input.secret_id)?;
        let not_found = |selector: &str, value: &str| {
            let message =
                format!("Secrets Manager can't find the specified secret value for {selector}: {value}");
            Error::new(code::RESOURCE_NOT_FOUND, message)
        };
        let labelled = |stage| secret.stages.get(stage).ok_or_else(|| not_found("staging label", stage));
        let labelled = stage(input).map(labelled).transpose()?;
        let version_id = input.version_id.as_ref().or(labelled).map_or("", String::as_str);
        let version = secret.version(view, version_id)?.ok_or_else(|| not_found("VersionId", version_id))?;
        if labelled.is_some_and(|labelled| labelled != version_id) {
            let message = "You provided a VersionStage that is not associated to the provided VersionId.";
            return Err(Error::new(code::INVALID_REQUEST, message));
        }
        let value = version.secret.as_ref().map(|sealed| view.open(sealed)).transpose()?.unwrap_or_default();
        Ok(GetSecretValueResponse {
            arn: Some(secret.arn(view)),
            name: Some(secret.name.clone()),
            version_id: Some(version_id.to_owned()),
            version_stages: Some(secret.stages_of(version_id)).filter(|stages| !stages.is_empty()),
            created_date: Some(Timestamp::from_ms(version.created_at_ms)),
            secret_string: (!version.is_binary).then(|| String::from_utf8_lossy(&value).into_owned()),
            secret_binary: version.is_binary.then_some(Blob(value)),
        })
    }
}

/// Returns the single requests that a batch stands for, and the token of the next page.
fn expand(
    view: &View<'_>,
    input: &BatchGetSecretValueRequest,
) -> Result<(Vec<GetSecretValueRequest>, Option<String>), Error> {
    let request =
        |id: &String| GetSecretValueRequest { secret_id: id.clone(), version_id: None, version_stage: None };
    match (&input.secret_id_list, &input.filters) {
        (Some(ids), None) => Ok((ids.iter().map(request).collect(), None)),
        (None, Some(filters)) => {
            let page =
                Page::new("values", input.next_token.as_deref(), input.max_results.unwrap_or(BATCH_SIZE))?;
            page.collect(view.list::<Secret>("", page.after()), |secret| {
                Ok((!secret.is_deleted() && matches(secret, filters)).then(|| request(&secret.name)))
            })
        }
        _ => Err(Error::new(code::INVALID_PARAMETER, "Specify either SecretIdList or Filters.")),
    }
}

impl Query for op::BatchGetSecretValue {
    const FIELDS: &'static [&'static str] = &["SecretIdList", "Filters", "MaxResults", "NextToken"];
    const IS_AUDITED: bool = true;

    fn access(view: &View<'_>, input: &BatchGetSecretValueRequest) -> Result<Vec<Access>, Error> {
        let mut required = vec![Access::default()];
        // The first denial is reported, so it names a matching secret only to a caller that can list it.
        required
            .extend(input.filters.as_ref().map(|_| Access::default().action("secretsmanager:ListSecrets")));
        for request in expand(view, input)?.0 {
            let single = op::GetSecretValue::access(view, &request)?;
            required.extend(single.into_iter().map(|access| access.action("secretsmanager:GetSecretValue")));
        }
        Ok(required)
    }

    fn run(
        view: &View<'_>,
        input: &BatchGetSecretValueRequest,
    ) -> Result<BatchGetSecretValueResponse, Error> {
        let (requests, next_token) = expand(view, input)?;
        let mut values = Vec::new();
        let mut errors = Vec::new();
        for request in requests {
            match op::GetSecretValue::run(view, &request) {
                Ok(found) => values.push(SecretValueEntry {
                    arn: found.arn,
                    created_date: found.created_date,
                    name: found.name,
                    secret_binary: found.secret_binary,
                    secret_string: found.secret_string,
                    version_id: found.version_id,
                    version_stages: found.version_stages,
                }),
                Err(error) => errors.push(APIErrorType {
                    error_code: Some(error.code.json_name().to_owned()),
                    message: Some(error.message),
                    secret_id: Some(request.secret_id),
                }),
            }
        }
        Ok(BatchGetSecretValueResponse { secret_values: Some(values), errors: Some(errors), next_token })
    }
}
