//! `barque plan` and `barque explain`: where tasks would go, and why not elsewhere.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, short, table};
use barque_proto::control::v1::placements_client::PlacementsClient;
use barque_proto::control::v1::{PlanTasksRequest, PlanTasksResponse};
use clap::Args;
use std::process::ExitCode;

/// Options of `barque plan`.
#[derive(Debug, Args)]
pub struct Plan {
    #[command(flatten)]
    question: Question,
    /// How many tasks
    #[arg(long, default_value_t = 1)]
    count: u32,
}

/// Options of `barque explain`.
#[derive(Debug, Args)]
pub struct Explain {
    #[command(flatten)]
    question: Question,
}

/// What is asked about.
#[derive(Debug, Args)]
struct Question {
    /// family or family:revision; or say --service
    #[arg(required_unless_present = "service")]
    taskdef: Option<String>,
    /// As tasks of this service, under its constraints and strategies
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// The cluster
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl Question {
    async fn ask(self, count: u32) -> Result<(PlanTasksResponse, Output), Error> {
        let request = PlanTasksRequest {
            cluster: self.cluster,
            task_definition: self.taskdef.unwrap_or_default(),
            service: self.service.unwrap_or_default(),
            count,
            ..PlanTasksRequest::default()
        };
        let mut client = PlacementsClient::new(self.target.connect().await?);
        let mut messages = client.plan_tasks(request).await?.into_inner();
        let mut answer = messages.message().await?.unwrap_or_default();
        while let Some(more) = messages.message().await? {
            answer.findings.extend(more.findings);
        }
        Ok((answer, self.output))
    }
}

impl Plan {
    /// The exit code says whether all tasks would find a place.
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        let (answer, output) = self.question.ask(self.count).await?;
        output.print(&answer, places)?;
        if answer.unplaced == 0 {
            return Ok(ExitCode::SUCCESS);
        }
        eprintln!("barque: {} would find no place: {}", answer.unplaced, answer.summary);
        Ok(ExitCode::FAILURE)
    }
}

impl Explain {
    /// The exit code says whether one more task would find a place.
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        let (answer, output) = self.question.ask(1).await?;
        output.print(&answer, findings)?;
        Ok(if answer.unplaced == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

/// The instances that would get tasks.
fn places(answer: &PlanTasksResponse) -> String {
    let rows = answer.findings.iter().filter(|finding| finding.tasks > 0).map(|finding| {
        vec![short(&finding.instance), finding.name.clone(), finding.zone.clone(), finding.tasks.to_string()]
    });
    table(&["instance", "machine", "zone", "tasks"], rows)
}

/// Every instance, those that would take a task first.
fn findings(answer: &PlanTasksResponse) -> String {
    let mut findings: Vec<_> = answer.findings.iter().collect();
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
        if answer.summary.is_empty() { "One more task would find a place." } else { &answer.summary };
    format!("{}\n{summary}", table(&["instance", "machine", "zone", "fits", "why not"], rows))
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::control::v1::PlacementFinding;

    #[test]
    fn instances_that_fit_come_first_and_the_others_say_why_not() {
        let finding = |instance: &str, reason: &str, detail: &str| PlacementFinding {
            instance: instance.into(),
            reason: reason.into(),
            detail: detail.into(),
            ..PlacementFinding::default()
        };
        let answer = PlanTasksResponse {
            findings: vec![finding("aaaa", "AGENT", "its agent is not connected"), finding("bbbb", "", "")],
            ..PlanTasksResponse::default()
        };
        let text = findings(&answer);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[1].contains("bbbb") && lines[1].contains("yes"), "{text}");
        assert!(lines[2].contains("aaaa") && lines[2].ends_with("its agent is not connected"), "{text}");
    }
}
