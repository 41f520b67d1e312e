//! The counterpart of a control loop on the followers, which pass their observations to the leader.

use barque_replica::Replica;
use std::convert::Infallible;
use std::time::Duration;

/// Interval at which a master looks for a leader that its copy of the membership lacks.
const MEMBERSHIP_POLL_INTERVAL: Duration = Duration::from_secs(15);

/// Runs `work` with the leader's gRPC address (`HOST:PORT`) while another master leads. It starts again when it returns,
/// and when the leader changes.
pub async fn follow_leader<F: Future<Output = ()>>(
    replica: &Replica,
    work: impl Fn(String) -> F,
) -> Infallible {
    let mut leadership = replica.consensus().watch_leader();
    loop {
        let current = *leadership.borrow_and_update();
        let mut members = replica.consensus().status().members;
        let leader = current.leader.filter(|_| !current.is_local).and_then(|id| members.remove(&id));

        let run = async {
            match leader {
                Some(node) => work(node.control_addr).await,
                None => tokio::time::sleep(MEMBERSHIP_POLL_INTERVAL).await,
            }
        };
        tokio::select! {
            Ok(_) = leadership.wait_for(|next| *next != current) => {}
            () = run => {}
        }
    }
}
