//! One case, tried.

use super::case::{Case, Expected, Whole, matches};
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

/// How often a task is looked at.
const LOOK: Duration = Duration::from_millis(100);

/// How long the last lines of a stopped task may take to reach its log.
const LOG_DELIVERY_MAX: Duration = Duration::from_secs(20);

/// Nothing, or in words what there was instead.
type Verdict = anyhow::Result<()>;

/// What became of a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Holds,
    /// This machine cannot do what it asks, and says so.
    Lacks,
}

/// An installation that cases run on.
pub(super) struct Bench {
    wire: Wire,
    api: Api,
    runtime: &'static str,
    image: String,
    full_image: String,
    /// Where cases have directories of the machine.
    host: PathBuf,
    count: AtomicUsize,
}

impl Bench {
    pub(super) fn new(installation: &Installation) -> Self {
        let (file, dir) = (installation.file(), installation.scratch_dir());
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

    /// Tries a case; in words what there was instead of what it promises.
    pub(super) async fn outcome(&self, case: &Case) -> anyhow::Result<Outcome> {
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
                bail!("what runs before has failed: {task:#}");
            }
        }
        let definition = self.definition(&family, &case.task, &case.containers, &host);
        if let Some(refusal) = &case.refused {
            let answer = self.wire.call("RegisterTaskDefinition", definition.to_string().as_bytes()).await;
            let said =
                format!("{}: {}", answer.error_type(), answer.body["message"].as_str().unwrap_or_default());
            return same("the refusal", refusal, &said).map(|()| Outcome::Holds);
        }
        let started = self.start(&definition, &case.overrides).await;
        let is_missing =
            |what: &str| started.as_ref().is_err_and(|refusal| refusal.to_string().contains(what));
        if let Some(attribute) = case.lacks.get(self.runtime) {
            let is_refused = is_missing("ATTRIBUTE") && is_missing(attribute);
            let otherwise = || format!("{} lacks {attribute}, but: {started:?}", self.runtime);
            return is_refused.then_some(Outcome::Holds).with_context(otherwise);
        }
        if case.may_lack.as_deref().is_some_and(is_missing) {
            return Ok(Outcome::Lacks);
        }
        let task = started?;
        if let Some(word) = &case.stop {
            self.wait(&task, "RUNNING").await?;
            let said = |lines: Option<&Vec<String>>| lines.is_some_and(|lines| lines.contains(word));
            while !word.is_empty() {
                let logs = self.logs(&task).await?;
                let mut running = case.expect.iter().filter(|(_, it)| it.whole().exit_code.is_some());
                if running.all(|(name, _)| said(logs.get(name))) {
                    break;
                }
                // polls: what the containers of a case say.
                tokio::time::sleep(LOOK).await;
            }
            self.call("StopTask", &json!({ "task": task })).await?;
        }
        let ended = self.wait(&task, "STOPPED").await?;
        let verdict = async {
            check_status(case, &ended)?;
            self.wait_for_logs(case, &task).await
        };
        match verdict.await {
            Ok(()) => Ok(Outcome::Holds),
            Err(why) => Err(anyhow!("{why:#}\nlogs: {:#?}\n{ended:#}", self.logs(&task).await)),
        }
    }

    /// A task definition of a case, as AWS's clients send it.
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
        serde_json::from_str(&text.replace("@CASE", family)).expect("it was JSON before")
    }

    /// Registers a definition and runs a task of it; gives its ARN.
    async fn start(&self, definition: &Value, overrides: &Value) -> anyhow::Result<String> {
        self.call("RegisterTaskDefinition", definition).await?;
        let mut request = json!({ "taskDefinition": definition["family"] });
        if !overrides.is_null() {
            request["overrides"] = overrides.clone();
        }
        let ran = self.call("RunTask", &request).await?;
        ran["tasks"][0]["taskArn"].as_str().map(str::to_owned).with_context(|| ran["failures"].to_string())
    }

    async fn call(&self, operation: &str, input: &Value) -> anyhow::Result<Value> {
        let answer = self.wire.call(operation, input.to_string().as_bytes()).await;
        if answer.status == 200 { Ok(answer.body) } else { Err(anyhow!("{operation}: {}", answer.body)) }
    }

    /// Looks at a task until it has this status, or has gone past it.
    async fn wait(&self, task: &str, status: &str) -> anyhow::Result<Value> {
        loop {
            let described = self.call("DescribeTasks", &json!({ "tasks": [task] })).await?;
            let found = &described["tasks"][0];
            if found["lastStatus"] == status {
                return Ok(found.clone());
            }
            if found["lastStatus"] == "STOPPED" {
                bail!("it has stopped without having been {status}: {found:#}");
            }
            // polls: the task of a case.
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Waits for the expected lines: log delivery is asynchronous and may finish after the task is STOPPED.
    async fn wait_for_logs(&self, case: &Case, task: &str) -> Verdict {
        let mut expected = case.expect.values().map(Expected::whole);
        if expected.all(|whole| whole.log.is_none() && whole.lines_max.is_none()) {
            return Ok(());
        }
        let deadline = Instant::now() + LOG_DELIVERY_MAX;
        loop {
            let verdict = check_logs(case, &self.logs(task).await?);
            if verdict.is_ok() || Instant::now() > deadline {
                return verdict;
            }
            // polls: the log of a stopped task.
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Lines of each container, in the order of each stream.
    async fn logs(&self, task: &str) -> anyhow::Result<BTreeMap<String, Vec<String>>> {
        self.read_logs(task).await.context("failed to read the task's logs")
    }

    async fn read_logs(&self, task: &str) -> Result<BTreeMap<String, Vec<String>>, Status> {
        let request = LogsRequest { task: task.to_owned(), ..LogsRequest::default() };
        let mut logs: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut stream = self.api.tasks().logs(request).await?.into_inner();
        while let Some(answer) = stream.message().await? {
            let line = answer.line.unwrap_or_default();
            // The agent says how the log driver is, not the container.
            if line.is_note {
                continue;
            }
            let text = String::from_utf8_lossy(&line.line).trim_end_matches('\r').to_owned();
            logs.entry(line.container).or_default().push(text);
        }
        Ok(logs)
    }
}

/// Compares exit codes and reasons with the description of the stopped task.
fn check_status(case: &Case, ended: &Value) -> Verdict {
    for (name, expected) in &case.expect {
        let mut containers = ended["containers"].as_array().into_iter().flatten();
        let container = containers.find(|container| container["name"] == name.as_str());
        let container = container.with_context(|| format!("there is no container {name}"))?;
        let Whole { exit_code, reason, .. } = expected.whole();
        let code = |code: Option<i64>| code.map_or("none".to_owned(), |code| code.to_string());
        same(&format!("{name}'s exit code"), &code(exit_code), &code(container["exitCode"].as_i64()))?;
        same(&format!("{name}'s reason"), &reason, container["reason"].as_str().unwrap_or_default())?;
    }
    let stopped = |field: &str| ended[field].as_str().unwrap_or_default().to_owned();
    let why = format!("{}: {}", stopped("stopCode"), stopped("stoppedReason"));
    case.stopped.as_ref().map_or(Ok(()), |expected| same("why it stopped", expected, &why))
}

fn check_logs(case: &Case, logs: &BTreeMap<String, Vec<String>>) -> Verdict {
    for (name, expected) in &case.expect {
        let Whole { log, lines_max, .. } = expected.whole();
        let lines = logs.get(name).map_or(&[][..], Vec::as_slice);
        if lines_max.is_some_and(|max| lines.is_empty() || lines.len() > max) {
            bail!("{name} has {} lines", lines.len());
        }
        if let Some(log) = log
            && (log.len() != lines.len() || !log.iter().zip(lines).all(|(a, b)| matches(a, b)))
        {
            bail!("{name} should have logged {log:#?}");
        }
    }
    Ok(())
}

fn same(what: &str, expected: &str, found: &str) -> Verdict {
    if matches(expected, found) {
        Ok(())
    } else {
        Err(anyhow!("{what} should be {expected:?} and is {found:?}"))
    }
}
