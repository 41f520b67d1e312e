//! A text notation for tasks and scenarios.
//!
//! A container is written `app image=a essential after=db:HEALTHY start=10 stop=5 health link=db volumes=db
//! restart=60!0,7`, where the restart policy requires a run of 60 s and an exit code other than 0 or 7. It can also be
//! one of Docker's, such as `restart=always`.
//!
//! A scenario line is `@MS FACT`. MS is the time, which carries over from the previous line if omitted. FACT
//! is one of `step`, `sandbox`, `pulled IMAGE`, `created C`, `started C`, `signalled C N`,
//! `exit C CODE [oom]`, `healthy C`, `unhealthy C`, `stop`, `clean`, `removed`, `fail ACTION
//! [transient|timeout|gone] WORDS`, `adopt C=created|running|CODE ...` and `reconcile` with the same
//! arguments.

use barque_model::container_definition::{
    ContainerDependency, DependencyCondition, HealthCheck, RestartPolicy, VolumeFrom,
};
use barque_model::{ContainerDefinition, HealthStatus, TaskId, Timestamp};
use barque_task_engine::{
    Action, Fact, Failure, FailureKind, Observed, ObservedState, Settings, Started, Step, TaskRun,
};
use expect_test::Expect;
use std::fmt::Write as _;

/// Returns settings with round numbers.
pub(crate) fn settings() -> Settings {
    Settings {
        stop_timeout_ms: 30_000,
        cleanup_wait_ms: 100_000,
        pull_deadline_ms: 60_000,
        create_deadline_ms: 20_000,
        start_deadline_ms: 10_000,
        signal_deadline_ms: 5_000,
        remove_deadline_ms: 5_000,
        attempts_max: 3,
    }
}

/// Parses containers, one per line.
pub(crate) fn containers(text: &str) -> Vec<ContainerDefinition> {
    text.lines().map(str::trim).filter(|line| !line.is_empty()).map(container).collect()
}

fn container(line: &str) -> ContainerDefinition {
    let mut words = line.split_whitespace();
    let name = words.next().unwrap_or_default().to_owned();
    let mut definition =
        ContainerDefinition { image: format!("img-{name}"), name, ..ContainerDefinition::default() };
    for word in words {
        match word.split_once('=').unwrap_or((word, "")) {
            ("essential", _) => definition.essential = true,
            ("image", image) => definition.image = image.to_owned(),
            ("start", seconds) => definition.start_timeout_s = seconds.parse().ok(),
            ("stop", seconds) => definition.stop_timeout_s = seconds.parse().ok(),
            ("restart", policy) if policy.starts_with(char::is_alphabetic) => {
                definition.docker_labels.insert("barque.restart".into(), policy.into());
            }
            ("restart", policy) => {
                let (period, ignored) = policy.split_once('!').unwrap_or((policy, ""));
                definition.restart_policy = Some(RestartPolicy {
                    enabled: true,
                    ignored_exit_codes: ignored.split(',').filter_map(|code| code.parse().ok()).collect(),
                    attempt_period_s: period.parse().ok(),
                });
            }
            ("link", other) => definition.links.push(other.to_owned()),
            ("volumes", other) => {
                definition
                    .volumes_from
                    .push(VolumeFrom { source_container: other.to_owned(), read_only: None });
            }
            ("after", dependency) => {
                let (container, condition) = dependency.split_once(':').expect("NAME:CONDITION");
                let condition = DependencyCondition::parse(condition).expect("valid dependency condition");
                definition
                    .depends_on
                    .push(ContainerDependency { container_name: container.to_owned(), condition });
            }
            ("health", _) => {
                let command = vec!["CMD".into(), "ok".into()];
                definition.health_check = Some(HealthCheck {
                    command,
                    interval_s: 10,
                    timeout_s: 2,
                    retries: 2,
                    start_period_s: Some(15),
                });
            }
            (other, _) => panic!("unknown word {other}"),
        }
    }
    definition
}

/// Runs a scenario and compares the resulting steps.
pub(crate) fn check(task: &str, scenario: &str, expected: Expect) {
    let mut run = TaskRun::new(TaskId(7), containers(task), settings());
    let mut now = Timestamp(0);
    let mut out = String::new();
    for line in scenario.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let mut fact = line;
        if let Some(rest) = line.strip_prefix('@') {
            let (ms, rest) = rest.split_once(' ').expect("@MS FACT");
            now = Timestamp(ms.parse().expect("milliseconds"));
            fact = rest;
        }
        apply_line(&mut run, fact, now);
        let step = run.step(now);
        let second_step = run.step(now);
        assert!(second_step.actions.is_empty(), "a repeated step issued {:?}", second_step.actions);
        writeln!(out, "{line:<28} -> {}", format_step(&run, &step)).expect("text");
    }
    out.push_str(&summary(&run));
    expected.assert_eq(&out);
}

/// Runs a scenario and returns all issued actions and a summary of the final state.
pub(crate) fn outcome(task: &str, scenario: &str) -> (Vec<String>, String) {
    let mut run = TaskRun::new(TaskId(7), containers(task), settings());
    let mut now = Timestamp(0);
    let mut actions = Vec::new();
    for line in scenario.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let timed = line.strip_prefix('@').and_then(|rest| rest.split_once(' '));
        if let Some((ms, _)) = timed {
            now = Timestamp(ms.parse().expect("milliseconds"));
        }
        apply_line(&mut run, timed.map_or(line, |(_, fact)| fact), now);
        actions.extend(run.step(now).actions.iter().map(name_of));
    }
    (actions, summary(&run))
}

fn apply_line(run: &mut TaskRun, line: &str, now: Timestamp) {
    let words: Vec<&str> = line.split_whitespace().collect();
    let owned = |word: &str| word.to_owned();
    let fact = match words.as_slice() {
        ["step"] => return,
        ["adopt", rest @ ..] => return run.adopt(&observed(rest), now),
        ["reconcile", rest @ ..] => return run.reconcile(&observed(rest), now),
        ["sandbox"] => Fact::SandboxCreated,
        ["stop"] => Fact::StopRequested,
        ["clean"] => Fact::CleanUpRequested,
        ["removed"] => Fact::SandboxRemoved,
        ["pulled", image] => Fact::Pulled {
            image: owned(image),
            image_digest: format!("sha256:{image}"),
            is_from_registry: true,
        },
        ["created", c] => Fact::Created { container: owned(c) },
        ["started", c] => {
            let started = Started { runtime_id: format!("id-{c}"), at: now, ..Started::default() };
            Fact::Started { container: owned(c), started }
        }
        ["signalled", c, n] => {
            Fact::Signalled { container: owned(c), signal: n.parse().expect("signal should be a number") }
        }
        ["healthy", c] => Fact::HealthChecked { container: owned(c), is_healthy: true },
        ["unhealthy", c] => Fact::HealthChecked { container: owned(c), is_healthy: false },
        ["exit", c, code, oom @ ..] => {
            let exit_code = code.parse().expect("exit code should be a number");
            Fact::Exited { container: owned(c), exit_code, oom_killed: !oom.is_empty(), at: now }
        }
        ["fail", action, rest @ ..] => {
            let kind = match rest.first() {
                Some(&"transient") => FailureKind::Transient,
                Some(&"timeout") => FailureKind::TimedOut,
                Some(&"gone") => FailureKind::NotFound,
                Some(_) | None => FailureKind::Permanent,
            };
            Fact::Failed { action: action_of(action), failure: Failure { kind, reason: rest.join(" ") } }
        }
        _ => panic!("unknown line {line}"),
    };
    run.observe(fact, now);
}

fn observed(words: &[&str]) -> Vec<Observed> {
    let parse_container = |word: &&str| {
        let (container, state) = word.split_once('=').expect("C=STATE");
        let state = match state {
            "created" => ObservedState::Created,
            "running" => ObservedState::Running { started_at: Timestamp(1) },
            code => ObservedState::Exited {
                exit_code: code.parse().expect("exit code should be a number"),
                oom_killed: false,
                at: Timestamp(2),
            },
        };
        Observed {
            container: container.to_owned(),
            runtime_id: format!("id-{container}"),
            image_digest: String::new(),
            bindings: Vec::new(),
            state,
        }
    };
    words.iter().map(parse_container).collect()
}

fn action_of(text: &str) -> Action {
    let (verb, target) = text.split_once(':').unwrap_or((text, ""));
    let container = target.to_owned();
    match verb {
        "sandbox" => Action::CreateSandbox,
        "pull" => Action::Pull { image: container },
        "create" => Action::Create { container },
        "start" => Action::Start { container },
        "restart" => Action::Restart { container },
        "term" => Action::Signal { container, signal: 15 },
        "kill" => Action::Signal { container, signal: 9 },
        "check" => Action::CheckHealth { container },
        "remove" => Action::RemoveSandbox,
        other => panic!("unknown action {other}"),
    }
}

/// Formats an action in the notation that [`action_of`] parses.
pub(crate) fn name_of(action: &Action) -> String {
    match action {
        Action::CreateSandbox => "sandbox".into(),
        Action::Pull { image } => format!("pull:{image}"),
        Action::Create { container } => format!("create:{container}"),
        Action::Start { container } => format!("start:{container}"),
        Action::Restart { container } => format!("restart:{container}"),
        Action::Signal { container, signal: 15 } => format!("term:{container}"),
        Action::Signal { container, signal } => {
            format!("signal{signal}:{container}").replace("signal9", "kill")
        }
        Action::CheckHealth { container } => format!("check:{container}"),
        Action::RemoveSandbox => "remove".into(),
    }
}

fn format_step(run: &TaskRun, step: &Step) -> String {
    let actions: Vec<String> = step.actions.iter().map(name_of).collect();
    let wake = step.wake_at.map(|at| format!(" wake {}", at.0)).unwrap_or_default();
    format!("{} [{}]{wake}", run.status(), actions.join(" "))
}

fn summary(run: &TaskRun) -> String {
    let report = run.report();
    let mut out = format!("{}", report.last_status);
    if let Some(code) = report.stop_code {
        write!(out, " {code}: {}", report.reason).expect("text");
    }
    if report.health != HealthStatus::Unknown {
        write!(out, " {}", report.health).expect("text");
    }
    for container in &report.containers {
        write!(out, "\n  {} {}", container.name, container.last_status).expect("text");
        if let Some(code) = container.exit_code {
            write!(out, " {code}").expect("text");
        }
        if container.restart_count > 0 {
            write!(out, " restarted {}", container.restart_count).expect("text");
        }
        if container.health != HealthStatus::Unknown {
            write!(out, " {}", container.health).expect("text");
        }
        if !container.reason.is_empty() {
            write!(out, " ({})", container.reason).expect("text");
        }
    }
    out
}
