//! Tests that an agent's certificate grants access only to the tasks of its own instance.

use barque_identity::Role;
use barque_model::InstanceId;
use barque_proto::agent::v1::task_service_client::TaskServiceClient;
use barque_proto::agent::v1::{GetRoleCredentialsRequest, GetTaskTagsRequest, ProtectTaskRequest};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::access::TlsListener;
use crate::agent::INSTANCE;
use crate::world::World;

const OTHER: InstanceId = InstanceId(0xb0b);

/// Requests a task's role credentials, tags and protection status as `instance`.
async fn call_task_service(agent: &Channel, instance: InstanceId, task: &str) -> [Result<(), Status>; 3] {
    let mut client = TaskServiceClient::new(agent.clone());
    let instance = instance.to_string();
    let credentials = GetRoleCredentialsRequest { instance: instance.clone(), task: task.to_owned() };
    let tags = GetTaskTagsRequest { instance: instance.clone(), task: task.to_owned() };
    let protection = ProtectTaskRequest { instance, task: task.to_owned(), desired: None };
    let credentials = client.get_role_credentials(credentials).await.map(drop);
    let tags = client.get_task_tags(tags).await.map(drop);
    [credentials, tags, client.protect_task(protection).await.map(drop)]
}

#[tokio::test]
async fn agent_cannot_access_tasks_of_other_instance() {
    let world = World::start().await;
    let listener = TlsListener::open(&world).await;
    let task = world.task().await.task.unwrap().id;
    world.register(OTHER, "machine-2").await;
    let own = listener.connect_as(Role::Agent, &INSTANCE.to_string()).await;
    let other = listener.connect_as(Role::Agent, &OTHER.to_string()).await;

    let [credentials, tags, protection] = call_task_service(&own, INSTANCE, &task).await;
    assert_eq!(credentials.unwrap_err().message(), "The task has no role.");
    tags.unwrap();
    protection.unwrap();
    for result in call_task_service(&other, INSTANCE, &task).await {
        assert_eq!(result.unwrap_err().code(), Code::PermissionDenied);
    }
    for result in call_task_service(&other, OTHER, &task).await {
        assert_eq!(result.unwrap_err().message(), "The instance has no such task.");
    }
}
