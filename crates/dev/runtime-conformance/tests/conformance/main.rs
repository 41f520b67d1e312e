//! The conformance suite, which checks the [`Runtime`](barque_runtime::Runtime) contract against every
//! runtime.
//!
//! `cargo test -p barque-runtime-conformance [FILTER]` runs the cases whose `runtime/case` name
//! contains FILTER. Its output has the format of the standard harness. A case whose prerequisite this host
//! lacks is reported as ignored, which `cargo xtask verify` counts as a failure.

mod backend;
mod case;
mod cases;
mod docker_registry;
mod fixture;
mod registry;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use barque_runtime::TaskKey;
use barque_test_support::need::{self, Missing};
use futures::StreamExt;
use libtest_mimic::Arguments;
use tokio_util::task::AbortOnDropHandle;

use backend::{Backend, Kind};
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
    let arguments = Arguments::from_args();
    // Every case is in the default tier.
    if arguments.ignored {
        return ExitCode::SUCCESS;
    }
    if arguments.list {
        for case in cases::all() {
            println!("{}: test", case.name);
        }
        return ExitCode::SUCCESS;
    }

    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("start tokio");
    if runtime.block_on(run(&arguments)) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The outcome of one case.
enum Outcome {
    Passed,
    Failed(String),
    Ignored(Missing),
}

#[derive(Default)]
struct Totals {
    passed: usize,
    failed: usize,
    ignored: usize,
}

impl Totals {
    fn report(&mut self, kind: Kind, case: &Case, outcome: Outcome) {
        let (count, status) = match outcome {
            Outcome::Passed => (&mut self.passed, "ok".to_owned()),
            Outcome::Failed(message) => (&mut self.failed, format!("FAILED\n{message}")),
            Outcome::Ignored(missing) => (&mut self.ignored, format!("ignored, {missing}")),
        };

        *count += 1;
        println!("test {}/{} ... {status}", kind.name(), case.name);
    }
}

async fn run(arguments: &Arguments) -> bool {
    let mut totals = Totals::default();
    let mut subprocess_passed = true;

    for kind in Kind::ALL {
        let mut selected = match std::env::var_os(IN_GUEST) {
            None => cases::all().collect(),
            Some(_) if kind == Kind::Oci => cases::for_cgroups(),
            Some(_) => continue,
        };
        selected.retain(|case| case.applies_to(kind) && is_selected(kind, case, arguments));
        if selected.is_empty() || (backend::rootless::is_subprocess() && kind != Kind::Rootless) {
            continue;
        }

        if let Err(missing) = need::check(kind.needs()) {
            for case in selected {
                totals.report(kind, case, Outcome::Ignored(missing.clone()));
            }
        } else if kind == Kind::Rootless && !backend::rootless::is_unprivileged() {
            subprocess_passed = backend::rootless::run_unprivileged();
        } else {
            run_cases(kind, &selected, &mut totals).await;
        }
    }
    cases::observable::reference::clean_up();

    let Totals { passed, failed, ignored } = totals;
    let status = if failed == 0 { "ok" } else { "FAILED" };
    println!("\ntest result: {status}. {passed} passed; {failed} failed; {ignored} ignored\n");
    failed == 0 && subprocess_passed
}

fn is_selected(kind: Kind, case: &Case, arguments: &Arguments) -> bool {
    let full_name = format!("{}/{}", kind.name(), case.name);
    let matches = |text: &String| if arguments.exact { full_name == *text } else { full_name.contains(text) };

    arguments.filter.iter().all(matches) && !arguments.skip.iter().any(matches)
}

async fn run_cases(kind: Kind, cases: &[&'static Case], totals: &mut Totals) {
    let backend = &backend::prepare(kind).await;

    let outcomes = futures::stream::iter(cases.iter().enumerate()).map(|(number, case)| async move {
        match need::check(case.prerequisites()) {
            Ok(()) => (case, run_case(backend, case, number).await),
            Err(missing) => (case, Outcome::Ignored(missing)),
        }
    });
    let mut outcomes = std::pin::pin!(outcomes.buffer_unordered(CASE_CONCURRENCY));
    while let Some((case, outcome)) = outcomes.next().await {
        totals.report(kind, case, outcome);
    }

    backend.clean_up().await;
}

/// Runs a case with its own host and task, and cleans up afterwards.
async fn run_case(backend: &Arc<dyn Backend>, case: &Case, number: usize) -> Outcome {
    let host = format!("m{number}");
    let task = TaskKey(format!("{:016x}{number:016x}", std::process::id()));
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
