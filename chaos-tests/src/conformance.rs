//! The conformance suite: what a task definition asks for, and what must come of it.
//!
//! A case is a document (`/chaos-tests/conformance/*.json`; its README says how to read it). It goes the whole way: over the
//! AWS wire into the state, through placement, to an agent and a real runtime; what came of it is read back from the API and
//! from the logs. All cases run side by side on one installation.

mod case;
mod trial;

use crate::{Installation, Options, Runtime, command_line, image};
use anyhow::anyhow;
use case::Case;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use trial::{Bench, Outcome};

/// Cases under way at once: they wait more than they compute.
const CASES_AT_ONCE: usize = 24;
/// Longer than any case takes on a machine that does other things, too.
const CASE_MAX: Duration = Duration::from_secs(180);

/// What tasks can name.
const SECRETS: &str = "environment_files = \"@DIR/environment\"\n\
    [values]\n\"case/password\" = \"s3cret\"\ndocument = '{\"user\":\"me\"}'\n";
/// Files of environment, by the names of their objects.
const ENVIRONMENT_FILES: [(&str, &str); 2] =
    [("ship/first.env", "A=first\nB=first = 1\n# D=remark\n"), ("ship/second.env", "B=second\nC=second\n")];

/// How a run went.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Tally {
    /// Cases that hold.
    pub passed: usize,
    /// Cases that do not, each with what there was instead.
    pub failures: Vec<String>,
    /// Cases that ask for what this machine does not have, and were refused for it.
    pub lacking: usize,
}

impl Tally {
    fn add(&mut self, case: &Case, outcome: Outcome) {
        let (count, word) = match outcome {
            Outcome::Holds => (&mut self.passed, "ok"),
            Outcome::Lacks => (&mut self.lacking, "lacking"),
        };
        *count += 1;
        println!("{word:7} {}", case.name());
    }

    /// For tests.
    ///
    /// # Panics
    /// If a case does not hold, with what there was instead.
    pub fn all_hold(&self) {
        assert!(self.failures.is_empty(), "{}", self.failures.join("\n"));
    }
}

/// Tries all cases whose `file: promise` contains every one of `parts`, on real containers of `runtime`. Prints a line for each,
/// and ends with `N passed, N failed`.
///
/// # Panics
/// If there is no installation to be had.
pub async fn run(runtime: Runtime, parts: &[String]) -> Tally {
    let cases: Vec<Case> = case::all()
        .into_iter()
        .filter(|case| parts.iter().all(|part| case.name().contains(part.as_str())))
        .collect();
    let options = Options { masters: 1, agents: 1, secrets: SECRETS, ..Options::new(runtime) };
    let installation = Installation::start(options).await;
    let dir = installation.scratch_dir();
    for (object, text) in ENVIRONMENT_FILES {
        let file = dir.join("environment").join(object);
        std::fs::create_dir_all(file.with_file_name("")).expect("the directory is ours");
        std::fs::write(file, text).expect("the directory is ours");
    }
    for archive in [image::archive(dir), image::full_archive(dir)] {
        command_line::text(&installation, &["image", "load", &archive.display().to_string()]);
    }
    let bench = Arc::new(Bench::new(&installation));
    let begun = Instant::now();
    let tally = try_all(&bench, cases).await;
    for failure in &tally.failures {
        println!("\n{failure}");
    }
    println!("\nconformance of {} in {:.1} s", runtime.name(), begun.elapsed().as_secs_f64());
    if tally.lacking > 0 {
        println!("{} ask for what this machine does not have, and were refused for it", tally.lacking);
    }
    println!("{} passed, {} failed", tally.passed, tally.failures.len());
    tally
}

/// Runs each case once, concurrently.
async fn try_all(bench: &Arc<Bench>, cases: Vec<Case>) -> Tally {
    let places = Arc::new(Semaphore::new(CASES_AT_ONCE));
    let mut trials = JoinSet::new();
    for case in cases {
        let (bench, places) = (Arc::clone(bench), Arc::clone(&places));
        trials.spawn(async move {
            let _place = places.acquire().await;
            let outcome = attempt(&bench, &case).await;
            (case, outcome)
        });
    }
    let mut tally = Tally::default();
    while let Some(trial) = trials.join_next().await {
        let (case, outcome) = trial.expect("a trial answers with what is wrong");
        match outcome {
            Ok(outcome) => tally.add(&case, outcome),
            Err(why) => {
                println!("FAILED  {}", case.name());
                tally.failures.push(format!("{}\n{}", case.name(), indented(&format!("{why:#}"))));
            }
        }
    }
    tally
}

async fn attempt(bench: &Bench, case: &Case) -> anyhow::Result<Outcome> {
    let tried = tokio::time::timeout(CASE_MAX, bench.outcome(case)).await;
    tried.unwrap_or_else(|_| Err(anyhow!("not done after {CASE_MAX:?}")))
}

fn indented(text: &str) -> String {
    text.lines().map(|line| format!("    {line}")).collect::<Vec<_>>().join("\n")
}
