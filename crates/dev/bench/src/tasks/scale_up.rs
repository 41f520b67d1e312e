//! Measures the time until a new service on the `oci` runtime has all of its tasks running, optionally in
//! comparison with another `barque` binary. Every sample has a new installation, and the binaries take turns.

use super::Orchestrator;
use super::barque::{FAMILY, Installation};
use crate::control::small_container;
use crate::load::median;
use crate::measure::Measure;
use crate::options::BenchOptions;
use crate::peers::run;
use crate::start::IMAGE;
use barque_proto::types::v1::PortMapping;
use std::path::PathBuf;
use tokio::time::Instant;

/// The network modes. A task on the bridge publishes one dynamic port.
const NETWORK_MODES: [&str; 2] = ["host", "bridge"];

pub(crate) fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    let mut programs = vec![("measured binary", options.program.clone())];
    programs.extend(options.baseline.clone().map(|baseline| ("baseline", Some(baseline))));
    let mut measures = Vec::new();
    for count in options.sizes(if options.quick { &[10] } else { &[100] }) {
        for mode in NETWORK_MODES {
            let label = format!("{count} tasks started in network mode {mode}");
            let mut samples = vec![Vec::new(); programs.len()];
            for round in 0..options.rounds() {
                for turn in 0..programs.len() {
                    let index = (turn + round) % programs.len();
                    let (name, program) = &programs[index];
                    let elapsed_s = run(sample(program.clone(), mode, count))?;
                    eprintln!("{label}: {name}: {elapsed_s:.2} s");
                    samples[index].push(elapsed_s);
                }
            }
            let medians: Vec<f64> = samples.into_iter().map(median).collect();
            for ((name, _), elapsed_s) in programs.iter().zip(&medians) {
                measures.push(Measure::new(format!("{label}: {name}"), *elapsed_s, "s"));
            }
            if let [measured_s, baseline_s] = medians[..] {
                let label = format!("{label}: time relative to the baseline");
                measures.push(Measure::new(label, measured_s / baseline_s, "x"));
            }
        }
    }
    Ok(measures)
}

/// Returns the time in seconds from creating a service until `count` tasks are running.
async fn sample(program: Option<PathBuf>, mode: &str, count: u32) -> anyhow::Result<f64> {
    let installation = Installation::start_binary(program, "oci", 1).await?;
    let mut container = small_container(IMAGE);
    if mode == "bridge" {
        let port = PortMapping { container_port: 80, protocol: "tcp".to_owned(), ..PortMapping::default() };
        container.port_mappings.push(port);
    }
    let registered = installation.control.register(FAMILY, mode, container).await;
    let orchestrator = Orchestrator::Barque(Box::new(installation));
    let measured = async {
        registered?;
        // The first task waits for the instance to register and creates the bridge.
        orchestrator.create("first", 1).await?;
        orchestrator.until("first", 1, |_| true).await?;
        let started = Instant::now();
        orchestrator.create("measured", count).await?;
        orchestrator.until("measured", count, |_| true).await?;
        anyhow::Ok(started.elapsed().as_secs_f64())
    };
    let elapsed_s = measured.await;
    orchestrator.stop().await?;
    elapsed_s
}
