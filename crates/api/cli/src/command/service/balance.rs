//! `barque service balance`.

use crate::error::Error;
use crate::output::{short, table};
use barque_proto::control::v1::placement_service_client::PlacementServiceClient;
use barque_proto::control::v1::{PlanRebalancingRequest, PlanRebalancingResponse};

use super::ServiceArgs;

pub(super) async fn show(ServiceArgs { service, scope }: ServiceArgs) -> Result<(), Error> {
    let mut client = PlacementServiceClient::new(scope.target.connect().await?);
    let request = PlanRebalancingRequest { cluster: scope.cluster, service, stale: false };
    let planned = client.plan_rebalancing(request).await?.into_inner();
    scope.output.print(&planned, render_moves)
}

fn render_moves(planned: &PlanRebalancingResponse) -> String {
    if planned.moves.is_empty() {
        return "The service is balanced: no task would move.".into();
    }
    let rows = planned.moves.iter().map(|task_move| {
        let location = |zone: &str, name: &str| format!("{name} ({zone})");
        vec![
            short(&task_move.task),
            location(&task_move.from_zone, &task_move.from_name),
            location(&task_move.to_zone, &task_move.to_name),
        ]
    });
    let note = match (planned.enabled, planned.obstacle.as_str()) {
        (true, "") => {
            "These moves start automatically once the service has been steady for a while.".to_owned()
        }
        (false, "") => {
            "These moves do not start automatically. See --rebalance of `barque service update`.".to_owned()
        }
        (_, obstacle) => format!("These moves never start automatically. {obstacle}"),
    };
    format!("{}\n{note}", table(&["task", "from", "to"], rows))
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::control::v1::TaskMove;

    #[test]
    fn explains_whether_moves_start_automatically() {
        let task_move = TaskMove { from_name: "old".into(), to_name: "new".into(), ..TaskMove::default() };
        let mut planned =
            PlanRebalancingResponse { moves: vec![task_move], ..PlanRebalancingResponse::default() };
        assert!(render_moves(&planned).contains("--rebalance"), "{}", render_moves(&planned));
        planned.obstacle = "It is a daemon.".into();
        assert!(render_moves(&planned).ends_with("It is a daemon."));
        planned.moves.clear();
        assert!(render_moves(&planned).contains("no task would move"));
    }
}
