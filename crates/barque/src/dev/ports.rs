//! The ports of an installation, before anything is started.

use super::layout::Layout;
use crate::error::Error;
use crate::server::bound_address;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A process that was killed keeps its ports for a moment, until the kernel has closed everything it held, and by then it has
/// neither a command line nor memory to be known by.
const PATIENCE: Duration = Duration::from_secs(3);
/// How often to look.
const LOOK: Duration = Duration::from_millis(20);

/// Waits until every port can be had.
///
/// # Errors
/// A sentence that names the first one that cannot.
pub(super) async fn wait(layout: &Layout) -> Result<(), Error> {
    let masters = layout.masters.iter().map(|master| &master.config);
    let masters = masters.flat_map(|master| [&master.control_addr, &master.raft_addr, &master.aws_addr]);
    let masters = masters.map(|address| bound_address(address, layout.listen));
    let agents = layout.agents.iter().map(|agent| agent.introspection_addr.clone());
    let deadline = Instant::now() + PATIENCE;
    for address in masters.chain(agents) {
        while let Err(error) = TcpListener::bind(&address) {
            if error.kind() != ErrorKind::AddrInUse || Instant::now() > deadline {
                return Err(format!(
                    "cannot listen on {address}: {error}. Free it, or begin another installation with \
                     --ports-from PORT and --data-dir DIR"
                )
                .into());
            }
            sleep(LOOK).await;
        }
    }
    Ok(())
}
