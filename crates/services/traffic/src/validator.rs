//! Checks the routing of a service or task set against the load balancers and namespaces that exist.

use barque_context::routing_validator::{RoutingRequest, RoutingValidator};
use barque_context::{ErrorKind, MasterContext, OperationError};
use barque_model::routing::{self, AdvancedConfiguration, Routing};
use barque_model::task_definition::NetworkMode;
use barque_model::{InstanceId, Scope, SecurityGroupId};
use barque_routing::cloud_map;
use barque_routing::elb::{LoadBalancer, NODES_BY_PORT, Node, Rule, TargetGroup, TargetType};
use barque_service_kit::{Resource, Transaction, View};
use barque_state::State;
use barque_state::store::Commit;

use crate::shift::{find_group, find_rule};

/// The [`RoutingValidator`] of a master.
#[derive(Debug, Clone, Copy)]
pub struct Validator;

impl RoutingValidator for Validator {
    fn check_unused(
        &self,
        state: &State,
        scope: &Scope,
        group: SecurityGroupId,
    ) -> Result<(), OperationError> {
        let view = View::new(state, state.now(), scope, None);
        let users = barque_routing::elb::users_of_security_group(&view, &group.to_string())?;
        users.first().map_or(Ok(()), |user| {
            let message = format!("The security group {group} is in use by the load balancer {}.", user.name);
            Err(OperationError::new(ErrorKind::Client, message))
        })
    }

    fn validate(&self, request: &RoutingRequest<'_>, routing: &mut Routing) -> Result<(), OperationError> {
        let view = View::new(request.state, request.state.now(), request.scope, None);
        for balancer in &routing.load_balancers {
            match &balancer.group {
                routing::TargetGroup::Classic(name) => check_classic(&view, name)?,
                routing::TargetGroup::Arn(arn) => {
                    let primary = check_group(&view, request, arn)?;
                    // Of a pair, one group suffices, because a deployment adds the other to the rules.
                    if balancer.advanced.is_none() && primary.load_balancer(&view)?.is_none() {
                        return Err(OperationError::invalid(format!(
                            "The target group with targetGroupArn {arn} does not have an associated load balancer."
                        )));
                    }
                    if let Some(advanced) = &balancer.advanced
                        && is_alternate_active(&view, request, (arn, &primary), advanced)?
                    {
                        routing.active_alternates.insert(advanced.alternate_target_group_arn.clone());
                    }
                }
            }
        }
        check_host_ports(request, routing)?;
        cloud_map::validate(&view, request, routing)
    }

    fn namespace_arn(&self, state: &State, scope: &Scope, namespace: &str) -> Option<String> {
        let found =
            cloud_map::Namespace::named(&View::new(state, state.now(), scope, None), namespace).ok()??;
        Some(cloud_map::Namespace::arn_of(scope, &found.id))
    }

    fn new_namespace(
        &self,
        state: &State,
        master: &MasterContext,
        name: &str,
    ) -> Result<Option<(String, Commit)>, OperationError> {
        if !cloud_map::Namespace::is_http_name(name) {
            return Ok(None);
        }

        let view = View::new(state, master.replica().now(), master.scope(), None);
        let mut tx = Transaction::new(view, rand::random());
        let namespace = cloud_map::Namespace {
            id: format!("ns-{}", tx.random_string(b"abcdefghijklmnopqrstuvwxyz234567", 16)),
            name: name.to_owned(),
            http_name: name.to_owned(),
            created_at_ms: tx.now().0,
            ..cloud_map::Namespace::default()
        };
        tx.put(&namespace)?;

        let arn = cloud_map::Namespace::arn_of(master.scope(), &namespace.id);
        Ok(tx.into_commit().map(|commit| (arn, commit)))
    }
}

/// Refuses the tasks of a load balancer if listeners have one of their host ports on every instance.
fn check_host_ports(request: &RoutingRequest<'_>, routing: &Routing) -> Result<(), OperationError> {
    let Some(spec) = request.definition.filter(|_| !routing.load_balancers.is_empty()) else { return Ok(()) };
    let view = View::new(request.state, request.state.now(), request.scope, None);
    let relocated = barque_state::routes::relocated_ports(request.state, spec, Some(routing));

    for port in spec.static_ports().into_iter().filter(|port| !relocated.contains(port)) {
        let nodes: Vec<_> =
            view.find::<Node>(NODES_BY_PORT, &port.to_string(), None).collect::<Result<_, _>>()?;
        let node_on = |id: InstanceId| nodes.iter().find(|node| node.instance == id.to_string());
        let instances = request.state.instances_of(&request.service.cluster);
        let blocking: Option<Vec<_>> = instances.map(|instance| node_on(instance.id)).collect();

        if let Some(node) = blocking.as_ref().and_then(|nodes| nodes.first()) {
            return Err(OperationError::invalid(format!(
                "The tasks need the host port {port}, on which the load balancer {} listens on every container instance. \
                 Use another host port, the awsvpc network mode, or the bridge network mode with this port as the target.",
                node.load_balancer
            )));
        }
    }
    Ok(())
}

fn check_classic(view: &View<'_>, name: &str) -> Result<(), OperationError> {
    let found = view.get::<LoadBalancer>(name)?.filter(|balancer| balancer.classic.is_some());
    found
        .map(drop)
        .ok_or_else(|| OperationError::invalid(format!("The load balancer {name} does not exist.")))
}

fn check_group(
    view: &View<'_>,
    request: &RoutingRequest<'_>,
    arn: &str,
) -> Result<TargetGroup, OperationError> {
    let missing = || OperationError::invalid(format!("The target group {arn} does not exist."));
    let group = find_group(view, arn)?.ok_or_else(missing)?;
    let Some(mode) = request.definition.map(|definition| definition.network_mode) else { return Ok(group) };
    let is_ip = group.target_type() == TargetType::Ip;
    let is_awsvpc = mode == NetworkMode::Awsvpc;
    if is_ip != is_awsvpc {
        return Err(OperationError::invalid(format!(
            "The provided target group {arn} has target type {}, which is incompatible with the {} network mode \
             specified in the task definition.",
            if is_ip { "ip" } else { "instance" },
            mode.as_str()
        )));
    }
    // Addresses are unique only within a VPC, so the load balancer would reach some other task.
    let vpc = view.network().vpc_of(request.network).to_string();
    if is_ip && group.vpc != vpc {
        return Err(OperationError::invalid(format!(
            "The target group {arn} is in {}, but the subnets of the tasks are in {vpc}.",
            group.vpc
        )));
    }
    Ok(group)
}

/// Checks a pair of target groups and their rules, and returns whether the alternate has the production traffic.
fn is_alternate_active(
    view: &View<'_>,
    request: &RoutingRequest<'_>,
    (primary_arn, primary): (&str, &TargetGroup),
    advanced: &AdvancedConfiguration,
) -> Result<bool, OperationError> {
    let alternate_arn = &advanced.alternate_target_group_arn;
    let production_arn = &advanced.production_listener_rule;
    let alternate = check_group(view, request, alternate_arn)?;
    let existing_rule = |arn: &str| {
        find_rule(view, arn)?
            .ok_or_else(|| OperationError::invalid(format!("The listener rule {arn} does not exist.")))
    };
    let production = existing_rule(production_arn)?;
    let test = Some(advanced.test_listener_rule.as_str())
        .filter(|arn| !arn.is_empty())
        .map(existing_rule)
        .transpose()?;
    let weight = |rule: &Rule, group: &TargetGroup| {
        rule.groups().iter().find(|each| each.target_group == group.id()).map(|each| each.weight)
    };
    let rules = || [&production].into_iter().chain(&test);
    for (arn, group) in [(primary_arn, primary), (alternate_arn, &alternate)] {
        if group.load_balancer(view)?.is_some() && rules().all(|rule| weight(rule, group).is_none()) {
            return Err(OperationError::invalid(format!(
                "The target group {arn} must be associated with the productionListenerRule or the testListenerRule, \
                 or with no load balancer."
            )));
        }
    }
    // A deployment rewrites both rules, so neither may serve another service.
    let is_own = |rule: &Rule| weight(rule, primary).or(weight(rule, &alternate)).is_some();
    if !rules().all(|rule| is_own(rule) && rule.load_balancer() == production.load_balancer()) {
        return Err(OperationError::invalid(
            "The productionListenerRule and the testListenerRule must belong to one load balancer, and each must \
             forward to the target group or the alternate target group.",
        ));
    }
    let serving = production.groups().iter().filter(|group| group.weight > 0).count();
    let service = request.state.service(request.service);
    let is_shifting =
        service.is_some_and(|it| it.active_deployment().is_some() || it.staged_deployment().is_some());
    if serving > 1 && !is_shifting {
        return Err(OperationError::invalid(format!(
            "productionListenerRule {production_arn} should have exactly one target group serving traffic but found \
             {serving} target groups which are serving traffic"
        )));
    }
    Ok(weight(&production, &alternate) > weight(&production, primary))
}
