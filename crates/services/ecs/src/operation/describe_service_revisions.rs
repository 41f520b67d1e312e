//! DescribeServiceRevisions.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::encode::scalar::failures;
use crate::encode::service_deployment::revision;
use crate::error::ApiError;
use crate::shapes::{DescribeServiceRevisionsRequest, DescribeServiceRevisionsResponse};

operation!("DescribeServiceRevisions", ["serviceRevisionArns"]);

async fn run(
    ecs: &Ecs,
    input: DescribeServiceRevisionsRequest,
    _caller: Caller,
) -> Result<DescribeServiceRevisionsResponse, ApiError> {
    let arns = input.service_revision_arns.unwrap_or_default();
    let described = ecs.operations.describe_service_revisions(&arns, Consistency::Linearizable).await?;
    Ok(DescribeServiceRevisionsResponse {
        service_revisions: Some(described.found.iter().map(|view| revision(view, ecs.scope())).collect()),
        failures: failures(described.failures),
    })
}
