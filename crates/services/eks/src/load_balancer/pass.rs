//! Executes the steps of one pass.

use super::objects::{Service, service_path};
use super::plan::{Request, Source, Step};
use super::report::{self, Outcome};
use super::spec::Spec;
use super::targets::Targets;
use super::{ClusterNetwork, authorization, resources, security_groups};
use crate::driver::{ClusterContext, DriverError, Progress};
use crate::kubernetes::{self, Client};
use crate::stored::ServiceLoadBalancer;
use barque_routing::elb::Status;
use barque_service_kit::{Resource, StoreError, StoreRejection, Transaction, transact};
use serde_json::json;

pub(super) struct Pass<'a> {
    pub(super) context: &'a ClusterContext,
    pub(super) client: Client,
    pub(super) network: ClusterNetwork,
    pub(super) targets: Targets,
}

/// Why the settings of an object were not applied.
#[derive(Debug, thiserror::Error)]
pub(super) enum ChangeError {
    #[error(
        "Failed to authorize the load balancer with the cluster's role, which needs AmazonEKSClusterPolicy: {0}"
    )]
    Authorization(DriverError),
    #[error("Failed to configure the load balancer: {0}")]
    Store(#[from] StoreError),
    #[error(
        "{0} Ingresses with the same annotation alb.ingress.kubernetes.io/group.name share a load balancer."
    )]
    Port(String),
    #[error("Failed to make the load balancer internet-facing: {0}")]
    Scheme(String),
}

impl Pass<'_> {
    /// Returns `Idle` if the objects needed no change.
    pub(super) async fn execute(&self, step: Step<'_>) -> Result<Progress, DriverError> {
        let (request, outcome) = match step {
            Step::Delete(row) => return self.delete(row).await.map(|()| Progress::Busy),
            Step::Release(service) => {
                return report::release(&self.client, service).await.map(|()| Progress::Busy);
            }
            Step::Refuse(request, refusal) => (request, Outcome::Failed(refusal.to_string())),
            Step::Create(request, spec) => {
                let cluster = self.context.cluster.name.clone();
                let suffix = format!("{:016x}", rand::random::<u64>());
                let row = ServiceLoadBalancer { cluster, suffix, ..request.identity.clone() };

                match self.apply(&row, spec).await {
                    Ok(_) => return self.protect(request).await.map(|_| Progress::Busy),
                    Err(error) => (request, Outcome::Failed(row.mask(&self.network, &error.to_string()))),
                }
            }
            Step::Update(request, row) => {
                if self.protect(request).await? {
                    return Ok(Progress::Busy);
                }
                (request, self.update(request, row).await?)
            }
        };
        report::publish(&self.client, request, &outcome).await
    }

    /// Adds the finalizer to a Service, and returns whether it lacked it.
    async fn protect(&self, request: &Request<'_>) -> Result<bool, DriverError> {
        match request.source {
            Source::Service(service) if !service.has_finalizer() => {
                report::add_finalizer(&self.client, service).await.map(|()| true)
            }
            Source::Service(_) | Source::Ingresses(_) => Ok(false),
        }
    }

    /// Applies the request's settings. If that fails, the targets of the previous settings still follow the cluster.
    async fn update(&self, request: &Request<'_>, row: &ServiceLoadBalancer) -> Result<Outcome, StoreError> {
        let failure = match &request.spec {
            Ok(spec) => match self.apply(row, spec).await {
                Ok(outcome) => return Ok(outcome),
                // The next pass repeats the transaction, which is not worth an event.
                Err(ChangeError::Store(error @ StoreError::Rejected(StoreRejection::Conflict))) => {
                    return Err(error);
                }
                Err(error) => error.to_string(),
            },
            Err(refusal) => refusal.to_string(),
        };

        self.transact(|tx| resources::register_targets(tx, row, &self.targets)).await?;
        Ok(Outcome::Failed(format!("The load balancer keeps its previous settings. {failure}")))
    }

    /// Applies settings, which are authorized if they are new. An error means that the previous ones remain in effect.
    async fn apply(&self, row: &ServiceLoadBalancer, spec: &Spec) -> Result<Outcome, ChangeError> {
        if row.settings_sha256 != spec.sha256() {
            authorization::check(self.context, &self.network, row, spec)
                .await
                .map_err(ChangeError::Authorization)?;
        }

        transact(&self.context.master, &self.context.caller(), |tx| {
            let balancer = resources::apply(tx, &self.network, row, spec, &self.targets)?;
            Ok(match balancer.status(tx)? {
                Status::Active => Outcome::Ready(balancer.dns_name),
                Status::Provisioning(reason) => Outcome::Provisioning(reason),
                Status::Impaired(errors) => Outcome::Failed(format!(
                    "The load balancer {} is impaired: {errors}. If a port is taken or reserved, use another one \
                     or an internal load balancer.",
                    balancer.name
                )),
            })
        })
        .await
    }

    /// Makes as much of a deletion as is possible now.
    async fn delete(&self, row: &ServiceLoadBalancer) -> Result<(), DriverError> {
        let group = security_groups::id(&self.network, row);
        let deletion = self.transact(|tx| {
            resources::delete(tx, &self.network, row)?;
            let has_interfaces = tx.network().interfaces().any(|it| it.security_groups.contains(&group));
            Ok((has_interfaces, tx.security_group(group).is_some()))
        });
        let (has_interfaces, has_group) = deletion.await?;
        if has_interfaces {
            return Ok(());
        }
        if has_group {
            self.context.invoke("ec2:DeleteSecurityGroup", json!({"GroupId": group.to_string()})).await?;
        }
        if !self.context.is_deleting() && !row.is_ingress {
            self.release(row).await?;
        }
        Ok(self.transact(|tx| tx.delete::<ServiceLoadBalancer>(&row.id()).map(drop)).await?)
    }

    /// Releases the row's Service, which is no longer listed if its type has changed.
    async fn release(&self, row: &ServiceLoadBalancer) -> Result<(), DriverError> {
        let Some(object) = self.client.find(&service_path(&row.namespace, &row.service)).await? else {
            return Ok(());
        };
        let service: Service = serde_json::from_value(object).map_err(kubernetes::Error::transport)?;

        if service.metadata.uid == row.uid { report::release(&self.client, &service).await } else { Ok(()) }
    }

    async fn transact<T>(
        &self,
        mutation: impl FnMut(&mut Transaction<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        transact(&self.context.master, &self.context.caller(), mutation).await
    }
}
