//! Reads a service as a draft, and applies a draft through the API.

use barque_proto::control::v1::{CreateServiceRequest, UpdateServiceRequest};
use barque_proto::types::v1::Service;
use serde_json::{Value, json};
use tonic::{Code, Status};

use super::draft::Draft;
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::listing::Document as _;
use crate::pages::service::Loaded;
use crate::pages::widget::diff;

/// How often an update is tried while the scheduler keeps changing the service's version.
const ATTEMPTS_MAX: usize = 8;

/// What an edit is based on. The service's own version is too fine for that, because each event changes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Version {
    /// `FAMILY:REVISION`.
    definition: String,
    /// `None` for a daemon service.
    count: Option<u32>,
}

impl Version {
    pub(super) fn of(service: &Service) -> Self {
        Self {
            definition: format!("{}:{}", service.family, service.revision),
            count: (service.scheduling_strategy != "DAEMON").then_some(service.desired_count),
        }
    }

    pub(super) fn encode(&self) -> String {
        format!("{}/{}", self.definition, self.count.map(|count| count.to_string()).unwrap_or_default())
    }

    pub(super) fn decode(text: &str) -> Option<Self> {
        let (definition, count) = text.split_once('/')?;
        Some(Self { definition: definition.to_owned(), count: count.parse().ok() })
    }

    pub(super) async fn load(&self, context: &Context) -> Result<Draft, ApiError> {
        let definition = diff::definition(context, &self.definition).await?;
        Ok(Draft { count: self.count.into(), definition, publication: None })
    }
}

/// Runs `change` with a new revision of `definition`, which is deregistered again if the change is rejected.
async fn with_revision<F: Future<Output = Result<(), ApiError>>>(
    context: &Context,
    definition: Value,
    change: impl FnOnce(String) -> F,
) -> Result<(), ApiError> {
    let registered = context.api.invoke("ecs:RegisterTaskDefinition", definition).await?;
    let arn = registered.text("/taskDefinition/taskDefinitionArn");
    let result = change(arn.to_owned()).await;

    // After a server error, the change may have taken effect.
    if result.as_ref().is_err_and(|error| error.http_status().is_client_error()) {
        let _ = context.api.invoke("ecs:DeregisterTaskDefinition", json!({"taskDefinition": arn})).await;
    }
    result
}

pub(super) async fn create(
    context: &Context,
    cluster: &str,
    name: &str,
    draft: &Draft,
) -> Result<(), ApiError> {
    let create = |task_definition: String| async move {
        let request = CreateServiceRequest {
            cluster: cluster.to_owned(),
            name: name.to_owned(),
            task_definition,
            desired_count: draft.count.as_u64().and_then(|count| count.try_into().ok()).unwrap_or_default(),
            ..Default::default()
        };
        match &draft.publication {
            Some(publication) => publication.create_service(context, &request).await,
            None => context.api.services().create_service(request).await.map(drop).map_err(Into::into),
        }
    };
    with_revision(context, draft.definition.clone(), create).await
}

/// Changes a service from `base` to `draft`. Fails with `Aborted` if its [`Version`] is no longer that of `service`.
pub(super) async fn update(
    context: &Context,
    service: &Service,
    base: &Draft,
    draft: &Draft,
) -> Result<(), ApiError> {
    let request = UpdateServiceRequest {
        cluster: service.cluster.clone(),
        service: service.name.clone(),
        desired_count: draft.count.as_u64().and_then(|count| count.try_into().ok()),
        ..Default::default()
    };
    let version = Version::of(service);
    if draft.definition == base.definition {
        return update_if_unchanged(context, &version, request).await;
    }

    let input = json!({"taskDefinition": version.definition, "include": ["TAGS"]});
    let described = context.api.invoke("ecs:DescribeTaskDefinition", input).await?;
    let mut definition = draft.definition.clone();
    if !described.items("/tags").is_empty() {
        definition["tags"] = described["tags"].clone();
    }

    let update = |arn| {
        update_if_unchanged(context, &version, UpdateServiceRequest { task_definition: Some(arn), ..request })
    };
    with_revision(context, definition, update).await
}

async fn update_if_unchanged(
    context: &Context,
    version: &Version,
    mut request: UpdateServiceRequest,
) -> Result<(), ApiError> {
    for _ in 0..ATTEMPTS_MAX {
        let current = Loaded::get(context, &request.cluster, &request.service).await?.service;
        if Version::of(&current) != *version {
            break;
        }

        request.expected_version = Some(current.version);
        match context.api.services().update_service(request.clone()).await {
            Err(status) if status.code() == Code::Aborted => {}
            result => return result.map(drop).map_err(Into::into),
        }
    }
    Err(Status::aborted("The service changed during the update, so nothing was done. Try again.").into())
}
