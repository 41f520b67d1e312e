//! Executes the steps of one pass.

use super::objects::{Service, service_path};
use super::plan::Step;
use super::report::{self, Outcome};
use super::settings::Refusal;
use super::{ClusterNetwork, authorization, decode, resources, security_groups};
use crate::driver::{ClusterContext, DriverError, Progress};
use crate::kubernetes::Client;
use crate::stored::{LoadBalancerSettings, ServiceLoadBalancer};
use barque_routing::elb::Status;
use barque_service_kit::{Resource, StoreError, StoreRejection, Transaction, transact};
use serde_json::json;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

pub(super) struct Pass<'a> {
    pub(super) context: &'a ClusterContext,
    pub(super) client: Client,
    pub(super) network: ClusterNetwork,
    pub(super) targets: BTreeSet<Ipv4Addr>,
}

impl Pass<'_> {
    /// Returns `Idle` if the Service needed no change.
    pub(super) async fn execute(&self, step: Step<'_>) -> Result<Progress, DriverError> {
        let (service, outcome) = match step {
            Step::Delete(row) => return self.delete(row).await.map(|()| Progress::Busy),
            Step::Release(service) => {
                return report::release(&self.client, service).await.map(|()| Progress::Busy);
            }
            Step::Refuse(service, refusal) => (service, Outcome::Failed(refusal.to_string())),
            Step::Create(service, settings) => {
                let row = self.new_row(service);
                match self.change(&row, settings).await {
                    Ok(_) => return self.add_finalizer(service).await,
                    Err(error) => (service, Outcome::Failed(row.mask(&self.network, &error.to_string()))),
                }
            }
            Step::Update(service, ..) if !service.has_finalizer() => {
                return self.add_finalizer(service).await;
            }
            Step::Update(service, row, settings) => match self.update(row, settings).await {
                // A caller has deleted a resource, and given its name to another.
                Err(error @ StoreError::Rejected(StoreRejection::Duplicate { .. })) => {
                    (service, Outcome::Failed(ChangeError::Store(error).to_string()))
                }
                outcome => (service, outcome?),
            },
        };
        report::publish(&self.client, service, &outcome, self.context.master.replica().now()).await
    }

    async fn add_finalizer(&self, service: &Service) -> Result<Progress, DriverError> {
        report::add_finalizer(&self.client, service).await.map(|()| Progress::Busy)
    }

    fn new_row(&self, service: &Service) -> ServiceLoadBalancer {
        ServiceLoadBalancer {
            cluster: self.context.cluster.name.clone(),
            uid: service.metadata.uid.clone(),
            namespace: service.metadata.namespace.clone(),
            service: service.metadata.name.clone(),
            suffix: format!("{:016x}", rand::random::<u64>()),
            settings: None,
        }
    }

    /// Applies the Service's settings. If that fails, the targets of the previous settings still follow the nodes.
    async fn update(
        &self,
        row: &ServiceLoadBalancer,
        settings: Result<LoadBalancerSettings, Refusal>,
    ) -> Result<Outcome, StoreError> {
        let failure = match settings {
            Ok(settings) if row.settings.as_ref() == Some(&settings) => return self.apply(row).await,
            Ok(settings) => match self.change(row, settings).await {
                Ok(outcome) => return Ok(outcome),
                Err(error) => error.to_string(),
            },
            Err(refusal) => refusal.to_string(),
        };
        self.apply(row).await?;
        Ok(Outcome::Failed(format!("The load balancer keeps its previous settings. {failure}")))
    }

    /// Authorizes and applies new settings. An error means that the previous ones remain in effect.
    async fn change(
        &self,
        row: &ServiceLoadBalancer,
        settings: LoadBalancerSettings,
    ) -> Result<Outcome, ChangeError> {
        let row = ServiceLoadBalancer { settings: Some(settings), ..row.clone() };
        authorization::check(self.context, &self.network, &row).await.map_err(ChangeError::Authorization)?;
        self.apply(&row).await.map_err(ChangeError::Store)
    }

    async fn apply(&self, row: &ServiceLoadBalancer) -> Result<Outcome, StoreError> {
        self.transact(|tx| {
            let balancer = resources::apply(tx, &self.network, row, &self.targets)?;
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
        if !self.context.is_deleting() {
            self.release(row).await?;
        }
        Ok(self.transact(|tx| tx.delete::<ServiceLoadBalancer>(&row.id()).map(drop)).await?)
    }

    /// Releases the row's Service, which is no longer listed if its type has changed.
    async fn release(&self, row: &ServiceLoadBalancer) -> Result<(), DriverError> {
        let service: Service = match self.client.get(&service_path(&row.namespace, &row.service)).await {
            Err(error) if error.status() == Some(404) => return Ok(()),
            response => decode(response?)?,
        };
        if service.metadata.uid == row.uid { report::release(&self.client, &service).await } else { Ok(()) }
    }

    async fn transact<T>(
        &self,
        mutation: impl FnMut(&mut Transaction<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        transact(&self.context.master, &self.context.caller(), mutation).await
    }
}

/// Why the settings of a Service were not applied.
#[derive(Debug, thiserror::Error)]
enum ChangeError {
    #[error(
        "Failed to authorize the load balancer with the cluster's role, which needs AmazonEKSClusterPolicy: {0}"
    )]
    Authorization(DriverError),
    #[error("Failed to configure the load balancer: {0}")]
    Store(StoreError),
}
