//! ListServicesByNamespace.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::decode::list::page;
use crate::error::ApiError;
use crate::shapes::{ListServicesByNamespaceRequest, ListServicesByNamespaceResponse};

operation!("ListServicesByNamespace", ["namespace", "maxResults", "nextToken"]);

async fn run(
    ecs: &Ecs,
    input: ListServicesByNamespaceRequest,
    _caller: Caller,
) -> Result<ListServicesByNamespaceResponse, ApiError> {
    let page = page(input.max_results, input.next_token, 10)?;
    let namespace = input.namespace.unwrap_or_default();
    let paged =
        ecs.operations.list_services_by_namespace(&namespace, &page, Consistency::Linearizable).await?;
    Ok(ListServicesByNamespaceResponse { service_arns: Some(paged.items), next_token: paged.next })
}
