//! Conversions of routing configurations. An empty one is encoded as an absent message.

use barque_model::routing::{
    AdvancedConfiguration, ClientAlias, Drain, LoadBalancer, ServiceConnect, ServiceConnectService,
    ServiceRegistry, TargetFailure,
};
use barque_model::{Routing, RoutingChange, TargetGroup, TargetHealth, Timestamp};
use barque_proto::types::v1 as wire;
use barque_proto::types::v1::target_group::Kind;

use crate::convert::{FromProto, ToProto, required, same_fields};
use crate::error::DecodeError;
use crate::id::port;

same_fields!(AdvancedConfiguration {
    alternate_target_group_arn,
    production_listener_rule,
    test_listener_rule,
    role_arn
});

impl ToProto for Routing {
    type Proto = Option<wire::Routing>;

    fn to_proto(&self) -> Self::Proto {
        (!self.is_empty()).then(|| wire::Routing {
            load_balancers: self.load_balancers.to_proto(),
            registries: self.registries.to_proto(),
            service_connect: self.service_connect.to_proto(),
            active_alternates: self.active_alternates.iter().cloned().collect(),
        })
    }
}

impl FromProto for Routing {
    type Proto = Option<wire::Routing>;

    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError> {
        let proto = proto.unwrap_or_default();
        Ok(Self {
            load_balancers: Vec::from_proto(proto.load_balancers)?,
            registries: Vec::from_proto(proto.registries)?,
            service_connect: Option::from_proto(proto.service_connect)?,
            active_alternates: proto.active_alternates.into_iter().collect(),
        })
    }
}

impl ToProto for RoutingChange {
    type Proto = Option<wire::RoutingChange>;

    fn to_proto(&self) -> Self::Proto {
        let balancers = |items: &Vec<LoadBalancer>| wire::LoadBalancers { items: items.to_proto() };
        let registries = |items: &Vec<ServiceRegistry>| wire::ServiceRegistries { items: items.to_proto() };
        (!self.is_empty()).then(|| wire::RoutingChange {
            load_balancers: self.load_balancers.as_ref().map(balancers),
            registries: self.registries.as_ref().map(registries),
            service_connect: self.service_connect.to_proto(),
            active_alternates: self.active_alternates.iter().cloned().collect(),
        })
    }
}

impl FromProto for RoutingChange {
    type Proto = Option<wire::RoutingChange>;

    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError> {
        let proto = proto.unwrap_or_default();
        Ok(Self {
            load_balancers: Option::from_proto(proto.load_balancers.map(|list| list.items))?,
            registries: Option::from_proto(proto.registries.map(|list| list.items))?,
            service_connect: Option::from_proto(proto.service_connect)?,
            active_alternates: proto.active_alternates.into_iter().collect(),
        })
    }
}

/// Implements both conversions for a type whose message has the same name.
macro_rules! conversions {
    ($name:ident, |$value:ident| $encode:expr, |$proto:ident| $decode:expr) => {
        impl ToProto for $name {
            type Proto = wire::$name;

            fn to_proto(&self) -> Self::Proto {
                let $value = self;
                $encode
            }
        }

        impl FromProto for $name {
            type Proto = wire::$name;

            fn from_proto($proto: Self::Proto) -> Result<Self, DecodeError> {
                Ok($decode)
            }
        }
    };
}

conversions!(
    TargetGroup,
    |group| wire::TargetGroup {
        kind: Some(match group {
            TargetGroup::Arn(arn) => Kind::Arn(arn.clone()),
            TargetGroup::Classic(name) => Kind::ClassicName(name.clone()),
        }),
    },
    |proto| match proto.kind.ok_or(DecodeError::UnknownVariant { field: "group" })? {
        Kind::Arn(arn) => Self::Arn(arn),
        Kind::ClassicName(name) => Self::Classic(name),
    }
);

conversions!(
    LoadBalancer,
    |balancer| wire::LoadBalancer {
        group: Some(balancer.group.to_proto()),
        container_name: balancer.container_name.clone(),
        container_port: balancer.container_port.into(),
        advanced: balancer.advanced.to_proto(),
    },
    |proto| Self {
        group: required(proto.group, "group")?,
        container_name: proto.container_name,
        container_port: port(proto.container_port, "container_port")?,
        advanced: Option::from_proto(proto.advanced)?,
    }
);

conversions!(
    ServiceRegistry,
    |registry| wire::ServiceRegistry {
        registry_arn: registry.registry_arn.clone(),
        port: registry.port.map(u32::from),
        container_name: registry.container_name.clone(),
        container_port: registry.container_port.map(u32::from),
    },
    |proto| Self {
        registry_arn: proto.registry_arn,
        port: proto.port.map(|number| port(number, "port")).transpose()?,
        container_name: proto.container_name,
        container_port: proto.container_port.map(|number| port(number, "container_port")).transpose()?,
    }
);

conversions!(
    ServiceConnect,
    |connect| wire::ServiceConnect {
        enabled: connect.enabled,
        namespace: connect.namespace.clone(),
        namespace_arn: connect.namespace_arn.clone(),
        services: connect.services.to_proto(),
        log_configuration: connect.log_configuration.to_proto(),
    },
    |proto| Self {
        enabled: proto.enabled,
        namespace: proto.namespace,
        namespace_arn: proto.namespace_arn,
        services: Vec::from_proto(proto.services)?,
        log_configuration: Option::from_proto(proto.log_configuration)?,
    }
);

conversions!(
    ServiceConnectService,
    |service| wire::ServiceConnectService {
        port_name: service.port_name.clone(),
        discovery_name: service.discovery_name.clone(),
        client_aliases: service.client_aliases.to_proto(),
        idle_timeout_s: service.idle_timeout_s,
        per_request_timeout_s: service.per_request_timeout_s,
    },
    |proto| Self {
        port_name: proto.port_name,
        discovery_name: proto.discovery_name,
        client_aliases: Vec::from_proto(proto.client_aliases)?,
        idle_timeout_s: proto.idle_timeout_s,
        per_request_timeout_s: proto.per_request_timeout_s,
    }
);

conversions!(
    ClientAlias,
    |alias| wire::ClientAlias { port: alias.port.into(), dns_name: alias.dns_name.clone() },
    |proto| Self { port: port(proto.port, "port")?, dns_name: proto.dns_name }
);

conversions!(
    TargetFailure,
    |failure| wire::TargetFailure {
        group: Some(failure.group.to_proto()),
        port: failure.port.into(),
        reason: failure.reason.clone(),
    },
    |proto| Self {
        group: required(proto.group, "group")?,
        port: port(proto.port, "port")?,
        reason: proto.reason
    }
);

conversions!(
    Drain,
    |drain| wire::Drain {
        index: drain.index,
        started_at_ms: drain.started_at.0,
        awaits_proxies: drain.awaits_proxies,
    },
    |proto| Self {
        index: proto.index,
        started_at: Timestamp(proto.started_at_ms),
        awaits_proxies: proto.awaits_proxies,
    }
);

impl ToProto for TargetHealth {
    type Proto = Option<wire::TargetHealth>;

    fn to_proto(&self) -> Self::Proto {
        match self {
            Self::Initial => None,
            Self::Healthy => Some(wire::TargetHealth { failure: None }),
            Self::Unhealthy(failure) => Some(wire::TargetHealth { failure: Some(failure.to_proto()) }),
        }
    }
}

impl FromProto for TargetHealth {
    type Proto = Option<wire::TargetHealth>;

    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError> {
        Ok(match proto.map(|health| health.failure) {
            None => Self::Initial,
            Some(None) => Self::Healthy,
            Some(Some(failure)) => Self::Unhealthy(Box::new(TargetFailure::from_proto(failure)?)),
        })
    }
}
