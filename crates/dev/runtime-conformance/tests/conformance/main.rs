//! The conformance suite, which checks the [`Runtime`](barque_runtime::Runtime) contract against every
//! runtime.
//!
//! `cargo test -p barque-runtime-conformance [-- FILTER]...` runs the cases whose `runtime/case` name
//! contains every FILTER. It prints one summary line per runtime (`N passed, N failed, N skipped`) and the
//! reason for every skip. A runtime that is unavailable on this host is skipped entirely, unless its
//! requirement is listed in the comma-separated `BARQUE_REQUIRE` (`root`, `rootless`, `docker`, `cc`,
//! `registry`), in which case it fails.

mod backend;
mod case;
mod cases;
mod docker_registry;
mod fixture;
mod registry;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use barque_runtime::TaskKey;
use futures::StreamExt;
use tokio_util::task::AbortOnDropHandle;

use backend::{Backend, Kind, Unavailable};
use case::Case;
use fixture::Fixture;

/// Number of concurrent cases. Containers mostly wait rather than compute.
const CASE_CONCURRENCY: usize = 4;
/// Timeout for a case. The waits inside a case time out earlier, with a better message.
const CASE_TIMEOUT: Duration = Duration::from_secs(120);
/// Set in the virtual machine of `cargo xtask cgroup-v2`, which runs only the `oci` runtime's cgroup cases.
const IN_GUEST: &str = "BARQUE_TEST_CGROUP_V2_GUEST";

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
    let filters: Vec<String> = arguments.into_iter().filter(|argument| !argument.starts_with('-')).collect();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("start tokio");
    if runtime.block_on(run(&filters)) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The outcome of one case.
enum Outcome {
    Passed,
    Failed(String),
    Skipped(&'static str),
}

#[derive(Default)]
struct Totals {
    passed: usize,
    failed: usize,
    skipped: usize,
}

async fn run(filters: &[String]) -> bool {
    let mut summaries = Vec::new();
    let mut all_passed = true;
    for kind in Kind::ALL {
        let mut selected = match std::env::var_os(IN_GUEST) {
            None => cases::all().collect(),
            Some(_) if kind == Kind::Oci => cases::for_cgroups(),
            Some(_) => continue,
        };
        selected.retain(|case| is_selected(kind, case, filters));
        if selected.is_empty() || (backend::rootless::is_subprocess() && kind != Kind::Rootless) {
            continue;
        }
        if kind == Kind::Rootless && !backend::rootless::is_unprivileged() {
            let name = kind.name();
            let summary = backend::rootless::run_unprivileged(filters, name).unwrap_or_else(|unavailable| {
                println!("{name}: FAILED: {}", unavailable.reason);
                format!("{name}: 0 passed, {} failed, 0 skipped", selected.len())
            });
            all_passed &= summary.contains(" 0 failed,");
            summaries.push(summary);
            continue;
        }
        let totals = match backend::prepare(kind).await {
            Ok(backend) => {
                let totals = run_cases(kind, &backend, &selected).await;
                backend.clean_up().await;
                totals
            }
            Err(unavailable) => tally_unavailable(kind, &unavailable, selected.len()),
        };
        all_passed &= totals.failed == 0;
        summaries.push(format!(
            "{}: {} passed, {} failed, {} skipped",
            kind.name(),
            totals.passed,
            totals.failed,
            totals.skipped
        ));
    }
    cases::observable::reference::clean_up();
    println!();
    for summary in summaries {
        println!("{summary}");
    }
    all_passed
}

fn is_selected(kind: Kind, case: &Case, filters: &[String]) -> bool {
    let full_name = format!("{}/{}", kind.name(), case.name);
    filters.iter().all(|filter| full_name.contains(filter.as_str()))
}

fn tally_unavailable(kind: Kind, unavailable: &Unavailable, cases: usize) -> Totals {
    let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
    if required.split(',').any(|requirement| requirement.trim() == unavailable.requirement) {
        println!("{}: FAILED: {} is required: {}", kind.name(), unavailable.requirement, unavailable.reason);
        Totals { failed: cases, ..Totals::default() }
    } else {
        println!("{}: skipped: {}", kind.name(), unavailable.reason);
        Totals { skipped: cases, ..Totals::default() }
    }
}

async fn run_cases(kind: Kind, backend: &Arc<dyn Backend>, cases: &[&'static Case]) -> Totals {
    let mut totals = Totals::default();
    let outcomes = futures::stream::iter(cases.iter().enumerate()).map(|(number, case)| async move {
        let started = Instant::now();
        let outcome = match case.skip(kind) {
            Some(reason) => Outcome::Skipped(reason),
            None => run_case(backend, case, number).await,
        };
        (case, outcome, started.elapsed())
    });
    let mut outcomes = std::pin::pin!(outcomes.buffered(CASE_CONCURRENCY));
    while let Some((case, outcome, elapsed)) = outcomes.next().await {
        let name = format!("{}/{}", kind.name(), case.name);
        match outcome {
            Outcome::Passed => {
                totals.passed += 1;
                println!("ok       {name} ({:.2} s)", elapsed.as_secs_f64());
            }
            Outcome::Failed(message) => {
                totals.failed += 1;
                println!("FAILED   {name}: {message}");
            }
            Outcome::Skipped(reason) => {
                totals.skipped += 1;
                println!("skipped  {name}: {reason}");
            }
        }
    }
    totals
}

/// Runs a case with its own host and task, and cleans up afterwards.
async fn run_case(backend: &Arc<dyn Backend>, case: &Case, number: usize) -> Outcome {
    let (host, task) = (format!("m{number}"), TaskKey(format!("{:016x}{number:016x}", std::process::id())));
    // The fixture holds the only handle, so reopening the runtime really drops the previous one.
    let fixture = match Fixture::open(backend, &host, &task).await {
        Ok(fixture) => fixture,
        Err(message) => return Outcome::Failed(message),
    };
    let run = case.run;
    let result = tokio::time::timeout(CASE_TIMEOUT, AbortOnDropHandle::new(tokio::spawn(run(fixture)))).await;
    match (result, clean_up(backend, &host, &task).await) {
        (Err(_), _) => Outcome::Failed(format!("timed out after {CASE_TIMEOUT:?}")),
        (Ok(Err(panic)), _) => Outcome::Failed(panic_message(panic)),
        (Ok(Ok(())), Err(message)) => Outcome::Failed(format!("failed to clean up: {message}")),
        (Ok(Ok(())), Ok(())) => Outcome::Passed,
    }
}

async fn clean_up(backend: &Arc<dyn Backend>, host: &str, task: &TaskKey) -> Result<(), String> {
    backend.open(host).await?.remove_sandbox(task).await.map_err(|error| error.to_string())
}

fn panic_message(error: tokio::task::JoinError) -> String {
    let Ok(panic) = error.try_into_panic() else { return "cancelled".to_owned() };
    let text = panic.downcast_ref::<String>().cloned();
    text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned())).unwrap_or_default()
}
