//! Simulated worlds: builds the programs that live through them, and starts those. Their crates this one does without: everything else
//! here is to start at once.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Parser;

/// One of the two simulators.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum World {
    /// `barque-testkit`, which simulates the pure decision logic.
    Logic,
    /// `barque-simulation`, which simulates complete masters and agents.
    Whole,
}

/// Live through new worlds of both kinds, until the first violation.
#[derive(Debug, Parser)]
#[command(name = "soak")]
pub struct Soak {
    /// For how long.
    #[arg(long, default_value_t = 1.0)]
    hours: f64,
}

/// Whose worlds these are.
pub(crate) const fn package(world: World) -> &'static str {
    match world {
        World::Logic => "barque-testkit",
        World::Whole => "barque-simulation",
    }
}

/// Builds the programs for these worlds. They are built for release, because each lives through hours. Answers with their directory.
pub(crate) fn build(worlds: &[World]) -> Option<PathBuf> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let packages = worlds.iter().flat_map(|world| ["--package", package(*world)]);
    let built = Command::new(cargo).args(["build", "--quiet", "--release"]).args(packages).status();
    let own = std::env::current_exe().ok()?;
    built
        .is_ok_and(|status| status.success())
        .then(|| own.parent()?.parent().map(|all| all.join("release")))?
}

/// Has one of the programs do what the arguments say. Says whether all was well.
#[must_use]
pub fn run(arguments: &[String]) -> bool {
    let (whole, rest): (Vec<&String>, Vec<&String>) =
        arguments.iter().partition(|argument| *argument == "--full-stack");
    let world = if whole.is_empty() { World::Logic } else { World::Whole };
    let Some(programs) = build(&[world]) else { return false };
    let ended = Command::new(programs.join(package(world))).args(rest).status();
    ended.is_ok_and(|status| status.success())
}

/// Lives through new worlds for hours. Says whether all was well.
#[must_use]
pub fn soak(wanted: &Soak) -> bool {
    let Some(programs) = build(&[World::Logic, World::Whole]) else { return false };
    let (begin, span) = (Instant::now(), Duration::from_secs_f64(wanted.hours * 3600.0));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    // Nobody has seen these before.
    let mut from = now.as_secs() * 1000;
    while begin.elapsed() < span {
        for (world, seeds, more) in
            [(World::Logic, 2000, [].as_slice()), (World::Whole, 20, &["--seconds", "120"])]
        {
            println!("{}: {seeds} seeds from {from} on", package(world));
            let mut worlds = Command::new(programs.join(package(world)));
            worlds.args(["run", "--seeds", &seeds.to_string(), "--from", &from.to_string()]).args(more);
            let Ok(ended) = worlds.stderr(Stdio::inherit()).output() else { return false };
            let said = String::from_utf8_lossy(&ended.stdout);
            println!("{said}");
            if !ended.status.success() {
                let seed = said.lines().find_map(|line| line.strip_prefix("seed ")?.split(' ').next());
                println!("again: {}", replay(world, seed.unwrap_or("SEED"), more));
                return false;
            }
        }
        from += 2000;
    }
    true
}

fn replay<S: AsRef<OsStr>>(world: World, seed: &str, more: &[S]) -> String {
    let kind = if world == World::Whole { "--full-stack " } else { "" };
    let more: Vec<_> = more.iter().map(|word| word.as_ref().to_string_lossy()).collect();
    format!("cargo xtask chaos replay {kind}{seed} {}", more.join(" ")).trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_found_can_be_seen_again() {
        let none: [&str; 0] = [];
        assert_eq!(replay(World::Logic, "7", &none), "cargo xtask chaos replay 7");
        let whole = replay(World::Whole, "7", &["--seconds", "120"]);
        assert_eq!(whole, "cargo xtask chaos replay --full-stack 7 --seconds 120");
    }
}
