//! The attributes and quotas of Classic load balancers.

use barque_routing::elb::{Attributes, LoadBalancer, attribute};
use barque_service_kit::{Access, Caller, Error, Mutation, Page, Query, Resource, Transaction, View};

use super::shapes::{
    AccessLog, AdditionalAttribute, ConnectionDraining, ConnectionSettings, CrossZoneLoadBalancing,
    DescribeAccountLimitsOutput, DescribeLoadBalancerAttributesOutput, Limit, LoadBalancerAttributes,
    ModifyLoadBalancerAttributesOutput, code, op,
};
use super::{access_to, find, save, settings};
use crate::balancer::{LISTENERS_MAX, TARGETS_MAX};
use crate::{list, non_empty};

const DESYNC_MITIGATION_MODE: &str = "elb.http.desyncmitigationmode";
/// AWS's default for the minutes between the files of an access log. The proxy writes its log continuously.
const EMIT_INTERVAL: i32 = 60;

fn describe(balancer: &LoadBalancer) -> Option<LoadBalancerAttributes> {
    let classic = balancer.classic.as_ref()?;
    let has_log = balancer.flag(attribute::ACCESS_LOGS);
    Some(LoadBalancerAttributes {
        access_log: Some(AccessLog {
            emit_interval: has_log.then_some(EMIT_INTERVAL),
            enabled: has_log,
            s3_bucket_name: non_empty(balancer.attribute(attribute::ACCESS_LOGS_BUCKET)),
            s3_bucket_prefix: non_empty(balancer.attribute(attribute::ACCESS_LOGS_PREFIX)),
        }),
        additional_attributes: Some(vec![AdditionalAttribute {
            key: Some(DESYNC_MITIGATION_MODE.to_owned()),
            value: non_empty(balancer.attribute(attribute::DESYNC_MITIGATION_MODE)),
        }]),
        connection_draining: Some(ConnectionDraining {
            enabled: classic.is_draining_enabled,
            timeout: Some(classic.draining_timeout_s.cast_signed()),
        }),
        connection_settings: Some(ConnectionSettings {
            idle_timeout: balancer.number(attribute::IDLE_TIMEOUT).cast_signed(),
        }),
        cross_zone_load_balancing: Some(CrossZoneLoadBalancing {
            enabled: balancer.flag(attribute::CROSS_ZONE),
        }),
    })
}

/// Translates attributes to the keys of ELBv2.
fn changes(shape: &LoadBalancerAttributes) -> Result<Vec<(&'static str, String)>, Error> {
    let mut changes = Vec::new();
    if let Some(log) = &shape.access_log {
        changes.push((attribute::ACCESS_LOGS, log.enabled.to_string()));
        changes.push((attribute::ACCESS_LOGS_BUCKET, log.s3_bucket_name.clone().unwrap_or_default()));
        changes.push((attribute::ACCESS_LOGS_PREFIX, log.s3_bucket_prefix.clone().unwrap_or_default()));
    }
    changes.extend(
        shape.connection_settings.iter().map(|it| (attribute::IDLE_TIMEOUT, it.idle_timeout.to_string())),
    );
    changes.extend(
        shape.cross_zone_load_balancing.iter().map(|it| (attribute::CROSS_ZONE, it.enabled.to_string())),
    );
    for additional in list(&shape.additional_attributes) {
        if additional.key.as_deref() != Some(DESYNC_MITIGATION_MODE) {
            let message = format!("The only key of AdditionalAttributes is '{DESYNC_MITIGATION_MODE}'");
            return Err(Error::new(code::LOAD_BALANCER_ATTRIBUTE_NOT_FOUND, message));
        }
        changes.push((attribute::DESYNC_MITIGATION_MODE, additional.value.clone().unwrap_or_default()));
    }
    Ok(changes)
}

impl Mutation for op::ModifyLoadBalancerAttributes {
    const FIELDS: &'static [&'static str] = &[
        "LoadBalancerName",
        "LoadBalancerAttributes.AccessLog.Enabled",
        "LoadBalancerAttributes.AccessLog.S3BucketName",
        "LoadBalancerAttributes.AccessLog.S3BucketPrefix",
        "LoadBalancerAttributes.AccessLog.EmitInterval=60",
        "LoadBalancerAttributes.AdditionalAttributes",
        "LoadBalancerAttributes.ConnectionDraining",
        "LoadBalancerAttributes.ConnectionSettings",
        "LoadBalancerAttributes.CrossZoneLoadBalancing",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut balancer = find(tx, &input.load_balancer_name)?.value;
        let changes = changes(&input.load_balancer_attributes)?;
        let changes = changes.iter().map(|(key, value)| (*key, value.as_str()));
        balancer.attributes = crate::attributes::modified(&balancer, "Load balancer", changes)?;
        if let Some(ConnectionDraining { enabled, timeout }) =
            input.load_balancer_attributes.connection_draining
        {
            if timeout.is_some_and(|timeout| !(1..=3600).contains(&timeout)) {
                return Err(Error::invalid("The ConnectionDraining Timeout must be from 1 to 3600 seconds"));
            }
            let classic = settings(&mut balancer);
            classic.is_draining_enabled = enabled;
            classic.draining_timeout_s = timeout.map_or(classic.draining_timeout_s, i32::unsigned_abs);
        }
        save(tx, &balancer)?;
        let load_balancer_attributes = describe(&balancer);
        Ok(ModifyLoadBalancerAttributesOutput {
            load_balancer_attributes,
            load_balancer_name: Some(balancer.name),
        })
    }
}

impl Query for op::DescribeLoadBalancerAttributes {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let balancer = find(view, &input.load_balancer_name)?;
        Ok(DescribeLoadBalancerAttributesOutput { load_balancer_attributes: describe(&balancer) })
    }
}

impl Query for op::DescribeAccountLimits {
    const FIELDS: &'static [&'static str] = &["Marker", "PageSize"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let all = [
            ("classic-listeners", LISTENERS_MAX),
            ("classic-load-balancers", LoadBalancer::QUOTA as usize),
            ("classic-registered-instances", TARGETS_MAX),
        ];
        let entry = |(name, max): (&str, usize)| {
            Ok((name.to_owned(), Limit { max: Some(max.to_string()), name: Some(name.to_owned()) }))
        };
        let page = Page::new("limits", input.marker.as_deref(), input.page_size.unwrap_or(i32::MAX))?;
        let (limits, next_marker) = page.fill(all.map(entry))?;
        Ok(DescribeAccountLimitsOutput { limits: Some(limits), next_marker })
    }
}
