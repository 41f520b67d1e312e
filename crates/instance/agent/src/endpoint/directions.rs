//! How containers find their agent: the variables that they get.

use super::path_id::PathSecret;
use crate::checkpoint::{Checkpoint, TaskMemory};
use crate::engine::container_id;
use crate::error::AgentError;
use barque_host::door::{MachineDoor, leads_port_80};
use barque_model::task_definition::NetworkMode;
use barque_model::{LaunchType, Scope};
use barque_proto::agent::v1::DoorRecord;
use barque_runtime::DOOR;
use std::collections::BTreeMap;

/// Where the agent answers, and what containers are called there. Both must stay as they are for as long as containers run.
pub(crate) struct Directions {
    secret: PathSecret,
    /// For containers with a network of their own.
    own: Address,
    /// For those in the machine's network; `None` if they find nobody.
    machine: Option<Address>,
}

/// The address of all doors, at the port where all clients look for it, or at another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Address {
    WellKnown,
    At(u16),
}

impl Address {
    fn of(port: u16, has_port_80: bool) -> Self {
        if has_port_80 { Self::WellKnown } else { Self::At(port) }
    }

    fn url(self) -> String {
        match self {
            Self::WellKnown => format!("http://{}", DOOR.ip()),
            Self::At(port) => format!("http://{}:{port}", DOOR.ip()),
        }
    }
}

impl Directions {
    /// As they were before a restart, if they can be. With them comes the machine's door, where tasks may share its network.
    pub(crate) async fn settle(
        checkpoint: &Checkpoint,
        before: &DoorRecord,
        has_host_tasks: bool,
    ) -> Result<(Self, Option<MachineDoor>), AgentError> {
        let secret = PathSecret::read(&before.secret).unwrap_or_else(PathSecret::draw);
        let port = u16::try_from(before.port).ok().filter(|port| *port != 0).unwrap_or(DOOR.port());
        let mut door = None;
        if has_host_tasks {
            let opened = MachineDoor::open(port).await;
            let why = "containers in the machine's network cannot reach their agent";
            door = opened.inspect_err(|error| tracing::warn!(%error, why)).ok();
        }
        let record = DoorRecord {
            secret: secret.as_bytes().to_vec().into(),
            port: door.as_ref().map_or(before.port, |door| door.port.into()),
        };
        if record != *before {
            checkpoint.put_door(&record).await?;
        }
        let machine = door.as_ref().map(|door| Address::of(door.port, door.has_port_80));
        let own = Address::of(DOOR.port(), leads_port_80());
        Ok((Self { secret, own, machine }, door))
    }

    /// Those that follow from a secret, where every door has the address that clients know.
    pub(super) fn well_known(secret: PathSecret) -> Self {
        Self { secret, own: Address::WellKnown, machine: Some(Address::WellKnown) }
    }

    /// Attributes that say where tasks get credentials of their role.
    pub(crate) fn abilities(&self) -> impl Iterator<Item = &'static str> {
        let in_machine = self.machine.map(|_| "com.amazonaws.ecs.capability.task-iam-role-network-host");
        ["com.amazonaws.ecs.capability.task-iam-role"].into_iter().chain(in_machine)
    }

    pub(super) fn secret(&self) -> &PathSecret {
        &self.secret
    }

    /// Adds to the variables of a container. What clients of AWS would be told otherwise is left as the task wants it.
    pub(crate) fn add_to(
        &self,
        environment: &mut BTreeMap<String, String>,
        (memory, container): (&TaskMemory, &str),
        scope: &Scope,
        has_role: bool,
    ) {
        let is_in_machine = memory.definition.spec.network_mode == NetworkMode::Host;
        let address = if is_in_machine { self.machine } else { Some(self.own) };
        let Some(address) = address else { return };
        let (url, id) = (address.url(), self.secret.id_of(&container_id(memory.task.id, container)));
        let execution = match memory.task.launch_type {
            LaunchType::Ec2 | LaunchType::External => "AWS_ECS_EC2",
            LaunchType::Fargate => "AWS_ECS_FARGATE",
        };
        let mut set = |name: &str, value: String| drop(environment.insert(name.to_owned(), value));
        set("ECS_CONTAINER_METADATA_URI", format!("{url}/v3/{id}"));
        set("ECS_CONTAINER_METADATA_URI_V4", format!("{url}/v4/{id}"));
        set("ECS_AGENT_URI", format!("{url}/api/{id}"));
        set("AWS_EXECUTION_ENV", execution.to_owned());
        let credentials = format!("/v2/credentials/{id}");
        match address {
            Address::WellKnown if has_role => set("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", credentials),
            Address::At(_) if has_role => {
                set("AWS_CONTAINER_CREDENTIALS_FULL_URI", format!("{url}{credentials}"));
            }
            Address::WellKnown | Address::At(_) => {}
        }
        for (name, value) in [
            ("AWS_REGION", &scope.region),
            ("AWS_DEFAULT_REGION", &scope.region),
            // The agent passes calls on to a master: a container may have no other way there.
            ("AWS_ENDPOINT_URL_ECS", &url),
        ] {
            environment.entry(name.to_owned()).or_insert_with(|| value.clone());
        }
    }
}
