//! DescribeServices.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::decode::tag::includes;
use crate::encode::scalar::failures;
use crate::encode::service::service;
use crate::error::ApiError;
use crate::shapes::{DescribeServicesRequest, DescribeServicesResponse};

operation!("DescribeServices", ["cluster", "services", "include"]);

async fn run(
    ecs: &Ecs,
    input: DescribeServicesRequest,
    _caller: Caller,
) -> Result<DescribeServicesResponse, ApiError> {
    let names = input.services.unwrap_or_default();
    let cluster = input.cluster.as_deref();
    let described = ecs.operations.describe_services(cluster, &names, Consistency::Linearizable).await?;
    let tags = includes(input.include.as_ref(), "TAGS");
    Ok(DescribeServicesResponse {
        services: Some(described.found.iter().map(|view| service(view, ecs.scope(), tags)).collect()),
        failures: failures(described.failures),
    })
}
