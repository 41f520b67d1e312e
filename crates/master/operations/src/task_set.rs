//! Operations on task sets: deployments of services that somebody else steers.

use crate::capacity_provider::Capacity;
use crate::error::{ErrorKind, OperationError};
use crate::service::constraints_together;
use crate::{Caller, Consistency, Described, Failure, Operations, launch_type, network, resolve, token};
use barque_model::id::{DeploymentId, ServiceKey};
use barque_model::{
    Deployment, DeploymentController, LaunchType, NetworkConfiguration, Service, Share, StabilityStatus, Tag,
    TaskSet, Timestamp, fargate, limits, tag,
};
use barque_reconcile::{Tally, stability, tally};
use barque_replica::wall_clock;
use barque_state::command::{CreateTaskSet, DeleteTaskSet, PromoteTaskSet, ScaleTaskSet};
use barque_state::{Command, Rejection, State};
use std::sync::Arc;

/// A task set with what is counted in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskSetView {
    /// Its service.
    pub key: ServiceKey,
    /// Its ARN.
    pub arn: String,
    /// The task set.
    pub deployment: Deployment,
    /// Its tasks.
    pub tally: Tally,
    /// Whether it has come to rest.
    pub stability: StabilityStatus,
    /// When that was looked at.
    pub read_at: Timestamp,
}

/// What a caller wants to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskSetRequest {
    /// `family`, `family:revision` or an ARN.
    pub task_definition: String,
    /// What the caller calls it; may be empty.
    pub external_id: String,
    /// Which part of the service's count it has.
    pub scale: Share,
    /// How tasks are launched.
    pub launch_type: LaunchType,
    /// Whose machines they may go to.
    pub capacity: Capacity,
    /// Where the interfaces of its tasks belong; `None` is as the service has it.
    pub network: Option<NetworkConfiguration>,
    /// Its tags.
    pub tags: Vec<Tag>,
}

impl Operations {
    /// Creates a task set, ACTIVE.
    ///
    /// # Errors
    /// `ServiceNotFoundException`, `ServiceNotActiveException`, `InvalidParameterException` if the service's controller is not
    /// EXTERNAL, `ClientException` for an unknown or INACTIVE revision, `LimitExceededException` above 5 task sets.
    pub async fn create_task_set(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        request: TaskSetRequest,
        client_token: Option<&str>,
    ) -> Result<TaskSetView, OperationError> {
        tag::validate(&request.tags)?;
        if request.external_id.len() > limits::TAG_VALUE_LENGTH_MAX {
            return Err(OperationError::invalid("externalId cannot be above 256 characters."));
        }
        let (key, definition, strategy, launch_type) = self
            .read(Consistency::Linearizable, |state| {
                let cluster = resolve::cluster(state, self.scope(), cluster)?;
                let service = resolve::service(state, self.scope(), &cluster.name, service)?;
                let definition = resolve::task_definition(state, self.scope(), &request.task_definition)?;
                let (constraints, preferences) =
                    (&service.placement_constraints, &service.placement_strategy);
                constraints_together(constraints, definition)?;
                let strategy = request.capacity.strategy(cluster)?;
                let launch_type = fargate::launch_type(request.launch_type, &strategy);
                launch_type::check(definition, launch_type, constraints, preferences)?;
                let network = request.network.as_ref().or(service.network.as_ref());
                network::check(state, definition, launch_type, network)?;
                Ok((service.key.clone(), definition.id.clone(), strategy, launch_type))
            })
            .await?;
        let token = token::client_token(
            "CreateTaskSet",
            &key.to_string(),
            client_token,
            limits::CREATE_SERVICE_TOKEN_LENGTH_MAX,
            &request,
        )?;
        // The same call again must find what it made the first time.
        let entropy = token.as_ref().map_or_else(rand::random, token::entropy);
        let id = DeploymentId::from_entropy(entropy);
        let task_set = TaskSet {
            external_id: request.external_id,
            scale: request.scale,
            launch_type,
            capacity_provider_strategy: strategy,
            network: request.network.filter(|network| !network.says_nothing()),
            tags: request.tags,
        };
        let command = CreateTaskSet { key: key.clone(), id, definition, task_set, token };
        self.propose(caller, Command::CreateTaskSet(command)).await?;
        self.task_set_by_id(&key, id)
    }

    /// Gives a task set another part of its service's count.
    ///
    /// # Errors
    /// `TaskSetNotFoundException`, `ServiceNotFoundException`, `ServiceNotActiveException`.
    pub async fn scale_task_set(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        task_set: &str,
        scale: Share,
    ) -> Result<TaskSetView, OperationError> {
        let (key, id) = self.named_task_set(cluster, service, task_set).await?;
        let command = ScaleTaskSet { key: key.clone(), id, scale };
        self.propose(caller, Command::ScaleTaskSet(command)).await?;
        self.task_set_by_id(&key, id)
    }

    /// Makes a task set the PRIMARY one of its service.
    ///
    /// # Errors
    /// `TaskSetNotFoundException`, `ServiceNotFoundException`, `ServiceNotActiveException`.
    pub async fn promote_task_set(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        task_set: &str,
    ) -> Result<TaskSetView, OperationError> {
        let (key, id) = self.named_task_set(cluster, service, task_set).await?;
        self.propose(caller, Command::PromoteTaskSet(PromoteTaskSet { key: key.clone(), id })).await?;
        self.task_set_by_id(&key, id)
    }

    /// Deletes a task set: DRAINING until its tasks have stopped.
    ///
    /// # Errors
    /// `TaskSetNotFoundException`, `ServiceNotFoundException`, `InvalidParameterException` above 0 without `force`.
    pub async fn delete_task_set(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        task_set: &str,
        force: bool,
    ) -> Result<TaskSetView, OperationError> {
        let (key, id) = self.named_task_set(cluster, service, task_set).await?;
        let before = self.task_set_by_id(&key, id)?;
        self.propose(caller, Command::DeleteTaskSet(DeleteTaskSet { key: key.clone(), id, force })).await?;
        // One without tasks may be gone already.
        Ok(self.task_set_by_id(&key, id).unwrap_or(before))
    }

    /// The task sets of these ids or ARNs; all of the service if none is named.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, `ServiceNotFoundException`, or `InvalidParameterException` for a malformed id.
    pub async fn describe_task_sets(
        &self,
        cluster: Option<&str>,
        service: &str,
        task_sets: &[String],
        consistency: Consistency,
    ) -> Result<Described<TaskSetView>, OperationError> {
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let service = resolve::service(state, self.scope(), cluster, service)?;
            let all = self.task_sets_of(state, service);
            if task_sets.is_empty() {
                return Ok(Described { found: all, failures: Vec::new() });
            }
            let mut described = Described { found: Vec::new(), failures: Vec::new() };
            for text in task_sets {
                let id = self.scope().parse_task_set(&service.key, text)?;
                match all.iter().find(|view| view.deployment.id == id) {
                    Some(view) => described.found.push(view.clone()),
                    None => {
                        described.failures.push(Failure::missing(self.scope().task_set(&service.key, id)))
                    }
                }
            }
            Ok(described)
        })
        .await
    }

    async fn named_task_set(
        &self,
        cluster: Option<&str>,
        service: &str,
        task_set: &str,
    ) -> Result<(ServiceKey, DeploymentId), OperationError> {
        self.read(Consistency::Linearizable, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let service = resolve::service(state, self.scope(), cluster, service)?;
            let id = self.scope().parse_task_set(&service.key, task_set)?;
            let is_known = service.deployments.iter().any(|known| known.id == id && known.task_set.is_some());
            if is_known { Ok((service.key.clone(), id)) } else { Err(not_found()) }
        })
        .await
    }

    fn task_set_by_id(&self, key: &ServiceKey, id: DeploymentId) -> Result<TaskSetView, OperationError> {
        self.replica().with_state(|state| {
            let service = state.service(key).ok_or_else(|| Rejection::ServiceNotFound(key.clone()))?;
            let known = service.deployments.iter().find(|known| known.id == id).ok_or_else(not_found)?;
            Ok(self.task_set_view(state, service, known))
        })
    }

    /// The task sets of a service; none if we replace its tasks ourselves.
    pub(crate) fn task_sets_of(&self, state: &State, service: &Arc<Service>) -> Vec<TaskSetView> {
        if service.controller != DeploymentController::External {
            return Vec::new();
        }
        service.deployments.iter().map(|known| self.task_set_view(state, service, known)).collect()
    }

    fn task_set_view(&self, state: &State, service: &Service, known: &Deployment) -> TaskSetView {
        // The state's clock stands still while nothing is proposed.
        let now = wall_clock().max(state.now());
        TaskSetView {
            key: service.key.clone(),
            arn: self.scope().task_set(&service.key, known.id),
            deployment: known.clone(),
            tally: tally(state, &service.key, Some(known.id)),
            stability: stability(state, service, known, now),
            read_at: now,
        }
    }
}

fn not_found() -> OperationError {
    OperationError::new(ErrorKind::TaskSetNotFound, "The specified task set was not found.")
}
