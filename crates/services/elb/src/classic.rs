//! The Classic API, version 2012-06-01.
//!
//! A Classic listener is a listener, a default rule and a target group. The health check, connection draining and
//! policies belong to the load balancer, and [`save`] copies their effects into these rows.

mod attributes;
mod instance;
mod listener;
mod load_balancer;
mod policy;
#[rustfmt::skip]
mod shapes;
mod tags;

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{Classic, LoadBalancer, TargetGroup, attribute};
use barque_service_kit::{Access, Code, Error, Service, Stored, Transaction, View, code as generic};
use shapes::{code, op};

use crate::balancer;

pub(crate) fn service() -> Service {
    Service::new(include_str!("../model/elb.json"))
        .rename(generic::INVALID_TOKEN, Code::Validation)
        .rename(crate::code::INVALID_CONFIGURATION_REQUEST, code::INVALID_CONFIGURATION_REQUEST)
        .mutation::<op::CreateLoadBalancer>()
        .mutation::<op::DeleteLoadBalancer>()
        .mutation::<op::ApplySecurityGroupsToLoadBalancer>()
        .mutation::<op::AttachLoadBalancerToSubnets>()
        .mutation::<op::DetachLoadBalancerFromSubnets>()
        .query::<op::DescribeLoadBalancers>()
        .mutation::<op::CreateLoadBalancerListeners>()
        .mutation::<op::DeleteLoadBalancerListeners>()
        .mutation::<op::SetLoadBalancerListenerSSLCertificate>()
        .mutation::<op::ConfigureHealthCheck>()
        .mutation::<op::RegisterInstancesWithLoadBalancer>()
        .mutation::<op::DeregisterInstancesFromLoadBalancer>()
        .query::<op::DescribeInstanceHealth>()
        .mutation::<op::ModifyLoadBalancerAttributes>()
        .query::<op::DescribeLoadBalancerAttributes>()
        .query::<op::DescribeAccountLimits>()
        .mutation::<op::CreateLoadBalancerPolicy>()
        .mutation::<op::CreateAppCookieStickinessPolicy>()
        .mutation::<op::CreateLBCookieStickinessPolicy>()
        .mutation::<op::DeleteLoadBalancerPolicy>()
        .mutation::<op::SetLoadBalancerPoliciesOfListener>()
        .mutation::<op::SetLoadBalancerPoliciesForBackendServer>()
        .query::<op::DescribeLoadBalancerPolicies>()
        .mutation::<op::AddTags>()
        .mutation::<op::RemoveTags>()
        .query::<op::DescribeTags>()
}

/// Returns the permission on a load balancer. A valid name has no slash, so it cannot denote one of ELBv2.
fn access_to(view: &View<'_>, name: &str) -> Result<Access, Error> {
    balancer::check_name("Load balancer", name)?;
    crate::access::on::<LoadBalancer>(view, name)
}

fn find(view: &View<'_>, name: &str) -> Result<Stored<LoadBalancer>, Error> {
    view.get::<LoadBalancer>(name)?.filter(|balancer| balancer.classic.is_some()).ok_or_else(|| {
        let message = format!("There is no ACTIVE Load Balancer named '{}'", shorten(name));
        Error::new(code::ACCESS_POINT_NOT_FOUND, message)
    })
}

/// Returns the settings that only the Classic API has.
fn settings(balancer: &mut LoadBalancer) -> &mut Classic {
    balancer.classic.get_or_insert_default()
}

/// Returns the time for which a deregistered instance keeps its connections.
fn drain_time_s(classic: &Classic) -> u32 {
    if classic.is_draining_enabled { classic.draining_timeout_s } else { 0 }
}

fn misconfigured(message: impl Into<String>) -> Error {
    Error::new(code::INVALID_CONFIGURATION_REQUEST, message)
}

/// Stores a load balancer, and updates its listeners and target groups to match its settings.
fn save(tx: &mut Transaction<'_>, balancer: &LoadBalancer) -> Result<(), Error> {
    tx.put(balancer)?;
    let classic = balancer.classic.clone().unwrap_or_default();
    for (mut listener, mut group) in listener::all(tx, balancer)? {
        group.health_check.clone_from(&classic.health_check);
        group.attributes.clear();
        set(&mut group, attribute::DEREGISTRATION_DELAY, drain_time_s(&classic));
        if group.protocol().is_http() {
            set(&mut group, attribute::ALGORITHM, "least_outstanding_requests");
        } else {
            set(&mut group, attribute::DRAIN_TERMINATION, true);
            set(&mut group, attribute::UNHEALTHY_TERMINATION, false);
        }
        policy::apply(&classic, &mut listener, &mut group)?;
        tx.put(&listener)?;
        tx.put(&group)?;
    }
    Ok(())
}

fn set(group: &mut TargetGroup, key: &str, value: impl ToString) {
    group.attributes.insert(key.to_owned(), value.to_string());
}
