//! Target groups.

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{Arn, LoadBalancer, ProtocolVersion, Rule, TargetGroup, TargetType};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Stored, Transaction, View};

use super::health_check::{TRAFFIC_PORT, settings_of};
use super::shapes::{
    self, CreateTargetGroupInput, CreateTargetGroupOutput, DeleteTargetGroupInput, DeleteTargetGroupOutput,
    DescribeTargetGroupsInput, DescribeTargetGroupsOutput, Matcher, ModifyTargetGroupInput,
    ModifyTargetGroupOutput, ProtocolEnum, TargetGroupIpAddressTypeEnum, TargetTypeEnum, code, op,
};
use super::{Addressed, list, non_empty, paginate, protocol_of, tags};
use crate::{access, balancer};

/// Lists `$other` and the members of a health check.
macro_rules! health_check_fields {
    ($($other:literal),*) => {
        &[
            $($other,)*
            "HealthCheckEnabled",
            "HealthCheckProtocol",
            "HealthCheckPort",
            "HealthCheckPath",
            "HealthCheckIntervalSeconds",
            "HealthCheckTimeoutSeconds",
            "HealthyThresholdCount",
            "UnhealthyThresholdCount",
            "Matcher",
        ]
    };
}

fn describe(view: &View<'_>, group: &TargetGroup) -> Result<shapes::TargetGroup, Error> {
    let check = group.health_check.clone().unwrap_or_default();
    let version = group.protocol_version();
    let matcher = |codes| match version == ProtocolVersion::Grpc {
        true => Matcher { grpc_code: Some(codes), http_code: None },
        false => Matcher { grpc_code: None, http_code: Some(codes) },
    };
    let is_ip = group.target_type() == TargetType::Ip;
    Ok(shapes::TargetGroup {
        health_check_enabled: Some(true),
        health_check_interval_seconds: Some(check.interval_s.cast_signed()),
        health_check_path: non_empty(&check.path),
        health_check_port: Some(if check.port == 0 {
            TRAFFIC_PORT.to_owned()
        } else {
            check.port.to_string()
        }),
        health_check_protocol: ProtocolEnum::parse(check.protocol().name()),
        health_check_timeout_seconds: Some(check.timeout_s.cast_signed()),
        healthy_threshold_count: Some(check.healthy_threshold.cast_signed()),
        unhealthy_threshold_count: Some(check.unhealthy_threshold.cast_signed()),
        matcher: non_empty(&check.matcher).map(matcher),
        ip_address_type: Some(TargetGroupIpAddressTypeEnum::Ipv4),
        load_balancer_arns: Some(group.load_balancer(view)?.iter().map(|it| it.arn(view.scope())).collect()),
        port: Some(group.port.cast_signed()),
        protocol: ProtocolEnum::parse(group.protocol().name()),
        protocol_version: group
            .protocol()
            .is_http()
            .then(|| version.as_str_name().replace("PROTOCOL_VERSION_", "")),
        target_group_arn: Some(group.arn(view.scope())),
        target_group_name: Some(group.name.clone()),
        target_type: Some(if is_ip { TargetTypeEnum::Ip } else { TargetTypeEnum::Instance }),
        vpc_id: Some(group.vpc.clone()),
        ..Default::default()
    })
}

/// Returns the group that `input` describes, without a suffix.
fn requested(view: &View<'_>, input: &CreateTargetGroupInput) -> Result<TargetGroup, Error> {
    balancer::check_name("Target group", &input.name)?;
    let (Some(protocol), Some(port), Some(vpc)) = (input.protocol, input.port, &input.vpc_id) else {
        return Err(Error::invalid("A target group's Protocol, Port and VpcId must be specified"));
    };
    let missing = || Error::invalid(format!("The VPC ID '{}' is not found", shorten(vpc)));
    let vpc = vpc.parse().ok().and_then(|id| view.network().vpc(id)).ok_or_else(missing)?;
    let protocol = protocol_of(protocol)?;
    // Terraform sends an empty string if the version is not configured.
    let version = input.protocol_version.as_deref().unwrap_or_default().to_ascii_uppercase();
    let version = match (protocol.is_http(), version.as_str()) {
        (false, "") => ProtocolVersion::Unspecified,
        (true, "" | "HTTP1") => ProtocolVersion::Http1,
        (true, "HTTP2") => ProtocolVersion::Http2,
        (true, "GRPC") => ProtocolVersion::Grpc,
        _ => {
            return Err(Error::invalid(
                "The ProtocolVersion applies to HTTP and HTTPS, and is HTTP1, HTTP2 or GRPC",
            ));
        }
    };
    let is_ip = input.target_type == Some(TargetTypeEnum::Ip);
    let group = TargetGroup {
        name: input.name.clone(),
        protocol: protocol.into(),
        protocol_version: version.into(),
        port: port.unsigned_abs(),
        target_type: if is_ip { TargetType::Ip } else { TargetType::Instance }.into(),
        vpc: vpc.id.to_string(),
        ..Default::default()
    };
    Ok(TargetGroup { health_check: Some(settings_of!(input).applied_to(&group)?), ..group })
}

impl Mutation for op::CreateTargetGroup {
    const FIELDS: &'static [&'static str] = health_check_fields!(
        "Name",
        "Protocol",
        "ProtocolVersion",
        "Port",
        "VpcId",
        "TargetType=instance",
        "TargetType=ip",
        "IpAddressType=ipv4",
        "Tags"
    );

    fn access(view: &View<'_>, input: &CreateTargetGroupInput) -> Result<Vec<Access>, Error> {
        balancer::check_name("Target group", &input.name)?;
        let arn = TargetGroup::arn_of(view.scope(), &format!("{}/*", input.name));
        Ok(access::to_create(
            Access::on(arn.clone()),
            "CreateTargetGroup",
            arn,
            &tags::parse(list(&input.tags)),
        ))
    }

    fn run(
        tx: &mut Transaction<'_>,
        caller: &Caller,
        input: &CreateTargetGroupInput,
    ) -> Result<CreateTargetGroupOutput, Error> {
        balancer::check_unreserved(caller, &input.name)?;
        let mut group = requested(tx, input)?;
        let tags = tags::parse(list(&input.tags));
        if let Some(existing) = TargetGroup::named(tx, &input.name)? {
            (group.suffix, group.attributes) = (existing.suffix.clone(), existing.attributes.clone());
            if group != existing.value || !balancer::has_tags(&existing, &tags) {
                let message = format!(
                    "A target group with the same name '{}' exists, but with different settings",
                    input.name
                );
                return Err(Error::new(code::DUPLICATE_TARGET_GROUP_NAME, message));
            }
        } else {
            group.suffix = balancer::suffix(tx);
            tx.put(&group)?;
            barque_service_kit::tags::add::<TargetGroup>(tx, &group.id(), tags)?;
        }
        Ok(CreateTargetGroupOutput { target_groups: Some(vec![describe(tx, &group)?]) })
    }
}

impl Mutation for op::ModifyTargetGroup {
    const FIELDS: &'static [&'static str] = health_check_fields!("TargetGroupArn");

    fn access(view: &View<'_>, input: &ModifyTargetGroupInput) -> Result<Vec<Access>, Error> {
        Ok(vec![TargetGroup::access(view, &input.target_group_arn)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &ModifyTargetGroupInput,
    ) -> Result<ModifyTargetGroupOutput, Error> {
        let mut group = TargetGroup::find(tx, &input.target_group_arn)?.value;
        group.health_check = Some(settings_of!(input).applied_to(&group)?);
        tx.put(&group)?;
        Ok(ModifyTargetGroupOutput { target_groups: Some(vec![describe(tx, &group)?]) })
    }
}

impl Mutation for op::DeleteTargetGroup {
    const FIELDS: &'static [&'static str] = &["TargetGroupArn"];

    fn access(view: &View<'_>, input: &DeleteTargetGroupInput) -> Result<Vec<Access>, Error> {
        Ok(vec![TargetGroup::access(view, &input.target_group_arn)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteTargetGroupInput,
    ) -> Result<DeleteTargetGroupOutput, Error> {
        let arn = &input.target_group_arn;
        let id = TargetGroup::parse(tx, &input.target_group_arn)?;
        if tx.referrers::<Rule>(&TargetGroup::key(id), None).next().is_some() {
            let message = format!("Target group '{arn}' is currently in use by a listener or a rule");
            return Err(Error::new(code::RESOURCE_IN_USE, message));
        }
        tx.delete::<TargetGroup>(id)?;
        Ok(DeleteTargetGroupOutput {})
    }
}

fn groups_of(view: &View<'_>, balancer: &LoadBalancer) -> Result<Vec<Stored<TargetGroup>>, Error> {
    let mut groups = Vec::new();
    for rule in view.list::<Rule>(&format!("{}/", balancer.id()), None) {
        for group in rule?.groups() {
            groups.push(TargetGroup::load(view, &group.target_group)?);
        }
    }
    Ok(groups)
}

impl Query for op::DescribeTargetGroups {
    const FIELDS: &'static [&'static str] =
        &["LoadBalancerArn", "TargetGroupArns", "Names", "Marker", "PageSize"];

    fn access(_: &View<'_>, _: &DescribeTargetGroupsInput) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &DescribeTargetGroupsInput) -> Result<DescribeTargetGroupsOutput, Error> {
        let mut groups = match (&input.load_balancer_arn, list(&input.target_group_arns), list(&input.names))
        {
            (None, [], []) => view.list::<TargetGroup>("", None).collect::<Result<_, _>>()?,
            (Some(arn), [], []) => groups_of(view, &LoadBalancer::find(view, arn)?.value)?,
            (None, arns, []) => TargetGroup::find_all(view, arns)?,
            (None, [], names) => TargetGroup::find_named(view, names)?,
            _ => {
                return Err(Error::invalid(
                    "Specify at most one of LoadBalancerArn, TargetGroupArns and Names",
                ));
            }
        };
        groups.retain(|group| !group.is_classic());
        let page = ("target-groups", input.marker.as_deref(), input.page_size);
        let (target_groups, next_marker) = paginate(page, groups, |it| it.id(), |it| describe(view, it))?;
        Ok(DescribeTargetGroupsOutput { next_marker, target_groups })
    }
}
