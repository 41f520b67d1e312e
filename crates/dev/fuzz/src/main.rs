//! Gives targets inputs that are made without a look at what they reach, for where there is nothing to build libFuzzer with; and tries
//! single inputs again. `cargo xtask fuzz` calls it.

use anyhow::Context;
use barque_fuzz::{TARGETS, Target, corpus, find, mutate};
use clap::Parser;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Hostile input for what reads it.
#[derive(Parser)]
struct Arguments {
    /// The target; without one they are listed.
    target: Option<String>,
    /// How long to vary the corpus. 0 is to try it as it is.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// What the inputs follow from.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Write the corpus into this folder instead, a file for each input.
    #[arg(long)]
    unpack: Option<PathBuf>,
    /// Files to try instead.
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
    let outcome = if let Some(folder) = unpack {
        corpus::unpack(target, &folder).with_context(|| folder.display().to_string())
    } else if inputs.is_empty() {
        vary(target, Duration::from_secs(seconds), seed)
    } else {
        let try_file = |path: &PathBuf| {
            let input = std::fs::read(path).with_context(|| path.display().to_string())?;
            corpus::try_input(target, &input)
        };
        inputs.iter().try_for_each(try_file)
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(fault) => {
            println!("{fault:#}");
            ExitCode::FAILURE
        }
    }
}

fn vary(target: &Target, time: Duration, seed: u64) -> anyhow::Result<()> {
    let inputs = corpus::read(target)?;
    inputs.iter().try_for_each(|(_, input)| corpus::try_input(target, input))?;
    let (mut random, begun, mut count) = (StdRng::seed_from_u64(seed), Instant::now(), 0_u64);
    while begun.elapsed() < time {
        let mut pick = || inputs[random.random_range(0..inputs.len())].1.as_slice();
        let (own, other) = (pick(), pick());
        corpus::try_input(target, &mutate(&mut random, target.form, own, other))?;
        count += 1;
    }
    println!("{}: {count} inputs in {:.1} s, seed {seed}", target.name, begun.elapsed().as_secs_f64());
    Ok(())
}
