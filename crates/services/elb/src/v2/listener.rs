//! Listeners and their default rules.

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{
    Arn, Attributes, Certificate, Listener, ListenerChange, LoadBalancer, LoadBalancerType, Protocol, Rule,
};
use barque_service_kit::{Access, Caller, Code, Error, Mutation, Query, Resource, Transaction, View};

use super::shapes::{
    self, CreateListenerInput, CreateListenerOutput, DeleteListenerInput, DeleteListenerOutput,
    DescribeListenersInput, DescribeListenersOutput, ModifyListenerInput, ModifyListenerOutput,
    MutualAuthenticationAttributes, ProtocolEnum, code, op,
};
use super::{Addressed, action, list, non_empty, paginate, protocol_of, tags};
use crate::balancer::{self, LISTENERS_MAX};
use crate::{access, tls};

const ALPN_POLICIES: &[&str] = &["HTTP1Only", "HTTP2Only", "HTTP2Optional", "HTTP2Preferred", "None"];

/// Lists `$other` and the members that creation and modification share.
macro_rules! listener_fields {
    ($($other:literal),*) => {
        &[
            $($other,)*
            "Port",
            "Protocol",
            "SslPolicy",
            "AlpnPolicy",
            "Certificates",
            "MutualAuthentication.Mode=off",
            "DefaultActions.Type=forward",
            "DefaultActions.Type=redirect",
            "DefaultActions.Type=fixed-response",
            "DefaultActions.Order",
            "DefaultActions.TargetGroupArn",
            "DefaultActions.ForwardConfig",
            "DefaultActions.RedirectConfig",
            "DefaultActions.FixedResponseConfig",
        ]
    };
}

/// The settings in a request. Those that are unset keep their values.
struct Settings<'a> {
    port: Option<i32>,
    protocol: Option<ProtocolEnum>,
    ssl_policy: Option<&'a str>,
    alpn_policy: &'a [String],
    certificates: &'a [shapes::Certificate],
}

impl Settings<'_> {
    fn apply(&self, view: &View<'_>, listener: &mut Listener) -> Result<(), Error> {
        listener.port = self.port.map_or(listener.port, i32::unsigned_abs);
        let protocol = self.protocol.map_or(Ok(listener.protocol()), protocol_of)?;
        listener.set_protocol(protocol);
        if listener.port == 0 || protocol == Protocol::Unspecified {
            return Err(Error::invalid("A listener's Port and Protocol must be specified"));
        }
        let balancer = LoadBalancer::load(view, &listener.load_balancer)?;
        if protocol.is_http() != (balancer.r#type() == LoadBalancerType::Application) {
            let accepted = if protocol.is_http() { "TCP, TLS, UDP, TCP_UDP" } else { "HTTP, HTTPS" };
            let message = format!("Listener protocol '{}' must be one of '{accepted}'", protocol.name());
            return Err(Error::invalid(message));
        }
        let definitions = listener.definitions();
        listener.attributes.retain(|key, _| definitions.iter().any(|definition| definition.key == key));
        self.apply_alpn(listener)?;
        self.apply_tls(view, listener)
    }

    fn apply_alpn(&self, listener: &mut Listener) -> Result<(), Error> {
        match (self.alpn_policy, listener.protocol() == Protocol::Tls) {
            ([], true) => {}
            ([], false) => listener.alpn_policy.clear(),
            ([policy], true) if ALPN_POLICIES.contains(&policy.as_str()) => {
                listener.alpn_policy.clone_from(policy)
            }
            ([policy, ..], _) => {
                let message = format!(
                    "The ALPN policy '{}' is not valid. A TLS listener can have one of {}.",
                    shorten(policy),
                    ALPN_POLICIES.join(", ")
                );
                return Err(Error::new(code::ALPN_POLICY_NOT_SUPPORTED, message));
            }
        }
        Ok(())
    }

    fn apply_tls(&self, view: &View<'_>, listener: &mut Listener) -> Result<(), Error> {
        let ssl_policy = self.ssl_policy.filter(|name| !name.is_empty());
        let name = listener.protocol().name();
        if !listener.protocol().is_encrypted() {
            if ssl_policy.is_some() || !self.certificates.is_empty() {
                let message = format!("A certificate or SSL policy cannot be specified for {name} listeners");
                return Err(Error::invalid(message));
            }
            (listener.default_certificate, listener.certificates, listener.ssl_policy) = Default::default();
            return Ok(());
        }
        match self.certificates {
            [] if !listener.default_certificate.is_empty() => {}
            [only] => {
                let arn = only.certificate_arn.as_deref().unwrap_or_default();
                tls::set_default_certificate(view, listener, arn)?;
            }
            _ => {
                return Err(Error::invalid(format!(
                    "Exactly one certificate must be specified for {name} listeners"
                )));
            }
        }
        if ssl_policy.is_some() || listener.ssl_policy.is_empty() {
            listener.ssl_policy = ssl_policy.unwrap_or(tls::DEFAULT_POLICY).to_owned();
        }
        tls::check_policy(&listener.ssl_policy)
    }
}

fn with_keys(access: Access, protocol: Option<ProtocolEnum>, ssl_policy: Option<&str>) -> Access {
    access
        .key_values(access::LISTENER_PROTOCOL, protocol.iter().map(|it| it.as_str().to_owned()).collect())
        .key_values(access::SECURITY_POLICY, ssl_policy.into_iter().map(str::to_owned).collect())
}

fn default_rule(view: &View<'_>, listener: &Listener) -> Result<Rule, Error> {
    let missing =
        || Error::new(Code::Internal, format!("The listener {} has no default rule.", listener.id()));
    listener.rules(view)?.pop().map(|rule| rule.value).ok_or_else(missing)
}

fn describe(view: &View<'_>, listener: &Listener) -> Result<shapes::Listener, Error> {
    let certificate = |id: String| {
        vec![shapes::Certificate {
            certificate_arn: Some(Certificate::arn_of(view.scope(), &id)),
            is_default: None,
        }]
    };
    let without_client_certificates =
        MutualAuthenticationAttributes { mode: Some("off".into()), ..Default::default() };
    Ok(shapes::Listener {
        alpn_policy: non_empty(&listener.alpn_policy).map(|policy| vec![policy]),
        certificates: non_empty(&listener.default_certificate).map(certificate),
        default_actions: Some(action::describe(view, &default_rule(view, listener)?)),
        listener_arn: Some(listener.arn(view.scope())),
        load_balancer_arn: Some(LoadBalancer::arn_of(view.scope(), &listener.load_balancer)),
        mutual_authentication: (listener.protocol() == Protocol::Https)
            .then_some(without_client_certificates),
        port: Some(listener.port.cast_signed()),
        protocol: ProtocolEnum::parse(listener.protocol().name()),
        ssl_policy: non_empty(&listener.ssl_policy),
    })
}

fn duplicate(port: u32) -> Error {
    Error::new(
        code::DUPLICATE_LISTENER,
        format!("A listener already exists on port {port} of this load balancer"),
    )
}

impl Mutation for op::CreateListener {
    const FIELDS: &'static [&'static str] = listener_fields!("LoadBalancerArn", "Tags");

    fn access(view: &View<'_>, input: &CreateListenerInput) -> Result<Vec<Access>, Error> {
        let arn = Listener::arn_of(
            view.scope(),
            &format!("{}/*", LoadBalancer::parse(view, &input.load_balancer_arn)?),
        );
        let is_encrypted = matches!(input.protocol, Some(ProtocolEnum::Https | ProtocolEnum::Tls));
        let policy = input.ssl_policy.as_deref().filter(|name| !name.is_empty());
        let policy = policy.or(is_encrypted.then_some(tls::DEFAULT_POLICY));
        let access = with_keys(LoadBalancer::access(view, &input.load_balancer_arn)?, input.protocol, policy);
        Ok(access::to_create(access, "CreateListener", arn, &tags::parse(list(&input.tags))))
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &CreateListenerInput,
    ) -> Result<CreateListenerOutput, Error> {
        let owner = LoadBalancer::find(tx, &input.load_balancer_arn)?;
        let tags = tags::parse(list(&input.tags));
        let mut listener =
            Listener { load_balancer: owner.id(), suffix: balancer::suffix(tx), ..Default::default() };
        let ssl_policy = input.ssl_policy.as_deref();
        let alpn_policy = list(&input.alpn_policy);
        let certificates = list(&input.certificates);
        Settings { port: input.port, protocol: input.protocol, ssl_policy, alpn_policy, certificates }
            .apply(tx, &mut listener)?;
        let mut rule = Rule { listener: listener.id(), suffix: balancer::suffix(tx), ..Default::default() };
        action::set(tx, &mut rule, &input.default_actions)?;
        action::check(tx, &listener, &rule)?;
        let siblings = owner.listeners(tx)?;
        if let Some(existing) = siblings.iter().find(|other| other.port == listener.port) {
            let settings = |it: &Listener| {
                (it.protocol, it.default_certificate.clone(), it.ssl_policy.clone(), it.alpn_policy.clone())
            };
            let is_repeated = settings(existing) == settings(&listener)
                && default_rule(tx, existing)?.action == rule.action
                && balancer::has_tags(existing, &tags);
            let listeners = Some(vec![describe(tx, existing)?]);
            return is_repeated
                .then_some(CreateListenerOutput { listeners })
                .ok_or_else(|| duplicate(listener.port));
        }
        if siblings.len() >= LISTENERS_MAX {
            let message = format!("A load balancer can have at most {LISTENERS_MAX} listeners");
            return Err(Error::new(code::TOO_MANY_LISTENERS, message));
        }
        tx.put(&listener)?;
        barque_service_kit::tags::add::<Listener>(tx, &listener.id(), tags)?;
        tx.put(&rule)?;
        balancer::settle(tx, &ListenerChange::default(), &listener.id())?;
        Ok(CreateListenerOutput { listeners: Some(vec![describe(tx, &listener)?]) })
    }
}

impl Mutation for op::ModifyListener {
    const FIELDS: &'static [&'static str] = listener_fields!("ListenerArn");

    fn access(view: &View<'_>, input: &ModifyListenerInput) -> Result<Vec<Access>, Error> {
        Ok(vec![with_keys(
            Listener::access(view, &input.listener_arn)?,
            input.protocol,
            input.ssl_policy.as_deref(),
        )])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &ModifyListenerInput,
    ) -> Result<ModifyListenerOutput, Error> {
        let mut listener = Listener::find(tx, &input.listener_arn)?.value;
        let change = ListenerChange::begin(tx, &listener)?;
        let ssl_policy = input.ssl_policy.as_deref();
        let alpn_policy = list(&input.alpn_policy);
        let certificates = list(&input.certificates);
        Settings { port: input.port, protocol: input.protocol, ssl_policy, alpn_policy, certificates }
            .apply(tx, &mut listener)?;
        let siblings = LoadBalancer::load(tx, &listener.load_balancer)?.listeners(tx)?;
        if siblings.iter().any(|other| other.port == listener.port && other.suffix != listener.suffix) {
            return Err(duplicate(listener.port));
        }
        // A new port or protocol can invalidate the action of any rule.
        for mut rule in listener.rules(tx)?.into_iter().map(|rule| rule.value) {
            if rule.is_default() && !list(&input.default_actions).is_empty() {
                action::set(tx, &mut rule, list(&input.default_actions))?;
            }
            action::check(tx, &listener, &rule)?;
            tx.put(&rule)?;
        }
        tx.put(&listener)?;
        balancer::settle(tx, &change, &listener.id())?;
        Ok(ModifyListenerOutput { listeners: Some(vec![describe(tx, &listener)?]) })
    }
}

impl Mutation for op::DeleteListener {
    const FIELDS: &'static [&'static str] = &["ListenerArn"];

    fn access(view: &View<'_>, input: &DeleteListenerInput) -> Result<Vec<Access>, Error> {
        Ok(vec![Listener::access(view, &input.listener_arn)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &DeleteListenerInput,
    ) -> Result<DeleteListenerOutput, Error> {
        let listener = Listener::find(tx, &input.listener_arn)?;
        tx.delete::<Listener>(&listener.id())?;
        Ok(DeleteListenerOutput {})
    }
}

impl Query for op::DescribeListeners {
    const FIELDS: &'static [&'static str] = &["LoadBalancerArn", "ListenerArns", "Marker", "PageSize"];

    fn access(_: &View<'_>, _: &DescribeListenersInput) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &DescribeListenersInput) -> Result<DescribeListenersOutput, Error> {
        let listeners = match (&input.load_balancer_arn, list(&input.listener_arns)) {
            (Some(arn), []) => LoadBalancer::find(view, arn)?.listeners(view)?,
            (None, arns @ [_, ..]) => Listener::find_all(view, arns)?,
            _ => return Err(Error::invalid("You must specify either listener ARNs or a load balancer ARN")),
        };
        let key = |listener: &Listener| format!("{}/{:05}", listener.load_balancer, listener.port);
        let page = ("listeners", input.marker.as_deref(), input.page_size);
        let (listeners, next_marker) = paginate(page, listeners, |it| key(it), |it| describe(view, it))?;
        Ok(DescribeListenersOutput { listeners, next_marker })
    }
}
