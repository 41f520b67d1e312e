//! The actions of listeners and rules.

use std::collections::BTreeSet;

use barque_routing::elb::{
    Action, Arn, FixedResponse, Forward, Listener, LoadBalancer, Protocol, ProtocolVersion, Redirect, Rule,
    TargetGroup, WeightedGroup,
};
use barque_service_kit::{Error, Resource, View};

use super::shapes::{
    self, ActionTypeEnum, FixedResponseActionConfig, ForwardActionConfig, RedirectActionConfig,
    RedirectActionStatusCodeEnum, TargetGroupStickinessConfig, TargetGroupTuple, code,
};
use super::{Addressed, list, non_empty};

/// The maximum number of target groups in a forward action.
pub(super) const GROUPS_MAX: usize = 5;
const CONTENT_TYPES: &[&str] =
    &["text/plain", "text/css", "text/html", "application/javascript", "application/json"];

fn invalid_action(message: impl Into<String>) -> Error {
    Error::new(code::INVALID_LOAD_BALANCER_ACTION, message)
}

/// Sets the action of `rule`. [`check`] validates it against the listener.
pub(super) fn set(view: &View<'_>, rule: &mut Rule, actions: &[shapes::Action]) -> Result<(), Error> {
    let [action] = actions else {
        return Err(invalid_action(
            "Specify exactly one action of the type forward, redirect or fixed-response",
        ));
    };
    let has_forward = action.target_group_arn.is_some() || action.forward_config.is_some();
    let configs = (has_forward, &action.redirect_config, &action.fixed_response_config);
    rule.action = Some(match (action.r#type, configs) {
        (ActionTypeEnum::Forward, (true, None, None)) => Action::Forward(forward(view, action)?),
        (ActionTypeEnum::Redirect, (false, Some(config), None)) => Action::Redirect(redirect(config)?),
        (ActionTypeEnum::FixedResponse, (false, None, Some(config))) => {
            Action::FixedResponse(fixed_response(config)?)
        }
        (kind, _) => {
            let kind = kind.as_str();
            return Err(Error::invalid(format!(
                "A '{kind}' action must have its own configuration and no other"
            )));
        }
    });
    rule.action_order = action.order.unwrap_or_default().unsigned_abs();
    Ok(())
}

fn forward(view: &View<'_>, action: &shapes::Action) -> Result<Forward, Error> {
    let config = action.forward_config.as_ref();
    let tuples = config.map_or(&[][..], |config| list(&config.target_groups));
    let mut groups: Vec<(&str, i32)> = tuples
        .iter()
        .map(|it| (it.target_group_arn.as_deref().unwrap_or_default(), it.weight.unwrap_or(1)))
        .collect();
    match (action.target_group_arn.as_deref(), groups.as_slice()) {
        (None, _) => {}
        (Some(arn), []) => groups.push((arn, 1)),
        (Some(arn), [(listed, _)]) if arn == *listed => {}
        (Some(_), _) => {
            return Err(Error::invalid("With TargetGroupArn, ForwardConfig can list only that target group"));
        }
    }
    let distinct: BTreeSet<_> = groups.iter().map(|(arn, _)| arn).collect();
    if !(1..=GROUPS_MAX).contains(&groups.len()) || distinct.len() < groups.len() {
        return Err(Error::invalid(format!(
            "A forward action must have 1 to {GROUPS_MAX} different target groups"
        )));
    }
    if groups.iter().any(|(_, weight)| !(0..=999).contains(weight)) {
        return Err(Error::invalid("The weight of a target group must be from 0 to 999"));
    }
    let stickiness = config.and_then(|config| config.target_group_stickiness_config.as_ref());
    let is_sticky = stickiness.is_some_and(|config| config.enabled == Some(true));
    let duration_s = stickiness.and_then(|config| config.duration_seconds).unwrap_or_default();
    if !(i32::from(is_sticky)..=604_800).contains(&duration_s) {
        return Err(Error::invalid(
            "The duration of target group stickiness must be from 1 to 604800 seconds",
        ));
    }
    let group = |(arn, weight): (&str, i32)| {
        Ok(WeightedGroup {
            target_group: TargetGroup::parse(view, arn)?.to_owned(),
            weight: weight.unsigned_abs(),
        })
    };
    let groups = groups.into_iter().map(group).collect::<Result<_, Error>>()?;
    Ok(Forward { groups, is_sticky, stickiness_duration_s: duration_s.unsigned_abs() })
}

fn redirect(config: &RedirectActionConfig) -> Result<Redirect, Error> {
    let part = |value: &Option<String>, default: &str| value.clone().unwrap_or_else(|| default.to_owned());
    let redirect = Redirect {
        protocol: part(&config.protocol, "#{protocol}"),
        host: part(&config.host, "#{host}"),
        port: part(&config.port, "#{port}"),
        path: part(&config.path, "/#{path}"),
        query: part(&config.query, "#{query}"),
        status: if config.status_code == RedirectActionStatusCodeEnum::Http301 { 301 } else { 302 },
    };
    // The parts become a `Location` header, so they must not contain control characters or spaces.
    let is_valid = |text: &str, placeholders: &[&str], is_allowed: fn(u8) -> bool| {
        let rest = placeholders
            .iter()
            .fold(text.to_owned(), |text, name| text.replace(&format!("#{{{name}}}"), "x"));
        !rest.contains("#{") && rest.bytes().all(is_allowed)
    };
    let is_graphic = |byte: u8| byte.is_ascii_graphic();
    let is_port =
        redirect.port.parse::<u16>().is_ok_and(|port| port != 0 && port.to_string() == redirect.port);
    let checks = [
        (
            "Host",
            is_valid(&redirect.host, &["host"], |byte| {
                byte.is_ascii_alphanumeric() || b"-._".contains(&byte)
            }),
        ),
        ("Port", is_port || redirect.port == "#{port}"),
        (
            "Path",
            redirect.path.starts_with('/') && is_valid(&redirect.path, &["host", "port", "path"], is_graphic),
        ),
        ("Query", is_valid(&redirect.query, &["protocol", "host", "port", "path", "query"], is_graphic)),
    ];
    match checks.iter().find(|(_, is_valid)| !is_valid) {
        Some((name, _)) => {
            Err(invalid_action(format!("The {name} parameter of the redirect action is not valid")))
        }
        None => Ok(redirect),
    }
}

fn fixed_response(config: &FixedResponseActionConfig) -> Result<FixedResponse, Error> {
    let content_type = config.content_type.clone().unwrap_or_default();
    if !content_type.is_empty() && !CONTENT_TYPES.contains(&content_type.as_str()) {
        let message =
            format!("The ContentType of a fixed response must be one of {}", CONTENT_TYPES.join(", "));
        return Err(invalid_action(message));
    }
    let status = config.status_code.parse().map_err(|_| invalid_action("The StatusCode must be a number"))?;
    Ok(FixedResponse { status, content_type, body: config.message_body.clone().unwrap_or_default() })
}

/// Checks that the action of `rule` is possible on `listener`.
pub(super) fn check(view: &View<'_>, listener: &Listener, rule: &Rule) -> Result<(), Error> {
    let protocol = listener.protocol();
    match &rule.action {
        Some(Action::Forward(forward)) if protocol.is_http() || !forward.is_sticky => {
            let balancer = LoadBalancer::load(view, &listener.load_balancer)?;
            forward
                .groups
                .iter()
                .try_for_each(|group| check_group(view, &balancer, protocol, &group.target_group))
        }
        Some(Action::Redirect(redirect)) if protocol.is_http() => check_redirect(listener, redirect),
        Some(Action::FixedResponse(_)) if protocol.is_http() => Ok(()),
        _ => Err(invalid_action("A network load balancer supports only forward actions without stickiness")),
    }
}

fn check_redirect(listener: &Listener, redirect: &Redirect) -> Result<(), Error> {
    if listener.protocol() == Protocol::Https && redirect.protocol == "HTTP" {
        return Err(invalid_action("You cannot redirect HTTPS to HTTP"));
    }
    let is_loop = ["#{protocol}", listener.protocol().name()].contains(&redirect.protocol.as_str())
        && (redirect.port == "#{port}" || redirect.port == listener.port.to_string())
        && redirect.host == "#{host}"
        && redirect.path == "/#{path}";
    if is_loop {
        return Err(invalid_action("The redirect configuration is not valid because it creates a loop"));
    }
    Ok(())
}

fn check_group(view: &View<'_>, balancer: &LoadBalancer, protocol: Protocol, id: &str) -> Result<(), Error> {
    let group = TargetGroup::load(view, id)?;
    let arn = group.arn(view.scope());
    let is_compatible = match protocol {
        Protocol::Http | Protocol::Https => group.protocol().is_http(),
        Protocol::Tcp => matches!(group.protocol(), Protocol::Tcp | Protocol::TcpUdp),
        Protocol::Tls => matches!(group.protocol(), Protocol::Tcp | Protocol::Tls),
        Protocol::Udp => group.protocol().has_udp(),
        Protocol::TcpUdp | Protocol::Unspecified => group.protocol() == protocol,
    };
    if !is_compatible {
        let message =
            format!("The listener and the following target groups have incompatible protocols: {arn}");
        return Err(Error::new(code::INCOMPATIBLE_PROTOCOLS, message));
    }
    if protocol == Protocol::Http && group.protocol_version() != ProtocolVersion::Http1 {
        return Err(invalid_action(format!(
            "The target group '{arn}' uses HTTP2 or GRPC, which needs an HTTPS listener"
        )));
    }
    if group.vpc != balancer.vpc {
        let message =
            format!("The following target groups are in a different VPC than the load balancer: {arn}");
        return Err(Error::new(code::INVALID_CONFIGURATION_REQUEST, message));
    }
    if group.load_balancer(view)?.is_some_and(|other| other.id() != balancer.id()) {
        let message = format!(
            "The following target groups cannot be associated with more than one load balancer: {arn}"
        );
        return Err(Error::new(code::TARGET_GROUP_ASSOCIATION_LIMIT, message));
    }
    Ok(())
}

/// Returns the actions of `rule`.
pub(super) fn describe(view: &View<'_>, rule: &Rule) -> Vec<shapes::Action> {
    let mut shape = shapes::Action {
        r#type: ActionTypeEnum::Forward,
        order: Some(rule.action_order.cast_signed()).filter(|order| *order != 0),
        target_group_arn: None,
        forward_config: None,
        redirect_config: None,
        fixed_response_config: None,
        authenticate_cognito_config: None,
        authenticate_oidc_config: None,
        jwt_validation_config: None,
    };
    match rule.action.clone() {
        Some(Action::Forward(Forward { groups, is_sticky, stickiness_duration_s })) => {
            let arn = |group: &WeightedGroup| Some(TargetGroup::arn_of(view.scope(), &group.target_group));
            let tuple =
                |it| TargetGroupTuple { target_group_arn: arn(it), weight: Some(it.weight.cast_signed()) };
            let duration_seconds =
                Some(stickiness_duration_s.cast_signed()).filter(|duration| *duration != 0);
            let stickiness = TargetGroupStickinessConfig { enabled: Some(is_sticky), duration_seconds };
            shape.target_group_arn = if let [only] = groups.as_slice() { arn(only) } else { None };
            shape.forward_config = Some(ForwardActionConfig {
                target_groups: Some(groups.iter().map(tuple).collect()),
                target_group_stickiness_config: Some(stickiness),
            });
        }
        Some(Action::Redirect(Redirect { protocol, host, port, path, query, status })) => {
            use RedirectActionStatusCodeEnum::{Http301, Http302};
            let [protocol, host, port, path, query] = [protocol, host, port, path, query].map(Some);
            let status_code = if status == 301 { Http301 } else { Http302 };
            shape.r#type = ActionTypeEnum::Redirect;
            shape.redirect_config =
                Some(RedirectActionConfig { host, path, port, protocol, query, status_code });
        }
        Some(Action::FixedResponse(FixedResponse { status, content_type, body })) => {
            shape.r#type = ActionTypeEnum::FixedResponse;
            shape.fixed_response_config = Some(FixedResponseActionConfig {
                content_type: non_empty(&content_type),
                message_body: non_empty(&body),
                status_code: status.to_string(),
            });
        }
        None => return Vec::new(),
    }
    vec![shape]
}
