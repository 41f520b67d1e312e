//! Checks that the installation's ports are free before any process starts.

use super::layout::Layout;
use barque_daemon::error::Error;
use barque_daemon::server::bound_address;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time to wait for ports. A killed process holds its ports until the kernel has closed its descriptors, and
/// by then it has no command line to identify it by.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between bind attempts.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Waits until every port can be bound.
///
/// # Errors
///
/// Returns an error that names the first address that cannot be bound.
pub(super) async fn wait(layout: &Layout) -> Result<(), Error> {
    let masters = layout.masters.iter().map(|master| &master.config);
    let masters = masters.flat_map(|master| [&master.control_addr, &master.raft_addr, &master.aws_addr]);
    let masters = masters.map(|address| bound_address(address, layout.listen));
    let agents = layout.agents.iter().map(|agent| agent.introspection_addr.clone());
    let deadline = Instant::now() + TIMEOUT;
    for address in masters.chain(agents) {
        while let Err(error) = TcpListener::bind(&address) {
            if error.kind() != ErrorKind::AddrInUse || Instant::now() > deadline {
                return Err(format!(
                    "failed to listen on {address}: {error}. Free the port, or create another \
                     installation with --ports-from PORT and --data-dir DIR"
                )
                .into());
            }
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}
