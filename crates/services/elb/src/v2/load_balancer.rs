//! Application and network load balancers.

use barque_aws_protocol::shape::Timestamp;
use barque_routing::elb::{Arn, Attributes, LoadBalancer, LoadBalancerType, Status, attribute};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Transaction, View};

use super::shapes::{
    self, AvailabilityZone, CreateLoadBalancerInput, CreateLoadBalancerOutput, DeleteLoadBalancerInput,
    DeleteLoadBalancerOutput, DescribeLoadBalancersInput, DescribeLoadBalancersOutput, IpAddressType,
    LoadBalancerSchemeEnum, LoadBalancerState, LoadBalancerStateEnum, LoadBalancerTypeEnum,
    SetIpAddressTypeInput, SetIpAddressTypeOutput, SetSecurityGroupsInput, SetSecurityGroupsOutput,
    SetSubnetsInput, SetSubnetsOutput, SubnetMapping, code, op,
};
use super::{Addressed, list, paginate, tags};
use crate::{access, balancer};

fn describe(view: &View<'_>, balancer: &LoadBalancer) -> Result<shapes::LoadBalancer, Error> {
    let (code, reason) = match balancer.status(view)? {
        Status::Active => (LoadBalancerStateEnum::Active, None),
        Status::Provisioning(reason) => (LoadBalancerStateEnum::Provisioning, Some(reason)),
        Status::Impaired(reason) => (LoadBalancerStateEnum::ActiveImpaired, Some(reason)),
    };
    let is_network = balancer.r#type() == LoadBalancerType::Network;
    Ok(shapes::LoadBalancer {
        availability_zones: Some(zones(balancer)),
        canonical_hosted_zone_id: Some(balancer::HOSTED_ZONE_ID.to_owned()),
        created_time: Some(Timestamp::from_ms(balancer.created_at_ms)),
        dns_name: Some(balancer.dns_name.clone()),
        ip_address_type: Some(ip_address_type(balancer)),
        load_balancer_arn: Some(balancer.arn(view.scope())),
        load_balancer_name: Some(balancer.name.clone()),
        scheme: LoadBalancerSchemeEnum::parse(balancer::scheme(balancer.is_internal)),
        security_groups: Some(balancer.security_groups.clone()).filter(|groups| !groups.is_empty()),
        state: Some(LoadBalancerState { code: Some(code), reason }),
        r#type: Some(if is_network {
            LoadBalancerTypeEnum::Network
        } else {
            LoadBalancerTypeEnum::Application
        }),
        vpc_id: Some(balancer.vpc.clone()),
        ..Default::default()
    })
}

const fn ip_address_type(balancer: &LoadBalancer) -> IpAddressType {
    if balancer.is_dualstack { IpAddressType::Dualstack } else { IpAddressType::Ipv4 }
}

fn zones(balancer: &LoadBalancer) -> Vec<AvailabilityZone> {
    let zones = balancer.zones.iter().map(|zone| AvailabilityZone {
        load_balancer_addresses: Some(Vec::new()),
        subnet_id: Some(zone.subnet.clone()),
        zone_name: Some(zone.name.clone()),
        ..Default::default()
    });
    zones.collect()
}

fn subnet_ids(subnets: &[String], mappings: &[SubnetMapping]) -> Result<Vec<String>, Error> {
    if !subnets.is_empty() && !mappings.is_empty() {
        return Err(Error::invalid("You can specify either subnets or subnet mappings, not both"));
    }
    let mapped = mappings.iter().map(|mapping| mapping.subnet_id.clone().unwrap_or_default());
    Ok(subnets.iter().cloned().chain(mapped).collect())
}

/// Returns the load balancer that `input` describes, without its network settings.
fn requested(input: &CreateLoadBalancerInput) -> Result<LoadBalancer, Error> {
    balancer::check_name("Load balancer", &input.name)?;
    let is_network = input.r#type == Some(LoadBalancerTypeEnum::Network);
    Ok(LoadBalancer {
        name: input.name.clone(),
        r#type: if is_network { LoadBalancerType::Network } else { LoadBalancerType::Application }.into(),
        is_internal: input.scheme == Some(LoadBalancerSchemeEnum::Internal),
        is_dualstack: input.ip_address_type == Some(IpAddressType::Dualstack),
        ..Default::default()
    })
}

impl Mutation for op::CreateLoadBalancer {
    const FIELDS: &'static [&'static str] = &[
        "Name",
        "Type=application",
        "Type=network",
        "Scheme",
        "Subnets",
        "SubnetMappings.SubnetId",
        "SecurityGroups",
        "IpAddressType=ipv4",
        "IpAddressType=dualstack",
        "EnablePrefixForIpv6SourceNat=off",
        "Tags",
    ];

    fn access(view: &View<'_>, input: &CreateLoadBalancerInput) -> Result<Vec<Access>, Error> {
        let balancer = LoadBalancer { suffix: "*".into(), ..requested(input)? };
        let arn = balancer.arn(view.scope());
        let access = Access::on(arn.clone())
            .key(access::SCHEME, balancer::scheme(balancer.is_internal))
            .key_values(access::SUBNET, subnet_ids(list(&input.subnets), list(&input.subnet_mappings))?)
            .key_values(access::SECURITY_GROUP, list(&input.security_groups).to_vec());
        Ok(access::to_create(access, "CreateLoadBalancer", arn, &tags::parse(list(&input.tags))))
    }

    fn run(
        tx: &mut Transaction<'_>,
        caller: &Caller,
        input: &CreateLoadBalancerInput,
    ) -> Result<CreateLoadBalancerOutput, Error> {
        balancer::check_unreserved(caller, &input.name)?;
        let mut new = requested(input)?;
        let tags = tags::parse(list(&input.tags));
        balancer::set_subnets(
            tx,
            &mut new,
            &subnet_ids(list(&input.subnets), list(&input.subnet_mappings))?,
        )?;
        balancer::set_security_groups(tx, &mut new, list(&input.security_groups))?;
        match LoadBalancer::named(tx, &input.name)? {
            Some(existing) if balancer::is_repeated(&existing, &new, &tags) => new = existing.value,
            Some(_) => {
                let message = format!(
                    "A load balancer with the same name '{}' exists, but with different settings",
                    input.name
                );
                return Err(Error::new(code::DUPLICATE_LOAD_BALANCER_NAME, message));
            }
            None => {
                new.suffix = balancer::suffix(tx);
                balancer::create(tx, &mut new, tags)?;
            }
        }
        Ok(CreateLoadBalancerOutput { load_balancers: Some(vec![describe(tx, &new)?]) })
    }
}

impl Mutation for op::DeleteLoadBalancer {
    const FIELDS: &'static [&'static str] = &["LoadBalancerArn"];

    fn access(view: &View<'_>, input: &DeleteLoadBalancerInput) -> Result<Vec<Access>, Error> {
        Ok(vec![LoadBalancer::access(view, &input.load_balancer_arn)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteLoadBalancerInput,
    ) -> Result<DeleteLoadBalancerOutput, Error> {
        let arn = &input.load_balancer_arn;
        let id = LoadBalancer::parse(tx, &input.load_balancer_arn)?;
        if tx.get::<LoadBalancer>(id)?.is_some_and(|balancer| balancer.flag(attribute::DELETION_PROTECTION)) {
            let message =
                format!("Load balancer '{arn}' cannot be deleted because deletion protection is enabled");
            return Err(Error::new(code::OPERATION_NOT_PERMITTED, message));
        }
        tx.delete::<LoadBalancer>(id)?;
        Ok(DeleteLoadBalancerOutput {})
    }
}

impl Query for op::DescribeLoadBalancers {
    const FIELDS: &'static [&'static str] = &["LoadBalancerArns", "Names", "Marker", "PageSize"];

    fn access(_: &View<'_>, _: &DescribeLoadBalancersInput) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(
        view: &View<'_>,
        input: &DescribeLoadBalancersInput,
    ) -> Result<DescribeLoadBalancersOutput, Error> {
        let mut balancers = match (list(&input.load_balancer_arns), list(&input.names)) {
            ([], []) => view.list::<LoadBalancer>("", None).collect::<Result<_, _>>()?,
            (arns, []) => LoadBalancer::find_all(view, arns)?,
            ([], names) => LoadBalancer::find_named(view, names)?,
            _ => {
                let message =
                    "Load balancer names and load balancer ARNs cannot be specified at the same time";
                return Err(Error::invalid(message));
            }
        };
        balancers.retain(|balancer| balancer.classic.is_none());
        let page = ("load-balancers", input.marker.as_deref(), input.page_size);
        let (load_balancers, next_marker) = paginate(page, balancers, |it| it.id(), |it| describe(view, it))?;
        Ok(DescribeLoadBalancersOutput { load_balancers, next_marker })
    }
}

impl Mutation for op::SetSubnets {
    const FIELDS: &'static [&'static str] = &[
        "LoadBalancerArn",
        "Subnets",
        "SubnetMappings.SubnetId",
        "IpAddressType=ipv4",
        "IpAddressType=dualstack",
        "EnablePrefixForIpv6SourceNat=off",
    ];

    fn access(view: &View<'_>, input: &SetSubnetsInput) -> Result<Vec<Access>, Error> {
        let subnets = subnet_ids(list(&input.subnets), list(&input.subnet_mappings))?;
        Ok(vec![LoadBalancer::access(view, &input.load_balancer_arn)?.key_values(access::SUBNET, subnets)])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &SetSubnetsInput) -> Result<SetSubnetsOutput, Error> {
        let mut changed = LoadBalancer::find(tx, &input.load_balancer_arn)?.value;
        balancer::set_subnets(
            tx,
            &mut changed,
            &subnet_ids(list(&input.subnets), list(&input.subnet_mappings))?,
        )?;
        changed.is_dualstack =
            input.ip_address_type.map_or(changed.is_dualstack, |it| it == IpAddressType::Dualstack);
        tx.put(&changed)?;
        let availability_zones = Some(zones(&changed));
        let ip_address_type = Some(ip_address_type(&changed));
        Ok(SetSubnetsOutput { availability_zones, ip_address_type, ..Default::default() })
    }
}

impl Mutation for op::SetSecurityGroups {
    const FIELDS: &'static [&'static str] =
        &["LoadBalancerArn", "SecurityGroups", "EnforceSecurityGroupInboundRulesOnPrivateLinkTraffic=on"];

    fn access(view: &View<'_>, input: &SetSecurityGroupsInput) -> Result<Vec<Access>, Error> {
        let access = LoadBalancer::access(view, &input.load_balancer_arn)?;
        Ok(vec![access.key_values(access::SECURITY_GROUP, input.security_groups.clone())])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &SetSecurityGroupsInput,
    ) -> Result<SetSecurityGroupsOutput, Error> {
        let mut changed = LoadBalancer::find(tx, &input.load_balancer_arn)?.value;
        if changed.security_groups.is_empty() != input.security_groups.is_empty() {
            let message = "A load balancer that has security groups must keep at least one, and one that was created \
                           without them cannot get any";
            return Err(Error::new(code::INVALID_CONFIGURATION_REQUEST, message));
        }
        balancer::set_security_groups(tx, &mut changed, &input.security_groups)?;
        tx.put(&changed)?;
        Ok(SetSecurityGroupsOutput {
            security_group_ids: Some(changed.security_groups),
            ..Default::default()
        })
    }
}

impl Mutation for op::SetIpAddressType {
    const FIELDS: &'static [&'static str] =
        &["LoadBalancerArn", "IpAddressType=ipv4", "IpAddressType=dualstack"];

    fn access(view: &View<'_>, input: &SetIpAddressTypeInput) -> Result<Vec<Access>, Error> {
        Ok(vec![LoadBalancer::access(view, &input.load_balancer_arn)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &SetIpAddressTypeInput,
    ) -> Result<SetIpAddressTypeOutput, Error> {
        let mut changed = LoadBalancer::find(tx, &input.load_balancer_arn)?.value;
        changed.is_dualstack = input.ip_address_type == IpAddressType::Dualstack;
        tx.put(&changed)?;
        Ok(SetIpAddressTypeOutput { ip_address_type: Some(ip_address_type(&changed)) })
    }
}
