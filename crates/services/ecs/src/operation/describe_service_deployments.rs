//! DescribeServiceDeployments.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::encode::scalar::failures;
use crate::encode::service_deployment::service_deployment;
use crate::error::ApiError;
use crate::shapes::{DescribeServiceDeploymentsRequest, DescribeServiceDeploymentsResponse};

operation!("DescribeServiceDeployments", ["serviceDeploymentArns"]);

async fn run(
    ecs: &Ecs,
    input: DescribeServiceDeploymentsRequest,
    _caller: Caller,
) -> Result<DescribeServiceDeploymentsResponse, ApiError> {
    let arns = input.service_deployment_arns.unwrap_or_default();
    let described = ecs.operations.describe_service_deployments(&arns, Consistency::Linearizable).await?;
    let deployments = described.found.iter().map(|view| service_deployment(view, ecs.scope()));
    Ok(DescribeServiceDeploymentsResponse {
        service_deployments: Some(deployments.collect()),
        failures: failures(described.failures),
    })
}
