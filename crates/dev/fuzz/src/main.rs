//! Fuzzes targets without coverage guidance, for hosts that cannot build libFuzzer, and replays individual
//! inputs. Invoked by `cargo xtask fuzz`.

use anyhow::Context;
use barque_fuzz::{TARGETS, Target, corpus, find, mutate};
use clap::Parser;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Run Barque's fuzz targets.
#[derive(Parser)]
struct Arguments {
    /// Target to run; lists the targets if omitted.
    target: Option<String>,
    /// How long to mutate the corpus; 0 only replays it.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// RNG seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Write the corpus into this directory instead, one file per input.
    #[arg(long)]
    unpack: Option<PathBuf>,
    /// Input files to replay instead.
    inputs: Vec<PathBuf>,
}

fn main() -> ExitCode {
    let Arguments { target, seconds, seed, unpack, inputs } = Arguments::parse();
    let Some(target) = target.as_deref().and_then(find) else {
        for Target { name, about, .. } in TARGETS {
            println!("{name:<10} {about}");
        }
        return if target.is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    };
    let outcome = if let Some(directory) = unpack {
        corpus::unpack(target, &directory).with_context(|| directory.display().to_string())
    } else if inputs.is_empty() {
        fuzz(target, Duration::from_secs(seconds), seed)
    } else {
        let try_file = |path: &PathBuf| {
            let input = std::fs::read(path).with_context(|| path.display().to_string())?;
            corpus::try_input(target, &input)
        };
        inputs.iter().try_for_each(try_file)
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            println!("{failure:#}");
            ExitCode::FAILURE
        }
    }
}

fn fuzz(target: &Target, time: Duration, seed: u64) -> anyhow::Result<()> {
    let inputs = corpus::read(target)?;
    inputs.iter().try_for_each(|(_, input)| corpus::try_input(target, input))?;
    let mut rng = StdRng::seed_from_u64(seed);
    let started = Instant::now();
    let mut count = 0_u64;
    while started.elapsed() < time {
        let mut pick = || inputs[rng.random_range(0..inputs.len())].1.as_slice();
        let base = pick();
        let other = pick();
        corpus::try_input(target, &mutate(&mut rng, target.form, base, other))?;
        count += 1;
    }
    println!("{}: {count} inputs in {:.1} s, seed {seed}", target.name, started.elapsed().as_secs_f64());
    Ok(())
}
