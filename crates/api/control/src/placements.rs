use barque_operations::Consistency;
use barque_operations::placement::{InstanceEvaluation, PlacementPlan, PlanRequest, TaskMove};
use barque_proto::control::v1 as wire;
use barque_proto::control::v1::placement_service_server::PlacementService;
use barque_proto::control::v1::{
    PlacementFinding, PlanRebalancingRequest, PlanRebalancingResponse, PlanTasksRequest, PlanTasksResponse,
};
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;
use crate::input::{self, non_empty, non_empty_owned, value};

/// Maximum instance evaluations per message. A cluster can have thousands of instances, and messages are
/// limited to a few megabytes.
const FINDINGS_MAX: usize = 1000;

type Responses = BoxStream<'static, Result<PlanTasksResponse, Status>>;

#[tonic::async_trait]
impl PlacementService for Api {
    type PlanTasksStream = Responses;

    async fn plan_tasks(&self, request: Request<PlanTasksRequest>) -> Result<Response<Responses>, Status> {
        let request = request.into_inner();
        let cluster = request.cluster.clone();
        let stale = request.stale;
        let plan = self.read(stale, async {
            let question = plan_request(request)?;
            let plan = self.operations.plan_tasks(non_empty(&cluster), &question, Consistency::Stale).await;
            Ok(responses(plan.map_err(status)?))
        });
        Ok(plan.await?.map(|responses| futures::stream::iter(responses.into_iter().map(Ok)).boxed()))
    }

    async fn plan_rebalancing(
        &self,
        request: Request<PlanRebalancingRequest>,
    ) -> Result<Response<PlanRebalancingResponse>, Status> {
        let PlanRebalancingRequest { cluster, service, stale } = request.into_inner();
        self.read(stale, async {
            let planned = self.operations.plan_rebalancing(non_empty(&cluster), &service, Consistency::Stale);
            let planned = planned.await.map_err(status)?;
            Ok(PlanRebalancingResponse {
                enabled: planned.enabled,
                obstacle: planned.obstacle.unwrap_or_default().into(),
                moves: planned.moves.iter().map(task_move).collect(),
            })
        })
        .await
    }
}

fn task_move(TaskMove { task, from, to }: &TaskMove) -> wire::TaskMove {
    wire::TaskMove {
        task: task.to_string(),
        from: from.id.to_string(),
        from_name: from.name.clone(),
        from_zone: from.zone().into(),
        to: to.id.to_string(),
        to_name: to.name.clone(),
        to_zone: to.zone().into(),
    }
}

fn plan_request(request: PlanTasksRequest) -> Result<PlanRequest, Status> {
    Ok(PlanRequest {
        task_definition: non_empty_owned(request.task_definition),
        service: non_empty_owned(request.service),
        count: request.count.max(1),
        placement_constraints: value(request.placement_constraints)?,
        placement_strategy: value(request.placement_strategy)?,
        overrides: input::overrides(request.overrides)?,
    })
}

fn responses(plan: PlacementPlan) -> Vec<PlanTasksResponse> {
    let mut findings = plan.evaluations.into_iter().map(finding);
    let mut responses = vec![PlanTasksResponse {
        instances: plan.placements.iter().map(|instance| instance.id.to_string()).collect(),
        unplaced: plan.unplaced,
        summary: plan.summary,
        findings: findings.by_ref().take(FINDINGS_MAX).collect(),
    }];
    while findings.len() > 0 {
        let findings = findings.by_ref().take(FINDINGS_MAX).collect();
        responses.push(PlanTasksResponse { findings, ..PlanTasksResponse::default() });
    }
    responses
}

fn finding(finding: InstanceEvaluation) -> PlacementFinding {
    let ineligibility = finding.ineligibility.as_ref();
    let (free, required) =
        ineligibility.and_then(|ineligibility| ineligibility.amounts()).unwrap_or_default();
    PlacementFinding {
        instance: finding.instance.id.to_string(),
        arn: finding.arn,
        name: finding.instance.name.clone(),
        zone: finding.instance.zone().into(),
        tasks: finding.tasks,
        reason: ineligibility.map(|ineligibility| ineligibility.reason().into()).unwrap_or_default(),
        detail: ineligibility.map(ToString::to_string).unwrap_or_default(),
        free,
        required,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use barque_state::builder::Builder;

    use super::*;

    #[test]
    fn splits_large_plan_across_messages() {
        let mut world = Builder::new("default");
        let id = world.instance(1, "us-east-1a", 1024, 1024);
        let instance = world.state().instance(id).cloned().unwrap();
        let finding = InstanceEvaluation { instance, arn: String::new(), ineligibility: None, tasks: 0 };
        let plan = |count| PlacementPlan {
            evaluations: vec![finding.clone(); count],
            placements: vec![Arc::clone(&finding.instance)],
            unplaced: 0,
            summary: String::new(),
        };
        let shape = |count: usize| -> Vec<(usize, usize)> {
            let responses = responses(plan(count));
            responses.iter().map(|response| (response.instances.len(), response.findings.len())).collect()
        };
        assert_eq!(shape(0), [(1, 0)]);
        assert_eq!(shape(1000), [(1, 1000)]);
        assert_eq!(shape(2001), [(1, 1000), (0, 1000), (0, 1)]);
    }
}
