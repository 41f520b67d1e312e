//! Classic load balancers, their subnets and their security groups.

use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_routing::elb::{Arn, Classic, HealthCheck, LoadBalancer, LoadBalancerType, Protocol};
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Transaction, View};

use super::shapes::{
    ApplySecurityGroupsToLoadBalancerOutput, AttachLoadBalancerToSubnetsOutput, BackendServerDescription,
    CreateAccessPointInput, CreateAccessPointOutput, DeleteAccessPointOutput, DescribeAccessPointsOutput,
    DetachLoadBalancerFromSubnetsOutput, ListenerDescription, LoadBalancerDescription, SourceSecurityGroup,
    code, op,
};
use super::{access_to, find, instance, listener, misconfigured, policy, tags};
use crate::{access, balancer, list};

const PAGE_SIZE: i32 = 400;

fn subnets(balancer: &LoadBalancer) -> Vec<String> {
    balancer.zones.iter().map(|zone| zone.subnet.clone()).collect()
}

fn describe(view: &View<'_>, balancer: &LoadBalancer) -> Result<LoadBalancerDescription, Error> {
    let classic = balancer.classic.clone().unwrap_or_default();
    let listeners = listener::all(view, balancer)?.into_iter().map(|(listener, group)| ListenerDescription {
        listener: Some(listener::describe(view, &listener, &group)),
        policy_names: Some(classic.listener_policies.get(&listener.port).cloned().unwrap_or_default().names),
    });
    let backends = classic.backend_policies.iter().map(|(port, policies)| BackendServerDescription {
        instance_port: Some(port.cast_signed()),
        policy_names: Some(policies.names.clone()),
    });
    let group = balancer.security_groups.first().and_then(|id| view.security_group(id.parse().ok()?));
    Ok(LoadBalancerDescription {
        availability_zones: Some(balancer.zones.iter().map(|zone| zone.name.clone()).collect()),
        backend_server_descriptions: Some(backends.collect()),
        canonical_hosted_zone_name: (!balancer.is_internal).then(|| balancer.dns_name.clone()),
        canonical_hosted_zone_name_id: Some(balancer::HOSTED_ZONE_ID.to_owned()),
        created_time: Some(Timestamp::from_ms(balancer.created_at_ms)),
        dns_name: Some(balancer.dns_name.clone()),
        health_check: classic.health_check.as_ref().map(instance::describe_health_check),
        instances: Some(instance::registered(view, balancer)?),
        listener_descriptions: Some(listeners.collect()),
        load_balancer_name: Some(balancer.name.clone()),
        policies: Some(policy::summary(&classic)),
        scheme: Some(balancer::scheme(balancer.is_internal).to_owned()),
        security_groups: Some(balancer.security_groups.clone()),
        source_security_group: Some(SourceSecurityGroup {
            group_name: group.map(|group| group.name.to_string()),
            owner_alias: Some(view.scope().account.clone()),
        }),
        subnets: Some(subnets(balancer)),
        vpc_id: Some(balancer.vpc.clone()),
    })
}

/// Returns the subnets of a request. Zones stand for the subnets of the default VPC.
fn requested_subnets(view: &View<'_>, input: &CreateAccessPointInput) -> Vec<String> {
    let in_zone = |zone: &String| view.network().subnet_for_zone(zone).map(|subnet| subnet.id.to_string());
    list(&input.subnets)
        .iter()
        .cloned()
        .chain(list(&input.availability_zones).iter().filter_map(in_zone))
        .collect()
}

fn requested(view: &View<'_>, input: &CreateAccessPointInput) -> Result<LoadBalancer, Error> {
    let is_internal = match input.scheme.as_deref() {
        None | Some("internet-facing") => false,
        Some("internal") => true,
        Some(_) => {
            return Err(Error::new(
                code::INVALID_SCHEME,
                "The Scheme must be 'internal' or 'internet-facing'",
            ));
        }
    };
    let zones = list(&input.availability_zones);
    if !zones.is_empty() && !list(&input.subnets).is_empty() {
        return Err(Error::invalid("Only one of Subnets or AvailabilityZones may be specified"));
    }
    if let Some(zone) = zones.iter().find(|zone| view.network().subnet_for_zone(zone).is_none()) {
        return Err(Error::invalid(format!("The default VPC has no subnet in the zone '{}'", shorten(zone))));
    }
    let first = input.listeners.first().ok_or_else(|| Error::invalid("Listeners cannot be empty"))?;
    let health_check = Some(HealthCheck {
        protocol: Protocol::Tcp.into(),
        port: first.instance_port.unsigned_abs(),
        interval_s: 30,
        timeout_s: 5,
        healthy_threshold: 10,
        unhealthy_threshold: 2,
        ..Default::default()
    });
    let mut new = LoadBalancer {
        name: input.load_balancer_name.clone(),
        r#type: LoadBalancerType::Classic.into(),
        is_internal,
        classic: Some(Classic { health_check, draining_timeout_s: 300, ..Default::default() }),
        ..Default::default()
    };
    balancer::set_subnets(view, &mut new, &requested_subnets(view, input))?;
    balancer::set_security_groups(view, &mut new, list(&input.security_groups))?;
    Ok(new)
}

impl Mutation for op::CreateLoadBalancer {
    const FIELDS: &'static [&'static str] = &[
        "LoadBalancerName",
        "Listeners",
        "AvailabilityZones",
        "Subnets",
        "SecurityGroups",
        "Scheme",
        "Tags",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        balancer::check_name("Load balancer", &input.load_balancer_name)?;
        let arn = LoadBalancer::arn_of(view.scope(), &input.load_balancer_name);
        let access = listener::with_protocols(Access::on(arn.clone()), &input.listeners)
            .key(access::SCHEME, balancer::scheme(input.scheme.as_deref() == Some("internal")))
            .key_values(access::SUBNET, requested_subnets(view, input))
            .key_values(access::SECURITY_GROUP, list(&input.security_groups).to_vec());
        Ok(access::to_create(access, "CreateLoadBalancer", arn, &tags::parse(list(&input.tags))))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        balancer::check_name("Load balancer", &input.load_balancer_name)?;
        let mut new = requested(tx, input)?;
        let tags = tags::parse(list(&input.tags));
        let Some(existing) = tx.get::<LoadBalancer>(&new.name)? else {
            balancer::create(tx, &mut new, tags)?;
            listener::add(tx, &new, &input.listeners)?;
            return Ok(CreateAccessPointOutput { dns_name: Some(new.dns_name) });
        };
        if balancer::is_repeated(&existing, &new, &tags)
            && listener::add(tx, &existing, &input.listeners).is_ok_and(|added| added == 0)
        {
            return Ok(CreateAccessPointOutput { dns_name: Some(existing.value.dns_name) });
        }
        let message = format!("Load Balancer named {} already exists with different settings", new.name);
        Err(Error::new(code::DUPLICATE_ACCESS_POINT_NAME, message))
    }
}

impl Mutation for op::DeleteLoadBalancer {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        balancer::check_name("Load balancer", &input.load_balancer_name)?;
        tx.delete::<LoadBalancer>(&input.load_balancer_name)?;
        Ok(DeleteAccessPointOutput {})
    }
}

impl Query for op::DescribeLoadBalancers {
    const FIELDS: &'static [&'static str] = &["LoadBalancerNames", "Marker", "PageSize"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let names = list(&input.load_balancer_names);
        names.iter().try_for_each(|name| find(view, name).map(drop))?;
        let page = Page::new("classic", input.marker.as_deref(), input.page_size.unwrap_or(PAGE_SIZE))?;
        let (descriptions, next_marker) =
            page.collect(view.list::<LoadBalancer>("", page.after()), |it| {
                let is_selected = it.classic.is_some() && (names.is_empty() || names.contains(&it.name));
                is_selected.then(|| describe(view, it)).transpose()
            })?;
        Ok(DescribeAccessPointsOutput { load_balancer_descriptions: Some(descriptions), next_marker })
    }
}

impl Mutation for op::ApplySecurityGroupsToLoadBalancer {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "SecurityGroups"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let access = access_to(view, &input.load_balancer_name)?;
        Ok(vec![access.key_values(access::SECURITY_GROUP, input.security_groups.clone())])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut changed = find(tx, &input.load_balancer_name)?.value;
        if input.security_groups.is_empty() {
            return Err(misconfigured("A load balancer must have at least one security group"));
        }
        balancer::set_security_groups(tx, &mut changed, &input.security_groups)?;
        tx.put(&changed)?;
        Ok(ApplySecurityGroupsToLoadBalancerOutput { security_groups: Some(changed.security_groups) })
    }
}

impl Mutation for op::AttachLoadBalancerToSubnets {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "Subnets"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![
            access_to(view, &input.load_balancer_name)?.key_values(access::SUBNET, input.subnets.clone()),
        ])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut changed = find(tx, &input.load_balancer_name)?.value;
        let ids = [subnets(&changed), input.subnets.clone()].concat();
        balancer::set_subnets(tx, &mut changed, &ids)?;
        tx.put(&changed)?;
        Ok(AttachLoadBalancerToSubnetsOutput { subnets: Some(subnets(&changed)) })
    }
}

impl Mutation for op::DetachLoadBalancerFromSubnets {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "Subnets"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut changed = find(tx, &input.load_balancer_name)?.value;
        changed.zones.retain(|zone| !input.subnets.contains(&zone.subnet));
        if changed.zones.is_empty() {
            return Err(misconfigured("A load balancer must keep at least one subnet"));
        }
        tx.put(&changed)?;
        Ok(DetachLoadBalancerFromSubnetsOutput { subnets: Some(subnets(&changed)) })
    }
}
