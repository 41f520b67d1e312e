//! Runs an FIS experiment as the fault of a drill.

use super::Options;
use super::fault::Ending;
use crate::error::Error;
use crate::invoke::{Invoker, print_document, text, timestamp_ms};
use crate::output::{Output, table};
use serde_json::{Value, json};
use std::ops::Range;
use std::time::Duration;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Experiment {
    /// A client that follows failovers.
    invoker: Invoker,
    template: Value,
    /// How long a momentary action is observed.
    observation: Duration,
    /// The latest description of the experiment.
    latest: Value,
}

impl Experiment {
    pub(super) async fn load(options: &Options, id: String) -> Result<Self, Error> {
        let invoker = Invoker::connect(&options.common.target).await?;
        let template =
            invoker.call("fis:GetExperimentTemplate", json!({"id": id})).await?["experimentTemplate"].take();

        let observation = Duration::from_secs(options.duration.into());
        Ok(Self { invoker, template, observation, latest: Value::Null })
    }

    pub(super) fn template_id(&self) -> String {
        text(&self.template["id"])
    }

    /// Returns an upper bound of the duration.
    pub(super) fn duration(&self) -> Duration {
        actions(&self.template).filter_map(|(_, action)| duration_of(action)).sum::<Duration>()
            + self.observation
    }

    pub(super) fn describe(&self) -> String {
        let lines = actions(&self.template).map(|(name, action)| {
            format!("\n  {name}: {} {}", text(&action["actionId"]), action["parameters"])
        });
        format!("The experiment {} runs these actions:{}", self.template_id(), lines.collect::<String>())
    }

    /// Prints the resources that the targets select now, from an experiment that skips its actions.
    pub(super) async fn preview(mut self, output: Output) -> Result<(), Error> {
        self.start("skip-all").await?;
        if let Ending::Failed(reason) = self.wait_for_end().await {
            return Err(Error::CheckFailed(reason));
        }

        let input = json!({"experimentId": self.latest["id"]});
        let targets = self
            .invoker
            .list("fis:ListExperimentResolvedTargets", input, ("resolvedTargets", "nextToken"))
            .await?;
        let rows =
            targets.iter().map(|it| vec![text(&it["targetName"]), text(&it["targetInformation"]["arn"])]);

        let document = json!({"resolvedTargets": targets});
        print_document(output, &document, |_| {
            format!("{}\n{}", self.describe(), table(&["target", "resource"], rows))
        })
    }

    pub(super) async fn start(&mut self, mode: &str) -> Result<(), Error> {
        let input = json!({
            "experimentTemplateId": self.template["id"],
            "clientToken": format!("drill-{}-{}", std::process::id(), jiff::Timestamp::now().as_nanosecond()),
            "experimentOptions": {"actionsMode": mode},
        });
        self.latest = self.invoker.call("fis:StartExperiment", input).await?["experiment"].take();
        Ok(())
    }

    /// Waits until the experiment has ended and has been observed for long enough.
    pub(super) async fn hold(&mut self) -> Ending {
        let ending = self.wait_for_end().await;

        if ending == Ending::Completed {
            let observed_until_ms =
                self.periods_ms().iter().map(|period| period.end).max().unwrap_or_default();
            let remaining_ms = observed_until_ms.saturating_sub(timestamp_ms(&self.latest["endTime"]));
            sleep(Duration::from_millis(remaining_ms)).await;
        }
        ending
    }

    /// Returns when each action that has injected a fault was in effect or observed, on the masters' clock.
    pub(super) fn periods_ms(&self) -> Vec<Range<u64>> {
        let period = |(_, action): (_, &Value)| {
            let started_at_ms = timestamp_ms(&action["startTime"]);
            let duration_ms =
                u64::try_from(duration_of(action).unwrap_or(self.observation).as_millis()).ok()?;

            let has_injected =
                action["actionId"] != "aws:fis:wait" && action["state"]["status"] == "completed";
            has_injected.then(|| started_at_ms..started_at_ms + duration_ms)
        };
        actions(&self.latest).filter_map(period).collect()
    }

    /// Stops the experiment, if it is still running, and waits until its faults have ended.
    pub(super) async fn stop(&mut self) -> Result<(), Error> {
        if self.latest["endTime"].is_null() {
            self.invoker.call("fis:StopExperiment", json!({"id": self.latest["id"]})).await?;
            self.wait_for_end().await;
        }
        Ok(())
    }

    async fn wait_for_end(&mut self) -> Ending {
        while self.latest["endTime"].is_null() {
            sleep(POLL_INTERVAL).await;

            match self.invoker.call("fis:GetExperiment", json!({"id": self.latest["id"]})).await {
                Ok(mut output) => self.latest = output["experiment"].take(),
                Err(Error::Rpc { status }) if status.code() == tonic::Code::PermissionDenied => {
                    return Ending::Failed(status.message().to_owned());
                }
                // The drill itself notices when the masters stay unavailable.
                Err(_) => {}
            }
        }

        let state = &self.latest["state"];
        let reason = format!(
            "experiment {} {}: {}",
            text(&self.latest["id"]),
            text(&state["status"]),
            text(&state["reason"])
        );
        if state["status"] == "completed" { Ending::Completed } else { Ending::Failed(reason) }
    }

    /// Returns the start and the end of each action, with their times on the masters' clock.
    pub(super) fn events(&self) -> Vec<(u64, String)> {
        let events = actions(&self.latest).flat_map(|(name, action)| {
            let started = (timestamp_ms(&action["startTime"]), format!("action {name} started"));
            let status = text(&action["state"]["status"]);
            [started, (timestamp_ms(&action["endTime"]), format!("action {name} {status}"))]
        });
        events.filter(|(at_ms, _)| *at_ms > 0).collect()
    }
}

fn actions(document: &Value) -> impl Iterator<Item = (&String, &Value)> {
    document["actions"].as_object().into_iter().flatten()
}

fn duration_of(action: &Value) -> Option<Duration> {
    let duration: jiff::SignedDuration = action["parameters"]["duration"].as_str()?.parse().ok()?;
    Some(duration.unsigned_abs())
}
