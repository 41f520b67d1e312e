//! `barque plan` and `barque explain`, which simulate task placement.

use crate::connection::Target;
use crate::diagnosis::with_remedy;
use crate::error::Error;
use crate::output::{Output, short, table};
use barque_proto::control::v1::placement_service_client::PlacementServiceClient;
use barque_proto::control::v1::{PlanTasksRequest, PlanTasksResponse};
use clap::Args;
use std::process::ExitCode;

/// Options of `barque plan`.
#[derive(Debug, Args)]
pub struct Plan {
    #[command(flatten)]
    question: PlanArgs,
    /// Number of tasks
    #[arg(long, default_value_t = 1)]
    count: u32,
}

/// Options of `barque explain`.
#[derive(Debug, Args)]
pub struct Explain {
    #[command(flatten)]
    question: PlanArgs,
}

/// The tasks to simulate.
#[derive(Debug, Args)]
struct PlanArgs {
    /// Task definition, as family or family:revision; required unless --service is set
    #[arg(required_unless_present = "service")]
    taskdef: Option<String>,
    /// Place as tasks of this service, with its constraints and strategies
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl PlanArgs {
    async fn fetch_plan(self, count: u32) -> Result<(PlanTasksResponse, Output), Error> {
        let request = PlanTasksRequest {
            cluster: self.cluster,
            task_definition: self.taskdef.unwrap_or_default(),
            service: self.service.unwrap_or_default(),
            count,
            ..PlanTasksRequest::default()
        };
        let mut client = PlacementServiceClient::new(self.target.connect().await?);
        let mut messages = client.plan_tasks(request).await?.into_inner();
        let mut plan = messages.message().await?.unwrap_or_default();
        while let Some(more) = messages.message().await? {
            plan.findings.extend(more.findings);
        }
        Ok((plan, self.output))
    }
}

impl Plan {
    /// Runs the command. The exit code is 0 if all tasks can be placed.
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        let (plan, output) = self.question.fetch_plan(self.count).await?;
        output.print(&plan, render_placements)?;
        if plan.unplaced == 0 {
            return Ok(ExitCode::SUCCESS);
        }
        eprintln!("barque: {} could not be placed: {}", plan.unplaced, with_remedy(&plan.summary));
        Ok(ExitCode::FAILURE)
    }
}

impl Explain {
    /// Runs the command. The exit code is 0 if one more task can be placed.
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        let (plan, output) = self.question.fetch_plan(1).await?;
        output.print(&plan, findings)?;
        Ok(if plan.unplaced == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

/// Renders the instances that would receive tasks.
fn render_placements(plan: &PlanTasksResponse) -> String {
    let rows = plan.findings.iter().filter(|finding| finding.tasks > 0).map(|finding| {
        vec![short(&finding.instance), finding.name.clone(), finding.zone.clone(), finding.tasks.to_string()]
    });
    table(&["instance", "machine", "zone", "tasks"], rows)
}

/// Renders every instance, eligible ones first.
fn findings(plan: &PlanTasksResponse) -> String {
    let mut findings: Vec<_> = plan.findings.iter().collect();
    findings.sort_by_key(|finding| (!finding.reason.is_empty(), &finding.reason));
    let rows = findings.into_iter().map(|finding| {
        let fits = if finding.reason.is_empty() { "yes" } else { "no" };
        vec![
            short(&finding.instance),
            finding.name.clone(),
            finding.zone.clone(),
            fits.into(),
            finding.detail.clone(),
        ]
    });
    let summary =
        with_remedy(if plan.summary.is_empty() { "One more task can be placed." } else { &plan.summary });
    format!("{}\n{summary}", table(&["instance", "machine", "zone", "fits", "why not"], rows))
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::control::v1::PlacementFinding;

    #[test]
    fn lists_eligible_instances_first_with_reasons_for_others() {
        let finding = |instance: &str, reason: &str, detail: &str| PlacementFinding {
            instance: instance.into(),
            reason: reason.into(),
            detail: detail.into(),
            ..PlacementFinding::default()
        };
        let plan = PlanTasksResponse {
            findings: vec![finding("aaaa", "AGENT", "agent is not connected"), finding("bbbb", "", "")],
            ..PlanTasksResponse::default()
        };
        let text = findings(&plan);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[1].contains("bbbb") && lines[1].contains("yes"), "{text}");
        assert!(lines[2].contains("aaaa") && lines[2].ends_with("agent is not connected"), "{text}");
    }
}
