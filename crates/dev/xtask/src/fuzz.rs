//! Coverage-guided fuzzing on the stable toolchain, without additional tools.
//!
//! Stable rustc can run LLVM's `sancov-module` pass, and libFuzzer is linked as a library. During the build,
//! xtask acts as Cargo's `RUSTC_WORKSPACE_WRAPPER`, so only workspace crates are instrumented. Cargo stores a
//! wrapper's artifacts separately, so dependencies are not rebuilt and other builds are unaffected.

use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

/// Environment variable that makes xtask act as the rustc wrapper.
const WRAPPER_ENV_VAR: &str = "BARQUE_FUZZ_INSTRUMENT";

/// Compiler flags that enable edge counters and comparison tracing.
const INSTRUMENTATION_FLAGS: [&str; 6] = [
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=4",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    "-Cllvm-args=-sanitizer-coverage-pc-table",
    "-Cllvm-args=-sanitizer-coverage-trace-compares",
    "-Copt-level=1",
];

/// Acts as the rustc wrapper (`xtask RUSTC ARGUMENTS`) and returns its exit code. Returns `None` if xtask was
/// not invoked as the wrapper.
#[must_use]
pub fn run_as_rustc_wrapper() -> Option<ExitCode> {
    env::var_os(WRAPPER_ENV_VAR)?;
    let arguments: Vec<OsString> = env::args_os().skip(1).collect();
    let (compiler, arguments) = arguments.split_first()?;
    let mut command = Command::new(compiler);
    command.args(arguments);
    // Build scripts are not linked with libFuzzer, and compiler queries have no crate name.
    let name = arguments.iter().skip_while(|argument| *argument != "--crate-name").nth(1);
    if name.is_some_and(|name| name != "build_script_build") {
        command.args(INSTRUMENTATION_FLAGS);
    }
    let succeeded = command.status().is_ok_and(|status| status.success());
    Some(if succeeded { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Fuzzes `target` for `seconds`, or lists the targets if none is given. Falls back to unguided fuzzing, and
/// prints why, if libFuzzer is unavailable. Returns whether the run succeeded.
#[must_use]
pub fn run(target: Option<&str>, seconds: u64) -> bool {
    let Some(target) = target else { return run_uninstrumented(&[]) };
    if let Some(lack) = missing_prerequisite() {
        println!("fuzz: {lack}, so fuzzing runs without coverage guidance");
        return run_uninstrumented(&[target, "--seconds", &seconds.to_string()]);
    }
    let corpus = crate::root().join("target/fuzz/corpus").join(target);
    let corpus_path = corpus.to_string_lossy();
    run_uninstrumented(&[target, "--unpack", &corpus_path])
        && build()
        && run_with_coverage(target, seconds, &corpus)
}

fn missing_prerequisite() -> Option<&'static str> {
    let compiler = env::var_os("CXX").unwrap_or_else(|| "c++".into());
    let version_status =
        Command::new(compiler).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    let has_compiler = version_status.is_ok_and(|status| status.success());
    if !has_compiler {
        return Some("libFuzzer cannot be built without a C++ compiler (`apt-get install g++`)");
    }
    (!cfg!(target_os = "linux")).then_some("coverage instrumentation is supported only on Linux")
}

fn cargo() -> Command {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(crate::root());
    cargo
}

fn run_uninstrumented(arguments: &[&str]) -> bool {
    let run = ["run", "--quiet", "--package", "barque-fuzz", "--"];
    cargo().args(run).args(arguments).status().is_ok_and(|status| status.success())
}

fn build() -> bool {
    let Ok(current_exe) = env::current_exe() else { return false };
    let build = ["build", "--package", "barque-fuzz", "--features", "coverage", "--bin", "coverage"];
    let mut cargo = cargo();
    cargo.args(build).env("RUSTC_WORKSPACE_WRAPPER", current_exe).env(WRAPPER_ENV_VAR, "1");
    cargo.status().is_ok_and(|status| status.success())
}

/// Runs libFuzzer, which writes new inputs to `target/fuzz`. Inputs worth keeping must be moved to the corpus
/// manually.
fn run_with_coverage(target: &str, seconds: u64, corpus: &Path) -> bool {
    let root = crate::root();
    let output_dir = crate::root().join("target/fuzz").join(target);
    if let Err(error) = std::fs::create_dir_all(&output_dir) {
        println!("fuzz: failed to create {}: {error}", output_dir.display());
        return false;
    }
    let mut fuzzer = Command::new(root.join("target/debug/coverage"));
    fuzzer.env("BARQUE_FUZZ_TARGET", target).current_dir(&root);
    fuzzer
        .arg(format!("-max_total_time={seconds}"))
        .arg(format!("-artifact_prefix={}/", output_dir.display()));
    fuzzer
        .args(["-timeout=20", "-rss_limit_mb=4096", "-max_len=65536", "-print_final_stats=1"])
        .arg(&output_dir)
        .arg(corpus);
    let succeeded = fuzzer.status().is_ok_and(|status| status.success());
    if !succeeded {
        println!(
            "fuzz: the failing input is shown above; reproduce with `cargo run -p barque-fuzz -- {target} \
         FILE`"
        );
    }
    succeeded
}
