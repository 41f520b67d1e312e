//! The task network: the masters say who has part in it, the runtime connects this machine with the others.

use crate::engine::Shared;
use crate::error::AgentError;
use barque_model::network::AddressRange;
use barque_proto::agent::v1 as wire;
use barque_runtime::TaskNetwork;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

/// When to try again what did not work.
const AGAIN_AFTER: Duration = Duration::from_secs(5);

/// Reads what a master says; `None` if it does not know yet.
pub(crate) fn read(told: &wire::TaskNetwork) -> Option<TaskNetwork> {
    let range: AddressRange = told.range.parse().ok()?;
    let machines = told.machines.iter().map(|address| Ipv4Addr::from_bits(*address)).collect();
    Some(TaskNetwork { first: range.first(), prefix: range.prefix(), machines })
}

/// Brings every change to the runtime until the agent stops.
pub(crate) async fn follow(shared: Arc<Shared>) -> Result<(), AgentError> {
    let mut told = shared.task_network.subscribe();
    loop {
        let network = told.borrow_and_update().clone();
        let mut has_failed = false;
        if let Some(network) = network
            && let Err(error) = shared.runtime.join(&network).await
        {
            tracing::warn!(%error, "this machine has no part in the task network; trying again");
            has_failed = true;
        }
        tokio::select! {
            () = shared.stop.cancelled() => return Ok(()),
            _ = told.changed() => {}
            () = tokio::time::sleep(AGAIN_AFTER), if has_failed => {}
        }
    }
}

/// The address from which this machine reaches the masters; `None` if they are on it.
pub(crate) fn own_address(masters: &[String]) -> Option<Ipv4Addr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    // Nothing is sent: the kernel only chooses a way.
    masters.iter().find(|master| socket.connect(master.as_str()).is_ok())?;
    match socket.local_addr().ok()?.ip() {
        IpAddr::V4(address) if !address.is_loopback() && !address.is_unspecified() => Some(address),
        IpAddr::V4(_) | IpAddr::V6(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masters_on_this_machine_tell_no_address() {
        assert_eq!(own_address(&["127.0.0.1:7010".to_owned()]), None);
        assert_eq!(own_address(&[]), None);
    }

    #[test]
    fn machines_come_as_numbers() {
        let told = wire::TaskNetwork { range: "10.178.0.0/16".to_owned(), machines: vec![0xc000_0201] };
        let network = read(&told).unwrap();
        assert_eq!((network.prefix, network.machines), (16, vec![Ipv4Addr::new(192, 0, 2, 1)]));
        assert_eq!(read(&wire::TaskNetwork::default()), None);
    }
}
