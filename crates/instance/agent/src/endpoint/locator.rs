//! The environment variables through which containers locate their agent.

use super::path_id::PathSecret;
use crate::checkpoint::{Checkpoint, TaskState};
use crate::engine::container_id;
use crate::error::AgentError;
use barque_host::metadata_listener::{HostMetadataListener, supports_port_80_redirect};
use barque_model::task_definition::NetworkMode;
use barque_model::{LaunchType, Scope};
use barque_proto::agent::v1::MetadataListenerRecord;
use barque_runtime::METADATA_ADDR;
use std::collections::BTreeMap;

/// The issuer of a task's credentials.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Issuer {
    Masters,
    /// The agent's configuration, whose credentials are for some other server.
    Configuration,
}

/// The addresses of the metadata endpoint and the secret from which container path IDs are derived. Both must
/// remain stable while containers run.
pub(crate) struct EndpointLocator {
    secret: PathSecret,
    /// The address for containers with their own network namespace.
    namespaced: Address,
    /// The address for containers on the host network, or `None` if there is no listener for them.
    host: Option<Address>,
}

/// The port of the metadata endpoint: the well-known port 80 or another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Address {
    WellKnown,
    At(u16),
}

impl Address {
    fn new(port: u16, has_port_80: bool) -> Self {
        if has_port_80 { Self::WellKnown } else { Self::At(port) }
    }

    fn url(self) -> String {
        match self {
            Self::WellKnown => format!("http://{}", METADATA_ADDR.ip()),
            Self::At(port) => format!("http://{}:{port}", METADATA_ADDR.ip()),
        }
    }
}

impl EndpointLocator {
    /// Restores the settings from before a restart where possible. Also opens the host listener if tasks may
    /// use the host network.
    pub(crate) async fn restore(
        checkpoint: &Checkpoint,
        previous: &MetadataListenerRecord,
        has_host_tasks: bool,
    ) -> Result<(Self, Option<HostMetadataListener>), AgentError> {
        let secret = PathSecret::from_bytes(&previous.secret).unwrap_or_else(PathSecret::generate);
        let port =
            u16::try_from(previous.port).ok().filter(|port| *port != 0).unwrap_or(METADATA_ADDR.port());
        let mut listener = None;
        if has_host_tasks {
            let opened = HostMetadataListener::open(port).await;
            let message = "containers on the host network cannot reach their agent";
            listener = opened.inspect_err(|error| tracing::warn!(%error, message)).ok();
        }
        let record = MetadataListenerRecord {
            secret: secret.as_bytes().to_vec().into(),
            port: listener.as_ref().map_or(previous.port, |listener| listener.port.into()),
        };
        if record != *previous {
            checkpoint.persist_metadata_endpoint(&record).await?;
        }
        let host = listener.as_ref().map(|listener| Address::new(listener.port, listener.has_port_80));
        let namespaced = Address::new(METADATA_ADDR.port(), supports_port_80_redirect());
        Ok((Self { secret, namespaced, host }, listener))
    }

    /// Creates a locator in which every listener is at the well-known address.
    pub(super) fn well_known(secret: PathSecret) -> Self {
        Self { secret, namespaced: Address::WellKnown, host: Some(Address::WellKnown) }
    }

    /// Returns the capability attributes for task role credentials.
    pub(crate) fn capabilities(&self) -> impl Iterator<Item = &'static str> {
        let host_capability = self.host.map(|_| "com.amazonaws.ecs.capability.task-iam-role-network-host");
        ["com.amazonaws.ecs.capability.task-iam-role"].into_iter().chain(host_capability)
    }

    pub(super) fn secret(&self) -> &PathSecret {
        &self.secret
    }

    /// Adds the endpoint variables to a container's environment. Region and endpoint variables that the task
    /// sets itself are kept.
    pub(crate) fn add_to(
        &self,
        environment: &mut BTreeMap<String, String>,
        (state, container): (&TaskState, &str),
        scope: &Scope,
        issuer: Option<Issuer>,
    ) {
        let is_host_network = state.definition.spec.network_mode == NetworkMode::Host;
        let address = if is_host_network { self.host } else { Some(self.namespaced) };
        let Some(address) = address else { return };
        let url = address.url();
        let id = self.secret.id_of(&container_id(state.task.id, container));
        let execution = match state.task.launch_type {
            LaunchType::Ec2 => "AWS_ECS_EC2",
            LaunchType::External => "AWS_ECS_EXTERNAL",
            LaunchType::Fargate => "AWS_ECS_FARGATE",
        };
        let mut set = |name: &str, value: String| drop(environment.insert(name.to_owned(), value));
        set("ECS_CONTAINER_METADATA_URI", format!("{url}/v3/{id}"));
        set("ECS_CONTAINER_METADATA_URI_V4", format!("{url}/v4/{id}"));
        set("ECS_AGENT_URI", format!("{url}/api/{id}"));
        set("AWS_EXECUTION_ENV", execution.to_owned());
        let credentials = format!("/v2/credentials/{id}");
        match address {
            Address::WellKnown if issuer.is_some() => {
                set("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", credentials)
            }
            Address::At(_) if issuer.is_some() => {
                set("AWS_CONTAINER_CREDENTIALS_FULL_URI", format!("{url}{credentials}"));
            }
            Address::WellKnown | Address::At(_) => {}
        }
        for (name, value) in [
            ("AWS_REGION", &scope.region),
            ("AWS_DEFAULT_REGION", &scope.region),
            // The agent proxies API calls to a master, because the container may have no other route to one.
            ("AWS_ENDPOINT_URL_ECS", &url),
        ] {
            environment.entry(name.to_owned()).or_insert_with(|| value.clone());
        }

        // A task without credentials of the masters may have its own for AWS.
        let services = barque_model::webhook::endpoint_variables();
        for name in
            services.chain(["BARQUE_AGENT_ENDPOINT".to_owned()]).filter(|_| issuer == Some(Issuer::Masters))
        {
            environment.entry(name).or_insert_with(|| url.clone());
        }
    }
}
