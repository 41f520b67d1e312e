//! Directing the traffic of services while their deployments come about.

use crate::error::ProviderError;
use barque_reconcile::TrafficShift;
use futures::future::BoxFuture;
use std::fmt::Debug;

/// Whoever directs traffic to the tasks of services.
pub trait Traffic: Debug + Send + Sync + 'static {
    /// Directs it as the shift says. The same shift may come again, from this leader or the next: what is so already needs
    /// nothing. Once this answers `Ok`, the deployment goes on, and tasks that get no traffic any more may stop.
    fn direct<'a>(&'a self, shift: &'a TrafficShift) -> BoxFuture<'a, Result<(), ProviderError>>;
}

/// For services that no load balancer sends anything to: whoever calls their tasks finds them by other means, and there is
/// nothing to direct. ECS does the same for them.
#[derive(Debug, Clone, Copy, Default)]
pub struct Headless;

impl Traffic for Headless {
    fn direct<'a>(&'a self, _shift: &'a TrafficShift) -> BoxFuture<'a, Result<(), ProviderError>> {
        Box::pin(std::future::ready(Ok(())))
    }
}
