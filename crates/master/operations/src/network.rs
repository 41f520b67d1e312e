//! The network of tasks in mode `awsvpc`: what callers may say of it, and how it is.

use crate::error::OperationError;
use crate::{Caller, Consistency, Operations};
use barque_model::network::AddressRange;
use barque_model::task_definition::NetworkMode;
use barque_model::{LaunchType, NetworkConfiguration, SecurityGroupId, Subnet, SubnetId, TaskDefinition};
use barque_state::command::SetNetworkRange;
use barque_state::{Command, State};

/// The task network with its subnets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkView {
    /// All its addresses.
    pub range: AddressRange,
    /// One per zone, in the order in which the zones came.
    pub subnets: Vec<SubnetView>,
}

/// A subnet with what is taken of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubnetView {
    /// The subnet.
    pub subnet: Subnet,
    /// Addresses that tasks have.
    pub taken: u32,
}

impl Operations {
    /// The task network.
    ///
    /// # Errors
    /// If the masters cannot answer now.
    pub async fn network(&self, consistency: Consistency) -> Result<NetworkView, OperationError> {
        self.read(consistency, |state| Ok(view(state))).await
    }

    /// Gives the task network other addresses.
    ///
    /// # Errors
    /// `InvalidParameterException` for a range that is too large or too small, `ClientException` while tasks have addresses.
    pub async fn set_network_range(
        &self,
        caller: &Caller,
        range: &str,
    ) -> Result<NetworkView, OperationError> {
        let range = range.parse()?;
        self.propose(caller, Command::SetNetworkRange(SetNetworkRange { range })).await?;
        Ok(self.replica().with_state(view))
    }
}

fn view(state: &State) -> NetworkView {
    let network = state.network();
    let subnet =
        |subnet: &Subnet| SubnetView { taken: state.addresses_taken(subnet.range), subnet: subnet.clone() };
    NetworkView { range: network.range(), subnets: network.subnets().iter().map(subnet).collect() }
}

/// Checks the network configuration of tasks or a service against what they run and what there is. Tasks in mode `awsvpc`
/// need none here, unlike in ECS: without one they may be in all subnets.
pub(crate) fn check(
    state: &State,
    definition: &TaskDefinition,
    launch_type: LaunchType,
    given: Option<&NetworkConfiguration>,
) -> Result<(), OperationError> {
    let Some(given) = given.filter(|given| !given.says_nothing()) else { return Ok(()) };
    if definition.spec.network_mode != NetworkMode::Awsvpc {
        return Err(OperationError::invalid(
            "Network Configuration is not valid for the given networkMode of this task definition.",
        ));
    }
    given.validate()?;
    if let Some(unknown) = given.subnets.iter().find(|id| state.network().subnet(**id).is_none()) {
        return Err(SubnetId::not_found(&unknown.to_string()).into());
    }
    if let Some(unknown) = given.security_groups.iter().find(|id| state.security_group(**id).is_none()) {
        return Err(SecurityGroupId::not_found(&unknown.to_string()).into());
    }
    match launch_type {
        LaunchType::Ec2 | LaunchType::External if given.assign_public_ip => {
            Err(OperationError::invalid("Assign public IP is not supported for this launch type."))
        }
        // Its tasks reach the outside through their machine, as all others do.
        LaunchType::Ec2 | LaunchType::External | LaunchType::Fargate => Ok(()),
    }
}
