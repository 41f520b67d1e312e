//! The fault of a drill, which the masters inject from a plan or from an FIS template.

use super::experiment::Experiment;
use super::plan;
use super::report::Report;
use crate::error::Error;
use barque_client::Channel;
use barque_proto::control::v1::drill_service_client::DrillServiceClient;
use barque_proto::control::v1::{DrillInstance, DrillPlan, RunDrillRequest, RunDrillResponse};
use std::time::Duration;
use tonic::Streaming;

pub(super) enum Fault {
    Drill(DrillPlan),
    Experiment(Experiment),
}

/// How a fault has ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Completed,
    /// It ended early for this reason, which is no verdict in itself.
    Aborted(String),
    /// It ended for this reason, which fails the drill.
    Failed(String),
}

/// The stream of a drill. Dropping it ends the fault.
pub(super) type Control = Option<Streaming<RunDrillResponse>>;

impl Fault {
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Drill(plan) => plan::describe(plan),
            Self::Experiment(experiment) => experiment.describe(),
        }
    }

    pub(super) fn duration(&self) -> Duration {
        match self {
            Self::Drill(plan) => {
                Duration::from_secs(plan.drill.as_ref().map_or(0, |drill| drill.duration_s).into())
            }
            Self::Experiment(experiment) => experiment.duration(),
        }
    }

    pub(super) fn masters(&self) -> &[String] {
        if let Self::Drill(plan) = self { &plan.masters } else { &[] }
    }

    pub(super) fn instances(&self) -> &[DrillInstance] {
        if let Self::Drill(plan) = self { &plan.instances } else { &[] }
    }

    pub(super) async fn start(&mut self, coordinator: &Channel) -> Result<Control, Error> {
        let plan = match self {
            Self::Drill(plan) => plan,
            Self::Experiment(experiment) => return experiment.start("run-all").await.map(|()| None),
        };

        let request = RunDrillRequest { drill: plan.drill.clone() };
        let mut stream = DrillServiceClient::new(coordinator.clone()).run_drill(request).await?.into_inner();

        let started = stream.message().await?.and_then(|first| first.plan).unwrap_or_default();
        *plan = DrillPlan { without_redundancy: std::mem::take(&mut plan.without_redundancy), ..started };
        Ok(Some(stream))
    }

    /// Waits until the fault ends by itself.
    pub(super) async fn hold(&mut self, control: &mut Control) -> Ending {
        match (self, control) {
            (Self::Experiment(experiment), _) => experiment.hold().await,
            (Self::Drill(_), None) => Ending::Completed,
            (Self::Drill(_), Some(stream)) => match stream.message().await {
                Ok(last) => last.map_or(Ending::Completed, |last| Ending::Aborted(last.aborted)),
                Err(status) => {
                    Ending::Aborted(format!("the coordinating master failed: {}", status.message()))
                }
            },
        }
    }

    pub(super) async fn end(&mut self, control: Control) -> Result<(), Error> {
        drop(control);
        if let Self::Experiment(experiment) = self { experiment.stop().await } else { Ok(()) }
    }

    /// Returns the steps of the fault, with their times on the masters' clock.
    pub(super) fn events(&self) -> Vec<(u64, String)> {
        if let Self::Experiment(experiment) = self { experiment.events() } else { Vec::new() }
    }

    /// Returns a report that names the fault and what it affects.
    pub(super) fn to_report(&self) -> Report {
        match self {
            Self::Experiment(experiment) => {
                Report { drill: "experiment", target: experiment.template_id(), ..Report::default() }
            }
            Self::Drill(plan) => {
                let drill = plan.drill.clone().unwrap_or_default();
                Report {
                    drill: plan::name(&drill),
                    target: drill.target,
                    masters: plan.masters.clone(),
                    instances: plan.instances.iter().map(|instance| instance.name.clone()).collect(),
                    tasks: drill.tasks,
                    without_redundancy: plan.without_redundancy.clone(),
                    ..Report::default()
                }
            }
        }
    }
}
