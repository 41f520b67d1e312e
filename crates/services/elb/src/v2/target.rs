//! Targets and their health.

use std::net::Ipv4Addr;

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{Attributes, Member, Target, TargetGroup, TargetState, TargetType, attribute};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Transaction, View};

use super::shapes::{
    DeregisterTargetsInput, DeregisterTargetsOutput, DescribeTargetHealthInput, DescribeTargetHealthOutput,
    RegisterTargetsInput, RegisterTargetsOutput, TargetDescription, TargetHealth, TargetHealthDescription,
    TargetHealthReasonEnum, TargetHealthStateEnum, code, op,
};
use super::{Addressed, list, non_empty};
use crate::balancer::TARGETS_MAX;
use crate::targets;

const ID_BYTES_MAX: usize = 255;

fn invalid_target(target: &Target, reason: &str) -> Error {
    Error::new(code::INVALID_TARGET, format!("The target '{}' {reason}", shorten(&target.target)))
}

/// Returns the rows that the targets of a request would have.
fn rows(group: &TargetGroup, shapes: &[TargetDescription]) -> Result<Vec<Target>, Error> {
    if shapes.len() > TARGETS_MAX || shapes.iter().any(|shape| shape.id.len() > ID_BYTES_MAX) {
        let message =
            format!("Specify at most {TARGETS_MAX} Targets, with IDs of at most {ID_BYTES_MAX} bytes");
        return Err(Error::invalid(message));
    }
    let row = |shape: &TargetDescription| Target {
        target_group: group.id(),
        target: shape.id.clone(),
        port: shape.port.map_or(group.port, i32::unsigned_abs),
        zone: shape.availability_zone.clone().unwrap_or_default(),
        ..Default::default()
    };
    Ok(shapes.iter().map(row).collect())
}

fn is_same(member: &Member, target: &Target) -> bool {
    member.id == target.target && u32::from(member.port) == target.port
}

/// Checks that a target can be registered, and sets the zone of an address.
fn locate(view: &View<'_>, group: &TargetGroup, target: &mut Target) -> Result<(), Error> {
    if group.target_type() == TargetType::Instance {
        if !target.zone.is_empty() {
            return Err(Error::invalid(
                "An AvailabilityZone cannot be specified for a target of the type 'instance'",
            ));
        }
        let reason = "is not the ID or the unique host name of a container instance";
        return targets::is_instance(view, &target.target)
            .then_some(())
            .ok_or_else(|| invalid_target(target, reason));
    }
    let address: Ipv4Addr =
        target.target.parse().map_err(|_| invalid_target(target, "is not an IPv4 address"))?;
    let subnets = || view.network().all_subnets().filter(|subnet| subnet.vpc.to_string() == group.vpc);
    if let Some(subnet) = subnets().find(|subnet| subnet.range.contains(address)) {
        if !target.zone.is_empty() && target.zone != subnet.zone {
            return Err(invalid_target(target, &format!("is in the Availability Zone '{}'", subnet.zone)));
        }
        target.zone.clone_from(&subnet.zone);
        return Ok(());
    }
    let is_shared = matches!(address.octets(), [100, 64..=127, ..]);
    if !address.is_private() && !is_shared {
        return Err(invalid_target(
            target,
            "must be in a subnet of the VPC, or in the ranges of RFC 1918 or RFC 6598",
        ));
    }
    if target.zone != "all" && !subnets().any(|subnet| subnet.zone == target.zone) {
        return Err(invalid_target(
            target,
            "is outside the VPC, so its AvailabilityZone must be a zone or 'all'",
        ));
    }
    Ok(())
}

impl Mutation for op::RegisterTargets {
    const FIELDS: &'static [&'static str] =
        &["TargetGroupArn", "Targets.Id", "Targets.Port", "Targets.AvailabilityZone"];

    fn access(view: &View<'_>, input: &RegisterTargetsInput) -> Result<Vec<Access>, Error> {
        Ok(vec![TargetGroup::access(view, &input.target_group_arn)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &RegisterTargetsInput,
    ) -> Result<RegisterTargetsOutput, Error> {
        let group = TargetGroup::find(tx, &input.target_group_arn)?;
        let mut rows = rows(&group, &input.targets)?;
        rows.iter_mut().try_for_each(|target| locate(tx, &group, target))?;
        targets::register(tx, &TargetGroup::key(&group.id()), rows)?;
        Ok(RegisterTargetsOutput {})
    }
}

impl Mutation for op::DeregisterTargets {
    const FIELDS: &'static [&'static str] = op::RegisterTargets::FIELDS;

    fn access(view: &View<'_>, input: &DeregisterTargetsInput) -> Result<Vec<Access>, Error> {
        Ok(vec![TargetGroup::access(view, &input.target_group_arn)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeregisterTargetsInput,
    ) -> Result<DeregisterTargetsOutput, Error> {
        let group = TargetGroup::find(tx, &input.target_group_arn)?;
        let delay_s = group.load_balancer(tx)?.map_or(0, |_| group.number(attribute::DEREGISTRATION_DELAY));
        let members = targets::members(tx, &group)?;
        for target in rows(&group, &input.targets)? {
            let is_task =
                |member: &Member| member.task.is_some() && !member.is_draining && is_same(member, &target);
            if !targets::deregister(tx, &target.id(), delay_s)? && members.iter().any(is_task) {
                return Err(invalid_target(
                    &target,
                    "is a task of an ECS service. Stop the task to deregister it.",
                ));
            }
        }
        Ok(DeregisterTargetsOutput {})
    }
}

fn describe(group: &TargetGroup, target: TargetDescription, state: &TargetState) -> TargetHealthDescription {
    let check_port =
        group.health_check.as_ref().map(|check| check.port.cast_signed()).filter(|port| *port != 0);
    TargetHealthDescription {
        health_check_port: check_port.or(target.port).map(|port| port.to_string()),
        target: Some(target),
        target_health: Some(TargetHealth {
            description: non_empty(&state.description),
            reason: TargetHealthReasonEnum::parse(&state.reason),
            state: TargetHealthStateEnum::parse(state.state),
        }),
        ..Default::default()
    }
}

impl Query for op::DescribeTargetHealth {
    // `Include` selects anomaly detection, which has no results because it cannot be enabled.
    const FIELDS: &'static [&'static str] =
        &["TargetGroupArn", "Targets.Id", "Targets.Port", "Targets.AvailabilityZone", "Include"];

    fn access(_: &View<'_>, _: &DescribeTargetHealthInput) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &DescribeTargetHealthInput) -> Result<DescribeTargetHealthOutput, Error> {
        let group = TargetGroup::find(view, &input.target_group_arn)?;
        let balancer = group.load_balancer(view)?;
        let members = targets::members(view, &group)?;
        let wanted = rows(&group, list(&input.targets))?;
        let is_ip = group.target_type() == TargetType::Ip;
        let shape = |id: &str, port: u32, availability_zone| TargetDescription {
            availability_zone,
            id: id.to_owned(),
            port: Some(port.cast_signed()),
            quic_server_id: None,
        };
        let mut descriptions = Vec::new();
        for member in
            members.iter().filter(|it| wanted.is_empty() || wanted.iter().any(|target| is_same(it, target)))
        {
            let state = group.state_of(view, balancer.as_deref(), member)?;
            let zone = is_ip.then(|| member.zone.clone().unwrap_or_else(|| "all".to_owned()));
            descriptions.push(describe(&group, shape(&member.id, member.port.into(), zone), &state));
        }
        for target in wanted.iter().filter(|target| !members.iter().any(|member| is_same(member, target))) {
            descriptions.push(describe(
                &group,
                shape(&target.target, target.port, None),
                &TargetState::not_registered(),
            ));
        }
        Ok(DescribeTargetHealthOutput { target_health_descriptions: Some(descriptions) })
    }
}
