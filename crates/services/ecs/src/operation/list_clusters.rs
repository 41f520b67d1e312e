//! ListClusters.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::decode::list::page;
use crate::error::ApiError;
use crate::shapes::{ListClustersRequest, ListClustersResponse};

operation!("ListClusters", ["maxResults", "nextToken"]);

async fn run(
    ecs: &Ecs,
    input: ListClustersRequest,
    _caller: Caller,
) -> Result<ListClustersResponse, ApiError> {
    let page = page(input.max_results, input.next_token, 100)?;
    let paged = ecs.operations.list_clusters(&page, Consistency::Linearizable).await?;
    Ok(ListClustersResponse {
        cluster_arns: Some(paged.items.into_iter().map(|view| view.arn).collect()),
        next_token: paged.next,
    })
}
