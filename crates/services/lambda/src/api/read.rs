//! Describes and lists functions, and manages their reserved concurrency.

use super::tags::to_map;
use crate::function::{LATEST, access, configuration, find_latest, invalid, qualified_access};
use crate::pool::CONCURRENCY_MAX;
use crate::shapes::{
    Concurrency, DeleteFunctionConcurrencyRequest, FunctionCodeLocation, FunctionConfiguration,
    GetFunctionCodeSigningConfigRequest, GetFunctionCodeSigningConfigResponse, GetFunctionConcurrencyRequest,
    GetFunctionConcurrencyResponse, GetFunctionConfigurationRequest, GetFunctionRequest, GetFunctionResponse,
    ListFunctionsRequest, ListFunctionsResponse, ListVersionsByFunctionRequest,
    ListVersionsByFunctionResponse, PutFunctionConcurrencyRequest, op,
};
use crate::stored::Function;
use crate::version::{self, Selected};
use barque_aws_protocol::shape::Empty;
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Stored, Transaction, View};

const PAGE_SIZE_MAX: i32 = 50;

/// Describes a version under the ARN by which it was requested.
fn describe(
    view: &View<'_>,
    selected: &Selected,
    qualifier: Option<&str>,
) -> Result<FunctionConfiguration, Error> {
    let suffix = if qualifier == Some(LATEST) { ":$LATEST" } else { "" };
    let function_arn = Some(format!("{}{suffix}", selected.arn));
    Ok(FunctionConfiguration { function_arn, ..configuration(view, &selected.function)? })
}

/// Describes `$LATEST` and the published versions of a function, each with its position in a list.
fn describe_versions<'v>(
    view: &'v View<'_>,
    latest: Stored<Function>,
) -> impl Iterator<Item = Result<(String, FunctionConfiguration), Error>> + 'v {
    let published = version::all(view, &latest.name);

    [Ok(latest)].into_iter().chain(published).map(move |function| {
        let function = function?;
        let mut described = configuration(view, &function)?;
        described.function_arn = Some(format!(
            "{}:{}",
            barque_context::function::arn(view.scope(), &function.name),
            function.version_name()
        ));
        // A space sorts before every character of a name.
        Ok((format!("{} {:020}", function.name, function.version), described))
    })
}

impl Query for op::GetFunction {
    const FIELDS: &'static [&'static str] = &["FunctionName", "Qualifier"];

    fn access(view: &View<'_>, input: &GetFunctionRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![qualified_access(view, &input.function_name, input.qualifier.as_deref())?])
    }

    fn run(view: &View<'_>, input: &GetFunctionRequest) -> Result<GetFunctionResponse, Error> {
        let selected = Selected::find(view, &input.function_name, input.qualifier.as_deref())?;
        let configuration = describe(view, &selected, input.qualifier.as_deref())?;
        let function = selected.function;
        let code = function.code();
        let is_image = function.is_image();
        let reserved = function.reserved_concurrency;
        Ok(GetFunctionResponse {
            configuration: Some(configuration),
            code: Some(FunctionCodeLocation {
                repository_type: Some(if is_image { "ECR" } else { "S3" }.to_owned()),
                image_uri: is_image.then_some(code.image),
                resolved_image_uri: is_image.then_some(code.resolved_image),
                ..FunctionCodeLocation::default()
            }),
            concurrency: reserved.map(|_| Concurrency { reserved_concurrent_executions: reserved }),
            tags: (!function.tags.is_empty()).then(|| to_map(function.tags)),
            tags_error: None,
        })
    }
}

impl Query for op::GetFunctionConfiguration {
    const FIELDS: &'static [&'static str] = &["FunctionName", "Qualifier"];

    fn access(view: &View<'_>, input: &GetFunctionConfigurationRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![qualified_access(view, &input.function_name, input.qualifier.as_deref())?])
    }

    fn run(view: &View<'_>, input: &GetFunctionConfigurationRequest) -> Result<FunctionConfiguration, Error> {
        let qualifier = input.qualifier.as_deref();
        describe(view, &Selected::find(view, &input.function_name, qualifier)?, qualifier)
    }
}

impl Query for op::GetFunctionCodeSigningConfig {
    const FIELDS: &'static [&'static str] = &["FunctionName"];

    fn access(view: &View<'_>, input: &GetFunctionCodeSigningConfigRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(
        view: &View<'_>,
        input: &GetFunctionCodeSigningConfigRequest,
    ) -> Result<GetFunctionCodeSigningConfigResponse, Error> {
        let function_name = find_latest(view, &input.function_name)?.value.name;
        Ok(GetFunctionCodeSigningConfigResponse { code_signing_config_arn: String::new(), function_name })
    }
}

impl Query for op::ListFunctions {
    const FIELDS: &'static [&'static str] = &["FunctionVersion", "Marker", "MaxItems"];

    fn access(_: &View<'_>, _: &ListFunctionsRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &ListFunctionsRequest) -> Result<ListFunctionsResponse, Error> {
        let size = input.max_items.unwrap_or(PAGE_SIZE_MAX).min(PAGE_SIZE_MAX);
        let page = Page::new("functions", input.marker.as_deref(), size)?;
        let (functions, next_marker) = if input.function_version.is_some() {
            let all = view.list::<Function>("", None).collect::<Result<Vec<_>, _>>()?;
            page.fill(all.into_iter().flat_map(|latest| describe_versions(view, latest)))?
        } else {
            page.collect(view.list::<Function>("", page.after()), |function| {
                configuration(view, function).map(Some)
            })?
        };
        Ok(ListFunctionsResponse { functions: Some(functions), next_marker })
    }
}

impl Query for op::ListVersionsByFunction {
    const FIELDS: &'static [&'static str] = &["FunctionName", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &ListVersionsByFunctionRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(
        view: &View<'_>,
        input: &ListVersionsByFunctionRequest,
    ) -> Result<ListVersionsByFunctionResponse, Error> {
        let size = input.max_items.unwrap_or(PAGE_SIZE_MAX).min(PAGE_SIZE_MAX);
        let page = Page::new("versions", input.marker.as_deref(), size)?;
        let (versions, next_marker) =
            page.fill(describe_versions(view, find_latest(view, &input.function_name)?))?;
        Ok(ListVersionsByFunctionResponse { versions: Some(versions), next_marker })
    }
}

impl Query for op::GetFunctionConcurrency {
    const FIELDS: &'static [&'static str] = &["FunctionName"];

    fn access(view: &View<'_>, input: &GetFunctionConcurrencyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(
        view: &View<'_>,
        input: &GetFunctionConcurrencyRequest,
    ) -> Result<GetFunctionConcurrencyResponse, Error> {
        let reserved_concurrent_executions = find_latest(view, &input.function_name)?.reserved_concurrency;
        Ok(GetFunctionConcurrencyResponse { reserved_concurrent_executions })
    }
}

impl Mutation for op::PutFunctionConcurrency {
    const FIELDS: &'static [&'static str] = &["FunctionName", "ReservedConcurrentExecutions"];

    fn access(view: &View<'_>, input: &PutFunctionConcurrencyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &PutFunctionConcurrencyRequest,
    ) -> Result<Concurrency, Error> {
        if usize::try_from(input.reserved_concurrent_executions).is_ok_and(|count| count > CONCURRENCY_MAX) {
            return Err(invalid(format!("ReservedConcurrentExecutions must be at most {CONCURRENCY_MAX}.")));
        }
        let reserved_concurrency = Some(input.reserved_concurrent_executions);
        let function = find_latest(tx, &input.function_name)?.value;
        tx.put(&Function { reserved_concurrency, ..function })?;
        Ok(Concurrency { reserved_concurrent_executions: reserved_concurrency })
    }
}

impl Mutation for op::DeleteFunctionConcurrency {
    const FIELDS: &'static [&'static str] = &["FunctionName"];

    fn access(view: &View<'_>, input: &DeleteFunctionConcurrencyRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteFunctionConcurrencyRequest,
    ) -> Result<Empty, Error> {
        let function = find_latest(tx, &input.function_name)?.value;
        tx.put(&Function { reserved_concurrency: None, ..function })?;
        Ok(Empty {})
    }
}
