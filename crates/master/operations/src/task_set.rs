//! Operations on task sets, the deployments of services with an EXTERNAL deployment controller.

use crate::capacity_provider::Capacity;
use crate::error::{ErrorKind, OperationError};
use crate::routing::check_task_set;
use crate::routing_validator::RoutingRequest;
use crate::service::check_combined_constraints;
use crate::{Caller, Consistency, Described, Failure, Operations, launch_type, network, resolve, token};
use barque_context::access::{Permission, ResourceType};
use barque_model::TaskOverride;
use barque_model::id::{DeploymentId, ServiceKey};
use barque_model::{
    Deployment, DeploymentController, DeploymentStrategy, LaunchType, NetworkConfiguration, Routing, Service,
    Share, StabilityStatus, Tag, TaskSet, Timestamp, Verbatim, fargate, limits, tag,
};
use barque_reconcile::{TaskCounts, stability, task_counts};
use barque_state::command::{CreateTaskSet, DeleteTaskSet, PromoteTaskSet, ScaleTaskSet};
use barque_state::{Command, Rejection, State};
use std::sync::Arc;

/// A task set and its task counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskSetView {
    /// The service.
    pub key: ServiceKey,
    /// Its ARN.
    pub arn: String,
    /// The task set.
    pub deployment: Deployment,
    /// The task counts.
    pub task_counts: TaskCounts,
    /// Whether the task set has reached steady state.
    pub stability: StabilityStatus,
    /// When the stability status was evaluated.
    pub read_at: Timestamp,
}

/// The input of `CreateTaskSet`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskSetRequest {
    /// `family`, `family:revision` or an ARN.
    pub task_definition: String,
    /// The caller's own identifier. May be empty.
    pub external_id: String,
    /// The task set's share of the service's desired count.
    pub scale: Share,
    /// The launch type.
    pub launch_type: LaunchType,
    /// The capacity on which tasks may be placed.
    pub capacity: Capacity,
    /// The network configuration. Defaults to that of the service.
    pub network: Option<NetworkConfiguration>,
    /// The task set's tags.
    pub tags: Vec<Tag>,
    /// Request members that the AWS API returns as given.
    pub verbatim: Verbatim,
    /// Load balancers and registries.
    pub routing: Routing,
}

impl Operations {
    /// Creates an ACTIVE task set.
    ///
    /// # Errors
    ///
    /// Returns `ServiceNotFoundException`, `ServiceNotActiveException`, `InvalidParameterException` if the
    /// service's controller is not EXTERNAL, `ClientException` for an unknown or INACTIVE revision, or
    /// `LimitExceededException` for more than 5 task sets.
    pub async fn create_task_set(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        request: TaskSetRequest,
        client_token: Option<&str>,
    ) -> Result<TaskSetView, OperationError> {
        let required = |state: &State| {
            let create = Permission::new("ecs:CreateTaskSet")
                .of_service(service)
                .on(ResourceType::TaskSet, [""])
                .tags(&request.tags);
            self.launch_permission(state, cluster, create)
                .definition(&request.task_definition, &TaskOverride::default(), request.network.as_ref())
                .capacity(&request.capacity)
                .routing(&request.routing)
                .build()
        };
        self.authorize_all(Consistency::Linearizable, required).await?;

        tag::validate(&request.tags)?;
        if request.external_id.len() > limits::TAG_VALUE_LENGTH_MAX {
            return Err(OperationError::invalid("externalId cannot be above 256 characters."));
        }
        check_task_set(&request.routing)?;
        let (key, definition, strategy, launch_type, routing) = self
            .read(Consistency::Linearizable, |state| {
                let cluster = resolve::cluster(state, self.scope(), cluster)?;
                let service = resolve::service(state, self.scope(), &cluster.name, service)?;
                let definition = resolve::task_definition(state, self.scope(), &request.task_definition)?;
                let constraints = &service.placement_constraints;
                let preferences = &service.placement_strategy;
                check_combined_constraints(constraints, definition)?;
                let strategy = request.capacity.strategy(cluster)?;
                let launch_type = fargate::launch_type(request.launch_type, &strategy);
                launch_type::check(definition, launch_type, constraints, preferences)?;
                let network = request.network.as_ref().or(service.network.as_ref());
                network::check(state, definition, launch_type, network)?;
                let scope = self.scope();
                let spec = Some(&definition.spec);
                let context =
                    RoutingRequest { state, scope, service: &service.key, definition: spec, network };
                let routing =
                    self.resolve_routing(&context, request.routing.clone(), DeploymentStrategy::Rolling)?;
                Ok((service.key.clone(), definition.id.clone(), strategy, launch_type, routing))
            })
            .await?;
        let token = token::client_token(
            "CreateTaskSet",
            &key.to_string(),
            client_token,
            limits::CREATE_SERVICE_TOKEN_LENGTH_MAX,
            &request,
        )?;
        // Derive the ID from the token, so that a retry finds the task set that the first call created.
        let entropy = token.as_ref().map_or_else(rand::random, token::entropy);
        let id = DeploymentId::from_entropy(entropy);
        request.verbatim.validate()?;
        let task_set = TaskSet {
            external_id: request.external_id,
            scale: request.scale,
            launch_type,
            capacity_provider_strategy: strategy,
            network: request.network.filter(|network| !network.is_unspecified()),
            tags: request.tags,
            verbatim: request.verbatim,
            routing,
        };
        let command = CreateTaskSet { key: key.clone(), id, definition, task_set, token };
        self.propose(caller, Command::CreateTaskSet(command)).await?;
        self.task_set_by_id(&key, id)
    }

    /// Changes a task set's share of its service's desired count.
    ///
    /// # Errors
    ///
    /// Returns `TaskSetNotFoundException`, `ServiceNotFoundException` or `ServiceNotActiveException`.
    pub async fn scale_task_set(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        task_set: &str,
        scale: Share,
    ) -> Result<TaskSetView, OperationError> {
        let permission = Permission::new("ecs:UpdateTaskSet")
            .in_cluster(cluster)
            .of_service(service)
            .on(ResourceType::TaskSet, [task_set]);
        self.authorize(permission).await?;

        let (key, id) = self.resolve_task_set(cluster, service, task_set).await?;
        let command = ScaleTaskSet { key: key.clone(), id, scale };
        self.propose(caller, Command::ScaleTaskSet(command)).await?;
        self.task_set_by_id(&key, id)
    }

    /// Makes a task set the PRIMARY task set of its service.
    ///
    /// # Errors
    ///
    /// Returns `TaskSetNotFoundException`, `ServiceNotFoundException` or `ServiceNotActiveException`.
    pub async fn promote_task_set(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        task_set: &str,
    ) -> Result<TaskSetView, OperationError> {
        let permission = Permission::new("ecs:UpdateServicePrimaryTaskSet")
            .in_cluster(cluster)
            .of_service(service)
            .on(ResourceType::Service, [service])
            .affects(ResourceType::TaskSet, [task_set]);
        self.authorize(permission).await?;

        let (key, id) = self.resolve_task_set(cluster, service, task_set).await?;
        self.propose(caller, Command::PromoteTaskSet(PromoteTaskSet { key: key.clone(), id })).await?;
        self.task_set_by_id(&key, id)
    }

    /// Deletes a task set. It is DRAINING until its tasks have stopped.
    ///
    /// # Errors
    ///
    /// Returns `TaskSetNotFoundException`, `ServiceNotFoundException`, or `InvalidParameterException` if its
    /// scale is above 0 and `force` is not set.
    pub async fn delete_task_set(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        task_set: &str,
        force: bool,
    ) -> Result<TaskSetView, OperationError> {
        let permission = Permission::new("ecs:DeleteTaskSet")
            .in_cluster(cluster)
            .of_service(service)
            .on(ResourceType::TaskSet, [task_set]);
        self.authorize(permission).await?;

        let (key, id) = self.resolve_task_set(cluster, service, task_set).await?;
        let before = self.task_set_by_id(&key, id)?;
        self.propose(caller, Command::DeleteTaskSet(DeleteTaskSet { key: key.clone(), id, force })).await?;
        // A task set without tasks may already have been removed.
        Ok(self.task_set_by_id(&key, id).unwrap_or(before))
    }

    /// Describes task sets by ID or ARN. An empty list means all task sets of the service.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, `ServiceNotFoundException`, or `InvalidParameterException` for a
    /// malformed ARN.
    pub async fn describe_task_sets(
        &self,
        cluster: Option<&str>,
        service: &str,
        task_sets: &[String],
        consistency: Consistency,
    ) -> Result<Described<TaskSetView>, OperationError> {
        let permission = Permission::new("ecs:DescribeTaskSets")
            .in_cluster(cluster)
            .of_service(service)
            .on(ResourceType::TaskSet, task_sets);
        self.authorize_read(consistency, permission).await?;

        let Described { found, failures } = self
            .read(consistency, |state| {
                let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
                let service = resolve::service(state, self.scope(), cluster, service)?;
                let all = self.task_sets_of(state, service);
                if task_sets.is_empty() {
                    return Ok(Described { found: all, failures: Vec::new() });
                }
                let mut described = Described { found: Vec::new(), failures: Vec::new() };
                for text in task_sets {
                    let parsed = self.scope().parse_task_set(&service.key, text);
                    let Some(id) = described.name_or_missing(text, parsed)? else { continue };
                    match all.iter().find(|view| view.deployment.id == id) {
                        Some(view) => described.found.push(view.clone()),
                        None => {
                            described.failures.push(Failure::missing(self.scope().task_set(&service.key, id)))
                        }
                    }
                }
                Ok(described)
            })
            .await?;
        Ok(Described { found: self.only_readable(found).await?, failures })
    }

    async fn resolve_task_set(
        &self,
        cluster: Option<&str>,
        service: &str,
        task_set: &str,
    ) -> Result<(ServiceKey, DeploymentId), OperationError> {
        self.read(Consistency::Linearizable, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let service = resolve::service(state, self.scope(), cluster, service)?;
            let id = self.scope().parse_task_set(&service.key, task_set)?;
            let exists = service
                .deployments
                .iter()
                .any(|deployment| deployment.id == id && deployment.task_set.is_some());
            if exists { Ok((service.key.clone(), id)) } else { Err(not_found()) }
        })
        .await
    }

    fn task_set_by_id(&self, key: &ServiceKey, id: DeploymentId) -> Result<TaskSetView, OperationError> {
        self.replica().with_state(|state| {
            let service = state.service(key).ok_or_else(|| Rejection::ServiceNotFound(key.clone()))?;
            let deployment =
                service.deployments.iter().find(|deployment| deployment.id == id).ok_or_else(not_found)?;
            Ok(self.task_set_view(state, service, deployment))
        })
    }

    /// Returns a service's task sets. Empty unless its controller is EXTERNAL.
    pub(crate) fn task_sets_of(&self, state: &State, service: &Arc<Service>) -> Vec<TaskSetView> {
        if service.controller != DeploymentController::External {
            return Vec::new();
        }
        service.deployments.iter().map(|deployment| self.task_set_view(state, service, deployment)).collect()
    }

    fn task_set_view(&self, state: &State, service: &Service, deployment: &Deployment) -> TaskSetView {
        // The state's clock advances only when commands are applied.
        let now = self.replica().wall_clock().max(state.now());
        TaskSetView {
            key: service.key.clone(),
            arn: self.scope().task_set(&service.key, deployment.id),
            deployment: deployment.clone(),
            task_counts: task_counts(state, &service.key, Some(deployment.id)),
            stability: stability(state, service, deployment, now),
            read_at: now,
        }
    }
}

fn not_found() -> OperationError {
    OperationError::new(ErrorKind::TaskSetNotFound, "The specified task set was not found.")
}
