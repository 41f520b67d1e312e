//! Traffic shifting during deployments.

use crate::error::ProviderError;
use barque_reconcile::TrafficShift;
use futures::future::BoxFuture;
use std::fmt::Debug;

/// Directs traffic to the tasks of services.
pub trait Traffic: Debug + Send + Sync + 'static {
    /// Applies a traffic shift. It must be idempotent, because this leader or the next may repeat it. After
    /// it returns `Ok`, the deployment continues and tasks that no longer receive traffic may stop.
    ///
    /// # Errors
    ///
    /// Returns an error if the shift cannot be applied. It is then retried.
    fn direct<'a>(&'a self, shift: &'a TrafficShift) -> BoxFuture<'a, Result<(), ProviderError>>;
}

/// A no-op for services without a load balancer, whose clients discover tasks by other means. ECS behaves the
/// same way.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoLoadBalancer;

impl Traffic for NoLoadBalancer {
    fn direct<'a>(&'a self, _shift: &'a TrafficShift) -> BoxFuture<'a, Result<(), ProviderError>> {
        Box::pin(std::future::ready(Ok(())))
    }
}
