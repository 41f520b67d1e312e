//! The load balancers of a project. That of its ports forwards connections without interpreting them, as Docker does.
//! That of its sites serves HTTPS.

use super::groups::{ANYWHERE, Groups, Rule};
use super::secrets::resolve;
use super::session::{Session, error_at};
use crate::command::certificate;
use crate::command::lb::balancer::{Balancer, describe_addresses, pages};
use crate::command::lb::site::{self, Route, Sites};
use crate::command::lb::{elb, items};
use crate::error::Error;
use crate::invoke::{optional, text};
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

fn names(session: &Session) -> [String; 2] {
    [session.names.load_balancer(), session.names.site_load_balancer()]
}

/// Returns one of the project's load balancers, and its listeners.
async fn find(session: &Session, name: &str) -> Result<Option<(Balancer, Vec<Value>)>, Error> {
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
        barque_compose::Protocol::Tcp if port.site.is_some() => Protocol::Http,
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
    let all: Vec<_> =
        project.services.iter().flat_map(|it| it.ports.iter().map(|port| (port, it.network_mode))).collect();
    let (of_sites, ports): (Vec<_>, Vec<_>) = all.iter().copied().partition(|(port, _)| port.site.is_some());
    let name = session.names.load_balancer();
    let (balancer, listeners) = find(session, &name).await?.unzip();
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

    let sites = read_sites(session).await?;
    let routes = sites.iter().flat_map(|(_, sites)| sites.routes());
    let kept_routes: Vec<_> =
        routes.filter(|route| route.target_groups.iter().any(|it| retained.contains(it))).collect();
    let mut kept_ports: Vec<_> = kept.iter().filter_map(|listener| listener["Port"].as_i64()).collect();
    kept_ports.extend(site::PORTS.into_iter().filter(|_| !kept_routes.is_empty()).map(i64::from));

    let group = if all.is_empty() {
        String::new()
    } else {
        put_security_groups(session, groups, &all, &kept_ports, resolved).await?
    };
    let network = (groups.vpc.as_str(), group.as_str());
    put_sites(session, sites.map(|(_, sites)| sites), &of_sites, kept_routes, network, resolved).await?;
    if ports.is_empty() {
        return Ok(());
    }

    let arn = match balancer {
        Some(balancer) => balancer.arn,
        None => create(session, &name, network).await?,
    };
    resolve(resolved, Reference::LoadBalancer(name), None);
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

async fn read_sites(session: &Session) -> Result<Option<(Balancer, Sites)>, Error> {
    let Some((balancer, _)) = find(session, &session.names.site_load_balancer()).await? else {
        return Ok(None);
    };
    let sites = Sites::read(&session.invoker, &balancer.arn).await?;
    Ok(Some((balancer, sites)))
}

/// Makes the sites those of `ports`, and the `routes` of the services that are left as they are.
async fn put_sites(
    session: &Session,
    existing: Option<Sites>,
    ports: &[(&Port, NetworkMode)],
    mut routes: Vec<Route>,
    network: (&str, &str),
    resolved: &mut Resolved,
) -> Result<(), Error> {
    let name = session.names.site_load_balancer();
    for (port, mode) in ports {
        let domains = port.site.as_ref().map(|site| site.domains.clone()).unwrap_or_default();
        if let Some(domain) = routes.iter().find_map(|route| route.domains.intersection(&domains).next()) {
            let message = format!("{domain} is a domain of a service that is not selected, or of an orphan");
            return Err(error_at(&port.location, message));
        }

        let target_groups = vec![put_target_group(session, (port, *mode), network.0, resolved).await?];
        routes.push(Route { domains, target_groups });
        resolve(resolved, Reference::LoadBalancer(name.clone()), None);
    }

    let sites = match existing {
        Some(sites) => sites,
        None if routes.is_empty() => return Ok(()),
        None => Sites::read(&session.invoker, &create(session, &name, network).await?).await?,
    };
    let change = async |change, action: &str, input| session.change(change, action, input).await;
    sites.put(&session.invoker, &routes, &change).await
}

/// Returns the ID of the load balancers' group.
async fn put_security_groups(
    session: &Session,
    groups: &Groups<'_>,
    ports: &[(&Port, NetworkMode)],
    kept_ports: &[i64],
    resolved: &mut Resolved,
) -> Result<String, Error> {
    let name = session.names.load_balancer_group();
    let mut rules = groups.rules(&name);
    rules.retain(|rule| rule.ports.is_some_and(|(port, _)| kept_ports.contains(&port)));
    rules.insert(Rule::all(true, ANYWHERE));
    for (port, _) in ports {
        for number in if port.site.is_some() { &site::PORTS } else { std::slice::from_ref(&port.published) } {
            rules.extend(port.protocol.transports().iter().map(|protocol| Rule {
                protocol: (*protocol).to_owned(),
                ports: Some(((*number).into(), (*number).into())),
                ..Rule::all(false, if port.is_loopback { LOOPBACK } else { ANYWHERE })
            }));
        }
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
async fn create(session: &Session, name: &str, (vpc, group): (&str, &str)) -> Result<String, Error> {
    let input = json!({"Filters": [{"Name": "vpc-id", "Values": [vpc]}]});
    let subnets = session.invoker.list("ec2:DescribeSubnets", input, ("Subnets", "NextToken")).await?;
    let by_zone: BTreeMap<_, _> =
        subnets.iter().map(|it| (text(&it["AvailabilityZone"]), &it["SubnetId"])).collect();
    let balancer = LoadBalancerSpec {
        name,
        is_network: name == session.names.load_balancer(),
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
            health_check: match &port.site {
                Some(site) => HealthCheck::http(site.health_path.as_deref()),
                None => HealthCheck { port: port.health_port, ..HealthCheck::TCP },
            },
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

/// Deletes the load balancers and target groups that are not `used`.
pub(super) async fn prune(session: &Session, used: &[Reference]) -> Result<(), Error> {
    for name in names(session) {
        if !used.contains(&Reference::LoadBalancer(name.clone()))
            && let Some((balancer, _)) = find(session, &name).await?
        {
            let input = json!({"LoadBalancerArn": balancer.arn});
            session.change(format!("- load balancer {name}"), &elb("DeleteLoadBalancer"), input).await?;
        }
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
    let Some((balancer, listeners)) = find(session, &session.names.load_balancer()).await? else {
        return Ok(Default::default());
    };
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

/// Returns the routes of the project's sites.
pub(super) async fn routes(session: &Session) -> Result<Vec<Route>, Error> {
    Ok(read_sites(session).await?.iter().flat_map(|(_, sites)| sites.routes()).collect())
}

/// Waits until the load balancers serve all their ports, and the sites have their certificates. A domain that does not
/// lead here yet is only reported, because its records often change after the deployment.
pub(super) async fn wait_until_active(session: &Session) -> Result<(), Error> {
    for name in names(session) {
        let active = wait::until(ACTIVE_TIMEOUT_S, false, async || {
            Ok(match find(session, &name).await?.filter(|(balancer, _)| balancer.state != "active") {
                Some((it, _)) => {
                    Progress::NotYet(format!("the load balancer {name} is {}: {}", it.state, it.reason))
                }
                None => Progress::Reached(()),
            })
        });
        active.await?;
    }

    let Some((balancer, sites)) = read_sites(session).await? else { return Ok(()) };
    let domains: Vec<String> = sites.routes().flat_map(|route| route.domains).collect();
    if let Some(problem) =
        certificate::wait_for_sites(&session.invoker, &domains.iter().collect(), false).await?
    {
        eprintln!(
            "barque: {problem} {}",
            describe_addresses(&balancer.nodes(session.channel.clone()).await?)
        );
    }
    Ok(())
}
