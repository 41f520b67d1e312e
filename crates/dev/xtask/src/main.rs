//! `cargo xtask`: the commands of `xtask`'s library, for a terminal and for CI.

use std::ffi::OsStr;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use xtask::steps::{Step, run_all};
use xtask::{counts, earlier, fuzz, golden, mutants, proto, tidy, verify, worlds};

/// Developer commands of Barque.
#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    command: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Check format, lints, tests and a rotating share of the slow tests; `--full` runs everything. Changes nothing.
    Verify(verify::Options),
    /// Run the slow scenarios of one round of `verify`.
    SlowShare {
        /// The round; `verify` prints the one that it uses.
        round: usize,
    },
    /// Repair what can be repaired: format, lints, generated files.
    Fix,
    /// Check the repository's rules and show the sizes of its files.
    Tidy,
    /// Generate the AWS shapes again from the committed service models.
    Shapes,
    /// Measure how fast Barque is, built for release: alone, and beside others.
    Bench {
        /// What to measure, and how: `placement --quick`; `--help` tells more.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Count the instructions of the pure crates' hot paths under callgrind, and show how they differ from those recorded.
    Counts {
        /// Record them as what the next ones are compared with.
        #[arg(long)]
        record: bool,
    },
    /// Give what reads input such as nobody should send: `fuzz query --seconds 60`. Without a target they are listed.
    Fuzz {
        /// What reads.
        target: Option<String>,
        /// How long to go on.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
    },
    /// Freeze the protocol as it is now, and new golden files.
    ProtoLock {
        /// Also freeze changes that break what was frozen before; only for what no release has ever sent or stored.
        #[arg(long)]
        accept_breaking: bool,
    },
    /// Try on real containers what task definitions promise: `conformance --runtime oci`, `conformance --runtime docker volumes`.
    Conformance {
        /// What the suite is told; `/chaos-tests/conformance` has its cases.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        arguments: Vec<String>,
    },
    /// Live through simulated worlds in which everything goes wrong: `chaos run --seeds 1000 --from 1`, `chaos replay 7`. With
    /// `--full-stack` masters and agents are whole: `chaos run --full-stack --seeds 20 --seconds 120`, `chaos replay --full-stack 7 --seconds 120`.
    /// `chaos soak --hours 8` lives through new ones of both kinds until something is wrong.
    /// `chaos mutants [NAME]...` checks that they detect the defects in `chaos-tests/mutants`.
    /// `chaos scenarios` breaks real processes, the long way. `chaos upgrade-from [REVISION]` tests a rolling upgrade from an
    /// earlier commit, by default the pinned one.
    Chaos {
        /// What `barque-testkit` is told, or `barque-simulation`; or `scenarios` and a part of the names of some.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        arguments: Vec<String>,
    },
}

fn main() -> ExitCode {
    if let Some(compiled) = fuzz::as_compiler() {
        return compiled;
    }
    let succeeded = match Arguments::parse().command {
        Task::Verify(options) => verify::run(&options),
        Task::SlowShare { round } => verify::run_slow_share(round),
        Task::Fix => fix(),
        Task::Tidy => check_tidy(),
        Task::Shapes => run_all("shapes", &[shapes()]),
        Task::Bench { arguments } => bench(&arguments),
        Task::Counts { record } => count(record),
        Task::Fuzz { target, seconds } => fuzz::run(target.as_deref(), seconds),
        Task::Conformance { arguments } => real_processes("conformance", &arguments, &[]),
        Task::Chaos { arguments } if arguments.first().is_some_and(|first| first == "mutants") => {
            mutants::run(&mutants::Selection::parse_from(&arguments))
        }
        Task::Chaos { arguments } if arguments.first().is_some_and(|first| first == "soak") => {
            worlds::soak(&worlds::Soak::parse_from(&arguments))
        }
        Task::Chaos { arguments } => chaos(&arguments),
        Task::ProtoLock { accept_breaking } => lock_proto(accept_breaking),
    };
    if succeeded { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn fix() -> bool {
    let steps = [
        Step::new("clippy", "cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged"),
        shapes(),
        Step::new("fmt", "cargo fmt --all"),
    ];
    run_all("fix", &steps) && lock_proto(false)
}

fn shapes() -> Step {
    Step::new("shapes", "cargo run --quiet --package barque-shapegen")
}

/// Its output is the answer, so it goes straight to the terminal.
fn bench(arguments: &[String]) -> bool {
    let run = || -> Result<bool, Box<dyn std::error::Error>> {
        // Figures are those of the program for installations; a first look does not wait for that.
        let profile = if arguments.iter().any(|argument| argument == "--quick") { "release" } else { "dist" };
        // Both at once: what is measured is never older than the sources, and what they share is built once.
        let build = ["build", "--profile", profile, "--package", "barque", "--package", "barque-bench"];
        if !std::process::Command::new("cargo").args(build).status()?.success() {
            return Ok(false);
        }
        let target = cargo_metadata::MetadataCommand::new().no_deps().exec()?.target_directory;
        Ok(std::process::Command::new(target.join(profile).join("barque-bench"))
            .args(arguments)
            .status()?
            .success())
    };
    run().unwrap_or_else(|error| {
        println!("bench: {error}");
        false
    })
}

fn count(record: bool) -> bool {
    match counts::compare(&xtask::root(), record) {
        Ok(table) => {
            print!("{table}");
            true
        }
        Err(error) => {
            println!("counts: {error:#}");
            false
        }
    }
}

/// Builds the program under test with one that tries it, and runs that: its output is the answer.
fn real_processes(program: &str, arguments: &[String], env: &[(&str, &OsStr)]) -> bool {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let built =
        std::process::Command::new(cargo).args(["build", "--quiet", "--workspace", "--bins"]).status();
    let suite = std::env::current_exe().map(|own| own.with_file_name(program));
    built.is_ok_and(|status| status.success())
        && suite.is_ok_and(|suite| {
            let mut suite = std::process::Command::new(suite);
            suite.args(arguments).envs(env.iter().copied());
            suite.status().is_ok_and(|status| status.success())
        })
}

fn chaos(arguments: &[String]) -> bool {
    if let Some((_, filter)) = arguments.split_first().filter(|(what, _)| *what == "scenarios") {
        return real_processes("scenarios", filter, &[]);
    }
    if let [what, revision @ ..] = arguments
        && what == "upgrade-from"
    {
        return upgrade_from(revision.first().map_or(earlier::PINNED, String::as_str));
    }
    worlds::run(arguments)
}

fn upgrade_from(revision: &str) -> bool {
    match earlier::build(&xtask::root(), revision) {
        Ok(program) => {
            let earlier = [("BARQUE_TEST_EARLIER_BINARY", program.as_os_str())];
            real_processes("scenarios", &["upgrade::from_an_earlier_commit".to_owned()], &earlier)
        }
        Err(error) => {
            println!("upgrade-from {revision}: {error}");
            false
        }
    }
}

fn check_tidy() -> bool {
    match tidy::check_repository() {
        Ok(report) => {
            println!("{report}");
            report.findings.is_empty()
        }
        Err(error) => {
            println!("tidy: {error}");
            false
        }
    }
}

fn lock_proto(accept_breaking: bool) -> bool {
    match golden::lock(&xtask::root()) {
        Ok(added) => println!("proto-lock: {added} new golden files"),
        Err(error) => {
            println!("proto-lock: failed to update {}: {error}", golden::LIST);
            return false;
        }
    }
    match proto::lock(&xtask::root(), accept_breaking) {
        Ok(message) => {
            println!("proto-lock: {message}");
            true
        }
        Err(error) => {
            println!("proto-lock: {error}");
            false
        }
    }
}
