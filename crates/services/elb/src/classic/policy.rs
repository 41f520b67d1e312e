//! The policies of Classic load balancers: their types, validation and effects.

mod operations;

use std::collections::BTreeMap;

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{Classic, ClassicPolicy, Listener, PolicyNames, TargetGroup, attribute};
use barque_service_kit::Error;

use super::shapes::{AppCookieStickinessPolicy, LBCookieStickinessPolicy, Policies, code};
use super::{misconfigured, set};
use crate::attributes::check_cookie_name;
use crate::tls;

const APP_COOKIE: &str = "AppCookieStickinessPolicyType";
const LB_COOKIE: &str = "LBCookieStickinessPolicyType";
const PROXY_PROTOCOL: &str = "ProxyProtocolPolicyType";
const SSL_NEGOTIATION: &str = "SSLNegotiationPolicyType";

/// The supported policy types, each with the name of its only supported attribute.
const TYPES: [(&str, &str); 4] = [
    (APP_COOKIE, "CookieName"),
    (LB_COOKIE, "CookieExpirationPeriod"),
    (PROXY_PROTOCOL, "ProxyProtocol"),
    (SSL_NEGOTIATION, "Reference-Security-Policy"),
];

/// Returns a valid policy of the type `kind`, whose attribute has `value`.
fn new(kind: &str, value: Option<&str>) -> Result<ClassicPolicy, Error> {
    let name = attribute_of(kind)?;
    let text = value.unwrap_or_default();
    let is_valid = match kind {
        APP_COOKIE => check_cookie_name(text).is_ok(),
        LB_COOKIE => value.is_none() || text.parse::<u32>().is_ok(),
        PROXY_PROTOCOL => ["true", "false"].iter().any(|known| known.eq_ignore_ascii_case(text)),
        _ => tls::POLICIES.contains(&text),
    };
    if !is_valid {
        return Err(misconfigured(format!(
            "The value '{}' of the policy attribute {name} is not valid",
            shorten(text)
        )));
    }
    let attributes = value.map(|value| (name.to_owned(), value.to_owned())).into_iter().collect();
    Ok(ClassicPolicy { r#type: kind.to_owned(), attributes })
}

fn attribute_of(kind: &str) -> Result<&'static str, Error> {
    TYPES.iter().find(|(each, _)| *each == kind).map(|(_, attribute)| *attribute).ok_or_else(|| {
        let message = format!("The policy type '{}' is not supported by this server.", shorten(kind));
        Error::new(code::POLICY_TYPE_NOT_FOUND, message)
    })
}

fn value(policy: &ClassicPolicy) -> Option<&str> {
    policy.attributes.values().next().map(String::as_str)
}

/// Returns a policy of the load balancer, or a predefined security policy.
fn find(classic: &Classic, name: &str) -> Result<ClassicPolicy, Error> {
    let missing =
        |_| Error::new(code::POLICY_NOT_FOUND, format!("There is no policy named '{}'", shorten(name)));
    classic.policies.get(name).cloned().map_or_else(|| new(SSL_NEGOTIATION, Some(name)).map_err(missing), Ok)
}

/// Returns the policies that are attached to `port`.
fn attached(
    classic: &Classic,
    ports: &BTreeMap<u32, PolicyNames>,
    port: u32,
) -> Result<Vec<ClassicPolicy>, Error> {
    ports
        .get(&port)
        .into_iter()
        .flat_map(|policies| &policies.names)
        .map(|name| find(classic, name))
        .collect()
}

/// Applies the policies of a listener and of its instance port. Fails if one cannot take effect.
pub(super) fn apply(
    classic: &Classic,
    listener: &mut Listener,
    group: &mut TargetGroup,
) -> Result<(), Error> {
    let protocol = listener.protocol();
    let port = listener.port;
    let mut ssl_policy = None;
    for policy in attached(classic, &classic.listener_policies, port)? {
        let can_stick = protocol.is_http() && !group.attributes.contains_key(attribute::STICKINESS);
        match policy.r#type.as_str() {
            APP_COOKIE if can_stick => {
                set(group, attribute::STICKINESS, true);
                set(group, attribute::STICKINESS_TYPE, "app_cookie");
                set(group, attribute::APP_COOKIE_NAME, value(&policy).unwrap_or_default());
            }
            LB_COOKIE if can_stick => {
                set(group, attribute::STICKINESS, true);
                set(group, attribute::LB_COOKIE_DURATION, value(&policy).unwrap_or("0"));
            }
            SSL_NEGOTIATION if protocol.is_encrypted() && ssl_policy.is_none() => {
                ssl_policy = value(&policy).map(str::to_owned);
            }
            kind => {
                let message =
                    format!("The listener on port {port} cannot have this policy of the type {kind}");
                return Err(misconfigured(message));
            }
        }
    }
    if protocol.is_encrypted() {
        listener.ssl_policy = ssl_policy.unwrap_or_else(|| tls::DEFAULT_POLICY.to_owned());
    }
    let backend = attached(classic, &classic.backend_policies, group.port)?;
    if backend.iter().filter_map(value).any(|value| value.eq_ignore_ascii_case("true")) {
        if protocol.is_http() {
            let message =
                format!("The proxy protocol requires TCP or SSL, but the listener on port {port} uses HTTP");
            return Err(misconfigured(message));
        }
        set(group, attribute::PROXY_PROTOCOL_V1, true);
    }
    Ok(())
}

pub(super) fn summary(classic: &Classic) -> Policies {
    let mut app = Vec::new();
    let mut lb = Vec::new();
    let mut other = Vec::new();
    for (name, policy) in &classic.policies {
        let policy_name = Some(name.clone());
        let value = value(policy);
        match policy.r#type.as_str() {
            APP_COOKIE => {
                app.push(AppCookieStickinessPolicy { cookie_name: value.map(str::to_owned), policy_name })
            }
            LB_COOKIE => {
                let cookie_expiration_period = value.and_then(|value| value.parse().ok());
                lb.push(LBCookieStickinessPolicy { cookie_expiration_period, policy_name });
            }
            _ => other.push(name.clone()),
        }
    }
    Policies {
        app_cookie_stickiness_policies: Some(app),
        lb_cookie_stickiness_policies: Some(lb),
        other_policies: Some(other),
    }
}
