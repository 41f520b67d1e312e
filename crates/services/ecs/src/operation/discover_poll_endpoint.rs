//! DiscoverPollEndpoint. An agent that uses only the AWS API is directed to this same endpoint for
//! everything.

use barque_aws_protocol::Code;
use barque_gateway::Signer;
use barque_operations::Consistency;
use barque_operations::access::Permission;

use super::operation;
use crate::Ecs;
use crate::error::ApiError;
use crate::shapes::{DiscoverPollEndpointRequest, DiscoverPollEndpointResponse};

operation!("DiscoverPollEndpoint", ["cluster", "containerInstance"]);

async fn run(
    ecs: &Ecs,
    input: DiscoverPollEndpointRequest,
    signer: Signer,
) -> Result<DiscoverPollEndpointResponse, ApiError> {
    let authorized = ecs.operations.authorize(Permission::new("ecs:DiscoverPollEndpoint")).await?;

    if let Some(instance) = input.container_instance.as_deref().filter(|instance| !instance.is_empty()) {
        let cluster = input.cluster.as_deref();
        authorized.get_instance(cluster, instance, Consistency::Linearizable).await?;
    }
    let address = ecs.operations.aws_address();
    let address =
        address.ok_or_else(|| ApiError::new(Code::Internal, "This master has no AWS endpoint address."))?;
    // All masters use the same scheme.
    let scheme = if signer.is_tls { "https" } else { "http" };
    let endpoint = Some(format!("{scheme}://{address}/"));
    Ok(DiscoverPollEndpointResponse {
        endpoint: endpoint.clone(),
        telemetry_endpoint: endpoint.clone(),
        service_connect_endpoint: endpoint,
    })
}
