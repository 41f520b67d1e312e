use barque_operations::drill::{self as operation, DrillKind};
use barque_proto::control::v1::drill::Kind;
use barque_proto::control::v1::drill_service_server::DrillService;
use barque_proto::control::v1::{
    Drill, DrillInstance, DrillPlan, PlanDrillRequest, PlanDrillResponse, RunDrillRequest, RunDrillResponse,
    WriteProbeRequest, WriteProbeResponse,
};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use std::time::Duration;
use tonic::{Request, Response, Status};

use crate::call::{Api, with_timeout};
use crate::error::status;
use crate::input::{invalid, non_empty};

#[tonic::async_trait]
impl DrillService for Api {
    type RunDrillStream = BoxStream<'static, Result<RunDrillResponse, Status>>;

    async fn plan_drill(
        &self,
        request: Request<PlanDrillRequest>,
    ) -> Result<Response<PlanDrillResponse>, Status> {
        let drill = request.into_inner().drill.unwrap_or_default();
        // Planning performs its own linearizable read.
        self.read(true, async {
            let plan = self.operations.plan_drill(&parse(&drill)?).await.map_err(status)?;
            Ok(PlanDrillResponse { plan: Some(view(drill, plan)) })
        })
        .await
    }

    async fn write_probe(
        &self,
        request: Request<WriteProbeRequest>,
    ) -> Result<Response<WriteProbeResponse>, Status> {
        let WriteProbeRequest { name, delete } = request.into_inner();
        self.change(async {
            let probe =
                self.operations.write_drill_probe(self.caller(), &name, delete).await.map_err(status)?;
            Ok(WriteProbeResponse { written_at_ms: probe.map_or(0, |probe| probe.changed_at.0) })
        })
        .await
    }

    async fn run_drill(
        &self,
        request: Request<RunDrillRequest>,
    ) -> Result<Response<Self::RunDrillStream>, Status> {
        let permit = self.admit_stream()?;
        let drill = request.into_inner().drill.unwrap_or_default();
        let starting =
            async { self.operations.run_drill(self.caller(), &parse(&drill)?).await.map_err(status) };
        let (plan, running) = with_timeout(starting, "timed out starting the drill").await?;
        let started = RunDrillResponse { plan: Some(view(drill, plan)), aborted: String::new() };
        let ended = async move {
            let _permit = permit;
            let aborted =
                running.await.unwrap_or_else(|_| Some("the coordinating master stopped".to_owned()));
            aborted.map(|aborted| RunDrillResponse { plan: None, aborted })
        };
        let ended = stream::once(ended).filter_map(std::future::ready);
        Ok(Response::new(stream::iter([started]).chain(ended).map(Ok).boxed()))
    }
}

fn parse(drill: &Drill) -> Result<operation::Drill, Status> {
    let kind = match drill.kind() {
        Kind::Unspecified => return Err(invalid("drill.kind is required")),
        Kind::LeaderLoss => DrillKind::LeaderLoss,
        Kind::ZoneLoss => DrillKind::ZoneLoss,
        Kind::AgentLoss => DrillKind::AgentLoss,
        Kind::Partition => DrillKind::Partition,
        Kind::StopTasks => DrillKind::StopTasks,
        Kind::TaskFault => DrillKind::TaskFault,
    };
    Ok(operation::Drill {
        kind,
        target: non_empty(&drill.target).map(str::to_owned),
        cluster: non_empty(&drill.cluster).map(str::to_owned),
        duration: Duration::from_secs(drill.duration_s.into()),
        task_fault: drill.task_fault.clone(),
        task_count: drill.task_count as usize,
        tasks: drill.tasks.clone(),
    })
}

fn view(drill: Drill, plan: operation::DrillPlan) -> DrillPlan {
    let instances = plan.instances.iter().map(|view| DrillInstance {
        id: view.instance.id.to_string(),
        name: view.instance.name.clone(),
        cluster: view.instance.cluster.to_string(),
        running_tasks: view.running_task_count,
        reaches_tasks: view.instance.injects_faults(),
    });
    let tasks = plan.tasks.iter().map(|task| task.id.to_string()).collect();

    DrillPlan {
        instances: instances.collect(),
        drill: Some(Drill { target: plan.target, tasks, ..drill }),
        without_redundancy: plan.without_redundancy,
        masters: plan.masters.into_values().collect(),
        voters: u32::try_from(plan.voters).unwrap_or(u32::MAX),
        remaining_voters: u32::try_from(plan.remaining_voters).unwrap_or(u32::MAX),
    }
}
