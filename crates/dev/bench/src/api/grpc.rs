//! Calls to the native gRPC API.

use super::operation::Operation;
use crate::control::Control;
use crate::peers::{value, write_tag};
use crate::population::{FAMILY, SERVICE};
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{GetTaskRequest, ListTasksRequest, RunTaskRequest};
use tonic::Status;

pub(super) struct Client {
    control: Control,
    operation: Operation,
    task: String,
    is_masked: bool,
}

impl Client {
    pub(super) async fn connect(
        address: &str,
        operation: Operation,
        task: &str,
        is_masked: bool,
    ) -> anyhow::Result<Self> {
        let control = Control::connect(&[address.to_owned()]).await?;
        Ok(Self { control, operation, task: task.to_owned(), is_masked })
    }

    pub(super) async fn call(&self, number: u64) -> Result<(), Status> {
        let mut tasks = TaskServiceClient::new(self.control.channel.clone());
        match self.operation {
            Operation::DescribeTasks => {
                let request = GetTaskRequest { task: self.task.clone(), ..GetTaskRequest::default() };
                tasks.get_task(request).await.map(drop)
            }
            Operation::ListTasks => {
                let read_mask = self.is_masked.then(|| barque_proto::read_mask(&["arn", "task.last_status"]));
                let request = ListTasksRequest {
                    service: SERVICE.to_owned(),
                    read_mask,
                    ..ListTasksRequest::default()
                };
                tasks.list_tasks(request).await.map(drop)
            }
            Operation::TagResource => write_tag(&self.control.channel, value(number)).await,
            Operation::RunTask => {
                let request =
                    RunTaskRequest { task_definition: FAMILY.to_owned(), ..RunTaskRequest::default() };
                tasks.run_task(request).await.map(drop)
            }
        }
    }
}
