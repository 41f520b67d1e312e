//! Describes and lists functions, and manages their reserved concurrency.

use super::tags::to_map;
use crate::function::{LATEST, access, configuration, find, invalid};
use crate::pool::CONCURRENCY_MAX;
use crate::shapes::{
    Concurrency, DeleteFunctionConcurrencyRequest, FunctionCodeLocation, FunctionConfiguration,
    GetFunctionCodeSigningConfigRequest, GetFunctionCodeSigningConfigResponse, GetFunctionConcurrencyRequest,
    GetFunctionConcurrencyResponse, GetFunctionConfigurationRequest, GetFunctionRequest, GetFunctionResponse,
    ListFunctionsRequest, ListFunctionsResponse, ListVersionsByFunctionRequest,
    ListVersionsByFunctionResponse, PutFunctionConcurrencyRequest, op,
};
use crate::stored::Function;
use barque_aws_protocol::shape::Empty;
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Transaction, View};

const PAGE_SIZE_MAX: i32 = 50;

impl Query for op::GetFunction {
    const FIELDS: &'static [&'static str] = &["FunctionName", "Qualifier"];

    fn access(view: &View<'_>, input: &GetFunctionRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(view: &View<'_>, input: &GetFunctionRequest) -> Result<GetFunctionResponse, Error> {
        let function = find(view, &input.function_name, input.qualifier.as_deref())?;
        let code = function.code();
        let is_image = function.is_image();
        let reserved = function.reserved_concurrency;
        Ok(GetFunctionResponse {
            configuration: Some(configuration(view, &function)?),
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
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(view: &View<'_>, input: &GetFunctionConfigurationRequest) -> Result<FunctionConfiguration, Error> {
        configuration(view, &find(view, &input.function_name, input.qualifier.as_deref())?)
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
        let function_name = find(view, &input.function_name, None)?.value.name;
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
        let all = view.list::<Function>("", page.after());
        let (functions, next_marker) =
            page.collect(all, |function| configuration(view, function).map(Some))?;
        Ok(ListFunctionsResponse { functions: Some(functions), next_marker })
    }
}

impl Query for op::ListVersionsByFunction {
    const FIELDS: &'static [&'static str] = &["FunctionName", "MaxItems"];

    fn access(view: &View<'_>, input: &ListVersionsByFunctionRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.function_name)?])
    }

    fn run(
        view: &View<'_>,
        input: &ListVersionsByFunctionRequest,
    ) -> Result<ListVersionsByFunctionResponse, Error> {
        let mut latest = configuration(view, &find(view, &input.function_name, None)?)?;
        latest.function_arn = latest.function_arn.map(|arn| format!("{arn}:{LATEST}"));
        Ok(ListVersionsByFunctionResponse { versions: Some(vec![latest]), next_marker: None })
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
        let reserved_concurrent_executions = find(view, &input.function_name, None)?.reserved_concurrency;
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
        let function = find(tx, &input.function_name, None)?.value;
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
        let function = find(tx, &input.function_name, None)?.value;
        tx.put(&Function { reserved_concurrency: None, ..function })?;
        Ok(Empty {})
    }
}
