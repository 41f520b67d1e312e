//! The operations on the policies of Classic load balancers.

use std::collections::BTreeMap;

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{Classic, ClassicPolicy, PolicyNames};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::{APP_COOKIE, LB_COOKIE, PROXY_PROTOCOL, SSL_NEGOTIATION, attribute_of, new, value};
use crate::classic::listener::find_listener;
use crate::classic::shapes::{PolicyAttributeDescription, PolicyDescription, code, op};
use crate::classic::{access_to, find, misconfigured, save, settings};
use crate::{access, list, tls};

const POLICIES_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 128;

fn create(
    tx: &mut Transaction<'_>,
    load_balancer: &str,
    name: &str,
    policy: ClassicPolicy,
) -> Result<(), Error> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err(Error::invalid(format!(
            "The PolicyName must have 1 to {NAME_BYTES_MAX} letters, digits or hyphens"
        )));
    }
    let mut balancer = find(tx, load_balancer)?.value;
    let classic = settings(&mut balancer);
    if super::find(classic, name).is_ok_and(|existing| existing != policy) {
        return Err(Error::new(
            code::DUPLICATE_POLICY_NAME,
            format!("A different policy named '{name}' exists"),
        ));
    }
    classic.policies.insert(name.to_owned(), policy);
    if classic.policies.len() > POLICIES_MAX {
        let message = format!("A load balancer can have at most {POLICIES_MAX} policies");
        return Err(Error::new(code::TOO_MANY_POLICIES, message));
    }
    save(tx, &balancer)
}

fn attach(ports: &mut BTreeMap<u32, PolicyNames>, port: i32, names: &[String]) {
    ports.insert(port.unsigned_abs(), PolicyNames { names: names.to_vec() });
    ports.retain(|_, policies| !policies.names.is_empty());
}

impl Mutation for op::CreateLoadBalancerPolicy {
    const FIELDS: &'static [&'static str] =
        &["LoadBalancerName", "PolicyName", "PolicyTypeName", "PolicyAttributes"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let attributes =
            list(&input.policy_attributes).iter().filter(|_| input.policy_type_name == SSL_NEGOTIATION);
        let policies = attributes.filter_map(|attribute| attribute.attribute_value.clone()).collect();
        Ok(vec![access_to(view, &input.load_balancer_name)?.key_values(access::SECURITY_POLICY, policies)])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let supported = attribute_of(&input.policy_type_name)?;
        let attributes = list(&input.policy_attributes);
        let mut names =
            attributes.iter().map(|attribute| attribute.attribute_name.as_deref().unwrap_or_default());
        if let Some(name) = names.find(|name| *name != supported) {
            return Err(misconfigured(format!(
                "The policy attribute '{}' is not supported by this server. Specify only {supported}.",
                shorten(name)
            )));
        }
        let policy =
            new(&input.policy_type_name, attributes.last().and_then(|it| it.attribute_value.as_deref()))?;
        create(tx, &input.load_balancer_name, &input.policy_name, policy).map(|()| Self::Output {})
    }
}

impl Mutation for op::CreateAppCookieStickinessPolicy {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "PolicyName", "CookieName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let policy = new(APP_COOKIE, Some(&input.cookie_name))?;
        create(tx, &input.load_balancer_name, &input.policy_name, policy).map(|()| Self::Output {})
    }
}

impl Mutation for op::CreateLBCookieStickinessPolicy {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "PolicyName", "CookieExpirationPeriod"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let policy = new(LB_COOKIE, Some(&input.cookie_expiration_period.unwrap_or(0).to_string()))?;
        create(tx, &input.load_balancer_name, &input.policy_name, policy).map(|()| Self::Output {})
    }
}

impl Mutation for op::DeleteLoadBalancerPolicy {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "PolicyName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut balancer = find(tx, &input.load_balancer_name)?.value;
        let name = &input.policy_name;
        let classic = settings(&mut balancer);
        if classic
            .listener_policies
            .values()
            .chain(classic.backend_policies.values())
            .any(|it| it.names.contains(name))
        {
            return Err(misconfigured(format!(
                "The policy '{name}' is in use by a listener or an instance port"
            )));
        }
        classic.policies.remove(name);
        save(tx, &balancer).map(|()| Self::Output {})
    }
}

impl Mutation for op::SetLoadBalancerPoliciesOfListener {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "LoadBalancerPort", "PolicyNames"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let access = access_to(view, &input.load_balancer_name)?;
        let classic =
            find(view, &input.load_balancer_name).ok().and_then(|it| it.value.classic).unwrap_or_default();
        let policies = input.policy_names.iter().filter_map(|name| super::find(&classic, name).ok());
        let security =
            policies.filter(|it| it.r#type == SSL_NEGOTIATION).filter_map(|it| value(&it).map(str::to_owned));
        Ok(vec![access.key_values(access::SECURITY_POLICY, security.collect())])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut balancer = find(tx, &input.load_balancer_name)?.value;
        find_listener(tx, &balancer, input.load_balancer_port)?;
        attach(&mut settings(&mut balancer).listener_policies, input.load_balancer_port, &input.policy_names);
        save(tx, &balancer).map(|()| Self::Output {})
    }
}

impl Mutation for op::SetLoadBalancerPoliciesForBackendServer {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "InstancePort", "PolicyNames"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        if !(1..=65_535).contains(&input.instance_port) {
            return Err(Error::invalid("The InstancePort must be from 1 to 65535"));
        }
        let mut balancer = find(tx, &input.load_balancer_name)?.value;
        let classic = settings(&mut balancer);
        for name in &input.policy_names {
            if super::find(classic, name)?.r#type != PROXY_PROTOCOL {
                return Err(misconfigured(format!(
                    "An instance port can only have policies of the type {PROXY_PROTOCOL}"
                )));
            }
        }
        attach(&mut classic.backend_policies, input.instance_port, &input.policy_names);
        save(tx, &balancer).map(|()| Self::Output {})
    }
}

fn describe(classic: &Classic, name: &str) -> Result<PolicyDescription, Error> {
    let policy = super::find(classic, name)?;
    let attribute = |(name, value)| PolicyAttributeDescription {
        attribute_name: Some(name),
        attribute_value: Some(value),
    };
    Ok(PolicyDescription {
        policy_attribute_descriptions: Some(policy.attributes.into_iter().map(attribute).collect()),
        policy_name: Some(name.to_owned()),
        policy_type_name: Some(policy.r#type),
    })
}

impl Query for op::DescribeLoadBalancerPolicies {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "PolicyNames"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let balancer = input.load_balancer_name.as_deref().map(|name| find(view, name)).transpose()?;
        let classic = balancer.and_then(|balancer| balancer.value.classic).unwrap_or_default();
        let names: Vec<&str> = match (list(&input.policy_names), &input.load_balancer_name) {
            ([], None) => tls::POLICIES.to_vec(),
            ([], Some(_)) => classic.policies.keys().map(String::as_str).collect(),
            (names, _) => names.iter().map(String::as_str).collect(),
        };
        let descriptions =
            names.into_iter().map(|name| describe(&classic, name)).collect::<Result<_, _>>()?;
        Ok(Self::Output { policy_descriptions: Some(descriptions) })
    }
}
