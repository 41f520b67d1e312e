//! The instances of Classic load balancers, and their health check.

use std::collections::BTreeMap;

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{HealthCheck, LoadBalancer, Target, TargetGroup, TargetState};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Transaction, View};

use super::listener::{parse_protocol, protocol_name};
use super::shapes::{
    self, ConfigureHealthCheckOutput, DeregisterEndPointsOutput, DescribeEndPointStateOutput, Instance,
    InstanceState, RegisterEndPointsOutput, code, op,
};
use super::{access_to, drain_time_s, find, save, settings};
use crate::{list, targets};

pub(super) fn describe_health_check(check: &HealthCheck) -> shapes::HealthCheck {
    shapes::HealthCheck {
        healthy_threshold: check.healthy_threshold.cast_signed(),
        interval: check.interval_s.cast_signed(),
        target: format!("{}:{}{}", protocol_name(check.protocol()), check.port, check.path),
        timeout: check.timeout_s.cast_signed(),
        unhealthy_threshold: check.unhealthy_threshold.cast_signed(),
    }
}

fn parse_health_check(shape: &shapes::HealthCheck) -> Result<HealthCheck, Error> {
    let malformed = || {
        Error::invalid("The HealthCheck Target must be TCP:PORT, SSL:PORT, HTTP:PORT/PATH or HTTPS:PORT/PATH")
    };
    let (protocol, rest) = shape.target.split_once(':').ok_or_else(malformed)?;
    let protocol = parse_protocol(protocol).map_err(|_| malformed())?;
    let (port, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let port = port.parse::<u16>().ok().filter(|port| *port != 0 && protocol.is_http() != path.is_empty());
    let port = port.ok_or_else(malformed)?;
    if protocol.is_http() {
        crate::check_health_check_path(path)?;
    }
    if shape.timeout >= shape.interval {
        return Err(Error::invalid("HealthCheck timeout must be less than interval."));
    }
    Ok(HealthCheck {
        protocol: protocol.into(),
        port: port.into(),
        path: path.to_owned(),
        interval_s: shape.interval.unsigned_abs(),
        timeout_s: shape.timeout.unsigned_abs(),
        healthy_threshold: shape.healthy_threshold.unsigned_abs(),
        unhealthy_threshold: shape.unhealthy_threshold.unsigned_abs(),
        matcher: if protocol.is_http() { "200" } else { "" }.to_owned(),
    })
}

impl Mutation for op::ConfigureHealthCheck {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "HealthCheck"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut balancer = find(tx, &input.load_balancer_name)?.value;
        let check = parse_health_check(&input.health_check)?;
        let health_check = Some(describe_health_check(&check));
        settings(&mut balancer).health_check = Some(check);
        save(tx, &balancer)?;
        Ok(ConfigureHealthCheckOutput { health_check })
    }
}

/// Returns the state of each instance by ID. All listeners share one health check, so the first one decides.
fn states(view: &View<'_>, balancer: &LoadBalancer) -> Result<BTreeMap<String, TargetState>, Error> {
    let groups = TargetGroup::of_classic(view, &balancer.name)?;
    // Without listeners there is no group, but instances stay registered.
    let unused = TargetGroup { classic_load_balancer: balancer.name.clone(), ..Default::default() };
    let (group, user) = groups.first().map_or((&unused, None), |group| (&group.value, Some(balancer)));
    let mut states = BTreeMap::new();
    for member in targets::members(view, group)? {
        // An instance can host a draining task beside its replacement.
        if !member.is_draining || !states.contains_key(&member.id) {
            states.insert(member.id.clone(), group.state_of(view, user, &member)?);
        }
    }
    Ok(states)
}

pub(super) fn registered(view: &View<'_>, balancer: &LoadBalancer) -> Result<Vec<Instance>, Error> {
    let states = states(view, balancer)?.into_iter().filter(|(_, state)| state.state != "draining");
    Ok(states.map(|(id, _)| Instance { instance_id: Some(id) }).collect())
}

fn row(balancer: &LoadBalancer, instance: &Instance) -> Target {
    let target = instance.instance_id.clone().unwrap_or_default();
    Target { classic_load_balancer: balancer.name.clone(), target, ..Default::default() }
}

fn invalid_instance(id: &str, reason: &str) -> Error {
    Error::new(code::INVALID_END_POINT, format!("The instance '{}' {reason}", shorten(id)))
}

impl Mutation for op::RegisterInstancesWithLoadBalancer {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "Instances"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let balancer = find(tx, &input.load_balancer_name)?;
        let rows: Vec<_> = input.instances.iter().map(|instance| row(&balancer, instance)).collect();
        if let Some(unknown) = rows.iter().find(|row| !targets::is_instance(tx, &row.target)) {
            return Err(invalid_instance(
                &unknown.target,
                "is not the ID or the unique host name of a container instance",
            ));
        }
        targets::register(tx, &LoadBalancer::key(&balancer.name), rows)?;
        Ok(RegisterEndPointsOutput { instances: Some(registered(tx, &balancer)?) })
    }
}

impl Mutation for op::DeregisterInstancesFromLoadBalancer {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "Instances"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let balancer = find(tx, &input.load_balancer_name)?;
        let delay_s = balancer.classic.as_ref().map_or(0, drain_time_s);
        for target in input.instances.iter().map(|instance| row(&balancer, instance)) {
            if !targets::deregister(tx, &target.id(), delay_s)? {
                return Err(invalid_instance(&target.target, "was not registered through this API"));
            }
        }
        Ok(DeregisterEndPointsOutput { instances: Some(registered(tx, &balancer)?) })
    }
}

fn describe_state(id: &str, state: Option<&TargetState>) -> InstanceState {
    let (name, reason, description) = match state.map(|state| (state.state, state.description.as_str())) {
        Some(("healthy", _)) => ("InService", "N/A", "N/A"),
        Some(("draining", _)) => ("InService", "N/A", "Instance deregistration currently in progress."),
        Some(("initial", _)) => ("OutOfService", "ELB", "Instance registration is still in progress."),
        Some(("unhealthy", description)) => ("OutOfService", "Instance", description),
        Some((_, description)) => ("OutOfService", "ELB", description),
        None => ("OutOfService", "N/A", "Instance is not currently registered with the LoadBalancer."),
    };
    let [description, instance_id, reason_code, state] =
        [description, id, reason, name].map(|it| Some(it.to_owned()));
    InstanceState { description, instance_id, reason_code, state }
}

impl Query for op::DescribeInstanceHealth {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "Instances"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let states = states(view, &find(view, &input.load_balancer_name)?.value)?;
        let ids: Vec<&str> = match list(&input.instances) {
            [] => states.keys().map(String::as_str).collect(),
            named => {
                named.iter().map(|instance| instance.instance_id.as_deref().unwrap_or_default()).collect()
            }
        };
        if let Some(unknown) =
            ids.iter().find(|id| !states.contains_key(**id) && !targets::is_instance(view, id))
        {
            return Err(invalid_instance(unknown, "does not exist"));
        }
        let instance_states = Some(ids.into_iter().map(|id| describe_state(id, states.get(id))).collect());
        Ok(DescribeEndPointStateOutput { instance_states })
    }
}
