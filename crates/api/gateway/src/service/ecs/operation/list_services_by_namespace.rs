//! ListServicesByNamespace. Cloud Map namespaces are not supported, so the result is always empty.

use super::operation;
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::decode::list::page;
use crate::service::ecs::shapes::{ListServicesByNamespaceRequest, ListServicesByNamespaceResponse};

operation!("ListServicesByNamespace", ["namespace", "maxResults", "nextToken"]);

async fn run(
    _ecs: &Ecs,
    input: ListServicesByNamespaceRequest,
    _caller: Caller,
) -> Result<ListServicesByNamespaceResponse, ApiError> {
    page(input.max_results, input.next_token, 10)?;
    Ok(ListServicesByNamespaceResponse { service_arns: Some(Vec::new()), next_token: None })
}
