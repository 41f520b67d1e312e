//! Rejections concerning the task network.

use barque_model::vpc::NetworkError;
use barque_model::{InstanceId, SubnetId};
use core::fmt;

/// Why a task cannot get an interface, or the network cannot be changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkRejection {
    /// The instance has reached its network interface limit.
    NoInterface(InstanceId),
    /// The instance is in none of the subnets that the task may be in.
    OutsideSubnets(InstanceId),
    /// The subnet has no free addresses.
    NoAddress(SubnetId),
    /// Tasks hold addresses in the network.
    InUse,
    /// A step of a `ChangeNetwork` command is not valid.
    Change(NetworkError),
}

impl fmt::Display for NetworkRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoInterface(id) => {
                write!(f, "Container instance {id} has reached its network interface limit.")
            }
            Self::OutsideSubnets(id) => {
                write!(f, "Container instance {id} is in none of the subnets of the network configuration.")
            }
            Self::NoAddress(id) => write!(f, "The subnet {id} has no free address."),
            Self::Change(error) => error.fmt(f),
            Self::InUse => {
                f.write_str("The task network is in use: its range can change once no task has an address.")
            }
        }
    }
}
