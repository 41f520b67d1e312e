//! The conversion between IDs and ARNs.

use barque_model::Scope;
use barque_service_kit::Resource;

use super::{Certificate, Listener, LoadBalancer, Rule, TargetGroup};

/// A resource whose ARN is `arn:aws:SERVICE:REGION:ACCOUNT:TYPE/ID`.
pub trait Arn: Resource {
    /// The service in the ARN.
    const SERVICE: &'static str = "elasticloadbalancing";
    /// The resource type in the ARN.
    const TYPE: &'static str;

    /// Returns the ARN of the resource with this ID.
    #[must_use]
    fn arn_of(scope: &Scope, id: &str) -> String {
        scope.arn(Self::SERVICE, format_args!("{}/{id}", Self::TYPE))
    }

    /// Returns the ID in an ARN, or `None` if the ARN is of another type, region or account.
    #[must_use]
    fn id_in<'a>(scope: &Scope, arn: &'a str) -> Option<&'a str> {
        arn.strip_prefix(&Self::arn_of(scope, "")).filter(|id| !id.is_empty())
    }

    /// Returns the ARN.
    fn arn(&self, scope: &Scope) -> String {
        Self::arn_of(scope, &self.id())
    }
}

impl Arn for LoadBalancer {
    const TYPE: &'static str = "loadbalancer";
}

impl Arn for Listener {
    const TYPE: &'static str = "listener";
}

impl Arn for Rule {
    const TYPE: &'static str = "listener-rule";
}

impl Arn for TargetGroup {
    const TYPE: &'static str = "targetgroup";
}

impl Arn for Certificate {
    const SERVICE: &'static str = "acm";
    const TYPE: &'static str = "certificate";
}
