//! Operations on the `awsvpc` task network, and validation of network configurations.

use crate::error::OperationError;
use crate::{Caller, Consistency, Operations};
use barque_context::access::{Permission, ResourceType};
use barque_model::network::AddressRange;
use barque_model::task_definition::NetworkMode;
use barque_model::{
    LaunchType, NetworkConfiguration, SecurityGroupId, Subnet, SubnetId, TaskDefinition, Vpc, attribute,
};
use barque_state::command::SetNetworkRange;
use barque_state::{Command, State};

/// The VPCs and their subnets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkView {
    /// The address range of the default VPC.
    pub range: AddressRange,
    /// All VPCs, starting with the default one.
    pub vpcs: Vec<Vpc>,
    /// The subnets of all VPCs, starting with those of the default one.
    pub subnets: Vec<SubnetView>,
    /// Whether task traffic between hosts is encrypted.
    pub is_encrypted: bool,
    /// The version of `range` and `is_encrypted`.
    pub version: u64,
}

/// A subnet and its address usage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubnetView {
    /// The subnet.
    pub subnet: Subnet,
    /// Number of addresses assigned to interfaces.
    pub used_addresses: u32,
}

impl Operations {
    /// Returns the task network.
    ///
    /// # Errors
    ///
    /// Returns an unavailable error if `consistency` cannot be satisfied.
    pub async fn network(&self, consistency: Consistency) -> Result<NetworkView, OperationError> {
        self.authorize_read(consistency, Permission::new("barque:GetNetwork")).await?;

        self.read(consistency, |state| Ok(view(state))).await
    }

    /// Changes the address range of the task network.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if the range is too large or too small, or `ClientException` while
    /// tasks hold addresses.
    pub async fn set_network_range(
        &self,
        caller: &Caller,
        range: &str,
    ) -> Result<NetworkView, OperationError> {
        let permission = Permission::new("barque:SetNetworkRange").affects(ResourceType::Named, [range]);
        self.authorize(permission).await?;

        let range = range.parse()?;
        self.propose(caller, Command::SetNetworkRange(SetNetworkRange { range })).await?;
        Ok(self.replica().with_state(view))
    }

    /// Turns the encryption of task traffic between hosts on or off.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if encryption would cut off an instance or an agent is disconnected,
    /// unless `force` is set.
    pub async fn set_network_encryption(
        &self,
        caller: &Caller,
        is_enabled: bool,
        force: bool,
    ) -> Result<(), OperationError> {
        let setting = if is_enabled { "on" } else { "off" };
        self.authorize(
            Permission::new("barque:SetNetworkEncryption").affects(ResourceType::Named, [setting]),
        )
        .await?;

        let is_encrypted = self.read(Consistency::Linearizable, |state| {
            crate::precondition::require_version(barque_state::version::of_network(state))?;
            Ok(state.is_network_encrypted())
        });
        if is_encrypted.await? == is_enabled {
            return Ok(());
        }

        let check = |state: &State| {
            let mut disconnected =
                state.instances().filter(|it| !it.connected && it.attribute(attribute::ADDRESS).is_some());
            if let Some(first) = disconnected.next() {
                return Err(OperationError::invalid(format!(
                    "The instance {} is disconnected, so it would go on sending clear text. Start its agent, or \
                     deregister it.",
                    first.name
                )));
            }

            let mut lacking = state.instances_without_wireguard();
            let Some(first) = lacking.next() else { return Ok(()) };
            Err(OperationError::invalid(format!(
                "Encryption would cut off {} of the instances, including {}. On each, load the kernel module \
                 `wireguard` and restart an agent of this release, or deregister the instance.",
                lacking.count() + 1,
                first.name
            )))
        };
        if is_enabled && !force {
            self.read(Consistency::Linearizable, check).await?;
        }

        self.commit(caller, State::set_network_encryption(is_enabled)).await
    }
}

fn view(state: &State) -> NetworkView {
    let network = state.network();
    let subnet = |subnet: &Subnet| SubnetView {
        used_addresses: state.allocated_address_count(subnet),
        subnet: subnet.clone(),
    };
    let subnets = network.all_subnets().map(subnet).collect();
    NetworkView {
        is_encrypted: state.is_network_encrypted(),
        version: barque_state::version::of_network(state),
        range: network.range(),
        vpcs: network.vpcs().collect(),
        subnets,
    }
}

/// Validates a network configuration against the task definition and the existing subnets and security
/// groups. Unlike in ECS, `awsvpc` tasks do not require one; by default they may use any subnet.
pub(crate) fn check(
    state: &State,
    definition: &TaskDefinition,
    launch_type: LaunchType,
    config: Option<&NetworkConfiguration>,
) -> Result<(), OperationError> {
    let Some(config) = config.filter(|config| !config.is_unspecified()) else { return Ok(()) };
    if definition.spec.network_mode != NetworkMode::Awsvpc {
        return Err(OperationError::invalid(
            "Network Configuration is not valid for the given networkMode of this task definition.",
        ));
    }
    config.validate()?;
    if let Some(unknown) = config.subnets.iter().find(|id| state.network().subnet(**id).is_none()) {
        return Err(SubnetId::not_found(&unknown.to_string()).into());
    }
    if let Some(unknown) = config.security_groups.iter().find(|id| state.security_group(**id).is_none()) {
        return Err(SecurityGroupId::not_found(&unknown.to_string()).into());
    }
    state.check_network(Some(config))?;
    match launch_type {
        LaunchType::Ec2 | LaunchType::External if config.assign_public_ip => {
            Err(OperationError::invalid("Assign public IP is not supported for this launch type."))
        }
        LaunchType::Ec2 | LaunchType::External | LaunchType::Fargate => Ok(()),
    }
}
