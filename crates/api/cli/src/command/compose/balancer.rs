//! The Network Load Balancer of a project. It forwards connections without interpreting them, as Docker does.

use super::groups::{ANYWHERE, Groups, Rule};
use super::secrets::resolve;
use super::session::{Session, error_at};
use crate::command::lb::balancer::{Balancer, pages};
use crate::command::lb::unpublish::optional;
use crate::command::lb::{elb, items};
use crate::error::Error;
use crate::invoke::text;
use crate::wait::{self, Progress};
use barque_compose::{NetworkMode, Port, Project, Reference, Resolved};
use barque_elb_client::{
    HealthCheck, ListenerSpec, LoadBalancerSpec, Protocol, TargetGroupSpec, ensure_attributes,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const LOOPBACK: &str = "127.0.0.0/8";
/// The longest time for which a task that stops may finish its connections.
const DEREGISTRATION_DELAY_S: u32 = 10;
/// The longest time to wait for the load balancer after the services are ready.
const ACTIVE_TIMEOUT_S: u64 = 15;

/// Returns the project's load balancer and its listeners.
async fn find(session: &Session) -> Result<Option<(Balancer, Vec<Value>)>, Error> {
    let name = session.names.load_balancer();
    let found = session.invoker.call(&elb("DescribeLoadBalancers"), json!({"Names": [name]})).await;
    let Some(found) = optional(found, "LoadBalancerNotFound")? else { return Ok(None) };
    let balancer = Balancer::from_v2(&found["LoadBalancers"][0]);
    session.require_owned(format!("load balancer {name}"), &tags(session, &json!(balancer.arn)).await?)?;
    let input = json!({"LoadBalancerArn": balancer.arn});
    Ok(Some((balancer, pages(&session.invoker, &elb("DescribeListeners"), input, "Listeners").await?)))
}

async fn tags(session: &Session, arn: &Value) -> Result<Value, Error> {
    let mut described = session.invoker.call(&elb("DescribeTags"), json!({"ResourceArns": [arn]})).await?;
    Ok(described["TagDescriptions"][0]["Tags"].take())
}

async fn write(session: &Session, operation: &str, input: Value) -> Result<Value, Error> {
    session.write(&elb(operation), input).await
}

const fn protocol(port: &Port) -> Protocol {
    match port.protocol {
        barque_compose::Protocol::Tcp => Protocol::Tcp,
        barque_compose::Protocol::Udp => Protocol::Udp,
        barque_compose::Protocol::TcpUdp => Protocol::TcpUdp,
    }
}

fn target_group(listener: &Value) -> String {
    text(&listener["DefaultActions"][0]["TargetGroupArn"])
}

/// Makes the listeners those of the project's ports, and those that forward to `retained` target groups.
pub(super) async fn put(
    session: &Session,
    project: &Project,
    groups: &Groups<'_>,
    retained: &BTreeSet<String>,
    resolved: &mut Resolved,
) -> Result<(), Error> {
    let ports: Vec<_> =
        project.services.iter().flat_map(|it| it.ports.iter().map(|port| (port, it.network_mode))).collect();
    let (balancer, listeners) = find(session).await?.unzip();
    let (kept, listeners): (Vec<_>, Vec<_>) =
        listeners.into_iter().flatten().partition(|it| retained.contains(&target_group(it)));
    if let Some((port, _)) = ports.iter().find(|(port, _)| kept.iter().any(|it| it["Port"] == port.published))
    {
        let message = format!(
            "port {} is published by a service that is not selected, or by an orphan",
            port.published
        );
        return Err(error_at(&port.location, message));
    }
    for listener in listeners.iter().filter(|it| !ports.iter().any(|(port, _)| it["Port"] == port.published))
    {
        let input = json!({"ListenerArn": listener["ListenerArn"]});
        session.change(format!("- listener {}", listener["Port"]), &elb("DeleteListener"), input).await?;
    }
    if ports.is_empty() {
        return Ok(());
    }
    let group = put_security_groups(session, groups, &ports, &kept, resolved).await?;
    let arn = match balancer {
        Some(balancer) => balancer.arn,
        None => create(session, &groups.vpc, &group).await?,
    };
    for (port, mode) in ports {
        let group = put_target_group(session, (port, mode), &groups.vpc, resolved).await?;
        let existing = listeners.iter().find(|listener| listener["Port"] == port.published);
        if existing.is_some_and(|listener| target_group(listener) == group) {
            continue;
        }

        let sign = if existing.is_some() { '~' } else { '+' };
        session.announce(format!("{sign} listener {}", port.published))?;

        let listener = ListenerSpec {
            load_balancer_arn: &arn,
            protocol: protocol(port),
            port: port.published.into(),
            target_group_arns: vec![group],
        };
        let existing_arn = existing.and_then(|listener| listener["ListenerArn"].as_str());
        listener.ensure(existing_arn, |operation, input| write(session, operation, input)).await?;
    }
    Ok(())
}

/// Returns the ID of the load balancer's group.
async fn put_security_groups(
    session: &Session,
    groups: &Groups<'_>,
    ports: &[(&Port, NetworkMode)],
    kept_listeners: &[Value],
    resolved: &mut Resolved,
) -> Result<String, Error> {
    let name = session.names.load_balancer_group();
    let mut rules = groups.rules(&name);
    rules.retain(|rule| {
        rule.ports.is_some_and(|(port, _)| kept_listeners.iter().any(|it| it["Port"] == port))
    });
    rules.insert(Rule::all(true, ANYWHERE));
    for (port, _) in ports {
        rules.extend(port.protocol.transports().iter().map(|protocol| Rule {
            protocol: (*protocol).to_owned(),
            ports: Some((port.published.into(), port.published.into())),
            ..Rule::all(false, if port.is_loopback { LOOPBACK } else { ANYWHERE })
        }));
    }
    let id = groups.put(&name, true, |_| rules, resolved).await?;
    if ports.iter().any(|(_, mode)| *mode == NetworkMode::Awsvpc) {
        groups
            .put(&session.names.targets_group(), true, |_| [Rule::all(false, &id)].into(), resolved)
            .await?;
    }
    Ok(id)
}

/// Returns the new load balancer's ARN, which is empty if this pass changes nothing.
async fn create(session: &Session, vpc: &str, group: &str) -> Result<String, Error> {
    let input = json!({"Filters": [{"Name": "vpc-id", "Values": [vpc]}]});
    let subnets = session.invoker.list("ec2:DescribeSubnets", input, ("Subnets", "NextToken")).await?;
    let by_zone: BTreeMap<_, _> =
        subnets.iter().map(|it| (text(&it["AvailabilityZone"]), &it["SubnetId"])).collect();
    let name = session.names.load_balancer();
    let balancer = LoadBalancerSpec {
        name: &name,
        is_network: true,
        is_internal: false,
        subnets: by_zone.into_values().map(text).collect(),
        security_group: group,
        tags: Some(session.tags()),
    };

    session.announce(format!("+ load balancer {name}"))?;
    let (arn, _) =
        balancer.ensure(|operation, input| write(session, operation, input)).await?.unwrap_or_default();
    Ok(arn)
}

/// Returns the ARN of the port's target group.
async fn put_target_group(
    session: &Session,
    (port, mode): (&Port, NetworkMode),
    vpc: &str,
    resolved: &mut Resolved,
) -> Result<String, Error> {
    let name = &port.target_group;
    let reference = Reference::TargetGroup(port.target_group.clone());
    if let Some(arn) = resolved.values.get(&reference) {
        return Ok(arn.clone());
    }
    let found = session.invoker.call(&elb("DescribeTargetGroups"), json!({"Names": [name]})).await;
    let found = optional(found, "TargetGroupNotFound")?.unwrap_or_default();
    let group = &found["TargetGroups"][0];

    let arn = if group.is_object() {
        Some(text(&group["TargetGroupArn"]))
    } else {
        let spec = TargetGroupSpec {
            name,
            protocol: protocol(port),
            port: port.target,
            vpc_id: vpc,
            has_ip_targets: mode == NetworkMode::Awsvpc,
            health_check: HealthCheck { port: port.health_port, ..HealthCheck::TCP },
            tags: Some(session.tags()),
        };
        session.announce(format!("+ target group {name}"))?;
        spec.ensure(|operation, input| write(session, operation, input)).await?
    };

    // A group gets its listener last, so one without a listener may be the remainder of an interrupted command.
    if let Some(arn) = &arn
        && items(&group["LoadBalancerArns"]).next().is_none()
    {
        session.require_owned(format!("target group {name}"), &tags(session, &json!(arn)).await?)?;
        ensure_attributes(arn, DEREGISTRATION_DELAY_S, |operation, input| write(session, operation, input))
            .await?;
    }
    Ok(resolve(resolved, reference, arn))
}

/// Deletes the target groups that are not `used` and, if none is, the load balancer.
pub(super) async fn prune(session: &Session, used: &[Reference]) -> Result<(), Error> {
    if !used.iter().any(|reference| matches!(reference, Reference::TargetGroup(_)))
        && let Some((Balancer { name, arn, .. }, _)) = find(session).await?
    {
        let input = json!({"LoadBalancerArn": arn});
        session.change(format!("- load balancer {name}"), &elb("DeleteLoadBalancer"), input).await?;
    }
    for group in pages(&session.invoker, &elb("DescribeTargetGroups"), json!({}), "TargetGroups").await? {
        let name = text(&group["TargetGroupName"]);
        let arn = &group["TargetGroupArn"];
        if session.names.could_name_target_group(&name)
            && !used.contains(&Reference::TargetGroup(name.clone()))
            && session.owns(&tags(session, arn).await?)
        {
            let input = json!({"TargetGroupArn": arn});
            session.change(format!("- target group {name}"), &elb("DeleteTargetGroup"), input).await?;
        }
    }
    Ok(())
}

/// Returns the load balancer's DNS name, and for each listener its target group and the port that the nodes have bound.
pub(super) async fn published(session: &Session) -> Result<(String, Vec<(String, u64)>), Error> {
    let Some((balancer, listeners)) = find(session).await? else { return Ok(Default::default()) };
    let nodes = balancer.nodes(session.channel.clone()).await?;
    let port = |listener: &Value| {
        let port = listener["Port"].as_u64().unwrap_or_default();
        nodes.iter().find_map(|node| node.substituted_ports.get(&port).copied()).unwrap_or(port)
    };
    Ok((
        balancer.dns_name,
        listeners.iter().map(|listener| (target_group(listener), port(listener))).collect(),
    ))
}

/// Waits until the load balancer, if there is one, serves all its ports.
pub(super) async fn wait_until_active(session: &Session) -> Result<(), Error> {
    let active = wait::until(ACTIVE_TIMEOUT_S, false, async || {
        Ok(match find(session).await?.filter(|(balancer, _)| balancer.state != "active") {
            Some((it, _)) => {
                Progress::NotYet(format!("the load balancer {} is {}: {}", it.name, it.state, it.reason))
            }
            None => Progress::Reached(()),
        })
    });
    active.await
}
