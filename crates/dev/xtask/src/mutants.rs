//! Mutation tests for the simulators: each patch in `chaos-tests/mutants` introduces a defect that a simulator must detect.
//!
//! Patches are applied to a scratch workspace in `target/mutants`, never to the checkout. A mutant counts as killed only if a seed
//! violates an invariant with the patch and passes without it.

mod patch;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Instant;

use clap::Parser;
use thiserror::Error;

pub use self::patch::{Mutant, PatchError};
use crate::scratch::{self, Scratch, Tree};
use crate::worlds::{self, World};

/// The directory of the patch files, relative to the workspace root.
pub const DIRECTORY: &str = "chaos-tests/mutants";

/// Number of seeds to try per mutant, unless its header overrides it.
const SEEDS: &str = "200";

/// Violations that the full-stack runner reports about its own execution. They do not show that an invariant detects the defect.
const RUNNER_FAILURES: [&str; 2] = ["a simulation terminates normally", "a seed is deterministic"];

/// The simulator, arguments and seed of each run that is known to pass without a patch.
type PassingRuns = BTreeSet<(World, Vec<String>, String)>;

/// Check that the simulators detect deliberately introduced defects.
#[derive(Debug, Default, Parser)]
#[command(name = "mutants")]
pub struct Selection {
    /// Run only these mutants.
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    /// Run only the mutants of this simulator.
    #[arg(long)]
    pub simulator: Option<World>,
    /// Divide the selected mutants into this many parts.
    #[arg(long, requires = "part")]
    pub parts: Option<NonZeroUsize>,
    /// Run only this part, counted from 1.
    #[arg(long, requires = "parts")]
    pub part: Option<usize>,
}

/// Why mutants could not be run, or why one was not killed.
#[derive(Debug, Error)]
pub enum MutantError {
    /// A file operation or a build failed.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// A patch is malformed or out of date.
    #[error("{DIRECTORY}/{0}.patch: {1}")]
    Patch(String, PatchError),
    /// A requested name has no patch file.
    #[error("unknown mutant `{0}`; see {DIRECTORY}")]
    Unknown(String),
    /// The selection is empty.
    #[error("no mutant matches the selection")]
    NoneSelected,
    /// No seed violated an invariant.
    #[error("no invariant detected this defect: {0}")]
    Survived(String),
    /// The violation does not depend on the patch.
    #[error("seed {0} also fails without the patch")]
    BaselineFails(String),
}

/// Parses every patch in `sources`, ordered by name.
///
/// # Errors
/// [`MutantError::Patch`] if one is malformed.
pub fn load(sources: &Tree) -> Result<Vec<Mutant>, MutantError> {
    let patches = sources.iter().filter_map(|(path, content)| {
        let name = path.strip_prefix(DIRECTORY)?.strip_prefix('/')?.strip_suffix(".patch")?;
        let mutant = Mutant::parse(name, &String::from_utf8_lossy(content));
        Some(mutant.map_err(|error| MutantError::Patch(name.to_owned(), error)))
    });
    patches.collect()
}

/// Runs the selected mutants and prints one line for each. Returns whether all were killed.
#[must_use]
pub fn run(selection: &Selection) -> bool {
    try_run(&crate::root(), selection).unwrap_or_else(|error| {
        println!("FAILED  mutants: {error}");
        false
    })
}

fn try_run(root: &Path, selection: &Selection) -> Result<bool, MutantError> {
    let sources = scratch::read_checkout(root)?;
    let mutants = selection.pick(load(&sources)?)?;
    let scratch = Scratch::open(root, "mutants")?;
    scratch.sync(&sources)?;
    for simulator in mutants.iter().map(|mutant| mutant.simulator).collect::<BTreeSet<_>>() {
        println!("mutants: building {} without patches", worlds::package(simulator));
        fs::copy(build(&scratch, simulator)?, baseline(&scratch, simulator))?;
    }

    // A rebuild mostly occupies one core, so the mutants that are already built run beside it.
    let (sender, built) = mpsc::channel();
    let killed = thread::scope(|scope| {
        scope.spawn(|| {
            for mutant in &mutants {
                // The receiver ends early only by panicking.
                let _ = sender.send((mutant, build_mutant(&scratch, &sources, mutant)));
            }
            drop(sender);
        });
        kill_all(&scratch, built)
    });

    println!("mutants: {killed} of {} killed", mutants.len());
    Ok(killed == mutants.len())
}

impl Selection {
    fn pick(&self, mut mutants: Vec<Mutant>) -> Result<Vec<Mutant>, MutantError> {
        if let Some(name) = self.names.iter().find(|name| mutants.iter().all(|mutant| mutant.name != **name))
        {
            return Err(MutantError::Unknown(name.clone()));
        }
        mutants.retain(|mutant| self.names.is_empty() || self.names.contains(&mutant.name));
        mutants.retain(|mutant| self.simulator.is_none_or(|simulator| simulator == mutant.simulator));

        // Consecutive patches to one simulator and crate need the smallest rebuilds. The slow simulator is first,
        // so that its runs overlap the other one's builds.
        mutants.sort_by(|a, b| {
            (Reverse(a.simulator), a.first_path()).cmp(&(Reverse(b.simulator), b.first_path()))
        });

        if let Some((part, parts)) = self.part.zip(self.parts) {
            let mut numbers = (1..=parts.get()).cycle();
            mutants.retain(|_| numbers.next() == Some(part));
        }

        if mutants.is_empty() { Err(MutantError::NoneSelected) } else { Ok(mutants) }
    }
}

fn build(scratch: &Scratch, simulator: World) -> io::Result<PathBuf> {
    let package = worlds::package(simulator);
    Ok(scratch.build(&[package], true)?.join(package))
}

fn baseline(scratch: &Scratch, simulator: World) -> PathBuf {
    scratch.dir().join(format!("{}-unpatched", worlds::package(simulator)))
}

/// Builds the simulator with a mutant's patch, and returns a binary that the next build does not replace.
fn build_mutant(scratch: &Scratch, sources: &Tree, mutant: &Mutant) -> Result<PathBuf, MutantError> {
    let started = Instant::now();
    let mut tree = sources.clone();
    tree.extend(mutant.apply(sources).map_err(|error| MutantError::Patch(mutant.name.clone(), error))?);
    scratch.sync(&tree)?;

    // A copy could fail to execute, because a child of the other thread may inherit its open descriptor.
    let binary = scratch.dir().join(&mutant.name);
    fs::rename(build(scratch, mutant.simulator)?, &binary)?;

    println!("built   {} in {} s", mutant.name, started.elapsed().as_secs());
    Ok(binary)
}

/// Runs each mutant as it is built, and returns the number that were killed.
fn kill_all(scratch: &Scratch, built: Receiver<(&Mutant, Result<PathBuf, MutantError>)>) -> usize {
    let mut passing = PassingRuns::new();
    let mut killed = 0;

    for (mutant, binary) in built {
        let started = Instant::now();
        match binary.and_then(|binary| kill(scratch, mutant, &binary, &mut passing)) {
            Ok((seed, invariant)) => {
                killed += 1;
                let seconds = started.elapsed().as_secs();
                println!("killed  {} in {seconds} s by seed {seed}: {invariant}", mutant.name);
            }
            Err(error) => println!("FAILED  {}: {error}", mutant.name),
        }
    }
    killed
}

/// Returns the seed that detects the mutant and the invariant that it violates.
fn kill(
    scratch: &Scratch,
    mutant: &Mutant,
    binary: &Path,
    passing: &mut PassingRuns,
) -> Result<(String, String), MutantError> {
    let output = simulate(binary, mutant, &[])?;
    let found = String::from_utf8_lossy(&output.stdout).lines().find_map(violation);
    let (seed, invariant) = found.ok_or_else(|| {
        MutantError::Survived(format!("{} (simulator {})", mutant.description, output.status))
    })?;

    let run = (mutant.simulator, mutant.arguments.clone(), seed.clone());
    if !passing.contains(&run) {
        let unpatched = baseline(scratch, mutant.simulator);
        if !simulate(&unpatched, mutant, &["--from", &seed, "--seeds", "1"])?.status.success() {
            return Err(MutantError::BaselineFails(seed));
        }
        passing.insert(run);
    }

    fs::rename(binary, scratch.dir().join("last-killed"))?;
    Ok((seed, invariant))
}

fn simulate(binary: &Path, mutant: &Mutant, overrides: &[&str]) -> io::Result<Output> {
    // The build has priority, because it cannot make up for lost time by using more cores.
    let mut command = Command::new("nice");
    command.args(["-n", "19"]).arg(binary);

    // The simulators accept a repeated option and use its last value.
    command.args(["run", "--fail-fast", "--seeds", SEEDS]).args(&mutant.arguments).args(overrides);

    // The seeds that `--fail-fast` interrupts cannot remove their files.
    let files = tempfile::tempdir()?;
    command.env("TMPDIR", files.path()).stderr(Stdio::null()).output()
}

/// Extracts the seed and the invariant from `seed 7 at 1200 ms: replicas are equal: master 1 differs`.
fn violation(line: &str) -> Option<(String, String)> {
    let (seed, rest) = line.strip_prefix("seed ")?.split_once(" at ")?;
    let invariant = rest.split(": ").nth(1).filter(|invariant| !RUNNER_FAILURES.contains(invariant))?;
    Some((seed.to_owned(), invariant.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verify::shard::{self, Content};

    #[test]
    fn only_invariant_violations_kill_mutant() {
        let line = "seed 7 at 1200 ms: replicas are equal: master 1 differs: a lot";
        assert_eq!(violation(line), Some(("7".to_owned(), "replicas are equal".to_owned())));
        assert_eq!(violation("seed 7 at 0 ms: a simulation terminates normally: signal: 6"), None);
        assert_eq!(violation("200 seeds, 9 simulated seconds in 1.0 s"), None);
    }

    #[test]
    fn every_patch_applies_to_the_current_sources() {
        let sources = scratch::read_checkout(&crate::root()).unwrap();
        let mutants = load(&sources).unwrap();
        assert!(!mutants.is_empty());
        let failure = |mutant: &Mutant| {
            Some(format!("{DIRECTORY}/{}.patch: {}", mutant.name, mutant.apply(&sources).err()?))
        };
        let failures: Vec<String> = mutants.iter().filter_map(failure).collect();
        assert!(failures.is_empty(), "\n{}", failures.join("\n"));
    }

    #[test]
    fn shards_run_every_mutant_once() {
        let all = load(&scratch::read_checkout(&crate::root()).unwrap()).unwrap();

        let mut covered = Vec::new();
        for shard in shard::ALL {
            if let Content::Commands([(_, command)]) = shard.content
                && command.starts_with("cargo xtask chaos mutants")
            {
                let selection = Selection::parse_from(command.split(' ').skip(3));
                covered.extend(selection.pick(all.clone()).unwrap().into_iter().map(|mutant| mutant.name));
            }
        }

        assert_eq!(covered.len(), all.len());
        assert_eq!(BTreeSet::from_iter(covered).len(), all.len());
    }
}
