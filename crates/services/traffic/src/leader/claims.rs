//! Records since when each listener has claimed its port and its host names. On an ingress address that load
//! balancers share, the earliest claim wins.

use barque_routing::elb::Listener;
use barque_service_kit::StoreError;

use super::Pass;

pub(super) async fn record(pass: Pass) -> Result<(), StoreError> {
    // Claims that appear together get the same time, so that the order of the commits does not rank them.
    let now_ms = pass.traffic.master.replica().now().0;
    let mut outcome = Ok(());
    for (id, claims) in pass.model.balancers.values().flat_map(|balancer| &balancer.changed_claims) {
        let commit = pass.traffic.transact(|tx| {
            let Some(mut listener) = tx.get::<Listener>(id)?.map(|stored| stored.value) else {
                return Ok(());
            };
            let since = |claim: &String| listener.claimed_at_ms.get(claim).copied().unwrap_or(now_ms);
            listener.claimed_at_ms = claims.iter().map(|claim| (claim.clone(), since(claim))).collect();
            tx.put(&listener)
        });
        outcome = outcome.and(commit.await);
    }
    outcome
}
