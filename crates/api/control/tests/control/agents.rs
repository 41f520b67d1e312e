//! Agents with certificates: whoever took over a machine has the tasks of that machine, and nothing else.

use barque_identity::Role;
use barque_model::InstanceId;
use barque_proto::agent::v1::task_service_client::TaskServiceClient;
use barque_proto::agent::v1::{GetRoleCredentialsRequest, ProtectTaskRequest};
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::access::Door;
use crate::agent::INSTANCE;
use crate::world::World;

const OTHER: InstanceId = InstanceId(0xb0b);

/// What an agent is told that asks, as this instance, for what a task has.
async fn ask(agent: &Channel, instance: InstanceId, task: &str) -> [Result<(), Status>; 2] {
    let (mut client, instance) = (TaskServiceClient::new(agent.clone()), instance.to_string());
    let credentials = GetRoleCredentialsRequest { instance: instance.clone(), task: task.to_owned() };
    let protection = ProtectTaskRequest { instance, task: task.to_owned(), wish: None };
    let credentials = client.get_role_credentials(credentials).await.map(drop);
    [credentials, client.protect_task(protection).await.map(drop)]
}

#[tokio::test]
async fn an_agent_speaks_for_no_other_instance_and_gets_nothing_of_its_tasks() {
    let world = World::start().await;
    let door = Door::open(&world).await;
    let task = world.task().await.task.unwrap().id;
    world.register(OTHER, "machine-2").await;
    let own = door.enter(Role::Agent, &INSTANCE.to_string()).await;
    let other = door.enter(Role::Agent, &OTHER.to_string()).await;

    let [credentials, protection] = ask(&own, INSTANCE, &task).await;
    assert_eq!(credentials.unwrap_err().message(), "The task has no role.");
    protection.unwrap();
    for refusal in ask(&other, INSTANCE, &task).await {
        assert_eq!(refusal.unwrap_err().code(), Code::PermissionDenied);
    }
    for refusal in ask(&other, OTHER, &task).await {
        assert_eq!(refusal.unwrap_err().message(), "The instance has no such task.");
    }
}
