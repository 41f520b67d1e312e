//! Runs a single conformance case.

use super::case::{Case, Expectation, Expected, matches};
use crate::api::Api;
use crate::wire::Wire;
use crate::{Installation, image};
use anyhow::{Context, anyhow, bail};
use barque_proto::control::v1::LogsRequest;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tonic::Status;

/// Interval between polls of a task.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long the last lines of a stopped task may take to reach its log.
const LOG_DELIVERY_MAX: Duration = Duration::from_secs(20);

/// Result of a check. The error describes what was observed instead.
type CheckResult = anyhow::Result<()>;

/// Outcome of a case that did not fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    Passed,
    /// The host lacks a required feature, and placement reported that.
    Unsupported {
        feature: String,
    },
}

/// The installation that cases run on.
pub(super) struct Harness {
    wire: Wire,
    api: Api,
    runtime: &'static str,
    image: String,
    full_image: String,
    /// Parent of the host directories that cases mount.
    host: PathBuf,
    count: AtomicUsize,
}

impl Harness {
    pub(super) fn new(installation: &Installation) -> Self {
        let file = installation.file();
        let dir = installation.scratch_dir();
        Self {
            wire: Wire::new(&file, &file.aws),
            api: Api::first(installation),
            runtime: installation.runtime().name(),
            image: image::name(dir),
            full_image: image::full_name(dir),
            host: dir.join("host"),
            count: AtomicUsize::new(0),
        }
    }

    /// Runs a case. The error describes how the result differs from the expectation.
    pub(super) async fn run(&self, case: &Case) -> anyhow::Result<Outcome> {
        let family = format!("case-{}", self.count.fetch_add(1, Ordering::Relaxed));
        let host = self.host.join(&family);
        std::fs::create_dir_all(&host)?;
        if !case.before.is_empty() {
            let family = format!("{family}-before");
            let definition = self.definition(&family, &case.task, &case.before, &host);
            let task = self.start(&definition, &Value::Null).await?;
            let task = self.wait(&task, "STOPPED").await?;
            let ended = |container: &Value| container["exitCode"] == 0;
            if !task["containers"].as_array().into_iter().flatten().all(ended) {
                bail!("the setup task failed: {task:#}");
            }
        }
        let definition = self.definition(&family, &case.task, &case.containers, &host);
        if let Some(rejection) = &case.refused {
            let response = self.wire.call("RegisterTaskDefinition", definition.to_string().as_bytes()).await;
            let observed = format!(
                "{}: {}",
                response.error_type(),
                response.body["message"].as_str().unwrap_or_default()
            );
            return check_matches("the rejection", rejection, &observed).map(|()| Outcome::Passed);
        }
        let started = self.start(&definition, &case.overrides).await;
        let is_missing =
            |subject: &str| started.as_ref().is_err_and(|rejection| rejection.to_string().contains(subject));
        if let Some(attribute) = case.lacks.get(self.runtime) {
            let is_rejected = is_missing("ATTRIBUTE") && is_missing(attribute);
            let mismatch = || format!("expected {} to lack {attribute}, got {started:?}", self.runtime);
            return is_rejected.then_some(Outcome::Passed).with_context(mismatch);
        }
        if let Some(feature) = case.may_lack.clone().filter(|feature| is_missing(feature)) {
            return Ok(Outcome::Unsupported { feature });
        }
        let task = started?;
        if let Some(stop_line) = &case.stop {
            self.wait(&task, "RUNNING").await?;
            let observed = |lines: Option<&Vec<String>>| lines.is_some_and(|lines| lines.contains(stop_line));
            while !stop_line.is_empty() {
                let logs = self.logs(&task).await?;
                let mut running =
                    case.expect.iter().filter(|(_, expected)| expected.expand().exit_code.is_some());
                if running.all(|(name, _)| observed(logs.get(name))) {
                    break;
                }
                // polls: the logs of the case's containers.
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            self.call("StopTask", &json!({ "task": task })).await?;
        }
        let ended = self.wait(&task, "STOPPED").await?;
        let result = async {
            check_status(case, &ended)?;
            self.wait_for_logs(case, &task).await
        };
        match result.await {
            Ok(()) => Ok(Outcome::Passed),
            Err(reason) => Err(anyhow!("{reason:#}\nlogs: {:#?}\n{ended:#}", self.logs(&task).await)),
        }
    }

    /// Builds the task definition of a case in the AWS JSON format.
    fn definition(
        &self,
        family: &str,
        task: &Map<String, Value>,
        containers: &BTreeMap<String, Map<String, Value>>,
        host: &Path,
    ) -> Value {
        let mut definition = task.clone();
        definition.insert("family".into(), family.into());
        let container = |(name, fields): (&String, &Map<String, Value>)| {
            let mut container = fields.clone();
            if let Some(Value::String(words)) = container.remove("run") {
                let words: Vec<&str> = words.split_whitespace().collect();
                container.insert("command".into(), json!(words));
            }
            for (field, value) in [("image", json!(self.image)), ("memory", json!(64))] {
                container.entry(field).or_insert(value);
            }
            container.insert("name".into(), json!(name));
            Value::Object(container)
        };
        definition.insert("containerDefinitions".into(), containers.iter().map(container).collect());
        let text = Value::Object(definition).to_string();
        let text = text.replace("@HOST", &host.display().to_string()).replace("@FULL", &self.full_image);
        serde_json::from_str(&text.replace("@CASE", family)).expect("substitution should preserve valid JSON")
    }

    /// Registers a task definition, runs a task and returns the task's ARN.
    async fn start(&self, definition: &Value, overrides: &Value) -> anyhow::Result<String> {
        self.call("RegisterTaskDefinition", definition).await?;
        let mut request = json!({ "taskDefinition": definition["family"] });
        if !overrides.is_null() {
            request["overrides"] = overrides.clone();
        }
        let response = self.call("RunTask", &request).await?;
        response["tasks"][0]["taskArn"]
            .as_str()
            .map(str::to_owned)
            .with_context(|| response["failures"].to_string())
    }

    async fn call(&self, operation: &str, input: &Value) -> anyhow::Result<Value> {
        let response = self.wire.call(operation, input.to_string().as_bytes()).await;
        if response.status == 200 {
            Ok(response.body)
        } else {
            Err(anyhow!("{operation}: {}", response.body))
        }
    }

    /// Polls a task until it has `status`. Fails if the task stops first.
    async fn wait(&self, task: &str, status: &str) -> anyhow::Result<Value> {
        loop {
            let described = self.call("DescribeTasks", &json!({ "tasks": [task] })).await?;
            let found = &described["tasks"][0];
            if found["lastStatus"] == status {
                return Ok(found.clone());
            }
            if found["lastStatus"] == "STOPPED" {
                bail!("the task stopped without reaching {status}: {found:#}");
            }
            // polls: the task of a case.
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits for the expected lines: log delivery is asynchronous and may finish after the task is STOPPED.
    async fn wait_for_logs(&self, case: &Case, task: &str) -> CheckResult {
        let mut expected = case.expect.values().map(Expected::expand);
        if expected.all(|expectation| expectation.log.is_none() && expectation.lines_max.is_none()) {
            return Ok(());
        }
        let deadline = Instant::now() + LOG_DELIVERY_MAX;
        loop {
            let result = check_logs(case, &self.logs(task).await?);
            if result.is_ok() || Instant::now() > deadline {
                return result;
            }
            // polls: the log of a stopped task.
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the log lines by container, ordered within each stream.
    async fn logs(&self, task: &str) -> anyhow::Result<BTreeMap<String, Vec<String>>> {
        self.read_logs(task).await.context("failed to read the task's logs")
    }

    async fn read_logs(&self, task: &str) -> Result<BTreeMap<String, Vec<String>>, Status> {
        let request = LogsRequest { task: task.to_owned(), ..LogsRequest::default() };
        let mut logs: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut stream = self.api.tasks().logs(request).await?.into_inner();
        while let Some(response) = stream.message().await? {
            let line = response.line.unwrap_or_default();
            // Notes come from the agent's log driver, not from the container.
            if line.is_agent_message {
                continue;
            }
            let text = String::from_utf8_lossy(&line.line).trim_end_matches('\r').to_owned();
            logs.entry(line.container).or_default().push(text);
        }
        Ok(logs)
    }
}

/// Compares exit codes and reasons with the description of the stopped task.
fn check_status(case: &Case, ended: &Value) -> CheckResult {
    for (name, expected) in &case.expect {
        let mut containers = ended["containers"].as_array().into_iter().flatten();
        let container = containers.find(|container| container["name"] == name.as_str());
        let container = container.with_context(|| format!("container {name} not found"))?;
        let Expectation { exit_code, reason, .. } = expected.expand();
        let code = |code: Option<i64>| code.map_or("none".to_owned(), |code| code.to_string());
        check_matches(
            &format!("{name}'s exit code"),
            &code(exit_code),
            &code(container["exitCode"].as_i64()),
        )?;
        check_matches(
            &format!("{name}'s reason"),
            &reason,
            container["reason"].as_str().unwrap_or_default(),
        )?;
    }
    let stopped = |field: &str| ended[field].as_str().unwrap_or_default().to_owned();
    let stop_reason = format!("{}: {}", stopped("stopCode"), stopped("stoppedReason"));
    case.stopped.as_ref().map_or(Ok(()), |expected| check_matches("the stop reason", expected, &stop_reason))
}

fn check_logs(case: &Case, logs: &BTreeMap<String, Vec<String>>) -> CheckResult {
    for (name, expected) in &case.expect {
        let Expectation { log, lines_max, .. } = expected.expand();
        let lines = logs.get(name).map_or(&[][..], Vec::as_slice);
        if lines_max.is_some_and(|max| lines.is_empty() || lines.len() > max) {
            bail!("{name} logged {} lines", lines.len());
        }
        if let Some(log) = log
            && (log.len() != lines.len() || !log.iter().zip(lines).all(|(a, b)| matches(a, b)))
        {
            bail!("{name} should have logged {log:#?}");
        }
    }
    Ok(())
}

fn check_matches(subject: &str, expected: &str, found: &str) -> CheckResult {
    if matches(expected, found) {
        Ok(())
    } else {
        Err(anyhow!("expected {subject} to be {expected:?}, got {found:?}"))
    }
}
