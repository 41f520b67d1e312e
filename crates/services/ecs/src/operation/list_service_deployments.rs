//! ListServiceDeployments.

use barque_gateway::Caller;
use barque_model::{ServiceDeploymentStatus, Timestamp};
use barque_operations::Consistency;
use barque_operations::service_deployment::ServiceDeploymentFilter;

use super::operation;
use crate::Ecs;
use crate::decode::list::page;
use crate::encode::service_deployment::brief;
use crate::error::ApiError;
use crate::shapes::{ListServiceDeploymentsRequest, ListServiceDeploymentsResponse};

operation!(
    "ListServiceDeployments",
    ["cluster", "service", "status", "createdAt", "maxResults", "nextToken"]
);

/// Default page size.
const PAGE_DEFAULT: usize = 20;

async fn run(
    ecs: &Ecs,
    input: ListServiceDeploymentsRequest,
    _caller: Caller,
) -> Result<ListServiceDeploymentsResponse, ApiError> {
    let page = page(input.max_results, input.next_token, PAGE_DEFAULT)?;
    let statuses = input.status.unwrap_or_default();
    let created_at = input.created_at.unwrap_or_default();
    let filter = ServiceDeploymentFilter {
        statuses: statuses.iter().filter_map(|status| ServiceDeploymentStatus::parse(status)).collect(),
        created_after: created_at.after.map(milliseconds),
        created_before: created_at.before.map(milliseconds),
    };
    let cluster = input.cluster.as_deref();
    let service = input.service.unwrap_or_default();
    let listed =
        ecs.operations.list_service_deployments(cluster, &service, &filter, &page, Consistency::Linearizable);
    let paged = listed.await?;
    Ok(ListServiceDeploymentsResponse {
        service_deployments: Some(paged.items.iter().map(|view| brief(view, ecs.scope())).collect()),
        next_token: paged.next,
    })
}

/// Converts fractional seconds to a timestamp.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates, which is correct for a time filter"
)]
fn milliseconds(seconds: f64) -> Timestamp {
    Timestamp((seconds * 1000.0) as u64)
}
