//! RegisterContainerInstance. The request signature authenticates the caller; the identity document supplies
//! only the host name.

use barque_operations::foreign_agent::Machine;

use super::{operation, principal};
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::decode::foreign_agent::{attributes, devices, machine_name, resources};
use crate::service::ecs::decode::tag::tags;
use crate::service::ecs::encode::container_instance::container_instance;
use crate::service::ecs::shapes::{RegisterContainerInstanceRequest, RegisterContainerInstanceResponse};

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
    let (registered, reserved_ports) = resources(input.total_resources)?;
    let versions = input.version_info.unwrap_or_default();
    let machine = Machine {
        instance: input.container_instance_arn,
        name: machine_name(input.instance_identity_document.as_deref())?,
        registered,
        reserved_ports,
        devices: devices(input.platform_devices)?,
        attributes: attributes(input.attributes),
        agent_version: versions.agent_version.unwrap_or_default(),
        runtime_version: versions.docker_version.unwrap_or_default(),
        tags: tags(input.tags),
    };
    let cluster = input.cluster.as_deref();
    let view = ecs.operations.register_machine(&principal(caller), cluster, machine).await?;
    Ok(RegisterContainerInstanceResponse { container_instance: Some(container_instance(&view, true)) })
}
