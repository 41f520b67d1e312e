//! RegisterContainerInstance. The request signature authenticates the caller; the identity document supplies
//! the host name, availability zone, instance type and image ID.

use barque_gateway::Caller;
use barque_operations::foreign_agent::Machine;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::foreign_agent::{attributes, devices, identity, resources};
use crate::decode::tag::tags;
use crate::encode::container_instance::container_instance;
use crate::error::ApiError;
use crate::shapes::{RegisterContainerInstanceRequest, RegisterContainerInstanceResponse};
use crate::verbatim::capture;

operation!(
    "RegisterContainerInstance",
    [
        "cluster",
        "containerInstanceArn",
        "instanceIdentityDocument",
        "instanceIdentityDocumentSignature",
        "totalResources",
        "attributes.name",
        "attributes.value",
        "platformDevices",
        "versionInfo",
        "tags",
    ]
);

async fn run(
    ecs: &Ecs,
    input: RegisterContainerInstanceRequest,
    caller: Caller,
) -> Result<RegisterContainerInstanceResponse, ApiError> {
    let verbatim = capture(&input);
    let (registered, reserved_ports) = resources(input.total_resources)?;
    let versions = input.version_info.unwrap_or_default();
    let identity = identity(input.instance_identity_document.as_deref())?;
    let machine = Machine {
        instance: input.container_instance_arn,
        name: identity.instance_id.clone().unwrap_or_default(),
        registered,
        reserved_ports,
        devices: devices(input.platform_devices)?,
        attributes: attributes(input.attributes, identity),
        agent_version: versions.agent_version.unwrap_or_default(),
        runtime_version: versions.docker_version.unwrap_or_default(),
        tags: tags(input.tags),
        verbatim,
    };
    let cluster = input.cluster.as_deref();
    let view = ecs.operations.register_machine(&principal(caller), cluster, machine).await?;
    Ok(RegisterContainerInstanceResponse { container_instance: Some(container_instance(&view, true)) })
}
