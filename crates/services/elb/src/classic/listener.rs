//! The listeners of Classic load balancers.

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{
    Action, Arn, Certificate, Forward, Listener, ListenerChange, LoadBalancer, Protocol, ProtocolVersion,
    Rule, TargetGroup, TargetType, WeightedGroup,
};
use barque_service_kit::{Access, Caller, Error, Mutation, Resource, Transaction, View};

use super::shapes::{
    self, CreateLoadBalancerListenerInput, CreateLoadBalancerListenerOutput, DeleteLoadBalancerListenerInput,
    DeleteLoadBalancerListenerOutput, SetLoadBalancerListenerSSLCertificateInput,
    SetLoadBalancerListenerSSLCertificateOutput, code, op,
};
use super::{access_to, find, misconfigured, save, settings};
use crate::balancer::LISTENERS_MAX;
use crate::{access, non_empty, tls};

const PROTOCOLS: [(Protocol, &str); 4] =
    [(Protocol::Http, "HTTP"), (Protocol::Https, "HTTPS"), (Protocol::Tcp, "TCP"), (Protocol::Tls, "SSL")];

pub(super) fn parse_protocol(name: &str) -> Result<Protocol, Error> {
    let known = PROTOCOLS.iter().find(|(_, each)| each.eq_ignore_ascii_case(name));
    known.map(|(protocol, _)| *protocol).ok_or_else(|| {
        let message = format!("The protocol '{}' is not one of HTTP, HTTPS, TCP and SSL", shorten(name));
        Error::new(code::UNSUPPORTED_PROTOCOL, message)
    })
}

pub(super) fn protocol_name(protocol: Protocol) -> &'static str {
    PROTOCOLS.iter().find(|(each, _)| *each == protocol).map_or("", |(_, name)| name)
}

/// Returns each listener with its target group, sorted by port.
pub(super) fn all(view: &View<'_>, balancer: &LoadBalancer) -> Result<Vec<(Listener, TargetGroup)>, Error> {
    // Both lists are sorted by their suffix, which is the port.
    let pairs = balancer.listeners(view)?.into_iter().zip(TargetGroup::of_classic(view, &balancer.name)?);
    let mut pairs: Vec<_> = pairs.map(|(listener, group)| (listener.value, group.value)).collect();
    pairs.sort_by_key(|(listener, _)| listener.port);
    Ok(pairs)
}

pub(super) fn find_listener(view: &View<'_>, balancer: &LoadBalancer, port: i32) -> Result<Listener, Error> {
    let listener = view.get::<Listener>(&format!("{}/{port}", balancer.name))?;
    let missing =
        || Error::new(code::LISTENER_NOT_FOUND, format!("The load balancer has no listener on port {port}"));
    listener.map(|listener| listener.value).ok_or_else(missing)
}

pub(super) fn describe(view: &View<'_>, listener: &Listener, group: &TargetGroup) -> shapes::Listener {
    shapes::Listener {
        instance_port: group.port.cast_signed(),
        instance_protocol: Some(protocol_name(group.protocol()).to_owned()),
        load_balancer_port: listener.port.cast_signed(),
        protocol: protocol_name(listener.protocol()).to_owned(),
        ssl_certificate_id: non_empty(&listener.default_certificate)
            .map(|id| Certificate::arn_of(view.scope(), &id)),
    }
}

/// Adds the protocols of `listeners` to a permission.
pub(super) fn with_protocols(access: Access, listeners: &[shapes::Listener]) -> Access {
    access.key_values(
        access::LISTENER_PROTOCOL,
        listeners.iter().map(|it| it.protocol.to_ascii_uppercase()).collect(),
    )
}

fn rows(
    view: &View<'_>,
    balancer: &LoadBalancer,
    shape: &shapes::Listener,
) -> Result<(Listener, TargetGroup), Error> {
    let port = u16::try_from(shape.load_balancer_port).ok().filter(|port| *port != 0);
    let port = port.ok_or_else(|| Error::invalid("The LoadBalancerPort must be from 1 to 65535"))?;
    let protocol = parse_protocol(&shape.protocol)?;
    let plain = if protocol.is_http() { Protocol::Http } else { Protocol::Tcp };
    let instance_protocol = shape.instance_protocol.as_deref().map_or(Ok(plain), parse_protocol)?;
    if protocol.is_http() != instance_protocol.is_http() {
        return Err(misconfigured(
            "Protocol and InstanceProtocol must both be HTTP or HTTPS, or both be TCP or SSL",
        ));
    }
    let default_certificate =
        match (shape.ssl_certificate_id.as_deref().and_then(non_empty), protocol.is_encrypted()) {
            (Some(arn), true) => tls::certificate_id(view, &arn)?,
            (None, false) => String::new(),
            _ => {
                return Err(Error::invalid(
                    "HTTPS and SSL listeners need an SSLCertificateId, and no others can have one",
                ));
            }
        };
    let listener = Listener {
        load_balancer: balancer.id(),
        suffix: port.to_string(),
        port: port.into(),
        protocol: protocol.into(),
        default_certificate,
        ..Default::default()
    };
    let group = TargetGroup {
        name: TargetGroup::classic_name(&balancer.name),
        suffix: port.to_string(),
        protocol: instance_protocol.into(),
        protocol_version: if protocol.is_http() {
            ProtocolVersion::Http1
        } else {
            ProtocolVersion::Unspecified
        }
        .into(),
        port: shape.instance_port.unsigned_abs(),
        target_type: TargetType::Instance.into(),
        vpc: balancer.vpc.clone(),
        classic_load_balancer: balancer.name.clone(),
        ..Default::default()
    };
    Ok((listener, group))
}

/// Creates the listeners that do not exist yet, and saves `balancer`. Returns how many it created.
pub(super) fn add(
    tx: &mut Transaction<'_>,
    balancer: &LoadBalancer,
    shapes: &[shapes::Listener],
) -> Result<usize, Error> {
    let mut existing = all(tx, balancer)?;
    let before = existing.len();
    for shape in shapes {
        let (listener, group) = rows(tx, balancer, shape)?;
        if let Some((old, old_group)) = existing.iter().find(|(old, _)| old.port == listener.port) {
            if (old.protocol, &old.default_certificate, old_group.protocol, old_group.port)
                == (listener.protocol, &listener.default_certificate, group.protocol, group.port)
            {
                continue;
            }
            let message =
                format!("A listener already exists on port {}, but with different settings", old.port);
            return Err(Error::new(code::DUPLICATE_LISTENER, message));
        }
        if existing.len() >= LISTENERS_MAX {
            return Err(misconfigured(format!("A load balancer can have at most {LISTENERS_MAX} listeners")));
        }
        let groups = vec![WeightedGroup { target_group: group.id(), weight: 1 }];
        let action = Some(Action::Forward(Forward { groups, ..Default::default() }));
        tx.put(&group)?;
        tx.put(&listener)?;
        tx.put(&Rule { listener: listener.id(), suffix: "default".into(), action, ..Default::default() })?;
        existing.push((listener, group));
    }
    save(tx, balancer)?;

    for (listener, _) in &existing[before..] {
        crate::balancer::settle(tx, &ListenerChange::default(), &listener.id())?;
    }
    Ok(existing.len() - before)
}

impl Mutation for op::CreateLoadBalancerListeners {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "Listeners"];

    fn access(view: &View<'_>, input: &CreateLoadBalancerListenerInput) -> Result<Vec<Access>, Error> {
        Ok(vec![with_protocols(access_to(view, &input.load_balancer_name)?, &input.listeners)])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let balancer = find(tx, &input.load_balancer_name)?;
        add(tx, &balancer, &input.listeners)?;
        Ok(CreateLoadBalancerListenerOutput {})
    }
}

impl Mutation for op::DeleteLoadBalancerListeners {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "LoadBalancerPorts"];

    fn access(view: &View<'_>, input: &DeleteLoadBalancerListenerInput) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut balancer = find(tx, &input.load_balancer_name)?.value;
        for (listener, group) in all(tx, &balancer)? {
            if input.load_balancer_ports.contains(&listener.port.cast_signed()) {
                tx.delete::<Listener>(&listener.id())?;
                tx.delete::<TargetGroup>(&group.id())?;
                settings(&mut balancer).listener_policies.remove(&listener.port);
            }
        }
        save(tx, &balancer)?;
        Ok(DeleteLoadBalancerListenerOutput {})
    }
}

impl Mutation for op::SetLoadBalancerListenerSSLCertificate {
    const FIELDS: &'static [&'static str] = &["LoadBalancerName", "LoadBalancerPort", "SSLCertificateId"];

    fn access(
        view: &View<'_>,
        input: &SetLoadBalancerListenerSSLCertificateInput,
    ) -> Result<Vec<Access>, Error> {
        Ok(vec![access_to(view, &input.load_balancer_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let balancer = find(tx, &input.load_balancer_name)?;
        let mut listener = find_listener(tx, &balancer, input.load_balancer_port)?;
        if !listener.protocol().is_encrypted() {
            return Err(misconfigured("Only HTTPS and SSL listeners have a certificate"));
        }
        tls::set_default_certificate(tx, &mut listener, &input.ssl_certificate_id)?;
        tx.put(&listener)?;
        Ok(SetLoadBalancerListenerSSLCertificateOutput {})
    }
}
