//! Deletes the load balancer of a published service, as `barque service rm` does.

use std::time::Duration;

use barque_elb_client::{publish, unpublish};
use barque_proto::types::v1::Service;

use super::shell_words;
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::service::Loaded;

/// The longest wait for the tasks to stop. The request must also have time left to delete the security group.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The deletion of the load balancer that was created with a service.
pub(super) struct Unpublish {
    cluster: String,
    service: String,
}

impl Unpublish {
    /// Returns `None` if the service has no such load balancer, another service uses it, or the user may not read its
    /// tags.
    pub(super) async fn of(context: &Context, service: &Service) -> Result<Option<Self>, ApiError> {
        let is_own = unpublish::is_published(&context.api, &service.cluster, service).await?
            && unpublish::other_user(&context.api, &service.cluster, &service.name).await?.is_none();
        Ok(is_own.then(|| Self { cluster: service.cluster.clone(), service: service.name.clone() }))
    }

    fn name(&self) -> String {
        publish::name(&self.cluster, &self.service)
    }

    pub(super) fn warning(&self) -> String {
        format!(
            "The load balancer {} is also deleted, with its target groups and its security group, so its URL stops \
             working. Requests in progress have {} seconds to finish.",
            self.name(),
            DRAIN_TIMEOUT.as_secs()
        )
    }

    pub(super) fn command(&self) -> String {
        let arguments = ["--force", "--cluster", &self.cluster, "--", &self.service].map(str::to_owned);
        format!("barque service rm {}", shell_words(&arguments))
    }

    /// Deletes the load balancer of the deleted service.
    pub(super) async fn run(&self, context: &Context) -> Result<(), ApiError> {
        // The load balancer must outlast the requests that the tasks are finishing.
        let drained = async {
            let is_draining = |loaded: Loaded| loaded.service.status == "DRAINING";
            while Loaded::get(context, &self.cluster, &self.service).await.is_ok_and(is_draining) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(DRAIN_TIMEOUT, drained).await;

        unpublish::delete(&context.api, &self.cluster, &self.service).await.map_err(|status| {
            let message = format!(
                "The service is deleted, but Barque failed to delete its load balancer. Run `barque lb rm {}`. {}",
                self.name(),
                status.message()
            );
            ApiError { message, ..status.into() }
        })
    }
}
