//! gRPC health. A master is SERVING while it is a working leader or is in contact with one. `barque.writes`
//! additionally requires free space on a quorum of the masters.

use barque_replica::Replica;
use futures::StreamExt;
use futures::stream::BoxStream;
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

/// The name prefix of all services that are checked. The empty name refers to the whole server.
const PACKAGE: &str = "barque.control.v1.";
/// The health check name for writes, which is NOT_SERVING while no quorum has free disk space.
const WRITES: &str = "barque.writes";

pub(crate) fn service(replica: Replica) -> HealthServer<impl Health> {
    HealthServer::new(MasterHealth { replica })
}

struct MasterHealth {
    replica: Replica,
}

type Statuses = BoxStream<'static, Result<HealthCheckResponse, Status>>;

#[tonic::async_trait]
impl Health for MasterHealth {
    type WatchStream = Statuses;

    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let service = &request.get_ref().service;
        if service == WRITES {
            let has_space = !self.replica.lacks_space();
            return Ok(Response::new(health_response(has_space && self.replica.consensus().is_ready())));
        }
        if !is_known(service) {
            return Err(Status::not_found(format!("unknown service '{service}'")));
        }
        Ok(Response::new(health_response(self.replica.consensus().is_ready())))
    }

    /// Sends the current status, then every change.
    async fn watch(&self, request: Request<HealthCheckRequest>) -> Result<Response<Statuses>, Status> {
        let needs_space = request.get_ref().service == WRITES;
        if !needs_space && !is_known(&request.get_ref().service) {
            let unknown = HealthCheckResponse { status: ServingStatus::ServiceUnknown.into() };
            return Ok(Response::new(futures::stream::iter([Ok(unknown)]).boxed()));
        }
        let ready = self.replica.consensus().watch_ready();
        let is_low_on_space = self.replica.disks().watch_shortage();
        let updates =
            futures::stream::select(WatchStream::new(ready.clone()), WatchStream::new(is_low_on_space));
        let replica = self.replica.clone();
        let mut last = None;
        let changes = updates.filter_map(move |_| {
            let is_ready = *ready.borrow();
            let is_serving = is_ready && !(needs_space && replica.lacks_space());
            let changed = last.replace(is_serving) != Some(is_serving);
            std::future::ready(changed.then(|| Ok(health_response(is_serving))))
        });
        Ok(Response::new(changes.boxed()))
    }
}

fn is_known(service: &str) -> bool {
    service.is_empty() || service.starts_with(PACKAGE)
}

fn health_response(serving: bool) -> HealthCheckResponse {
    let status = if serving { ServingStatus::Serving } else { ServingStatus::NotServing };
    HealthCheckResponse { status: status.into() }
}
