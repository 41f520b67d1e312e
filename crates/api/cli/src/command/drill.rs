//! `barque drill`.

mod application;
mod archive;
mod experiment;
mod fault;
mod junit;
mod outage;
mod plan;
mod probe;
mod report;
mod scenario;
mod tasks;
mod timeline;
mod workload;

use super::scope::CommonArgs;
use crate::error::Error;
use crate::output::print;
use application::ProbeArgs;
use barque_proto::control::v1::Drill as Request;
use barque_proto::control::v1::drill::Kind;
use clap::{Args, Subcommand};
use fault::Fault;
use std::io::{IsTerminal, Write, stdin};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// Rehearse a failure, and report its effect on the masters and on your application.
#[derive(Debug, Subcommand)]
pub enum Drill {
    /// Make the leader unreachable for masters, agents and clients
    LeaderLoss(Options),
    /// Make all masters, agents, tasks and load balancer nodes of a zone unreachable
    ZoneLoss {
        /// Zone [default: that of the leader]
        zone: Option<String>,
        #[command(flatten)]
        options: Options,
    },
    /// Make an agent unreachable, with the tasks and load balancer nodes of its instance
    AgentLoss {
        /// Instance ID, ARN or host name [default: the instance that runs the most tasks]
        instance: Option<String>,
        /// Cluster of the instance
        #[arg(long, env = "BARQUE_CLUSTER", default_value = "default")]
        cluster: String,
        #[command(flatten)]
        options: Options,
    },
    /// Cut a master off from the other masters, while clients and agents still reach it
    Partition {
        /// Master [default: the leader]
        master: Option<String>,
        #[command(flatten)]
        options: Options,
    },
    #[command(flatten)]
    Tasks(tasks::TaskDrill),
    /// Run an FIS experiment template as the fault
    Experiment {
        /// Template ID
        template: String,
        #[command(flatten)]
        options: Options,
    },
}

/// Options of every drill.
#[derive(Debug, Args)]
pub struct Options {
    /// Duration of the fault, or how long a momentary fault is observed; at most 300
    #[arg(long, value_name = "SECONDS", default_value_t = 15, value_parser = clap::value_parser!(u32).range(1..=300))]
    duration: u32,
    /// How long to wait for recovery after the fault
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    timeout: u32,
    #[command(flatten)]
    probes: ProbeArgs,
    /// Also write the report to this file as JUnit XML
    #[arg(long, value_name = "PATH")]
    junit: Option<PathBuf>,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Show what the drill would affect and what has no redundancy, without running it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    common: CommonArgs,
}

impl Drill {
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        let request = |kind: Kind, target: Option<String>| Request {
            kind: kind.into(),
            target: target.unwrap_or_default(),
            ..Request::default()
        };

        let (request, options) = match self {
            Self::LeaderLoss(options) => (request(Kind::LeaderLoss, None), options),
            Self::ZoneLoss { zone, options } => (request(Kind::ZoneLoss, zone), options),
            Self::AgentLoss { instance, cluster, options } => {
                (Request { cluster, ..request(Kind::AgentLoss, instance) }, options)
            }
            Self::Partition { master, options } => (request(Kind::Partition, master), options),
            Self::Tasks(drill) => drill.into_request(),
            Self::Experiment { template, options } => {
                let experiment = experiment::Experiment::load(&options, template).await?;
                if options.dry_run {
                    return experiment.preview(options.common.output).await.map(|()| ExitCode::SUCCESS);
                }
                return execute(Fault::Experiment(experiment), options).await;
            }
        };

        let channel = options.common.target.connect().await?;
        let plan = plan::request(&channel, Request { duration_s: options.duration, ..request }).await?;
        if options.dry_run {
            return options.common.output.print(&plan, plan::describe).map(|()| ExitCode::SUCCESS);
        }
        execute(Fault::Drill(plan), options).await
    }
}

async fn execute(fault: Fault, options: Options) -> Result<ExitCode, Error> {
    eprintln!("{}", fault.describe());
    if !options.yes {
        confirm()?;
    }

    // A path that cannot be written must fail before the fault does any harm.
    let create = |path: &PathBuf| {
        let unwritable = |error| Error::Input(format!("failed to create {}: {error}", path.display()));
        std::fs::File::create(path).map_err(unwritable)
    };
    let junit_file = options.junit.as_ref().map(create).transpose()?;

    let timeout = Duration::from_secs(options.timeout.into());
    let result = scenario::run(&options.common.target, fault, &options.probes, timeout).await;
    if let Some(file) = junit_file {
        junit::write(file, result.as_ref())?;
    }

    let report = result?;
    if options.common.output.is_json() {
        print(&serde_json::to_string_pretty(&report).map_err(std::io::Error::from)?)?;
    } else {
        print(&report.to_text())?;
    }

    // The verdict stands on its own, also for a caller that may not write logs.
    if let Err(error) = archive::store(&options.common.target, &report).await {
        eprintln!("warning: failed to store the report for the console: {error}");
    }
    Ok(if report.passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn confirm() -> Result<(), Error> {
    if !stdin().is_terminal() {
        let message = "a drill needs confirmation, but standard input is not a terminal; pass --yes";
        return Err(Error::Input(message.into()));
    }
    eprint!("This is a real fault. Continue? [y/N] ");
    std::io::stderr().flush()?;
    let mut line = String::new();
    stdin().read_line(&mut line)?;
    if ["y", "yes"].contains(&line.trim().to_lowercase().as_str()) {
        Ok(())
    } else {
        Err(Error::Input("the drill was cancelled".into()))
    }
}
