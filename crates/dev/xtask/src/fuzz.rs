//! Fuzzing that sees what code an input reaches, with the compiler that is here: no nightly one, and no other program.
//!
//! `sancov-module` is a pass of LLVM that stable rustc runs when it is asked to, and libFuzzer a library. This program is the
//! compiler's wrapper for the time of the build (cargo's `RUSTC_WORKSPACE_WRAPPER`), so that only Barque itself is instrumented. Cargo
//! keeps what a wrapper has made apart from everything else, so dependencies are not built again, and nobody else's build is touched.

use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

/// Says that this program is to be the compiler.
const AS_COMPILER: &str = "BARQUE_FUZZ_INSTRUMENT";

/// Counters for each edge of the code, and what comparisons compare.
const INSTRUMENT: [&str; 6] = [
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=4",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    "-Cllvm-args=-sanitizer-coverage-pc-table",
    "-Cllvm-args=-sanitizer-coverage-trace-compares",
    "-Copt-level=1",
];

/// The compiler's part, if that is asked for: `xtask RUSTC ARGUMENTS`.
#[must_use]
pub fn as_compiler() -> Option<ExitCode> {
    env::var_os(AS_COMPILER)?;
    let arguments: Vec<OsString> = env::args_os().skip(1).collect();
    let (compiler, arguments) = arguments.split_first()?;
    let mut command = Command::new(compiler);
    command.args(arguments);
    // Programs that build others run without libFuzzer, and questions about the compiler have no crate.
    let name = arguments.iter().skip_while(|argument| *argument != "--crate-name").nth(1);
    if name.is_some_and(|name| name != "build_script_build") {
        command.args(INSTRUMENT);
    }
    let succeeded = command.status().is_ok_and(|status| status.success());
    Some(if succeeded { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Tries inputs on a target for some seconds, and says what it lacks for doing it well. Lists the targets without one.
#[must_use]
pub fn run(target: Option<&str>, seconds: u64) -> bool {
    let Some(target) = target else { return blindly(&[]) };
    if let Some(lack) = lack() {
        println!("fuzz: {lack}, so inputs are varied without a look at what they reach");
        return blindly(&[target, "--seconds", &seconds.to_string()]);
    }
    let corpus = crate::root().join("target/fuzz/corpus").join(target);
    let unpacked = corpus.to_string_lossy();
    blindly(&[target, "--unpack", &unpacked]) && build() && with_coverage(target, seconds, &corpus)
}

fn lack() -> Option<&'static str> {
    let compiler = env::var_os("CXX").unwrap_or_else(|| "c++".into());
    let answers =
        Command::new(compiler).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    let has_compiler = answers.is_ok_and(|status| status.success());
    if !has_compiler {
        return Some("there is no C++ compiler to build libFuzzer with (`apt-get install g++`)");
    }
    (!cfg!(target_os = "linux")).then_some("it is known to work on Linux only")
}

fn cargo() -> Command {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(crate::root());
    cargo
}

fn blindly(arguments: &[&str]) -> bool {
    let run = ["run", "--quiet", "--package", "barque-fuzz", "--"];
    cargo().args(run).args(arguments).status().is_ok_and(|status| status.success())
}

fn build() -> bool {
    let Ok(own) = env::current_exe() else { return false };
    let build = ["build", "--package", "barque-fuzz", "--features", "coverage", "--bin", "coverage"];
    let mut cargo = cargo();
    cargo.args(build).env("RUSTC_WORKSPACE_WRAPPER", own).env(AS_COMPILER, "1");
    cargo.status().is_ok_and(|status| status.success())
}

/// What is found goes into `target/fuzz`; inputs worth keeping are moved from there into the corpus by hand.
fn with_coverage(target: &str, seconds: u64, corpus: &Path) -> bool {
    let (root, found) = (crate::root(), crate::root().join("target/fuzz").join(target));
    if let Err(error) = std::fs::create_dir_all(&found) {
        println!("fuzz: {}: {error}", found.display());
        return false;
    }
    let mut fuzzer = Command::new(root.join("target/debug/coverage"));
    fuzzer.env("BARQUE_FUZZ_TARGET", target).current_dir(&root);
    fuzzer.arg(format!("-max_total_time={seconds}")).arg(format!("-artifact_prefix={}/", found.display()));
    fuzzer
        .args(["-timeout=20", "-rss_limit_mb=4096", "-max_len=65536", "-print_final_stats=1"])
        .arg(&found)
        .arg(corpus);
    let succeeded = fuzzer.status().is_ok_and(|status| status.success());
    if !succeeded {
        println!("fuzz: the input is above; try it again with `cargo run -p barque-fuzz -- {target} FILE`");
    }
    succeeded
}
