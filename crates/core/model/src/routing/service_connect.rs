//! Service Connect: aliases through which the tasks of one namespace reach each other.

use crate::container_definition::LogConfiguration;
use alloc::string::String;
use alloc::vec::Vec;

/// `serviceConnectConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServiceConnect {
    /// Whether the tasks use Service Connect.
    pub enabled: bool,
    /// The name or ARN of the Cloud Map namespace, as given.
    pub namespace: String,
    /// The ARN that `namespace` was resolved to; empty if Service Connect is disabled.
    pub namespace_arn: String,
    /// The ports that the tasks offer. Without any, the tasks are only clients.
    pub services: Vec<ServiceConnectService>,
    /// The log configuration of ECS's proxy container. It is only returned, because tasks have no such
    /// container.
    pub log_configuration: Option<LogConfiguration>,
}

/// A port that tasks offer to their namespace.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServiceConnectService {
    /// The name of a port mapping in the task definition.
    pub port_name: String,
    /// `discoveryName` as given; may be empty. See [`Self::effective_discovery_name`].
    pub discovery_name: String,
    /// The names and ports that clients connect to.
    pub client_aliases: Vec<ClientAlias>,
    /// `idleTimeoutSeconds`; 0 disables the timeout, and `None` selects the protocol's default.
    pub idle_timeout_s: Option<u32>,
    /// `perRequestTimeoutSeconds`; 0 disables the timeout, and `None` selects the default.
    pub per_request_timeout_s: Option<u32>,
}

/// A name and port that clients connect to.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClientAlias {
    /// The port.
    pub port: u16,
    /// The DNS name; empty means `DISCOVERY_NAME.NAMESPACE`.
    pub dns_name: String,
}

impl ServiceConnectService {
    /// Returns the discovery name, which defaults to the port name.
    #[must_use]
    pub fn effective_discovery_name(&self) -> &str {
        if self.discovery_name.is_empty() { &self.port_name } else { &self.discovery_name }
    }
}
