//! Serves `RegistrationService`, through which a host checks and ends its own registration.

use barque_dispatcher::{is_cluster_available, no_grant};
use barque_identity::{Caller as PeerCaller, CertificateAuthority, JoinToken, Peer, Role};
use barque_model::{ClusterName, Grant, InstanceId};
use barque_operations::{Consistency, Operations};
use barque_proto::agent::v1::registration_service_server::{RegistrationService, RegistrationServiceServer};
use barque_proto::agent::v1::{
    DeregisterRequest, DeregisterResponse, GetRegistrationRequest, GetRegistrationResponse,
};
use barque_state::Command;
use barque_state::command::DeregisterInstance;
use std::net::IpAddr;
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// The service's state.
pub(super) struct Registrations {
    operations: Operations,
    /// `None` without TLS, where callers are not authenticated.
    ca: Option<Arc<CertificateAuthority>>,
}

impl Registrations {
    pub(super) fn service(
        operations: Operations,
        ca: Option<Arc<CertificateAuthority>>,
    ) -> RegistrationServiceServer<Self> {
        RegistrationServiceServer::new(Self { operations, ca })
    }

    async fn wait_for_current_state(&self) -> Result<(), Status> {
        let ready = self.operations.ready(Consistency::Linearizable).await;
        ready.map(drop).map_err(|error| Status::unavailable(error.to_string()))
    }
}

/// Returns the instance in the caller's agent certificate, and whether that certificate has expired.
fn certified_instance<T>(request: &Request<T>) -> Option<(InstanceId, bool)> {
    let (identity, is_expired) = match &request.extensions().get::<Peer>()?.caller {
        PeerCaller::Authenticated(identity) => (identity, false),
        PeerCaller::Expired(identity) => (identity, true),
        PeerCaller::Anonymous | PeerCaller::Unchecked | PeerCaller::Revoked(_) => return None,
    };
    let instance = identity.name().parse().ok().filter(|_| identity.role() == Role::Agent)?;
    Some((instance, is_expired))
}

fn source<T>(request: &Request<T>) -> Option<IpAddr> {
    Some(request.extensions().get::<Peer>()?.address?.ip())
}

#[tonic::async_trait]
impl RegistrationService for Registrations {
    async fn get_registration(
        &self,
        request: Request<GetRegistrationRequest>,
    ) -> Result<Response<GetRegistrationResponse>, Status> {
        let own = certified_instance(&request).map(|(id, _)| id);
        let source = source(&request);
        let GetRegistrationRequest { join_token, cluster, name } = request.into_inner();
        let cluster =
            ClusterName::new(&cluster).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let verify = |ca| {
            JoinToken::parse(&join_token).and_then(|token| token.verify(ca, token.role()).map(|()| token))
        };
        let token = self.ca.as_deref().map(verify).transpose();
        if own.is_some() || token.is_ok() {
            self.wait_for_current_state().await?;
        }

        let grant = own.and_then(|id| self.operations.replica().with_state(|state| state.grant(id)));
        if let (None, Err(error)) = (&grant, &token) {
            self.operations.audit_non_principal_call("", source, "barque:GetRegistration", "Unauthenticated");
            let without_token = own.filter(|_| join_token.is_empty());
            return Err(without_token.map_or_else(|| Status::unauthenticated(error.to_string()), no_grant));
        }
        // A host learns nothing about the clusters of others.
        let is_granted = |grant: &Grant| grant.cluster == cluster;
        let admits = |token: &JoinToken| token.role() == Role::Master || is_granted(token.grant());
        if !grant.as_ref().is_some_and(is_granted)
            && !token.is_ok_and(|token| token.as_ref().is_none_or(admits))
        {
            return Err(Status::permission_denied(format!(
                "this host's grant is not for the cluster '{cluster}'"
            )));
        }

        let replica = self.operations.replica();
        let masters =
            replica.consensus().status().members.into_values().map(|node| node.control_addr).collect();
        Ok(Response::new(replica.with_state(|state| {
            let conflicting =
                state.instances_named(&name).find(|other| other.cluster == cluster && Some(other.id) != own);
            GetRegistrationResponse {
                masters,
                is_cluster_available: is_cluster_available(state, &cluster),
                conflicting_instance: conflicting.map(|other| other.id.to_string()).unwrap_or_default(),
                is_connected: own.and_then(|id| state.instance(id)).is_some_and(|own| own.connected),
                grant: grant.as_ref().map(Grant::to_string).unwrap_or_default(),
                region: self.operations.scope().region.clone(),
            }
        })))
    }

    async fn deregister(
        &self,
        request: Request<DeregisterRequest>,
    ) -> Result<Response<DeregisterResponse>, Status> {
        let Some((id, false)) = certified_instance(&request) else {
            return Err(Status::unauthenticated("deregistration requires the instance's valid certificate"));
        };
        let source = source(&request);
        self.wait_for_current_state().await?;
        let cluster = self.operations.replica().with_state(|state| Some(state.instance(id)?.cluster.clone()));
        if let Some(cluster) = cluster {
            // The host has already removed its containers, so the protection of etcd members does not apply, even
            // though the instance may still count as connected.
            let command =
                Command::DeregisterInstance(DeregisterInstance { cluster, instance: id, force: true });
            let applied = self.operations.replica().propose(&format!("barque:agent/{id}"), command).await;
            let outcome = applied.map_err(|error| Status::unavailable(error.to_string()))?.outcome;
            outcome.map_err(|rejection| Status::unavailable(rejection.to_string()))?;
            let action = "ecs:DeregisterContainerInstance";
            self.operations.audit_non_principal_call(&format!("agent/{id}"), source, action, "OK");
        }
        Ok(Response::new(DeregisterResponse {}))
    }
}
