//! The permissions of both APIs. As on AWS, reads require their action on `*`.

use barque_routing::elb::Arn;
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Access, Error, View};

/// The condition key for a load balancer's subnets.
pub(crate) const SUBNET: &str = "elasticloadbalancing:Subnet";
/// The condition key for a load balancer's security groups.
pub(crate) const SECURITY_GROUP: &str = "elasticloadbalancing:SecurityGroup";
/// The condition key for a load balancer's scheme.
pub(crate) const SCHEME: &str = "elasticloadbalancing:Scheme";
/// The condition key for the protocols of listeners.
pub(crate) const LISTENER_PROTOCOL: &str = "elasticloadbalancing:ListenerProtocol";
/// The condition key for the security policies of listeners.
pub(crate) const SECURITY_POLICY: &str = "elasticloadbalancing:SecurityPolicy";

/// Returns the permission on the resource with this ID, which need not exist.
pub(crate) fn on<R: Arn>(view: &View<'_>, id: &str) -> Result<Access, Error> {
    Ok(Access::on(R::arn_of(view.scope(), id)).resource_tags(tags::of::<R>(view, id)?))
}

/// Returns the permissions of `operation`, which creates the resource `arn`. Tags also require `AddTags`.
pub(crate) fn to_create(access: Access, operation: &str, arn: String, tags: &[Tag]) -> Vec<Access> {
    let tagging = (!tags.is_empty()).then(|| {
        Access::on(arn)
            .action("elasticloadbalancing:AddTags")
            .key("elasticloadbalancing:CreateAction", operation)
            .request_tags(tags)
    });
    [access.request_tags(tags)].into_iter().chain(tagging).collect()
}
