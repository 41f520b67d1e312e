//! The attributes of load balancers, listeners and target groups.

use barque_routing::elb::{Attributes, Listener, LoadBalancer, TargetGroup, attribute};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::Addressed;
use super::shapes::{self, code, op};
use crate::attributes::{all, check_cookie_name, modified};

/// Implements the operations that describe and modify the attributes of one kind. `$check` validates the
/// attributes against each other.
macro_rules! attribute_operations {
    ($kind:ty, $noun:literal, $field:literal, $arn:ident, $shape:ident, $describe:ident, $modify:ident, $check:expr) => {
        impl Query for op::$describe {
            const FIELDS: &'static [&'static str] = &[$field];

            fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
                Ok(Vec::new())
            }

            fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
                let resource = <$kind>::find(view, &input.$arn)?.value;
                let pairs =
                    all(&resource).map(|(key, value)| shapes::$shape { key: Some(key), value: Some(value) });
                Ok(Self::Output { attributes: Some(pairs.collect()) })
            }
        }

        impl Mutation for op::$modify {
            const FIELDS: &'static [&'static str] = &[$field, "Attributes"];

            fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
                Ok(vec![<$kind>::access(view, &input.$arn)?])
            }

            fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
                let mut resource = <$kind>::find(tx, &input.$arn)?.value;
                let changes = input.attributes.iter().map(|it| (text(&it.key), text(&it.value)));
                resource.attributes = modified(&resource, $noun, changes)?;
                $check(&resource)?;
                tx.put(&resource)?;
                let pairs =
                    all(&resource).map(|(key, value)| shapes::$shape { key: Some(key), value: Some(value) });
                Ok(Self::Output { attributes: Some(pairs.collect()) })
            }
        }
    };
}

attribute_operations!(
    LoadBalancer,
    "Load balancer",
    "LoadBalancerArn",
    load_balancer_arn,
    LoadBalancerAttribute,
    DescribeLoadBalancerAttributes,
    ModifyLoadBalancerAttributes,
    no_constraints
);

attribute_operations!(
    Listener,
    "Listener",
    "ListenerArn",
    listener_arn,
    ListenerAttribute,
    DescribeListenerAttributes,
    ModifyListenerAttributes,
    no_constraints
);

attribute_operations!(
    TargetGroup,
    "Target group",
    "TargetGroupArn",
    target_group_arn,
    TargetGroupAttribute,
    DescribeTargetGroupAttributes,
    ModifyTargetGroupAttributes,
    check_group
);

fn text(member: &Option<String>) -> &str {
    member.as_deref().unwrap_or_default()
}

fn no_constraints<R>(_: &R) -> Result<(), Error> {
    Ok(())
}

fn check_group(group: &TargetGroup) -> Result<(), Error> {
    if group.number(attribute::SLOW_START) != 0 && group.attribute(attribute::ALGORITHM) != "round_robin" {
        let message = "Slow start can be enabled only with the 'round_robin' algorithm";
        return Err(Error::new(code::INVALID_CONFIGURATION_REQUEST, message));
    }
    let name = group.attribute(attribute::APP_COOKIE_NAME);
    let needs_name =
        group.flag(attribute::STICKINESS) && group.attribute(attribute::STICKINESS_TYPE) == "app_cookie";
    if needs_name || !name.is_empty() { check_cookie_name(name) } else { Ok(()) }
}
