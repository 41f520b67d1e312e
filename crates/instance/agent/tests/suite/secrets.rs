//! Tests of the secrets that the agent requests from the masters.

use crate::fixture::{Fixture, with_containers};
use crate::master::Control;
use barque_model::container_definition::Secret;
use barque_model::{ContainerDefinition, TaskId};
use barque_proto::agent::v1::task_service_server::TaskService;
use barque_proto::agent::v1::{self as wire, Assignment, GetTaskSecretsResponse, TaskSecret};
use tonic::{Request, Response, Status};

const TASK: TaskId = TaskId(1);

type Reply<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl TaskService for Control {
    type GetFunctionPackageStream = tokio_stream::Empty<Result<wire::GetFunctionPackageResponse, Status>>;

    async fn get_function_package(
        &self,
        _: Request<wire::GetFunctionPackageRequest>,
    ) -> Reply<Self::GetFunctionPackageStream> {
        Err(Status::unimplemented(""))
    }

    async fn get_task_secrets(
        &self,
        _: Request<wire::GetTaskSecretsRequest>,
    ) -> Reply<GetTaskSecretsResponse> {
        let delivery = self.change(|state| state.deliveries.pop());
        delivery.unwrap_or_else(|| Err(Status::unimplemented(""))).map(Response::new)
    }

    async fn get_task_volumes(
        &self,
        _: Request<wire::GetTaskVolumesRequest>,
    ) -> Reply<wire::GetTaskVolumesResponse> {
        Ok(Response::new(wire::GetTaskVolumesResponse::default()))
    }

    async fn get_registry_login(
        &self,
        _: Request<wire::GetRegistryLoginRequest>,
    ) -> Reply<wire::GetRegistryLoginResponse> {
        self.change(|state| state.logins += 1);
        let user = "AWS".into();
        let password = "token".into();
        Ok(Response::new(wire::GetRegistryLoginResponse { user, password, failure_reason: String::new() }))
    }

    async fn get_role_credentials(
        &self,
        _: Request<wire::GetRoleCredentialsRequest>,
    ) -> Reply<wire::GetRoleCredentialsResponse> {
        Err(Status::unimplemented(""))
    }

    async fn get_task_tags(&self, _: Request<wire::GetTaskTagsRequest>) -> Reply<wire::GetTaskTagsResponse> {
        Err(Status::unimplemented(""))
    }

    async fn review_access(
        &self,
        _: Request<wire::ReviewAccessRequest>,
    ) -> Reply<wire::ReviewAccessResponse> {
        Err(Status::unimplemented(""))
    }

    async fn protect_task(&self, _: Request<wire::ProtectTaskRequest>) -> Reply<wire::ProtectTaskResponse> {
        Err(Status::unimplemented(""))
    }
}

/// Builds a task with an execution role whose container reads each of `names` into the variable of that name.
fn assignment(names: &[&str]) -> Assignment {
    let secret = |name: &&str| Secret { name: (*name).into(), value_from: (*name).into() };
    let app = ContainerDefinition {
        name: "app".into(),
        image: "r.example/app:1".into(),
        command: vec!["serve".into()],
        essential: true,
        secrets: names.iter().map(secret).collect(),
        ..ContainerDefinition::default()
    };
    let mut assignment = with_containers(TASK, vec![app]);
    let spec = assignment.definition.as_mut().and_then(|definition| definition.spec.as_mut());
    spec.expect("the definition has a spec").execution_role_arn = "execution".into();
    assignment
}

/// Builds a response from references, values and failure reasons.
fn delivery(secrets: &[(&str, &str, &str)]) -> GetTaskSecretsResponse {
    let entry = |&(name, value, reason): &(&str, &str, &str)| {
        (
            name.to_owned(),
            TaskSecret { value: value.into(), failure_reason: reason.into(), ..Default::default() },
        )
    };
    GetTaskSecretsResponse { secrets: secrets.iter().map(entry).collect(), ..Default::default() }
}

#[tokio::test]
async fn retries_delivery_and_prefers_secrets_of_host() {
    let mut fixture = Fixture::new(1);
    fixture.config.secrets.values = ["both", "denied"].map(|name| (name.into(), "host".into())).into();
    let response = delivery(&[("stored", "master", ""), ("both", "master", ""), ("denied", "", "denied")]);
    fixture
        .control
        .change(|state| state.deliveries = vec![Ok(response), Err(Status::unavailable("no leader"))]);
    let _agent = fixture.start();
    let names = ["stored", "both", "denied"];
    fixture.control.assign(assignment(&names));
    fixture.running(TASK).await;
    assert_eq!(names.map(|name| fixture.variable(TASK, "app", name).unwrap()), ["master", "host", "host"]);
}

#[tokio::test]
async fn refusal_becomes_stop_reason() {
    let role = GetTaskSecretsResponse { failure_reason: "refused".into(), ..Default::default() };
    for (names, response) in [(&[][..], role), (&["key"], delivery(&[("key", "", "refused")]))] {
        let fixture = Fixture::new(1);
        fixture.control.change(|state| state.deliveries = vec![Ok(response)]);
        let _agent = fixture.start();
        fixture.control.assign(assignment(names));
        fixture.stopped(TASK).await;
        let report = fixture.control.read(|state| state.report(TASK).cloned()).expect("task has a report");
        assert_eq!((report.stop_code.as_str(), report.reason.as_str()), ("TaskFailedToStart", "refused"));
        assert_eq!(fixture.created(), []);
    }
}
