//! Tests of partial responses.

use barque_control::INDEX_KEY;
use barque_operations::Caller;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{InstanceView, ListInstancesRequest, ListTasksRequest, TaskView};
use barque_proto::read_mask;
use barque_proto::types::v1::{ContainerInstance, Task};
use tonic::Code;

use crate::access::TlsListener;
use crate::world::World;

fn list_tasks(paths: &[&str]) -> ListTasksRequest {
    ListTasksRequest { read_mask: Some(read_mask(paths)), ..Default::default() }
}

#[tokio::test]
async fn masked_list_is_paginated() {
    let world = World::start().await;
    let mut tasks = [world.task().await, world.task().await];
    tasks.sort_by_key(|view| view.arn.clone());
    let mut request = ListTasksRequest { page_size: 1, ..list_tasks(&["arn", "task.last_status"]) };
    for TaskView { arn, task, .. } in tasks {
        let response = world.tasks().list_tasks(request.clone()).await.unwrap();
        assert!(response.metadata().contains_key(INDEX_KEY));
        let task = Some(Task { last_status: task.unwrap().last_status, ..Task::default() });
        assert_eq!(response.get_ref().tasks, [TaskView { arn, task, ..TaskView::default() }]);
        request.page_token = response.into_inner().next_page_token;
    }
    assert_eq!(request.page_token, "");
}

#[tokio::test]
async fn mask_applies_without_support_from_handler() {
    let world = World::start().await;
    let request =
        ListInstancesRequest { read_mask: Some(read_mask(&["instance.name"])), ..Default::default() };
    let listed = world.instances().list_instances(request.clone()).await.unwrap().into_inner();
    let instance = Some(ContainerInstance { name: "machine-1".into(), ..Default::default() });
    assert_eq!(listed.instances, [InstanceView { instance, ..Default::default() }]);
    let missing = ListInstancesRequest { cluster: "missing".into(), ..request };
    assert_eq!(world.instances().list_instances(missing).await.unwrap_err().code(), Code::NotFound);
}

#[tokio::test]
async fn restricted_caller_can_use_masks() {
    let world = World::start().await;
    let listener = TlsListener::open(&world).await;
    world.task().await;
    let caller = Caller { principal: "root".into() };
    let policy = r#"{"Statement": {"Effect": "Allow", "Action": ["ecs:ListTasks", "ecs:DescribeTasks"], "Resource": "*"}}"#;
    world.operations.create_user(&caller, "ann", vec![]).await.unwrap();
    world.operations.put_policy(&caller, "list", policy).await.unwrap();
    world.operations.change_user_policies(&caller, "ann", &["list".into()], &[]).await.unwrap();
    let mut ann = TaskServiceClient::new(listener.operator("ann").await);
    let listed = ann.list_tasks(list_tasks(&["zone"])).await.unwrap().into_inner();
    assert_eq!(listed.tasks, [TaskView { zone: "us-east-1a".into(), ..TaskView::default() }]);
    let error = ann.list_tasks(list_tasks(&["task.lastStatus"])).await.unwrap_err();
    assert_eq!(error.code(), Code::InvalidArgument);
    assert!(error.message().contains("'task.lastStatus'"), "{error:?}");
}
