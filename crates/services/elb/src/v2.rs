//! The ELBv2 API, version 2015-12-01: application and network load balancers.

mod action;
mod attributes;
mod certificate;
mod condition;
mod health_check;
mod limits;
mod listener;
mod load_balancer;
mod rule;
#[rustfmt::skip]
mod shapes;
mod tags;
mod target;
mod target_group;

use barque_routing::elb::{self, Arn, DESCRIPTORS, Listener, LoadBalancer, Protocol, Rule, TargetGroup};
use barque_service_kit::{Access, Code, Error, Kind, Page, Service, Stored, View, code as generic};
pub(crate) use shapes::code;
use shapes::{ProtocolEnum, op};

use crate::{list, non_empty};

const ID_BYTES_MAX: usize = 128;
const PAGE_SIZE: i32 = 400;

pub(crate) fn service() -> Service {
    Service::new(include_str!("../model/elbv2.json"))
        .rename(generic::INVALID_TOKEN, Code::Validation)
        .kind(Kind::of::<LoadBalancer>(DESCRIPTORS))
        .kind(Kind::of::<Listener>(DESCRIPTORS))
        .kind(Kind::of::<Rule>(DESCRIPTORS))
        .kind(Kind::of::<TargetGroup>(DESCRIPTORS))
        .kind(Kind::of::<elb::Target>(DESCRIPTORS))
        .kind(Kind::of::<elb::Route>(DESCRIPTORS))
        .kind(Kind::of::<elb::TargetHealth>(DESCRIPTORS))
        .kind(Kind::of::<elb::Node>(DESCRIPTORS))
        .mutation::<op::CreateLoadBalancer>()
        .mutation::<op::DeleteLoadBalancer>()
        .mutation::<op::SetSubnets>()
        .mutation::<op::SetSecurityGroups>()
        .mutation::<op::SetIpAddressType>()
        .mutation::<op::ModifyLoadBalancerAttributes>()
        .query::<op::DescribeLoadBalancers>()
        .query::<op::DescribeLoadBalancerAttributes>()
        .mutation::<op::CreateListener>()
        .mutation::<op::ModifyListener>()
        .mutation::<op::DeleteListener>()
        .mutation::<op::ModifyListenerAttributes>()
        .mutation::<op::AddListenerCertificates>()
        .mutation::<op::RemoveListenerCertificates>()
        .query::<op::DescribeListeners>()
        .query::<op::DescribeListenerAttributes>()
        .query::<op::DescribeListenerCertificates>()
        .mutation::<op::CreateRule>()
        .mutation::<op::ModifyRule>()
        .mutation::<op::DeleteRule>()
        .mutation::<op::SetRulePriorities>()
        .query::<op::DescribeRules>()
        .mutation::<op::CreateTargetGroup>()
        .mutation::<op::ModifyTargetGroup>()
        .mutation::<op::DeleteTargetGroup>()
        .mutation::<op::ModifyTargetGroupAttributes>()
        .mutation::<op::RegisterTargets>()
        .mutation::<op::DeregisterTargets>()
        .query::<op::DescribeTargetGroups>()
        .query::<op::DescribeTargetGroupAttributes>()
        .query::<op::DescribeTargetHealth>()
        .mutation::<op::AddTags>()
        .mutation::<op::RemoveTags>()
        .query::<op::DescribeTags>()
        .query::<op::DescribeSSLPolicies>()
        .query::<op::DescribeAccountLimits>()
        .query::<op::DescribeCapacityReservation>()
}

/// A resource that requests name by ARN.
trait Addressed: Arn {
    const NOUN: &'static str;
    const NOT_FOUND: Code;
    /// The number of path segments in the ID. The rows of Classic load balancers have another.
    const SEGMENTS: usize;

    /// Returns the ID in a well-formed ARN.
    fn parse<'a>(view: &View<'_>, arn: &'a str) -> Result<&'a str, Error> {
        let is_valid = |id: &&str| id.len() <= ID_BYTES_MAX && id.split('/').count() == Self::SEGMENTS;
        let invalid = || Error::invalid(format!("'{arn:.256}' is not a valid {} ARN", Self::NOUN));
        Self::id_in(view.scope(), arn).filter(is_valid).ok_or_else(invalid)
    }

    /// Returns the resource with this ARN.
    fn find(view: &View<'_>, arn: &str) -> Result<Stored<Self>, Error> {
        Self::load(view, Self::parse(view, arn)?)
    }

    /// Returns the resource with this ID.
    fn load(view: &View<'_>, id: &str) -> Result<Stored<Self>, Error> {
        view.get(id)?.ok_or_else(|| Self::not_found(&Self::arn_of(view.scope(), id)))
    }

    /// Returns the resources with these ARNs.
    fn find_all(view: &View<'_>, arns: &[String]) -> Result<Vec<Stored<Self>>, Error> {
        arns.iter().map(|arn| Self::find(view, arn)).collect()
    }

    /// Returns the resources with these names.
    fn find_named(view: &View<'_>, names: &[String]) -> Result<Vec<Stored<Self>>, Error> {
        let find = |name: &String| Self::named(view, name)?.ok_or_else(|| Self::not_found(name));
        names.iter().map(find).collect()
    }

    fn named(view: &View<'_>, name: &str) -> Result<Option<Stored<Self>>, Error> {
        Ok(view.find(elb::BY_NAME, name, None).next().transpose()?)
    }

    fn not_found(name: &str) -> Error {
        Error::new(Self::NOT_FOUND, format!("The {} '{name:.256}' was not found", Self::NOUN))
    }

    /// Returns the permission on the resource with this ARN.
    fn access(view: &View<'_>, arn: &str) -> Result<Access, Error> {
        crate::access::on::<Self>(view, Self::parse(view, arn)?)
    }
}

impl Addressed for LoadBalancer {
    const NOUN: &'static str = "load balancer";
    const NOT_FOUND: Code = code::LOAD_BALANCER_NOT_FOUND;
    const SEGMENTS: usize = 3;
}

impl Addressed for Listener {
    const NOUN: &'static str = "listener";
    const NOT_FOUND: Code = code::LISTENER_NOT_FOUND;
    const SEGMENTS: usize = 4;
}

impl Addressed for Rule {
    const NOUN: &'static str = "listener rule";
    const NOT_FOUND: Code = code::RULE_NOT_FOUND;
    const SEGMENTS: usize = 5;
}

impl Addressed for TargetGroup {
    const NOUN: &'static str = "target group";
    const NOT_FOUND: Code = code::TARGET_GROUP_NOT_FOUND;
    const SEGMENTS: usize = 2;
}

/// Returns one page of `items`, sorted by `key` and converted by `shape`, and the marker of the next page.
fn paginate<R, T>(
    (list, marker, size): (&str, Option<&str>, Option<i32>),
    mut items: Vec<R>,
    key: impl Fn(&R) -> String,
    shape: impl Fn(&R) -> Result<T, Error>,
) -> Result<(Option<Vec<T>>, Option<String>), Error> {
    items.sort_by_cached_key(&key);
    items.dedup_by_key(|item| key(item));
    let page = Page::new(list, marker, size.unwrap_or(PAGE_SIZE))?;
    let (items, marker) = page.fill(items.iter().map(|item| Ok((key(item), item))))?;
    Ok((Some(items.into_iter().map(shape).collect::<Result<_, _>>()?), marker))
}

fn protocol_of(protocol: ProtocolEnum) -> Result<Protocol, Error> {
    Protocol::from_str_name(&format!("PROTOCOL_{}", protocol.as_str())).ok_or_else(|| {
        let message = format!("The protocol {} is not supported by this server.", protocol.as_str());
        Error::new(code::UNSUPPORTED_PROTOCOL, message)
    })
}
