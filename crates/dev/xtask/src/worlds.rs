//! Builds and runs the simulator binaries. xtask does not depend on the simulator crates, so that its other
//! commands start quickly.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Parser;

/// A simulator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum World {
    /// `barque-testkit`, which simulates the pure decision logic.
    Logic,
    /// `barque-simulation`, which simulates complete masters and agents.
    Whole,
    /// `barque-service-simulation`, which adds the control loops of the AWS services.
    Services,
}

/// Run both simulators with new seeds until the first invariant violation.
#[derive(Debug, Parser)]
#[command(name = "soak")]
pub struct Soak {
    /// Duration of the run, in hours.
    #[arg(long, default_value_t = 1.0)]
    hours: f64,
}

/// Returns the name of the simulator's package.
pub(crate) const fn package(world: World) -> &'static str {
    match world {
        World::Logic => "barque-testkit",
        World::Whole => "barque-simulation",
        World::Services => "barque-service-simulation",
    }
}

/// Builds the simulator binaries and returns their directory. Uses the release profile because simulations
/// cover hours.
pub(crate) fn build(worlds: &[World]) -> Option<PathBuf> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let packages = worlds.iter().flat_map(|world| ["--package", package(*world)]);
    let build_status = Command::new(cargo).args(["build", "--quiet", "--release"]).args(packages).status();
    let current_exe = std::env::current_exe().ok()?;
    build_status
        .is_ok_and(|status| status.success())
        .then(|| current_exe.parent()?.parent().map(|target_dir| target_dir.join("release")))?
}

/// Runs a simulator with `arguments`. Returns whether it succeeded.
#[must_use]
pub fn run(arguments: &[String]) -> bool {
    let selects = |argument: &String| match argument.as_str() {
        "--full-stack" => Some(World::Whole),
        "--services" => Some(World::Services),
        _ => None,
    };
    let world = arguments.iter().filter_map(selects).max().unwrap_or(World::Logic);
    let rest = arguments.iter().filter(|argument| selects(argument).is_none());

    let Some(binary_dir) = build(&[world]) else { return false };
    let exit_status = Command::new(binary_dir.join(package(world))).args(rest).status();
    exit_status.is_ok_and(|status| status.success())
}

/// Runs both simulators with new seeds for the requested duration. Returns whether every run passed.
#[must_use]
pub fn soak(options: &Soak) -> bool {
    let Some(binary_dir) = build(&[World::Logic, World::Whole]) else { return false };
    let start = Instant::now();
    let duration = Duration::from_secs_f64(options.hours * 3600.0);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    // Derive the first seed from the clock so that each soak run uses new seeds.
    let mut first_seed = now.as_secs() * 1000;
    while start.elapsed() < duration {
        for (world, seeds, extra_args) in
            [(World::Logic, 2000, [].as_slice()), (World::Whole, 20, &["--seconds", "120"])]
        {
            println!("{}: {seeds} seeds starting at {first_seed}", package(world));
            let mut simulator = Command::new(binary_dir.join(package(world)));
            simulator
                .args(["run", "--seeds", &seeds.to_string(), "--from", &first_seed.to_string()])
                .args(extra_args);
            let Ok(output) = simulator.stderr(Stdio::inherit()).output() else { return false };
            let stdout = String::from_utf8_lossy(&output.stdout);
            println!("{stdout}");
            if !output.status.success() {
                let seed = stdout.lines().find_map(|line| line.strip_prefix("seed ")?.split(' ').next());
                println!("to reproduce: {}", replay_command(world, seed.unwrap_or("SEED"), extra_args));
                return false;
            }
        }
        first_seed += 2000;
    }
    true
}

fn replay_command<S: AsRef<OsStr>>(world: World, seed: &str, extra_args: &[S]) -> String {
    let kind = match world {
        World::Logic => "",
        World::Whole => "--full-stack ",
        World::Services => "--services ",
    };
    let extra_args: Vec<_> = extra_args.iter().map(|word| word.as_ref().to_string_lossy()).collect();
    format!("cargo xtask chaos replay {kind}{seed} {}", extra_args.join(" ")).trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_replay_command() {
        let none: [&str; 0] = [];
        assert_eq!(replay_command(World::Logic, "7", &none), "cargo xtask chaos replay 7");
        let whole = replay_command(World::Whole, "7", &["--seconds", "120"]);
        assert_eq!(whole, "cargo xtask chaos replay --full-stack 7 --seconds 120");
    }
}
