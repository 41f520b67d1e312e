//! `barque service balance`.

use crate::error::Error;
use crate::output::{short, table};
use barque_proto::control::v1::placements_client::PlacementsClient;
use barque_proto::control::v1::{PlanRebalancingRequest, PlanRebalancingResponse};

use super::One;

pub(super) async fn show(One { service, scope }: One) -> Result<(), Error> {
    let mut client = PlacementsClient::new(scope.target.connect().await?);
    let request = PlanRebalancingRequest { cluster: scope.cluster, service, stale: false };
    let planned = client.plan_rebalancing(request).await?.into_inner();
    scope.output.print(&planned, people)
}

fn people(planned: &PlanRebalancingResponse) -> String {
    if planned.moves.is_empty() {
        return "The service stands as evenly as it can: no task would move.".into();
    }
    let rows = planned.moves.iter().map(|each| {
        let place = |zone: &str, name: &str| format!("{name} ({zone})");
        vec![short(&each.task), place(&each.from_zone, &each.from_name), place(&each.to_zone, &each.to_name)]
    });
    let when = match (planned.enabled, planned.obstacle.as_str()) {
        (true, "") => "They begin by themselves once the service has been at rest for a while.".to_owned(),
        (false, "") => {
            "They do not begin by themselves: see --rebalance of `barque service update`.".to_owned()
        }
        (_, obstacle) => format!("They never begin by themselves. {obstacle}"),
    };
    format!("{}\n{when}", table(&["task", "from", "to"], rows))
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::control::v1::TaskMove;

    #[test]
    fn moves_come_with_whether_they_begin_by_themselves() {
        let one = TaskMove { from_name: "old".into(), to_name: "new".into(), ..TaskMove::default() };
        let mut planned = PlanRebalancingResponse { moves: vec![one], ..PlanRebalancingResponse::default() };
        assert!(people(&planned).contains("--rebalance"), "{}", people(&planned));
        planned.obstacle = "It is a daemon.".into();
        assert!(people(&planned).ends_with("It is a daemon."));
        planned.moves.clear();
        assert!(people(&planned).contains("no task would move"));
    }
}
