//! Compares cold pulls by real agents with cold pulls by Docker daemons, alone and three at a time.
//!
//! Every sample starts new processes with empty data directories, and the systems take turns. Everything runs
//! in a new network namespace, so the host's daemon, bridges and firewall are not involved.

mod contents;
mod puller;
mod registry;

use crate::measure::{Measure, medians};
use crate::options::BenchOptions;
use crate::peers::{Masters, run, sibling_binary};
use crate::processes::children;
use crate::subprocess::run_command;
use anyhow::{Context, anyhow, ensure};
use futures::future::try_join_all;
use nix::sched::{CloneFlags, unshare};
use puller::Puller;
use registry::Registry;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Target speed of a single pull, relative to Docker.
const TARGET_VS_DOCKER: f64 = 1.5;
const PULL_TIMEOUT: Duration = Duration::from_secs(600);

/// The metadata and the digest of each file and directory, by layer and path.
type Listing = BTreeMap<(usize, PathBuf), String>;

pub(crate) fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    // Only this thread enters the namespace. The threads and processes that it starts inherit it.
    let isolated = || {
        unshare(CloneFlags::CLONE_NEWNET).context("failed to create a network namespace; run as root")?;
        run(async {
            run_command("ip", &["link", "set", "lo", "up"]).await?;
            run_command("unpigz", &["--version"])
                .await
                .context("Docker is slower without pigz; install it")?;
            let mut measures = Vec::new();
            for megabytes in options.sizes(if options.quick { &[50] } else { &[1000] }) {
                measures.extend(compare(options, megabytes).await?);
            }
            Ok(measures)
        })
    };
    std::thread::scope(|scope| scope.spawn(isolated).join()).map_err(|_| anyhow!("the suite panicked"))?
}

async fn compare(options: &BenchOptions, megabytes: u32) -> anyhow::Result<Vec<Measure>> {
    let registry = Registry::start(megabytes as usize * 1_000_000).await?;
    let program = options.program.clone().map_or_else(sibling_binary, Ok)?;
    // The master only relays requests. With several, an election during heavy disk writes could abort a pull.
    let arguments = ["--masters", "1", "--agents", "0", "--runtime", "sim"];
    let masters = Masters::start_with(Some(program.clone()), &arguments).await?;
    let mut samples = Vec::new();
    let mut expected = None;
    let subject = format!("cold pull of {megabytes} MB");
    for round in 0..options.rounds() {
        for (count, subject) in [(1, subject.clone()), (3, format!("{subject}, three at once"))] {
            for system in ["Barque", "Docker"].into_iter().cycle().skip(round).take(2) {
                let mut pullers = Vec::new();
                for _ in 0..count {
                    pullers.push(match system {
                        "Barque" => Puller::agent(&program, &masters.addresses()).await?,
                        _ => Puller::docker().await?,
                    });
                }
                samples.extend(sample(&pullers, &subject, system).await?);
                for puller in pullers {
                    let layers = puller.layers().await?;
                    if round == 0 {
                        verify(&layers, &mut expected).with_context(|| format!("{subject}: {system}"))?;
                    }
                    puller.stop().await?;
                }
            }
        }
    }
    masters.stop().await?;
    let mut measures = medians(samples);
    let elapsed_s = |system| {
        let name = format!("{subject}: {system}");
        measures.iter().find(|measure| measure.name == name).map_or(f64::NAN, |measure| measure.value)
    };
    let speed = elapsed_s("Docker") / elapsed_s("Barque");
    measures.extend([
        Measure::new(format!("{subject}: speed relative to Docker"), speed, "x")
            .with_target(TARGET_VS_DOCKER),
        Measure::new(
            format!("image of {megabytes} MB: compressed"),
            registry.compressed_bytes as f64 / 1e6,
            "MB",
        ),
        Measure::new(format!("image of {megabytes} MB: files"), registry.files as f64, ""),
    ]);
    Ok(measures)
}

/// Pulls the image with all pullers at once, and measures until the last one has finished.
async fn sample(pullers: &[Puller], subject: &str, system: &str) -> anyhow::Result<[Measure; 3]> {
    let cpu_s = || pullers.iter().map(|puller| Ok(tree_cpu_s(puller.pid()?))).sum::<anyhow::Result<f64>>();
    // Barque syncs the file system, so it would pay for what earlier samples wrote and deleted.
    let directory = File::open(std::env::temp_dir())?;
    nix::unistd::syncfs(&directory)?;
    let before_s = cpu_s()?;
    let started = Instant::now();
    let pulls = tokio::time::timeout(PULL_TIMEOUT, try_join_all(pullers.iter().map(Puller::pull))).await;
    pulls.context("the pull timed out")??;
    let elapsed_s = started.elapsed().as_secs_f64();
    nix::unistd::syncfs(&directory)?;
    let synced_s = started.elapsed().as_secs_f64();
    let used_s = cpu_s()? - before_s;
    eprintln!("{subject}: {system}: {elapsed_s:.2} s; {synced_s:.2} s until synced; {used_s:.2} s of CPU");
    let elapsed = Measure::new(format!("{subject}: {system}"), elapsed_s, "s");
    Ok([
        if system == "Barque" { elapsed.compared_with("Docker") } else { elapsed },
        Measure::new(format!("{subject}, until synced: {system}"), synced_s, "s"),
        Measure::new(format!("{subject}, CPU time: {system}"), used_s, "s"),
    ])
}

/// Returns the CPU time of a process and its descendants, including those that have exited, in seconds.
fn tree_cpu_s(pid: u32) -> f64 {
    let stat = procfs::process::Process::new(pid.cast_signed()).and_then(|process| process.stat());
    let ticks =
        stat.map_or(0.0, |stat| (stat.utime + stat.stime) as f64 + (stat.cutime + stat.cstime) as f64);
    ticks / procfs::ticks_per_second() as f64 + children(pid).into_iter().map(tree_cpu_s).sum::<f64>()
}

/// Checks that the layers equal those of the first pull, which this stores in `expected`.
fn verify(layers: &[PathBuf], expected: &mut Option<Listing>) -> anyhow::Result<()> {
    let mut actual = Listing::new();
    for (layer, root) in layers.iter().enumerate() {
        list(layer, root, Path::new(""), &mut actual)?;
    }
    let expected = expected.get_or_insert_with(|| actual.clone());
    let difference = actual.iter().zip(&*expected).find(|(actual, expected)| actual != expected);
    ensure!(actual == *expected && !actual.is_empty(), "the unpacked layers differ: {difference:?}");
    Ok(())
}

fn list(layer: usize, root: &Path, directory: &Path, listing: &mut Listing) -> anyhow::Result<()> {
    for entry in fs::read_dir(root.join(directory))? {
        let entry = entry?;
        let path = directory.join(entry.file_name());
        let stat = entry.metadata()?;
        let mut hasher = Sha256::new();
        if stat.is_dir() {
            list(layer, root, &path, listing)?;
        } else {
            hasher.update(fs::read(entry.path())?);
        }
        let mode = stat.mode();
        let uid = stat.uid();
        let gid = stat.gid();
        let modified = stat.mtime();
        listing.insert((layer, path), format!("{mode:o} {uid}:{gid} {modified} {:x}", hasher.finalize()));
    }
    Ok(())
}
