use std::mem::take;

use barque_model::{DesiredStatus, LaunchType, PropagateTags, Timestamp};
use barque_operations::Consistency;
use barque_operations::history::StoppedFilter;
use barque_operations::run_task::{Launch, RunTask};
use barque_operations::task::TaskFilter;
use barque_proto::control::v1::task_service_server::TaskService;
use barque_proto::control::v1::{
    ConnectPortRequest, ExecRequest, GetFileRequest, GetFileResponse, GetTaskRequest, GetTaskResponse,
    ListStoppedTasksRequest, ListStoppedTasksResponse, ListTasksRequest, ListTasksResponse, LogsRequest,
    ProtectTasksRequest, ProtectTasksResponse, ReadFilesRequest, RunTaskRequest, RunTaskResponse,
    StartTaskRequest, StartTaskResponse, StopTaskRequest, StopTaskResponse, WriteFilesRequest,
    WriteFilesResponse,
};
use tonic::{Request, Response, Status, Streaming};

use crate::call::{Api, page};
use crate::error::status;
use crate::input::{self, non_empty, non_empty_owned, parse_enum, value};
use crate::listed;
use crate::read_mask::ReadMask;
use crate::{stream, view};

#[tonic::async_trait]
impl TaskService for Api {
    type LogsStream = stream::Logs;
    type ExecStream = stream::Exec;
    type ReadFilesStream = stream::Files;
    type ConnectPortStream = stream::Port;

    async fn run_task(&self, request: Request<RunTaskRequest>) -> Result<Response<RunTaskResponse>, Status> {
        let RunTaskRequest { cluster, client_token, .. } = request.get_ref().clone();
        self.change(async {
            let input = run_task(request.into_inner())?;
            let started =
                self.operations.run_task(self.caller(), non_empty(&cluster), input, non_empty(&client_token));
            let started = started.await.map_err(status)?;
            Ok(RunTaskResponse {
                tasks: started.tasks.iter().map(view::task).collect(),
                failures: started.failures.into_iter().map(view::failure).collect(),
            })
        })
        .await
    }

    async fn start_task(
        &self,
        request: Request<StartTaskRequest>,
    ) -> Result<Response<StartTaskResponse>, Status> {
        let mut request = request.into_inner();
        let cluster = take(&mut request.cluster);
        let definition = take(&mut request.task_definition);
        let instances = take(&mut request.instances);
        let client_token = take(&mut request.client_token);
        self.change(async {
            let caller = self.caller();
            let launch = start_task_launch(request)?;
            let started = self
                .operations
                .start_task(
                    caller,
                    non_empty(&cluster),
                    &definition,
                    &instances,
                    launch,
                    non_empty(&client_token),
                )
                .await;
            let started = started.map_err(status)?;
            Ok(StartTaskResponse {
                tasks: started.tasks.iter().map(view::task).collect(),
                failures: started.failures.into_iter().map(view::failure).collect(),
            })
        })
        .await
    }

    async fn stop_task(
        &self,
        request: Request<StopTaskRequest>,
    ) -> Result<Response<StopTaskResponse>, Status> {
        let StopTaskRequest { cluster, task, reason, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            let stopped = self
                .operations
                .stop_task(self.caller(), non_empty(&cluster), &task, non_empty(&reason))
                .await;
            Ok(StopTaskResponse { task: Some(view::task(&stopped.map_err(status)?)) })
        })
        .await
    }

    async fn protect_tasks(
        &self,
        request: Request<ProtectTasksRequest>,
    ) -> Result<Response<ProtectTasksResponse>, Status> {
        let ProtectTasksRequest { cluster, tasks, minutes, expected_version } = request.into_inner();
        self.change_if(expected_version, async {
            if expected_version.is_some() && tasks.len() != 1 {
                return Err(input::invalid("expected_version requires exactly one task"));
            }

            let minutes = Some(minutes).filter(|minutes| *minutes != 0);
            let protected =
                self.operations.protect_tasks(self.caller(), non_empty(&cluster), &tasks, minutes).await;
            let protected = protected.map_err(status)?;
            Ok(ProtectTasksResponse {
                tasks: protected.found.iter().map(view::task).collect(),
                failures: protected.failures.into_iter().map(view::failure).collect(),
            })
        })
        .await
    }

    async fn get_task(&self, request: Request<GetTaskRequest>) -> Result<Response<GetTaskResponse>, Status> {
        let GetTaskRequest { cluster, task, stale } = request.into_inner();
        self.read(stale, async {
            let found = self.operations.find_task(non_empty(&cluster), &task, Consistency::Stale).await;
            Ok(GetTaskResponse { task: Some(view::task(&found.map_err(status)?)) })
        })
        .await
    }

    async fn list_tasks(
        &self,
        request: Request<ListTasksRequest>,
    ) -> Result<Response<ListTasksResponse>, Status> {
        let (_, extensions, request) = request.into_parts();
        let selection = ReadMask::selection(extensions.get());
        let page_size = request.page_size;
        let stale = request.stale;
        let page_token = request.page_token.clone();
        let cluster = request.cluster.clone();
        let cluster = non_empty(&cluster);
        let filter = &task_filter(request)?;
        let list = |page| async move {
            self.marked(self.operations.list_tasks(cluster, filter, &page, Consistency::Stale)).await
        };
        self.read(
            stale,
            page(page_size, page_token, list, |paged| ListTasksResponse {
                tasks: paged.items.iter().map(|item| listed::task(item, selection)).collect(),
                next_page_token: paged.next.unwrap_or_default(),
            }),
        )
        .await
    }

    async fn list_stopped_tasks(
        &self,
        request: Request<ListStoppedTasksRequest>,
    ) -> Result<Response<ListStoppedTasksResponse>, Status> {
        let (_, extensions, request) = request.into_parts();
        let selection = ReadMask::selection(extensions.get());
        let ListStoppedTasksRequest {
            cluster, service, family, since_ms, page_size, page_token, stale, ..
        } = request;
        let filter = &StoppedFilter {
            service: non_empty_owned(service),
            family: non_empty_owned(family),
            since: Timestamp(since_ms),
        };
        let cluster = non_empty(&cluster);
        let list = |page| async move {
            self.marked(self.operations.list_stopped_tasks(cluster, filter, &page, Consistency::Stale)).await
        };
        self.read(
            stale,
            page(page_size, page_token, list, |paged| ListStoppedTasksResponse {
                tasks: paged.items.iter().map(|item| listed::task(item, selection)).collect(),
                next_page_token: paged.next.unwrap_or_default(),
            }),
        )
        .await
    }

    async fn logs(&self, request: Request<LogsRequest>) -> Result<Response<stream::Logs>, Status> {
        stream::logs::open(self, request.into_inner()).await.map(Response::new)
    }

    async fn exec(&self, request: Request<Streaming<ExecRequest>>) -> Result<Response<stream::Exec>, Status> {
        stream::exec::open(self, request).await.map(Response::new)
    }

    async fn get_file(&self, request: Request<GetFileRequest>) -> Result<Response<GetFileResponse>, Status> {
        stream::files::get(self, request).await.map(Response::new)
    }

    async fn read_files(
        &self,
        request: Request<ReadFilesRequest>,
    ) -> Result<Response<stream::Files>, Status> {
        stream::files::read(self, request).await.map(Response::new)
    }

    async fn write_files(
        &self,
        request: Request<Streaming<WriteFilesRequest>>,
    ) -> Result<Response<WriteFilesResponse>, Status> {
        stream::files::write(self, request).await.map(Response::new)
    }

    async fn connect_port(
        &self,
        request: Request<Streaming<ConnectPortRequest>>,
    ) -> Result<Response<stream::Port>, Status> {
        stream::port::open(self, request).await.map(Response::new)
    }
}

fn run_task(request: RunTaskRequest) -> Result<RunTask, Status> {
    let (launch_type, capacity) = input::capacity(&request.launch_type, request.capacity_provider_strategy)?;
    Ok(RunTask {
        task_definition: request.task_definition,
        count: request.count.max(1),
        placement_constraints: value(request.placement_constraints)?,
        placement_strategy: value(request.placement_strategy)?,
        capacity,
        launch: Launch {
            overrides: input::overrides(request.overrides)?,
            group: non_empty_owned(request.group),
            started_by: non_empty_owned(request.started_by),
            launch_type,
            network: input::network(request.network_configuration)?,
            tags: input::tags(request.tags)?,
            propagate_tags: parse_propagate_tags(&request.propagate_tags)?,
            enable_managed_tags: request.enable_managed_tags,
            enable_execute_command: request.enable_execute_command,
        },
    })
}

/// Decodes the launch parameters of `StartTask`.
fn start_task_launch(request: StartTaskRequest) -> Result<Launch, Status> {
    Ok(Launch {
        overrides: input::overrides(request.overrides)?,
        group: non_empty_owned(request.group),
        started_by: non_empty_owned(request.started_by),
        launch_type: LaunchType::Ec2,
        network: input::network(request.network_configuration)?,
        tags: input::tags(request.tags)?,
        propagate_tags: parse_propagate_tags(&request.propagate_tags)?,
        enable_managed_tags: request.enable_managed_tags,
        enable_execute_command: request.enable_execute_command,
    })
}

fn parse_propagate_tags(text: &str) -> Result<PropagateTags, Status> {
    Ok(parse_enum(text, "propagate_tags", PropagateTags::parse)?.unwrap_or(PropagateTags::None))
}

fn task_filter(request: ListTasksRequest) -> Result<TaskFilter, Status> {
    let desired_status = match request.desired_status.as_str() {
        "ALL" => None,
        text => {
            Some(parse_enum(text, "desired_status", DesiredStatus::parse)?.unwrap_or(DesiredStatus::Running))
        }
    };
    Ok(TaskFilter {
        service: non_empty_owned(request.service),
        family: non_empty_owned(request.family),
        instance: non_empty_owned(request.instance),
        desired_status,
        started_by: non_empty_owned(request.started_by),
        launch_type: parse_enum(&request.launch_type, "launch_type", LaunchType::parse)?,
    })
}
