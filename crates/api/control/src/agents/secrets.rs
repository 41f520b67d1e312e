//! Reads the secrets and the registry login of a task as its execution role. Failures are stop reasons in the
//! words of Fargate.

use super::reference::{Reference, ValueError};
use crate::call::{Api, RESPONSE_BYTES_MAX};
use crate::error::status;
use barque_model::Task;
use barque_model::managed::{NODE_LABEL, SECRET_PREFIX};
use barque_model::task::UNREADABLE_SECRETS_REASON;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_operations::access::Requester;
use barque_operations::managed::definition_of;
use barque_operations::rate::RateLimits;
use barque_operations::role_session::ServiceRole;
use barque_operations::{ErrorKind, OperationError};
use barque_proto::agent::v1::{GetRegistryLoginResponse, GetTaskSecretsResponse, TaskSecret};
use barque_service_kit::Error;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use tonic::Status;

const FROM_PARAMETERS: &str = "retrieve secrets from ssm";
const FROM_SECRETS: &str = "retrieve secret from asm";
const FROM_EKS: &str = "retrieve secret from eks";
const REPOSITORY_CREDENTIALS: &str = "get registry auth from asm";
const REGISTRY_LOGIN: &str = "retrieve ecr registry auth";
const NO_EXECUTION_ROLE: &str = "the task has no execution role";
const GET_AUTHORIZATION_TOKEN: &str = "ecr:GetAuthorizationToken";
/// Maximum total size of a task's secrets, which leaves room for their references in the response.
const SECRETS_BYTES_MAX: usize = RESPONSE_BYTES_MAX / 2;

/// Calls other services as one role session, and collects the audit records of those calls.
struct Reader<'a> {
    api: &'a Api,
    requester: Requester,
    /// The resources of the calls, by action and error code.
    calls: BTreeMap<(&'static str, Option<&'static str>), Vec<String>>,
}

impl Api {
    /// Checks the roles of a live task and reads its secrets. `source` is the address of its agent.
    pub(super) async fn task_secrets(
        &self,
        task: &Task,
        spec: &TaskDefinitionSpec,
        source: Option<IpAddr>,
    ) -> Result<GetTaskSecretsResponse, Status> {
        let operations = &self.operations;
        let mut response = GetTaskSecretsResponse::default();
        let arn = operations.scope().task(&task.cluster, task.id);
        let trusted = operations.replica().with_state(|state| match operations.function_of(state, task) {
            Some(function) => operations.check_function_role(state, &spec.task_role_arn, &function),
            None => operations.check_task_roles(state, spec, &task.overrides, &arn),
        });
        let (secrets, credentials) = references(spec);
        let (managed, secrets): (Vec<&str>, Vec<&str>) =
            secrets.into_iter().partition(|text| text.starts_with(SECRET_PREFIX));
        let is_needed = !secrets.is_empty() || !credentials.is_empty();
        if let Err(error) = trusted {
            response.failure_reason = refusal(error)?;
            return Ok(response);
        }
        for text in managed {
            response.secrets.insert(text.to_owned(), self.managed_secret(task, spec, text).await?);
        }
        // The agent may have the secrets in its own configuration, so each of them fails separately.
        let mut reader = match is_needed.then(|| operations.execution_session(task, spec)).transpose() {
            Ok(Some(Some(session))) => Ok(Reader::new(self, session.into(), source)),
            Ok(_) => Err(NO_EXECUTION_ROLE.to_owned()),
            Err(error) => Err(refusal(error)?),
        };
        let secrets = secrets.into_iter().map(|text| (text, false));
        let mut size_bytes = 0;
        for (text, is_credentials) in secrets.chain(credentials.into_iter().map(|text| (text, true))) {
            let (reference, purpose) = match Reference::parse(text) {
                Some(Reference::Parameter(_)) if is_credentials => {
                    (Some(Reference::whole(text)), REPOSITORY_CREDENTIALS)
                }
                reference if is_credentials => (reference, REPOSITORY_CREDENTIALS),
                reference @ Some(Reference::Parameter(_)) => (reference, FROM_PARAMETERS),
                reference => (reference, FROM_SECRETS),
            };
            let secret = match (&mut reader, reference) {
                (Err(cause), _) => failed(purpose, cause),
                (_, None) => failed(purpose, &format!("unexpected ARN format with parameters: {text}")),
                _ if size_bytes > SECRETS_BYTES_MAX => failed(purpose, "the task's secrets exceed 2 MB"),
                (Ok(reader), Some(reference)) => {
                    reader.read(&reference, purpose, !is_credentials && is_only_file(spec, text)).await?
                }
            };
            size_bytes += secret.value.len() + secret.binary_value.len();
            let results =
                if is_credentials { &mut response.repository_credentials } else { &mut response.secrets };
            results.insert(text.to_owned(), secret);
        }
        if let Ok(reader) = reader {
            reader.audit().await;
        }
        Ok(response)
    }

    /// Reads a secret that EKS provides.
    async fn managed_secret(
        &self,
        task: &Task,
        spec: &TaskDefinitionSpec,
        text: &str,
    ) -> Result<TaskSecret, Status> {
        let reference = text.strip_prefix(SECRET_PREFIX).unwrap_or(text);
        Ok(match self.operations.managed_secret(task, reference).await.map(String::from_utf8) {
            Ok(Ok(value)) => TaskSecret { value, ..TaskSecret::default() },
            Ok(Err(binary)) if is_only_file(spec, text) => {
                TaskSecret { binary_value: binary.into_bytes().into(), ..TaskSecret::default() }
            }
            Ok(Err(_)) => failed(FROM_EKS, &ValueError::Binary(text.to_owned()).to_string()),
            Err(error) if error.kind == ErrorKind::ResourceNotFound => failed(FROM_EKS, &error.message),
            Err(error) => failed(FROM_EKS, &refusal(error)?),
        })
    }

    /// Returns a registry login for a live task.
    pub(super) async fn registry_login(
        &self,
        task: &Task,
        spec: &TaskDefinitionSpec,
        for_pods: bool,
        source: Option<IpAddr>,
    ) -> Result<GetRegistryLoginResponse, Status> {
        let refused = |cause: &str| {
            Ok(GetRegistryLoginResponse {
                failure_reason: stop_reason(REGISTRY_LOGIN, cause),
                ..Default::default()
            })
        };
        let session = if for_pods {
            // The label's value is the node role, for which the group's creator had `iam:PassRole`.
            let role = spec.containers.iter().find_map(|container| container.docker_labels.get(NODE_LABEL));
            let is_managed =
                self.operations.replica().with_state(|state| definition_of(state, task).is_some());
            let Some(role) = role.filter(|_| is_managed) else {
                return refused("the task is not a Kubernetes node");
            };
            let role = ServiceRole::Other { service: "ec2.amazonaws.com", role };
            Some(self.operations.assume_role_for_task(task, role))
        } else {
            self.operations.pull_session(task, spec).transpose()
        };
        let mut reader = match session.or_else(|| self.operations.instance_session(task).transpose()) {
            Some(Ok(session)) => Reader::new(self, session.into(), source),
            Some(Err(error)) => return refused(&refusal(error)?),
            None => return refused(&format!("{NO_EXECUTION_ROLE}, and no instance role applies")),
        };
        let output = reader.invoke(GET_AUTHORIZATION_TOKEN, "", json!({})).await?;
        reader.audit().await;
        let output = match output {
            Ok(output) => output,
            Err(error) => return refused(&cause(&error)),
        };
        let (user, password) = parse_login(&output)
            .ok_or_else(|| Status::internal("ECR returned a malformed authorization token"))?;
        Ok(GetRegistryLoginResponse { failure_reason: String::new(), user, password })
    }
}

impl<'a> Reader<'a> {
    fn new(api: &'a Api, requester: Requester, source: Option<IpAddr>) -> Self {
        Self { api, requester: Requester { source, ..requester }, calls: BTreeMap::new() }
    }

    async fn read(
        &mut self,
        reference: &Reference<'_>,
        purpose: &str,
        allows_binary: bool,
    ) -> Result<TaskSecret, Status> {
        let (action, resource, input) = reference.request();
        let output = match self.invoke(action, resource, input).await? {
            Ok(output) => output,
            Err(error) => return Ok(failed(purpose, &cause(&error))),
        };
        if let Some(bytes) = reference.binary_value(&output).filter(|_| allows_binary) {
            return Ok(TaskSecret { binary_value: bytes.into(), ..TaskSecret::default() });
        }
        Ok(match reference.value(&output) {
            Ok(value) => TaskSecret { value, ..TaskSecret::default() },
            Err(error) => failed(purpose, &error.to_string()),
        })
    }

    /// Calls an operation. The outer error is transient, and makes the agent repeat its request.
    async fn invoke(
        &mut self,
        action: &'static str,
        resource: &str,
        input: Value,
    ) -> Result<Result<Value, Error>, Status> {
        // Requests are limited per task instead, so that many tasks of one role can start at once.
        let unlimited =
            self.api.operations.to_context().with_rate_limits(RateLimits { users: 0, administrators: 0 });
        let result = self.api.services.invoke(&unlimited, &self.requester, action, input).await;
        if let Some(error) = result.as_ref().err().filter(|error| error.code.is_fault()) {
            return Err(Status::unavailable(cause(error)));
        }
        let code = result.as_ref().err().map(|error| error.code.json_name());
        self.calls.entry((action, code)).or_default().push(resource.to_owned());
        Ok(result)
    }

    /// Records the calls, which as reads are not audited otherwise. The session's name is the task ID.
    async fn audit(self) {
        for ((action, code), resources) in self.calls {
            let call = self.api.operations.begin_action(&self.requester, action, resources);
            call.execute(async {}).await;
            call.end(code);
        }
    }
}

/// Returns the distinct references of `secrets` and `secretOptions`, and those of `repositoryCredentials`.
fn references(spec: &TaskDefinitionSpec) -> (BTreeSet<&str>, BTreeSet<&str>) {
    let options = spec.containers.iter().flat_map(|container| &container.log_configuration);
    let secrets = spec.containers.iter().flat_map(|container| &container.secrets);
    let secrets = secrets.chain(options.flat_map(|log| &log.secret_options));
    let credentials = spec.containers.iter().map(|container| container.repository_credentials.as_str());
    (
        secrets.map(|secret| secret.value_from.as_str()).collect(),
        credentials.filter(|text| !text.is_empty()).collect(),
    )
}

/// Returns whether the task uses a reference only for files, which unlike variables can hold any bytes.
fn is_only_file(spec: &TaskDefinitionSpec, reference: &str) -> bool {
    spec.containers.iter().all(|container| {
        let options = container.log_configuration.iter().flat_map(|log| &log.secret_options);
        let variables = container.secrets.iter().filter(|secret| !secret.is_file());
        variables.chain(options).all(|secret| secret.value_from != reference)
    })
}

/// Returns the user and password in the output of `GetAuthorizationToken`.
fn parse_login(output: &Value) -> Option<(String, String)> {
    let token =
        BASE64_STANDARD.decode(output["authorizationData"][0]["authorizationToken"].as_str()?).ok()?;
    let (user, password) = str::from_utf8(&token).ok()?.split_once(':')?;
    Some((user.to_owned(), password.to_owned()))
}

/// Returns the message of a refused role, or the status for any other error.
fn refusal(error: OperationError) -> Result<String, Status> {
    if matches!(error.kind, ErrorKind::Client | ErrorKind::AccessDenied) {
        Ok(error.message)
    } else {
        Err(status(error))
    }
}

fn cause(error: &Error) -> String {
    format!("{}: {}", error.code.json_name(), error.message)
}

fn failed(purpose: &str, cause: &str) -> TaskSecret {
    TaskSecret { failure_reason: stop_reason(purpose, cause), ..TaskSecret::default() }
}

fn stop_reason(purpose: &str, cause: &str) -> String {
    format!(
        "{UNREADABLE_SECRETS_REASON}: execution resource retrieval failed: unable to {purpose}: service call has been \
         retried 1 time(s): {cause}"
    )
}
