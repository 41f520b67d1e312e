//! The conformance suite, which checks that task definition fields have their documented effect.
//!
//! Cases are JSON documents in `/chaos-tests/conformance`, whose README describes the format. Each case runs
//! end to end: through the AWS API, the replicated state and placement to an agent with a real runtime.
//! Results are read from the API and the logs. All cases run concurrently on one installation.

mod case;
mod harness;

use crate::api::Api;
use crate::{Installation, Options, Runtime, command_line, image, workload};
use anyhow::anyhow;
use case::Case;
use harness::{Harness, Outcome};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Number of cases run concurrently. Cases mostly wait.
const CASE_CONCURRENCY: usize = 24;
/// Timeout per case, with headroom for a busy host.
const CASE_TIMEOUT: Duration = Duration::from_secs(180);

/// Secrets available to tasks.
const SECRETS: &str = "environment_files = \"@DIR/environment\"\n\
    [values]\n\"case/password\" = \"s3cret\"\ndocument = '{\"user\":\"me\"}'\n";
/// Environment files, by object name.
const ENVIRONMENT_FILES: [(&str, &str); 2] =
    [("ship/first.env", "A=first\nB=first = 1\n# D=remark\n"), ("ship/second.env", "B=second\nC=second\n")];

/// Results of a run.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Totals {
    /// Number of cases that passed.
    pub passed: usize,
    /// Failed cases, each with the observed result.
    pub failures: Vec<String>,
    /// The feature that the host lacks, for each case that was rejected.
    pub missing_features: Vec<String>,
}

impl Totals {
    fn add(&mut self, case: &Case, outcome: Outcome) {
        match outcome {
            Outcome::Passed => {
                self.passed += 1;
                println!("ok      {}", case.name());
            }
            Outcome::Unsupported { feature } => {
                // `cargo xtask verify` counts lines of this form. The harness may have left a line unfinished.
                println!("\ntest {} ... ignored, needs {feature}", case.name());
                self.missing_features.push(feature);
            }
        }
    }

    /// Asserts that no case failed.
    ///
    /// # Panics
    ///
    /// Panics with the observed results if any case failed.
    pub fn assert_all_passed(&self) {
        assert!(self.failures.is_empty(), "{}", self.failures.join("\n"));
    }
}

/// Runs all cases whose name contains every one of `parts`, with real containers on `runtime`. Prints one
/// line per case, followed by `N passed, N failed`.
///
/// # Panics
///
/// Panics if the installation cannot be started.
pub async fn run(runtime: Runtime, parts: &[String]) -> Totals {
    let cases: Vec<Case> = case::all()
        .into_iter()
        .filter(|case| parts.iter().all(|part| case.name().contains(part.as_str())))
        .collect();
    let options =
        Options { masters: 1, agents: 1, secrets: SECRETS, ..Options::new(runtime) }.with_long_data_dir();
    let installation = Installation::start(options).await;
    let dir = installation.scratch_dir();
    for (object, text) in ENVIRONMENT_FILES {
        let file = dir.join("environment").join(object);
        std::fs::create_dir_all(file.with_file_name("")).expect("the directory should be created");
        std::fs::write(file, text).expect("the file should be writable");
    }
    for archive in [image::archive(dir), image::full_archive(dir)] {
        command_line::text(&installation, &["image", "load", &archive.display().to_string()]);
    }
    let api = Api::first(&installation);
    workload::create_role(&api, "any", &["ssm:GetParameters"]).await;
    for name in ["/case/stored", "/case/password"] {
        let input = serde_json::json!({"Name": name, "Type": "SecureString", "Value": "st0red"});
        workload::invoke(&api, "ssm:PutParameter", input).await;
    }
    let harness = Arc::new(Harness::new(&installation));
    let started = Instant::now();
    let mut totals = run_all(&harness, cases).await;

    // Docker needs every Linux capability for a privileged container. The built-in runtime needs only root.
    let lacks_privileged = totals.missing_features.iter().any(|name| name.ends_with("privileged-container"));
    if lacks_privileged && matches!(runtime, Runtime::Oci) {
        totals.failures.push("the built-in runtime does not offer privileged containers".to_owned());
    }

    for failure in &totals.failures {
        println!("\n{failure}");
    }
    println!("\nconformance of {} in {:.1} s", runtime.name(), started.elapsed().as_secs_f64());
    println!("{} passed, {} failed", totals.passed, totals.failures.len());
    totals
}

/// Runs each case once, concurrently.
async fn run_all(harness: &Arc<Harness>, cases: Vec<Case>) -> Totals {
    let permits = Arc::new(Semaphore::new(CASE_CONCURRENCY));
    let mut runs = JoinSet::new();
    for case in cases {
        let harness = Arc::clone(harness);
        let permits = Arc::clone(&permits);
        runs.spawn(async move {
            let _permit = permits.acquire().await;
            let outcome = run_case(&harness, &case).await;
            (case, outcome)
        });
    }
    let mut totals = Totals::default();
    while let Some(trial) = runs.join_next().await {
        let (case, outcome) = trial.expect("a case should return an error, not panic");
        match outcome {
            Ok(outcome) => totals.add(&case, outcome),
            Err(reason) => {
                println!("FAILED  {}", case.name());
                totals.failures.push(format!("{}\n{}", case.name(), indented(&format!("{reason:#}"))));
            }
        }
    }
    totals
}

async fn run_case(harness: &Harness, case: &Case) -> anyhow::Result<Outcome> {
    let result = tokio::time::timeout(CASE_TIMEOUT, harness.run(case)).await;
    result.unwrap_or_else(|_| Err(anyhow!("timed out after {CASE_TIMEOUT:?}")))
}

fn indented(text: &str) -> String {
    text.lines().map(|line| format!("    {line}")).collect::<Vec<_>>().join("\n")
}
