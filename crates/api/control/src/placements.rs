use barque_operations::Consistency;
use barque_operations::placement::{Answer, Finding, Question, TaskMove};
use barque_proto::control::v1 as wire;
use barque_proto::control::v1::placements_server::Placements;
use barque_proto::control::v1::{
    PlacementFinding, PlanRebalancingRequest, PlanRebalancingResponse, PlanTasksRequest, PlanTasksResponse,
};
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;
use crate::input::{self, given, given_owned, value};

/// Findings in one message: a cluster may have thousands of instances, and a message has some megabytes at most.
const FINDINGS_MAX: usize = 1000;

type Responses = BoxStream<'static, Result<PlanTasksResponse, Status>>;

#[tonic::async_trait]
impl Placements for Api {
    type PlanTasksStream = Responses;

    async fn plan_tasks(&self, request: Request<PlanTasksRequest>) -> Result<Response<Responses>, Status> {
        let request = request.into_inner();
        let (cluster, stale) = (request.cluster.clone(), request.stale);
        let answer = self.read(stale, async {
            let question = question(request)?;
            let answer = self.operations.plan_tasks(given(&cluster), &question, Consistency::Stale).await;
            Ok(responses(answer.map_err(status)?))
        });
        Ok(answer.await?.map(|responses| futures::stream::iter(responses.into_iter().map(Ok)).boxed()))
    }

    async fn plan_rebalancing(
        &self,
        request: Request<PlanRebalancingRequest>,
    ) -> Result<Response<PlanRebalancingResponse>, Status> {
        let PlanRebalancingRequest { cluster, service, stale } = request.into_inner();
        self.read(stale, async {
            let planned = self.operations.plan_rebalancing(given(&cluster), &service, Consistency::Stale);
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

fn question(request: PlanTasksRequest) -> Result<Question, Status> {
    Ok(Question {
        task_definition: given_owned(request.task_definition),
        service: given_owned(request.service),
        count: request.count.max(1),
        placement_constraints: value(request.placement_constraints)?,
        placement_strategy: value(request.placement_strategy)?,
        overrides: input::overrides(request.overrides)?,
    })
}

fn responses(answer: Answer) -> Vec<PlanTasksResponse> {
    let mut findings = answer.findings.into_iter().map(finding);
    let mut responses = vec![PlanTasksResponse {
        places: answer.places.iter().map(|instance| instance.id.to_string()).collect(),
        unplaced: answer.unplaced,
        summary: answer.summary,
        findings: findings.by_ref().take(FINDINGS_MAX).collect(),
    }];
    while findings.len() > 0 {
        let findings = findings.by_ref().take(FINDINGS_MAX).collect();
        responses.push(PlanTasksResponse { findings, ..PlanTasksResponse::default() });
    }
    responses
}

fn finding(finding: Finding) -> PlacementFinding {
    let verdict = finding.verdict.as_ref();
    let (free, wanted) = verdict.and_then(|verdict| verdict.amounts()).unwrap_or_default();
    PlacementFinding {
        instance: finding.instance.id.to_string(),
        arn: finding.arn,
        name: finding.instance.name.clone(),
        zone: finding.instance.zone().into(),
        tasks: finding.tasks,
        reason: verdict.map(|verdict| verdict.reason().into()).unwrap_or_default(),
        detail: verdict.map(ToString::to_string).unwrap_or_default(),
        free,
        wanted,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use barque_state::builder::Builder;

    use super::*;

    #[test]
    fn a_large_cluster_is_told_in_several_messages() {
        let mut world = Builder::new("default");
        let id = world.instance(1, "us-east-1a", 1024, 1024);
        let instance = world.state().instance(id).cloned().unwrap();
        let finding = Finding { instance, arn: String::new(), verdict: None, tasks: 0 };
        let answer = |count| Answer {
            findings: vec![finding.clone(); count],
            places: vec![Arc::clone(&finding.instance)],
            unplaced: 0,
            summary: String::new(),
        };
        let shape = |count: usize| -> Vec<(usize, usize)> {
            let responses = responses(answer(count));
            responses.iter().map(|response| (response.places.len(), response.findings.len())).collect()
        };
        assert_eq!(shape(0), [(1, 0)]);
        assert_eq!(shape(1000), [(1, 1000)]);
        assert_eq!(shape(2001), [(1, 1000), (0, 1000), (0, 1)]);
    }
}
