//! Operations on service deployments: list, describe, stop, continue and roll back.

use crate::error::{ErrorKind, OperationError};
use crate::page::{Page, Paged};
use crate::service::{ServiceUpdate, ServiceView};
use crate::{Caller, Consistency, Described, Failure, Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::id::{DeploymentId, ServiceKey};
use barque_model::{
    FailureCause, HookAction, Service, ServiceDeployment, ServiceDeploymentStatus, ServiceRevision,
    TaskDefinition, Timestamp, limits,
};
use barque_reconcile::{TaskCounts, task_counts};
use barque_state::command::{AdvanceDeployment, DeploymentStep};
use barque_state::{Command, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The resource type in a service deployment ARN.
const DEPLOYMENT: &str = "service-deployment";
/// The resource type in a service revision ARN.
const REVISION: &str = "service-revision";

/// A service deployment and its current task counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceDeploymentView {
    /// The service.
    pub service: Arc<Service>,
    /// The deployment record.
    pub deployment: ServiceDeployment,
    /// Task counts for each revision that the deployment refers to.
    pub counts: BTreeMap<DeploymentId, TaskCounts>,
}

/// A service revision and its task definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceRevisionView {
    /// The service.
    pub key: ServiceKey,
    /// The revision.
    pub revision: ServiceRevision,
    /// The task definition, unless it has been deleted.
    pub definition: Option<Arc<TaskDefinition>>,
    /// The resolution of the service's metrics, which applies to all its revisions.
    pub monitoring: Option<barque_model::Monitoring>,
}

/// Filter for listing service deployments.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServiceDeploymentFilter {
    /// Only deployments with one of these statuses. Empty matches all.
    pub statuses: Vec<ServiceDeploymentStatus>,
    /// Only deployments created after this time.
    pub created_after: Option<Timestamp>,
    /// Only deployments created before this time.
    pub created_before: Option<Timestamp>,
}

impl ServiceDeploymentFilter {
    fn matches(&self, record: &ServiceDeployment) -> bool {
        (self.statuses.is_empty() || self.statuses.contains(&record.status))
            && self.created_after.is_none_or(|at| record.created_at > at)
            && self.created_before.is_none_or(|at| record.created_at < at)
    }
}

/// How to stop a deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopType {
    /// Stop in place and start no more tasks.
    Abort,
    /// Roll back to the last completed deployment.
    Rollback,
}

impl Operations {
    /// Lists a service's deployments, newest first.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, `ServiceNotFoundException`, or `InvalidParameterException` for an
    /// invalid token.
    pub async fn list_service_deployments(
        &self,
        cluster: Option<&str>,
        service: &str,
        filter: &ServiceDeploymentFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<ServiceDeploymentView>, OperationError> {
        let permission = Permission::new("ecs:ListServiceDeployments")
            .in_cluster(cluster)
            .on(ResourceType::Service, [service]);
        self.authorize_read(consistency, permission).await?;

        let after = page.after(|number| number.parse::<u64>().ok())?;
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let service = resolve::service(state, self.scope(), cluster, service)?;
            // If the token's record has been evicted, all older records have been too.
            let offset = after.map_or(0, |after| {
                let at = service.history.iter().position(|record| record.id.0 == after);
                at.map_or(service.history.len(), |at| at + 1)
            });
            let rest = service.history.iter().skip(offset).filter(|record| filter.matches(record));
            let paged = Paged::take_page(rest, page, |record| record.id.0.to_string());
            Ok(paged.map(|record| view(state, service, record)))
        })
        .await
    }

    /// Describes service deployments by ARN.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed ARN, an empty list or more than 20 ARNs.
    pub async fn describe_service_deployments(
        &self,
        arns: &[String],
        consistency: Consistency,
    ) -> Result<Described<ServiceDeploymentView>, OperationError> {
        let permission = Permission::new("ecs:DescribeServiceDeployments")
            .in_cluster(None)
            .on(ResourceType::ServiceDeployment, arns);
        self.authorize_read(consistency, permission).await?;

        self.describe_by_arn(DEPLOYMENT, arns, consistency, |state, service, id| {
            let record = service.history.iter().find(|record| record.id == id)?;
            Some(view(state, service, record))
        })
        .await
    }

    /// Describes service revisions by ARN.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a malformed ARN, an empty list or more than 20 ARNs.
    pub async fn describe_service_revisions(
        &self,
        arns: &[String],
        consistency: Consistency,
    ) -> Result<Described<ServiceRevisionView>, OperationError> {
        let permission = Permission::new("ecs:DescribeServiceRevisions")
            .in_cluster(None)
            .on(ResourceType::ServiceRevision, arns);
        self.authorize_read(consistency, permission).await?;

        self.describe_by_arn(REVISION, arns, consistency, |state, service, id| {
            let revision = service.revision(id)?.clone();
            let definition = state.task_definition(&revision.definition).cloned();
            let monitoring = service.settings.monitoring;
            Some(ServiceRevisionView { key: service.key.clone(), revision, definition, monitoring })
        })
        .await
    }

    async fn describe_by_arn<T>(
        &self,
        kind: &str,
        arns: &[String],
        consistency: Consistency,
        find: impl Fn(&State, &Arc<Service>, DeploymentId) -> Option<T>,
    ) -> Result<Described<T>, OperationError> {
        if !(1..=limits::DESCRIBE_SERVICE_DEPLOYMENTS_MAX).contains(&arns.len()) {
            return Err(OperationError::invalid("1 to 20 ARNs can be described at once."));
        }
        self.read(consistency, |state| {
            let mut described = Described { found: Vec::new(), failures: Vec::new() };
            for arn in arns {
                let (key, id) = self.scope().parse_service_child(kind, arn)?;
                match state.service(&key).and_then(|service| find(state, service, id)) {
                    Some(found) => described.found.push(found),
                    None => described.failures.push(Failure::missing(arn.clone())),
                }
            }
            Ok(described)
        })
        .await
    }

    /// Stops a deployment in progress and returns its ARN.
    ///
    /// # Errors
    ///
    /// Returns `ServiceDeploymentNotFoundException`, `ConflictException` if the deployment has finished, or
    /// `ClientException` if there is no revision to roll back to.
    pub async fn stop_service_deployment(
        &self,
        caller: &Caller,
        arn: &str,
        stop_type: StopType,
    ) -> Result<String, OperationError> {
        let permission = Permission::new("ecs:StopServiceDeployment")
            .in_cluster(None)
            .on(ResourceType::ServiceDeployment, [arn]);
        self.authorize(permission).await?;

        let (key, id) = self.scope().parse_service_child(DEPLOYMENT, arn)?;
        let stop = self
            .read(Consistency::Linearizable, |state| {
                let service = state.service(&key);
                let record =
                    service.and_then(|service| service.history.iter().find(|record| record.id == id));
                let (Some(service), Some(record)) = (service, record) else {
                    return Err(OperationError::new(
                        ErrorKind::ServiceDeploymentNotFound,
                        "Service deployment not found.",
                    ));
                };
                if !record.is_in_progress() {
                    let message =
                        format!("The service deployment is {} and cannot be stopped.", record.status);
                    return Err(OperationError::new(ErrorKind::Conflict, message));
                }
                let deployment = record.effective_target();
                let rollback_to = match stop_type {
                    StopType::Abort => None,
                    StopType::Rollback => Some(service.rollback_target(deployment).ok_or_else(|| {
                        OperationError::client("The service has no completed deployment to roll back to.")
                    })?),
                };
                let step = DeploymentStep::Fail { cause: FailureCause::Request, rollback_to };
                Ok(AdvanceDeployment { key: key.clone(), deployment, step, events: Vec::new() })
            })
            .await?;
        self.propose(caller, Command::AdvanceDeployment(stop)).await?;
        Ok(self.scope().service_deployment(&key, id))
    }

    /// Rolls a service back to the revision `to`, or by default to the last completed revision before the
    /// current one. Without `to`, a deployment in progress is rolled back; otherwise the revision is deployed
    /// again.
    ///
    /// # Errors
    ///
    /// Returns `ServiceNotFoundException`, or `ClientException` if there is no revision to roll back to.
    pub async fn roll_back_service(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        to: Option<&str>,
    ) -> Result<ServiceView, OperationError> {
        let to = to.map(str::parse::<DeploymentId>).transpose()?;
        let found = self
            .read(Consistency::Linearizable, |state| {
                let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
                let service = resolve::service(state, self.scope(), cluster, service)?;
                let current = service.primary().map_or(DeploymentId(0), |primary| primary.id);
                let target = to.or_else(|| service.last_completed(current));
                let revision = target.and_then(|id| service.revision(id)).ok_or_else(|| {
                    OperationError::client("The service has no such revision to roll back to.")
                })?;
                let in_progress =
                    service.active_deployment().filter(|_| to.is_none()).map(|record| record.id);
                Ok((service.key.clone(), in_progress, revision.id))
            })
            .await;

        // The permission depends on the revision, but only an authorized caller may learn that there is none.
        let revision = found.as_ref().ok().map(|(_, _, revision)| *revision);
        let update = ServiceUpdate { revision, ..ServiceUpdate::default() };
        let required = |state: &State| self.update_permission(state, cluster, service, &update);
        let authorized = self.authorize_all(Consistency::Linearizable, required).await?;

        let (key, in_progress, _) = found?;
        if let Some(id) = in_progress {
            let arn = self.scope().service_deployment(&key, id);
            authorized.stop_service_deployment(caller, &arn, StopType::Rollback).await?;
            return self.service_by_key(&key);
        }
        authorized.update_service(caller, Some(key.cluster.as_str()), key.name.as_str(), update).await
    }

    /// Continues or rolls back a deployment that is paused at a lifecycle hook, and returns its ARN.
    ///
    /// # Errors
    ///
    /// Returns `ServiceDeploymentNotFoundException`, or `InvalidParameterException` if the deployment is not
    /// paused at this hook.
    pub async fn continue_service_deployment(
        &self,
        caller: &Caller,
        arn: &str,
        hook: &str,
        action: HookAction,
    ) -> Result<String, OperationError> {
        let permission = Permission::new("ecs:ContinueServiceDeployment")
            .in_cluster(None)
            .on(ResourceType::ServiceDeployment, [arn]);
        self.authorize(permission).await?;

        let (key, id) = self.scope().parse_service_child(DEPLOYMENT, arn)?;
        let step = self
            .read(Consistency::Linearizable, |state| {
                let service = state.service(&key);
                let record =
                    service.and_then(|service| service.history.iter().find(|record| record.id == id));
                let (Some(service), Some(record)) = (service, record) else {
                    let message = "Service deployment not found.";
                    return Err(OperationError::new(ErrorKind::ServiceDeploymentNotFound, message));
                };
                let open = record.progress.as_ref().filter(|_| record.is_in_progress());
                let open = open.and_then(|progress| progress.open_pause());
                let Some(pause) = open.filter(|pause| pause.id.to_string() == hook) else {
                    let message = format!("The service deployment is not paused at a hook '{hook}'.");
                    return Err(OperationError::invalid(message));
                };
                if pause.function.is_some() && caller.principal != barque_model::function::PRINCIPAL {
                    let message = format!("The hook '{hook}' is decided by its function, not by a caller.");
                    return Err(OperationError::invalid(message));
                }
                let deployment = record.effective_target();
                let step = match action {
                    HookAction::Continue => DeploymentStep::Resume { pause: pause.id, is_timeout: false },
                    HookAction::Rollback => {
                        let rollback_to = service.rollback_target(deployment);
                        DeploymentStep::Fail { cause: FailureCause::Hook, rollback_to }
                    }
                };
                Ok(AdvanceDeployment { key: key.clone(), deployment, step, events: Vec::new() })
            })
            .await?;
        self.propose(caller, Command::AdvanceDeployment(step)).await?;
        Ok(self.scope().service_deployment(&key, id))
    }
}

fn view(state: &State, service: &Arc<Service>, record: &ServiceDeployment) -> ServiceDeploymentView {
    let revisions = record.sources.iter().copied().chain([record.target, record.effective_target()]);
    let counts = revisions.map(|id| (id, task_counts(state, &service.key, Some(id)))).collect();
    ServiceDeploymentView { service: Arc::clone(service), deployment: record.clone(), counts }
}
