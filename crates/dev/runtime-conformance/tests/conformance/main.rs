//! One suite for every container runtime: what [`Runtime`](barque_runtime::Runtime) promises, tried.
//!
//! `cargo test -p barque-runtime --test conformance [-- PART]...` runs the cases whose `runtime/case` contains every
//! PART. It ends with one line per runtime: `N passed, N failed, N skipped`; every skip says why. A runtime that
//! cannot be tried on this machine is skipped as a whole, unless `BARQUE_REQUIRE` names what it needs (`root`,
//! `rootless`, `docker`, `cc`, `registry`; a comma list): then its absence is a failure.

mod backend;
mod bench;
mod case;
mod cases;
mod docker_registry;
mod registry;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use barque_runtime::TaskKey;
use futures::StreamExt;
use tokio_util::task::AbortOnDropHandle;

use backend::{Absent, Backend, Kind};
use bench::Bench;
use case::Case;

/// Cases under way at once: containers wait more than they compute.
const CASES_AT_ONCE: usize = 4;
/// The longest that a case may take; a case that waits in vain says so itself before that.
const CASE_MAX: Duration = Duration::from_secs(120);

fn main() -> ExitCode {
    if let Some(code) = backend::run_as_shim() {
        return code;
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if arguments.iter().any(|argument| argument == "--list") {
        for case in cases::all() {
            println!("{}: test", case.name);
        }
        return ExitCode::SUCCESS;
    }
    let parts: Vec<String> = arguments.into_iter().filter(|argument| !argument.starts_with('-')).collect();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("start tokio");
    if runtime.block_on(run(&parts)) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// How one case went.
enum Verdict {
    Passed,
    Failed(String),
    Skipped(&'static str),
}

#[derive(Default)]
struct Tally {
    passed: usize,
    failed: usize,
    skipped: usize,
}

async fn run(parts: &[String]) -> bool {
    let mut summaries = Vec::new();
    let mut good = true;
    for kind in Kind::ALL {
        let wanted: Vec<&Case> = cases::all().filter(|case| is_wanted(kind, case, parts)).collect();
        if wanted.is_empty() || (backend::rootless::is_started() && kind != Kind::Rootless) {
            continue;
        }
        if kind == Kind::Rootless && !backend::rootless::is_here() {
            let name = kind.name();
            let summary = backend::rootless::as_user(parts, name).unwrap_or_else(|absent| {
                println!("{name}: FAILED: {}", absent.reason);
                format!("{name}: 0 passed, {} failed, 0 skipped", wanted.len())
            });
            good &= summary.contains(" 0 failed,");
            summaries.push(summary);
            continue;
        }
        let tally = match backend::prepare(kind).await {
            Ok(backend) => {
                let tally = try_all(kind, &backend, &wanted).await;
                backend.clear().await;
                tally
            }
            Err(absent) => without(kind, &absent, wanted.len()),
        };
        good &= tally.failed == 0;
        summaries.push(format!(
            "{}: {} passed, {} failed, {} skipped",
            kind.name(),
            tally.passed,
            tally.failed,
            tally.skipped
        ));
    }
    println!();
    for summary in summaries {
        println!("{summary}");
    }
    good
}

fn is_wanted(kind: Kind, case: &Case, parts: &[String]) -> bool {
    let full_name = format!("{}/{}", kind.name(), case.name);
    parts.iter().all(|part| full_name.contains(part.as_str()))
}

fn without(kind: Kind, absent: &Absent, cases: usize) -> Tally {
    let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
    if required.split(',').any(|need| need.trim() == absent.need) {
        println!("{}: FAILED: {} is required: {}", kind.name(), absent.need, absent.reason);
        Tally { failed: cases, ..Tally::default() }
    } else {
        println!("{}: skipped: {}", kind.name(), absent.reason);
        Tally { skipped: cases, ..Tally::default() }
    }
}

async fn try_all(kind: Kind, backend: &Arc<dyn Backend>, cases: &[&'static Case]) -> Tally {
    let mut tally = Tally::default();
    let verdicts = futures::stream::iter(cases.iter().enumerate()).map(|(number, case)| async move {
        let started = Instant::now();
        let verdict = match case.skip(kind) {
            Some(reason) => Verdict::Skipped(reason),
            None => try_one(backend, case, number).await,
        };
        (case, verdict, started.elapsed())
    });
    let mut verdicts = std::pin::pin!(verdicts.buffered(CASES_AT_ONCE));
    while let Some((case, verdict, took)) = verdicts.next().await {
        let name = format!("{}/{}", kind.name(), case.name);
        match verdict {
            Verdict::Passed => {
                tally.passed += 1;
                println!("ok       {name} ({:.2} s)", took.as_secs_f64());
            }
            Verdict::Failed(why) => {
                tally.failed += 1;
                println!("FAILED   {name}: {why}");
            }
            Verdict::Skipped(reason) => {
                tally.skipped += 1;
                println!("skipped  {name}: {reason}");
            }
        }
    }
    tally
}

/// Runs a case on a machine and a task of its own, and cleans up whatever it left.
async fn try_one(backend: &Arc<dyn Backend>, case: &Case, number: usize) -> Verdict {
    let (machine, task) =
        (format!("m{number}"), TaskKey(format!("{:016x}{number:016x}", std::process::id())));
    // The bench holds the only handle: a case that opens the runtime again has really dropped the one before.
    let bench = match Bench::open(backend, &machine, &task).await {
        Ok(bench) => bench,
        Err(why) => return Verdict::Failed(why),
    };
    let run = case.run;
    let tried = tokio::time::timeout(CASE_MAX, AbortOnDropHandle::new(tokio::spawn(run(bench)))).await;
    match (tried, clean_up(backend, &machine, &task).await) {
        (Err(_), _) => Verdict::Failed(format!("not done after {CASE_MAX:?}")),
        (Ok(Err(panic)), _) => Verdict::Failed(said(panic)),
        (Ok(Ok(())), Err(why)) => Verdict::Failed(format!("cannot be cleaned up: {why}")),
        (Ok(Ok(())), Ok(())) => Verdict::Passed,
    }
}

async fn clean_up(backend: &Arc<dyn Backend>, machine: &str, task: &TaskKey) -> Result<(), String> {
    backend.open(machine).await?.remove_sandbox(task).await.map_err(|error| error.to_string())
}

fn said(error: tokio::task::JoinError) -> String {
    let Ok(panic) = error.try_into_panic() else { return "cancelled".to_owned() };
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
}
