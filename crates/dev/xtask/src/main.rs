//! Command-line entry point of `cargo xtask`, for developers and CI.

use std::os::unix::process::CommandExt;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use xtask::steps::{Step, run_all};
use xtask::{
    bench, cgroup_v2, counts, fuzz, golden, latency, mutants, nfs, package, proto, tidy, verify, wireguard,
    worlds,
};

/// Development commands for Barque.
#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    command: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Run the CI tier of the tests, the full tier, or some of its shards. Changes nothing.
    Verify(verify::Options),
    /// Apply automatic fixes for formatting and lints, and update generated files.
    Fix,
    /// Check the repository rules and print file size statistics.
    Tidy,
    /// Regenerate the AWS shapes from the committed service models.
    Shapes,
    /// Run benchmarks on a release build of Barque, alone or in comparison with other systems.
    Bench {
        /// Benchmark name and options, such as `placement --quick`. `crates/dev/bench/README.md` lists them.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run the limit, isolation and statistics tests of the `oci` runtime on cgroup v2, under QEMU.
    CgroupV2,
    /// Test EFS file systems on an NFS export with two hosts, under QEMU.
    Nfs,
    /// Test the faults of experiments, including latency, under QEMU.
    Latency,
    /// Test encrypted task traffic with three hosts, under QEMU.
    Wireguard,
    /// Count the instructions of the pure crates' hot paths with callgrind and compare them with the
    /// baseline.
    Counts {
        /// Save the counts as the new baseline.
        #[arg(long)]
        record: bool,
    },
    /// Fuzz a parser, for example `fuzz query --seconds 60`. Lists the targets if none is given.
    Fuzz {
        /// Name of the fuzz target.
        target: Option<String>,
        /// Duration of the run, in seconds.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
    },
    /// Install the Debian package on machines with their own network, file system and systemd, and follow the
    /// installation guide and the runbooks there. Requires root and mmdebstrap.
    Machines {
        /// Run only the tests whose names start with this text.
        prefix: Option<String>,
    },
    /// Build the Debian package, the tarball and the container image.
    Package(package::Options),
    /// Update the protocol lock file and freeze new golden files.
    ProtoLock {
        /// Accept breaking changes. Use only for definitions that no release has ever sent or stored.
        #[arg(long)]
        accept_breaking: bool,
    },
    /// Test task definition features on real containers: `conformance --runtime oci`,
    /// `conformance --runtime docker volumes`.
    Conformance {
        /// Arguments for the suite, whose cases are in `/chaos-tests/conformance`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        arguments: Vec<String>,
    },
    /// Run fault-injection simulations: `chaos run --seeds 1000 --from 1`, `chaos replay 7`. `--full-stack`
    /// simulates complete masters and agents: `chaos run --full-stack --seeds 20 --seconds 120`, `chaos
    /// replay --full-stack 7 --seconds 120`. `chaos soak --hours 8` runs both simulators with new seeds until
    /// an invariant is violated. `chaos mutants [NAME]...` checks that the simulators detect the defects in
    /// `chaos-tests/mutants`. `chaos scenarios` runs the long fault scenarios against real processes.
    Chaos {
        /// Arguments for `barque-testkit` or `barque-simulation`, or `scenarios` followed by a name filter.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        arguments: Vec<String>,
    },
}

fn main() -> ExitCode {
    if let Some(exit_code) = fuzz::run_as_rustc_wrapper() {
        return exit_code;
    }
    if let Err(error) = restart_without_package_variables() {
        println!("xtask: failed to restart without Cargo's package variables: {error}");
        return ExitCode::FAILURE;
    }
    let succeeded = match Arguments::parse().command {
        Task::Verify(options) => verify::run(&options),
        Task::Fix => fix(),
        Task::Tidy => check_tidy(),
        Task::Shapes => run_all("shapes", &[shapes()]),
        Task::Bench { arguments } => {
            bench::run(&arguments).inspect_err(|error| println!("bench: {error:#}")).is_ok()
        }
        Task::CgroupV2 => {
            cgroup_v2::run(&xtask::root()).inspect_err(|error| println!("cgroup-v2: {error:#}")).is_ok()
        }
        Task::Wireguard => {
            wireguard::run(&xtask::root()).inspect_err(|error| println!("wireguard: {error:#}")).is_ok()
        }
        Task::Latency => {
            latency::run(&xtask::root()).inspect_err(|error| println!("latency: {error:#}")).is_ok()
        }
        Task::Nfs => nfs::run(&xtask::root()).inspect_err(|error| println!("nfs: {error:#}")).is_ok(),
        Task::Package(options) => {
            package::run(&options).inspect_err(|error| println!("package: {error:#}")).is_ok()
        }
        Task::Machines { prefix } => run_machine_tests(&prefix.unwrap_or_default()),
        Task::Counts { record } => count(record),
        Task::Fuzz { target, seconds } => fuzz::run(target.as_deref(), seconds),
        Task::Conformance { arguments } => run_suite("conformance", &arguments),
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

/// Replaces this process with one that lacks the variables with which `cargo run` describes the package.
///
/// The build script of `ring` is sensitive to them, so a nested `cargo` that inherits them rebuilds most of the
/// workspace, and so does the next `cargo` that does not. Removing them in place would need `unsafe`.
fn restart_without_package_variables() -> std::io::Result<()> {
    let describes_package =
        |name: &String| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let names: Vec<String> = names.filter(describes_package).collect();
    if names.is_empty() {
        return Ok(());
    }
    let mut command = std::process::Command::new(std::env::current_exe()?);
    for name in names {
        command.env_remove(name);
    }
    Err(command.args(std::env::args_os().skip(1)).exec())
}

fn fix() -> bool {
    let steps = [
        Step::new("clippy", "cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged"),
        shapes(),
        Step::new("fmt", "cargo fmt --all"),
    ];
    run_all("fix", &steps) && lock_proto(false)
}

/// Builds the binary, and runs the tests on separate machines whose names start with `prefix`.
fn run_machine_tests(prefix: &str) -> bool {
    let test = format!(
        "test --package chaos-tests --test suite -- --ignored --nocapture --test-threads 1 separate_machines::{prefix}"
    );

    ["build", &test].into_iter().all(|arguments| {
        let mut cargo = std::process::Command::new("cargo");
        cargo.args(arguments.split(' ')).current_dir(xtask::root());
        cargo.status().is_ok_and(|status| status.success())
    })
}

fn shapes() -> Step {
    Step::new("shapes", "cargo run --quiet --package barque-shapegen")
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

/// Builds the workspace binaries and runs the test suite binary `program`, whose output goes directly to the
/// terminal.
fn run_suite(suite_name: &str, arguments: &[String]) -> bool {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let build_status =
        std::process::Command::new(cargo).args(["build", "--quiet", "--workspace", "--bins"]).status();
    let suite = std::env::current_exe().map(|current_exe| current_exe.with_file_name(suite_name));
    build_status.is_ok_and(|status| status.success())
        && suite.is_ok_and(|suite| {
            let mut suite = std::process::Command::new(suite);
            suite.args(arguments);
            suite.status().is_ok_and(|status| status.success())
        })
}

fn chaos(arguments: &[String]) -> bool {
    if let Some((_, filter)) = arguments.split_first().filter(|(subcommand, _)| *subcommand == "scenarios") {
        return run_suite("scenarios", filter);
    }
    worlds::run(arguments)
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
