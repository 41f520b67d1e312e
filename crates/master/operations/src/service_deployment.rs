//! Operations on the deployments of services: what became of them, stopping one, going back.

use crate::error::{ErrorKind, OperationError};
use crate::page::{Page, Paged};
use crate::service::{ServiceUpdate, ServiceView};
use crate::{Caller, Consistency, Described, Failure, Operations, resolve};
use barque_model::id::{DeploymentId, ServiceKey};
use barque_model::{
    FailureCause, HookAction, Service, ServiceDeployment, ServiceDeploymentStatus, ServiceRevision,
    TaskDefinition, Timestamp, limits,
};
use barque_reconcile::{Tally, tally};
use barque_state::command::{AdvanceDeployment, DeploymentStep};
use barque_state::{Command, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Resource type in the ARN of a record.
const DEPLOYMENT: &str = "service-deployment";
/// Resource type in the ARN of a revision.
const REVISION: &str = "service-revision";

/// The record of a deployment, with what is counted now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceDeploymentView {
    /// Its service.
    pub service: Arc<Service>,
    /// The record.
    pub deployment: ServiceDeployment,
    /// Tasks of each revision that it names.
    pub counts: BTreeMap<DeploymentId, Tally>,
}

/// A revision with its definition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceRevisionView {
    /// Its service.
    pub key: ServiceKey,
    /// The revision.
    pub revision: ServiceRevision,
    /// What it runs, unless that was deleted.
    pub definition: Option<Arc<TaskDefinition>>,
}

/// Which deployments to list.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServiceDeploymentFilter {
    /// Only with one of these statuses; none for all.
    pub statuses: Vec<ServiceDeploymentStatus>,
    /// Only those that began after this.
    pub created_after: Option<Timestamp>,
    /// Only those that began before this.
    pub created_before: Option<Timestamp>,
}

impl ServiceDeploymentFilter {
    fn admits(&self, record: &ServiceDeployment) -> bool {
        (self.statuses.is_empty() || self.statuses.contains(&record.status))
            && self.created_after.is_none_or(|at| record.created_at > at)
            && self.created_before.is_none_or(|at| record.created_at < at)
    }
}

/// How to stop a deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopType {
    /// Where it is: nothing more is started.
    Abort,
    /// The service goes back to the last completed deployment.
    Rollback,
}

impl Operations {
    /// The deployments of a service, the newest first.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, `ServiceNotFoundException`, or `InvalidParameterException` for a bad token.
    pub async fn list_service_deployments(
        &self,
        cluster: Option<&str>,
        service: &str,
        filter: &ServiceDeploymentFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<ServiceDeploymentView>, OperationError> {
        let after = page.after(|number| number.parse::<u64>().ok())?;
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let service = resolve::service(state, self.scope(), cluster, service)?;
            // What is older than the last one given is still there, or was forgotten with it.
            let given = after.map_or(0, |after| {
                let at = service.history.iter().position(|record| record.id.0 == after);
                at.map_or(service.history.len(), |at| at + 1)
            });
            let rest = service.history.iter().skip(given).filter(|record| filter.admits(record));
            let paged = Paged::cut(rest, page, |record| record.id.0.to_string());
            Ok(paged.map(|record| view(state, service, record)))
        })
        .await
    }

    /// The deployments of these ARNs.
    ///
    /// # Errors
    /// `InvalidParameterException` for a malformed ARN, none at all or more than 20.
    pub async fn describe_service_deployments(
        &self,
        arns: &[String],
        consistency: Consistency,
    ) -> Result<Described<ServiceDeploymentView>, OperationError> {
        self.describe_parts(DEPLOYMENT, arns, consistency, |state, service, id| {
            let record = service.history.iter().find(|record| record.id == id)?;
            Some(view(state, service, record))
        })
        .await
    }

    /// The revisions of these ARNs.
    ///
    /// # Errors
    /// `InvalidParameterException` for a malformed ARN, none at all or more than 20.
    pub async fn describe_service_revisions(
        &self,
        arns: &[String],
        consistency: Consistency,
    ) -> Result<Described<ServiceRevisionView>, OperationError> {
        self.describe_parts(REVISION, arns, consistency, |state, service, id| {
            let revision = service.revision(id)?.clone();
            let definition = state.task_definition(&revision.definition).cloned();
            Some(ServiceRevisionView { key: service.key.clone(), revision, definition })
        })
        .await
    }

    async fn describe_parts<T>(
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
                let (key, id) = self.scope().parse_part(kind, arn)?;
                match state.service(&key).and_then(|service| find(state, service, id)) {
                    Some(found) => described.found.push(found),
                    None => described.failures.push(Failure::missing(arn.clone())),
                }
            }
            Ok(described)
        })
        .await
    }

    /// Stops a deployment that is under way. Answers its ARN.
    ///
    /// # Errors
    /// `ServiceDeploymentNotFoundException`, `ConflictException` if it is over, `ClientException` if there is nothing to go
    /// back to.
    pub async fn stop_service_deployment(
        &self,
        caller: &Caller,
        arn: &str,
        how: StopType,
    ) -> Result<String, OperationError> {
        let (key, id) = self.scope().parse_part(DEPLOYMENT, arn)?;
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
                if !record.is_under_way() {
                    let message =
                        format!("The service deployment is {} and cannot be stopped.", record.status);
                    return Err(OperationError::new(ErrorKind::Conflict, message));
                }
                let deployment = record.heads_for();
                let rollback_to = match how {
                    StopType::Abort => None,
                    StopType::Rollback => Some(service.way_back(deployment).ok_or_else(|| {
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

    /// Takes a service back: to the revision named, or to the last completed one before what it runs. A deployment under
    /// way is rolled back; otherwise the old definition is deployed again.
    ///
    /// # Errors
    /// `ServiceNotFoundException`, `ClientException` if there is nothing to go back to.
    pub async fn roll_back_service(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        service: &str,
        to: Option<&str>,
    ) -> Result<ServiceView, OperationError> {
        let to = to.map(str::parse::<DeploymentId>).transpose()?;
        let (key, under_way, update) = self
            .read(Consistency::Linearizable, |state| {
                let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
                let service = resolve::service(state, self.scope(), cluster, service)?;
                let current = service.primary().map_or(DeploymentId(0), |primary| primary.id);
                let target = to.or_else(|| service.last_completed(current));
                let revision = target.and_then(|id| service.revision(id)).ok_or_else(|| {
                    OperationError::client("The service has no such revision to roll back to.")
                })?;
                let under_way = service.under_way().filter(|_| to.is_none()).map(|record| record.id);
                let update = ServiceUpdate { revision: Some(revision.id), ..ServiceUpdate::default() };
                Ok((service.key.clone(), under_way, update))
            })
            .await?;
        if let Some(id) = under_way {
            let arn = self.scope().service_deployment(&key, id);
            self.stop_service_deployment(caller, &arn, StopType::Rollback).await?;
            return self.service_by_key(&key);
        }
        self.update_service(caller, Some(key.cluster.as_str()), key.name.as_str(), update).await
    }

    /// Ends the pause of a deployment at a lifecycle hook: it goes on, or back. Answers its ARN.
    ///
    /// # Errors
    /// `ServiceDeploymentNotFoundException`, or `InvalidParameterException` if it is not paused at this hook.
    pub async fn continue_service_deployment(
        &self,
        caller: &Caller,
        arn: &str,
        hook: &str,
        action: HookAction,
    ) -> Result<String, OperationError> {
        let (key, id) = self.scope().parse_part(DEPLOYMENT, arn)?;
        let step = self
            .read(Consistency::Linearizable, |state| {
                let service = state.service(&key);
                let record =
                    service.and_then(|service| service.history.iter().find(|record| record.id == id));
                let (Some(service), Some(record)) = (service, record) else {
                    let message = "Service deployment not found.";
                    return Err(OperationError::new(ErrorKind::ServiceDeploymentNotFound, message));
                };
                let open = record.progress.as_ref().filter(|_| record.is_under_way());
                let open = open.and_then(|progress| progress.open_pause());
                let Some(pause) = open.filter(|pause| pause.id.to_string() == hook) else {
                    let message = format!("The service deployment is not paused at a hook '{hook}'.");
                    return Err(OperationError::invalid(message));
                };
                let deployment = record.heads_for();
                let step = match action {
                    HookAction::Continue => DeploymentStep::Resume { pause: pause.id, is_timeout: false },
                    HookAction::Rollback => {
                        let rollback_to = service.way_back(deployment);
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
    let named = record.sources.iter().copied().chain([record.target, record.heads_for()]);
    let counts = named.map(|id| (id, tally(state, &service.key, Some(id)))).collect();
    ServiceDeploymentView { service: Arc::clone(service), deployment: record.clone(), counts }
}
