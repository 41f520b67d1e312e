//! The security groups and the network load balancer of a control plane.
//!
//! They are found by their names, which the EC2 and ELB APIs reserve for EKS. Callers can delete or change them.

use super::{API_SERVER_PORT, ETCD_CLIENT_PORT, ETCD_PEER_PORT, update, update_cluster};
use crate::driver::{ClusterContext, DriverError, Progress};
use crate::stored::{ControlPlane, Issue};
use barque_context::{Consistency, DEFAULT_LOAD_BALANCER_DOMAIN};
use barque_elb_client::{
    HealthCheck, ListenerSpec, LoadBalancerSpec, Protocol, TargetGroupSpec, ensure_attributes,
};
use barque_model::security_group::{Direction, Peer};
use barque_routing::elb::{
    Action, Arn, BY_NAME, Exposure, Listener, ListenerChange, LoadBalancer, Node, Status, TargetGroup,
};
use barque_service_kit::{Resource, StoreError, View, read, transact};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// The suffixes of the names of the security groups, in the order of their deletion.
const GROUPS: [&str; 3] = ["etcd", "endpoint", "cluster"];
/// The suffix of the names of the load balancer and the target group.
const BALANCER: &str = "api";
/// Watches never end by themselves. After this delay, the API server asks its clients to reconnect.
const DEREGISTRATION_DELAY_S: u32 = 3;

/// The state of the load balancer.
struct Balancer {
    row: LoadBalancer,
    status: Status,
    nodes: Vec<Node>,
    /// The ARN of the listener on the endpoint's port.
    listener: Option<String>,
    /// Whether that listener forwards to the API servers.
    is_forwarding: bool,
}

/// Creates what is missing, publishes the endpoint, and returns the load balancer's problems.
pub(super) async fn ensure(context: &mut ClusterContext) -> Result<Vec<Issue>, DriverError> {
    // The ID of a group derives from its name, so a deleted group returns with the same ID.
    let lacks_group = GROUPS.iter().any(|suffix| find_group(context, suffix).is_none());
    if lacks_group || context.control_plane.client_ranges != client_ranges(context) {
        context.control_plane = create_groups(context).await?;
    }
    let is_complete = |it: &Balancer| it.is_forwarding && it.row.dns_name == context.control_plane.dns_name;
    let Some(balancer) = find_balancer(context).await?.filter(is_complete) else {
        context.control_plane = create_balancer(context).await?;
        return Ok(vec![Issue::new("Other", "The load balancer of the endpoint is being created.")]);
    };
    if balancer.row.is_internal == context.cluster.endpoint_public_access {
        change_scheme(context, &balancer.row).await?;
        return Ok(vec![Issue::new("Other", "The access to the endpoint is being changed.")]);
    }

    publish(context, &balancer).await?;
    Ok(match balancer.status {
        Status::Active => Vec::new(),
        Status::Provisioning(cause) | Status::Impaired(cause) => {
            let message =
                format!("The load balancer {} of the endpoint is not ready: {cause}", balancer.row.name);
            vec![Issue::new("ClusterUnreachable", message)]
        }
    })
}

/// Changes the scheme in place, which ELB's API cannot do, so that the nodes keep their connections.
async fn change_scheme(context: &ClusterContext, balancer: &LoadBalancer) -> Result<(), StoreError> {
    transact(&context.master, &context.caller(), |tx| {
        let Some(stored) = tx.get::<LoadBalancer>(&balancer.id())? else { return Ok(()) };
        tx.put(&LoadBalancer { is_internal: !context.cluster.endpoint_public_access, ..stored.value })?;

        for listener in balancer.listeners(tx)? {
            let listener = Listener { exposure: Exposure::Unspecified.into(), ..listener.value };
            tx.put(&listener)?;
            // After a conflict, the load balancer's nodes report the port.
            ListenerChange::default().settle(tx, &listener.id())?;
        }
        Ok(())
    })
    .await
}

async fn find_balancer(context: &ClusterContext) -> Result<Option<Balancer>, StoreError> {
    read(&context.master, Consistency::Stale, |view| {
        let name = context.resource_name(BALANCER);
        let Some(row) = view.find::<LoadBalancer>(BY_NAME, &name, None).next().transpose()? else {
            return Ok(None);
        };
        let listener = row.listeners(view)?.into_iter().find(|it| it.port == context.control_plane.port);
        let target_group = &context.control_plane.target_group_arn;
        let is_forwarding = listener.as_ref().map_or(Ok(false), |it| forwards_to(view, it, target_group))?;
        Ok(Some(Balancer {
            status: row.status(view)?,
            nodes: row.nodes(view)?.into_iter().map(|node| node.value).collect(),
            listener: listener.map(|it| it.arn(view.scope())),
            is_forwarding,
            row: row.value,
        }))
    })
    .await
}

fn forwards_to(view: &View<'_>, listener: &Listener, target_group_arn: &str) -> Result<bool, StoreError> {
    let action = listener.rules(view)?.pop().and_then(|rule| rule.value.action);
    let Some(Action::Forward(forward)) = action else { return Ok(false) };
    let arns = forward.groups.iter().map(|it| TargetGroup::arn_of(view.scope(), &it.target_group));
    Ok(Vec::from_iter(arns) == [target_group_arn])
}

/// Records the endpoint that clients should use. That is the load balancer's name, unless it is in a domain that
/// only tasks or only some clients resolve. Then it is a floating address or, failing that, an ingress address,
/// which changes only if its node is lost.
async fn publish(context: &mut ClusterContext, balancer: &Balancer) -> Result<(), DriverError> {
    let name = &balancer.row.dns_name;
    let port = context.control_plane.port;
    let is_local = name.ends_with(".localhost");
    let needs_address = context.cluster.endpoint_public_access
        && (is_local || name.ends_with(&format!(".elb.{DEFAULT_LOAD_BALANCER_DOMAIN}")));
    let nodes = || balancer.nodes.iter().filter(|node| needs_address && !node.ingress_address.is_empty());
    let floating = floating_addresses(&balancer.nodes).filter(|_| needs_address).collect::<Vec<_>>();
    let mut addresses =
        Vec::from_iter(nodes().map(|node| &node.ingress_address).chain(floating.clone()).cloned());
    addresses.sort();
    addresses.dedup();
    // Addresses are in the API servers' certificates, so only an addition is worth replacing them.
    if addresses.iter().any(|address| !context.control_plane.addresses.contains(address)) {
        context.control_plane = update(context, |row| row.addresses.clone_from(&addresses)).await?;
    }
    let url = |host: &str| format!("https://{host}:{port}");
    let endpoint = if !needs_address {
        url(name)
    } else if is_local {
        url(&Ipv4Addr::LOCALHOST.to_string())
    } else {
        let current = &context.cluster.endpoint;
        let ready = nodes().filter(|node| node.is_ready && is_connected(context, node));
        let hosts = Vec::from_iter(
            ready.flat_map(|node| [&node.ingress_address].into_iter().chain(&node.further_addresses)),
        );

        // An address still floats while only one of its hosts is left, so the current endpoint remains a candidate.
        let is_floating = |host: &String| floating.contains(&host);
        let candidates = hosts.into_iter().filter(|host| context.control_plane.addresses.contains(host));
        let best = candidates.min_by_key(|host| (!is_floating(host), url(host) != *current));
        best.map_or_else(|| current.clone(), |host| url(host))
    };
    if endpoint != context.cluster.endpoint || context.cluster.cluster_security_group_id.is_empty() {
        update_cluster(context, |cluster| {
            cluster.endpoint.clone_from(&endpoint);
            cluster.cluster_security_group_id.clone_from(&context.control_plane.security_group);
        })
        .await?;
    }
    Ok(())
}

/// Returns the IPv4 addresses that several hosts can hold.
fn floating_addresses(nodes: &[Node]) -> impl Iterator<Item = &String> {
    let all = || nodes.iter().flat_map(|node| &node.further_addresses);
    all().filter(move |address| {
        address.parse::<Ipv4Addr>().is_ok() && all().filter(|it| it == address).count() > 1
    })
}

fn is_connected(context: &ClusterContext, node: &Node) -> bool {
    let instance = node.instance.parse().ok();
    context
        .master
        .replica()
        .with_state(|state| instance.and_then(|id| state.instance(id)).is_some_and(|it| it.connected))
}

fn find_group(context: &ClusterContext, suffix: &str) -> Option<String> {
    let name = context.resource_name(suffix);
    context.master.replica().with_state(|state| {
        let mut groups = state.security_groups();
        let group =
            groups.find(|group| group.name == name && group.vpc.to_string() == context.cluster.vpc_id)?;
        Some(group.id.to_string())
    })
}

async fn ensure_group(context: &ClusterContext, suffix: &str) -> Result<String, DriverError> {
    if let Some(id) = find_group(context, suffix) {
        return Ok(id);
    }
    let input = json!({
        "GroupName": context.resource_name(suffix),
        "Description": format!("EKS cluster {}: {suffix}", context.cluster.name),
        "VpcId": context.cluster.vpc_id,
    });
    text(&context.invoke("ec2:CreateSecurityGroup", input).await?["GroupId"])
}

/// Returns the CIDR blocks of the endpoint's clients.
fn client_ranges(context: &ClusterContext) -> Vec<String> {
    let cluster = &context.cluster;
    let vpc = context.master.replica().with_state(|state| state.network().vpc(cluster.vpc_id.parse().ok()?));

    let public = cluster.public_access_cidrs.iter().filter(|_| cluster.endpoint_public_access).cloned();
    public.chain(vpc.map(|vpc| vpc.range.to_string())).collect()
}

async fn create_groups(context: &ClusterContext) -> Result<ControlPlane, DriverError> {
    let port = context.control_plane.port;
    let [etcd, endpoint, members] = GROUPS;
    let etcd = ensure_group(context, etcd).await?;
    let endpoint = ensure_group(context, endpoint).await?;
    let members = ensure_group(context, members).await?;

    let ranges = client_ranges(context);
    let from_range = |range: &String| json!({"IpProtocol": "tcp", "FromPort": port, "ToPort": port, "IpRanges": [{"CidrIp": range}]});
    // The revocations come first, because the group has no room for two full lists.
    for range in admitted_ranges(context, &endpoint).iter().filter(|range| !ranges.contains(range)) {
        let input = json!({"GroupId": endpoint, "IpPermissions": [from_range(range)]});
        ignore(context.invoke("ec2:RevokeSecurityGroupIngress", input).await, "InvalidPermission.NotFound")?;
    }

    let clients = ranges.iter().map(|range| (&endpoint, from_range(range)));
    let internal = [
        (&members, json!({"IpProtocol": "-1", "UserIdGroupPairs": [{"GroupId": members}]})),
        (&members, from_group(&endpoint, API_SERVER_PORT)),
        (&etcd, from_group(&members, ETCD_CLIENT_PORT)),
        (&etcd, from_group(&etcd, ETCD_PEER_PORT)),
    ];
    for (group, rule) in Vec::from_iter(internal.into_iter().chain(clients)) {
        let input = json!({"GroupId": group, "IpPermissions": [rule]});
        ignore(
            context.invoke("ec2:AuthorizeSecurityGroupIngress", input).await,
            "InvalidPermission.Duplicate",
        )?;
    }
    let row = update(context, |row| {
        row.security_group.clone_from(&members);
        row.etcd_security_group.clone_from(&etcd);
        row.endpoint_security_group.clone_from(&endpoint);
        row.client_ranges.clone_from(&ranges);
    });
    Ok(row.await?)
}

/// Returns the CIDR blocks of a group's inbound rules.
fn admitted_ranges(context: &ClusterContext, group: &str) -> Vec<String> {
    context.master.replica().with_state(|state| {
        let groups = state.security_groups().filter(|it| it.id.to_string() == group);
        let inbound = groups.flat_map(|it| &it.rules).filter(|rule| rule.direction == Direction::Ingress);

        inbound
            .filter_map(
                |rule| if let Peer::Addresses(block) = rule.peer { Some(block.to_string()) } else { None },
            )
            .collect()
    })
}

fn from_group(group: &str, port: u16) -> Value {
    json!({"IpProtocol": "tcp", "FromPort": port, "ToPort": port, "UserIdGroupPairs": [{"GroupId": group}]})
}

/// Creates the load balancer with its target group and listener. ELB accepts a repetition of each call.
async fn create_balancer(context: &ClusterContext) -> Result<ControlPlane, DriverError> {
    let row = &context.control_plane;
    let name = context.resource_name(BALANCER);
    let invoke = move |operation: &'static str, input: Value| elb(context, operation, input);

    let target_group = TargetGroupSpec {
        name: &name,
        protocol: Protocol::Tcp,
        port: API_SERVER_PORT,
        vpc_id: &context.cluster.vpc_id,
        has_ip_targets: true,
        health_check: HealthCheck {
            protocol: Protocol::Https,
            path: Some("/readyz"),
            unhealthy_threshold_count: 2,
            ..HealthCheck::TCP
        },
        tags: None,
    };
    let target_group = target_group.ensure(invoke).await?.ok_or_else(missing_id)?;
    ensure_attributes(&target_group, DEREGISTRATION_DELAY_S, invoke).await?;

    let balancer = LoadBalancerSpec {
        name: &name,
        is_network: true,
        is_internal: !context.cluster.endpoint_public_access,
        subnets: BTreeSet::from_iter(row.zones.iter().map(|zone| zone.subnet.clone())).into_iter().collect(),
        security_group: &row.endpoint_security_group,
        tags: None,
    };
    let (arn, dns_name) = balancer.ensure(invoke).await?.ok_or_else(missing_id)?;
    let dns_name = if row.dns_name.is_empty() { dns_name } else { restore_dns_name(context).await? };

    let listener = ListenerSpec {
        load_balancer_arn: &arn,
        protocol: Protocol::Tcp,
        port: row.port,
        target_group_arns: vec![target_group.clone()],
    };
    let existing_arn = find_balancer(context).await?.and_then(|it| it.listener);
    listener.ensure(existing_arn.as_deref(), invoke).await?;

    let row = update(context, |row| {
        row.dns_name.clone_from(&dns_name);
        row.target_group_arn.clone_from(&target_group);
    });
    Ok(row.await?)
}

/// Gives a recreated load balancer the DNS name of its predecessor, which running nodes keep using, and returns it.
async fn restore_dns_name(context: &ClusterContext) -> Result<String, StoreError> {
    let name = context.resource_name(BALANCER);
    let dns_name = &context.control_plane.dns_name;
    transact(&context.master, &context.caller(), |tx| {
        let found = tx.find::<LoadBalancer>(BY_NAME, &name, None).next().transpose()?;
        if let Some(found) = found {
            tx.put(&LoadBalancer { dns_name: dns_name.clone(), ..found.value })?;
        }
        Ok(dns_name.clone())
    })
    .await
}

/// Deletes the load balancer and the security groups of a control plane that has no tasks.
pub(crate) async fn remove(context: &ClusterContext) -> Result<Progress, DriverError> {
    let names = json!({"Names": [context.resource_name(BALANCER)]});
    if let Some(found) =
        ignore(elb(context, "DescribeLoadBalancers", names.clone()).await, "LoadBalancerNotFound")?
    {
        let input = json!({"LoadBalancerArn": found["LoadBalancers"][0]["LoadBalancerArn"]});
        elb(context, "DeleteLoadBalancer", input).await?;
        // The nodes' interfaces, which use a security group, are deleted a moment later.
        return Ok(Progress::Busy);
    }
    if let Some(found) = ignore(elb(context, "DescribeTargetGroups", names).await, "TargetGroupNotFound")? {
        elb(
            context,
            "DeleteTargetGroup",
            json!({"TargetGroupArn": found["TargetGroups"][0]["TargetGroupArn"]}),
        )
        .await?;
    }
    let groups = GROUPS.map(|suffix| find_group(context, suffix));
    if let [_, Some(endpoint), Some(members)] = &groups {
        let input = json!({"GroupId": members, "IpPermissions": [from_group(endpoint, API_SERVER_PORT)]});
        ignore(context.invoke("ec2:RevokeSecurityGroupIngress", input).await, "InvalidPermission.NotFound")?;
    }
    for group in groups.into_iter().flatten() {
        context.invoke("ec2:DeleteSecurityGroup", json!({"GroupId": group})).await?;
    }
    Ok(Progress::Idle)
}

async fn elb(context: &ClusterContext, operation: &str, input: Value) -> Result<Value, DriverError> {
    context.invoke(&format!("elasticloadbalancing:{operation}"), input).await
}

/// Turns the error whose name starts with `code` into `None`.
fn ignore(result: Result<Value, DriverError>, code: &str) -> Result<Option<Value>, DriverError> {
    match result {
        Err(error) if error.code().starts_with(code) => Ok(None),
        result => result.map(Some),
    }
}

fn text(value: &Value) -> Result<String, DriverError> {
    value.as_str().map(str::to_owned).ok_or_else(missing_id)
}

fn missing_id() -> DriverError {
    DriverError::Unexpected("a response lacks the ID of the created resource".to_owned())
}
