//! gRPC health. A master is SERVING while it is a working leader or is in contact with one. `barque.writes` additionally requires
//! free space on the masters' disks.

use barque_replica::Replica;
use futures::StreamExt;
use futures::stream::BoxStream;
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

/// What every service here answers for; the empty name is the server as a whole.
const PACKAGE: &str = "barque.control.v1.";
/// Whether anything new is taken: not while a master's disk is nearly full.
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
            let has_space = !*self.replica.disks().is_short().borrow();
            return Ok(Response::new(answer(has_space && self.replica.consensus().is_ready())));
        }
        if !is_known(service) {
            return Err(Status::not_found(format!("no service '{service}' here")));
        }
        Ok(Response::new(answer(self.replica.consensus().is_ready())))
    }

    /// Answers at once and then at every change.
    async fn watch(&self, request: Request<HealthCheckRequest>) -> Result<Response<Statuses>, Status> {
        let needs_space = request.get_ref().service == WRITES;
        if !needs_space && !is_known(&request.get_ref().service) {
            let unknown = HealthCheckResponse { status: ServingStatus::ServiceUnknown.into() };
            return Ok(Response::new(futures::stream::iter([Ok(unknown)]).boxed()));
        }
        let (ready, is_short) = (self.replica.consensus().watch_ready(), self.replica.disks().is_short());
        let updates =
            futures::stream::select(WatchStream::new(ready.clone()), WatchStream::new(is_short.clone()));
        let mut last = None;
        let changes = updates.filter_map(move |_| {
            let now = *ready.borrow() && !(needs_space && *is_short.borrow());
            let changed = last.replace(now) != Some(now);
            std::future::ready(changed.then(|| Ok(answer(now))))
        });
        Ok(Response::new(changes.boxed()))
    }
}

fn is_known(service: &str) -> bool {
    service.is_empty() || service.starts_with(PACKAGE)
}

fn answer(serving: bool) -> HealthCheckResponse {
    let status = if serving { ServingStatus::Serving } else { ServingStatus::NotServing };
    HealthCheckResponse { status: status.into() }
}
