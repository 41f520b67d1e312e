//! The configuration and status of the proxy, and the gRPC service that carries them.
//!
//! Masters compile a [`ProxyConfig`] for each machine and send it as a sequence of [`ProxyUpdate`]s. The agent passes
//! them to its proxy, and returns the proxy's [`ProxyStatus`].
//!
//! # Invariants
//!
//! - Applying `old.diff(&new)` to `old` yields `new`.
//! - The size of an update that changes one target does not depend on the number of targets.
//! - `Debug` output contains no private key.
//!
//! # Not here
//!
//! The compilation of configurations (`barque-traffic`) and the data plane (`barque-proxy`).

pub mod dns;

mod addresses;
mod claim;
mod link;
mod update;

#[allow(
    clippy::all,
    clippy::too_many_lines,
    clippy::wildcard_enum_match_arm,
    unused_qualifications,
    reason = "generated code"
)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/barque.proxy.v1.rs"));
}

pub use addresses::FurtherAddresses;
pub use claim::PORT_CLAIM;
pub use generated::*;
pub use link::ProxyLink;
use std::collections::BTreeSet;
use std::fmt;

/// The encoded `FileDescriptorSet` of `proxy.proto` and `dns.proto`.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The instance attribute whose value is the IP address at which the machine accepts clients of load balancers.
/// Only instances that have it host load balancer nodes.
pub const INGRESS_ADDRESS_ATTRIBUTE: &str = "barque.ingress-address";

/// The ID of the node that answers ACME's challenges at the addresses where no load balancer has their port. A machine
/// loses this node when it is given a task with that host port.
pub const CHALLENGE_NODE_ID: &str = "acme-challenges";

/// The TCP port of ACME's HTTP-01 challenges.
pub const CHALLENGE_PORT: u16 = 80;

/// The largest encoded update or status, in bytes.
pub const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// What a proxy adds to a port below 1024 that it lacks the privilege to bind.
pub const UNPRIVILEGED_PORT_OFFSET: u16 = 8000;

impl Listener {
    /// Returns the groups of all forward actions.
    pub fn forwarded_groups(&self) -> impl Iterator<Item = &WeightedGroup> {
        self.rules.iter().flat_map(|rule| match &rule.action {
            Some(rule::Action::Forward(forward)) => forward.groups.as_slice(),
            Some(rule::Action::Redirect(_) | rule::Action::FixedResponse(_)) | None => &[],
        })
    }
}

impl Node {
    /// Returns the IDs of the target groups that the node's rules name.
    #[must_use]
    pub fn target_groups(&self) -> BTreeSet<&str> {
        self.listeners
            .iter()
            .flat_map(Listener::forwarded_groups)
            .map(|group| group.target_group.as_str())
            .collect()
    }
}

impl fmt::Debug for Certificate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Certificate").field("chain_pem", &self.chain_pem).finish_non_exhaustive()
    }
}
