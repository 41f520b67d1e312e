//! `barque drill`.

mod probe;
mod report;
mod scenario;
mod workload;

use super::scope::CommonArgs;
use crate::error::Error;
use crate::output::print;
use barque_proto::control::v1::drill::Kind;
use barque_proto::control::v1::drill_service_client::DrillServiceClient;
use barque_proto::control::v1::{Drill as Request, DrillPlan, PlanDrillRequest};
use clap::{Args, Subcommand};
use std::io::{IsTerminal, Write, stdin};
use std::process::ExitCode;
use std::time::Duration;

/// Rehearse a failure while writing and reading, and report the effect.
#[derive(Debug, Subcommand)]
pub enum Drill {
    /// Make the leader unreachable for masters, agents and clients
    LeaderLoss(Options),
    /// Make all masters and agents of a zone unreachable
    ZoneLoss {
        /// Zone [default: that of the leader]
        zone: Option<String>,
        #[command(flatten)]
        options: Options,
    },
    /// Cut an agent off from the masters; its service tasks are replaced after the heartbeat timeout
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
}

/// Options of every drill.
#[derive(Debug, Args)]
pub struct Options {
    /// Duration of the fault, at most 300
    #[arg(long, value_name = "SECONDS", default_value_t = 15, value_parser = clap::value_parser!(u32).range(1..=300))]
    duration: u32,
    /// How long to wait for recovery after the fault
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    timeout: u32,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Show what the drill would affect, without running it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    common: CommonArgs,
}

impl Drill {
    pub(super) async fn run(self) -> Result<ExitCode, Error> {
        let (kind, target, cluster, options) = match self {
            Self::LeaderLoss(options) => (Kind::LeaderLoss, None, String::new(), options),
            Self::ZoneLoss { zone, options } => (Kind::ZoneLoss, zone, String::new(), options),
            Self::AgentLoss { instance, cluster, options } => (Kind::AgentLoss, instance, cluster, options),
            Self::Partition { master, options } => (Kind::Partition, master, String::new(), options),
        };
        let Options { duration, timeout, yes, dry_run, common: CommonArgs { target: connection, output } } =
            options;
        let drill =
            Request { kind: kind.into(), target: target.unwrap_or_default(), cluster, duration_s: duration, ..Request::default() };
        let channel = connection.connect().await?.pin().await;
        let request = PlanDrillRequest { drill: Some(drill) };
        let plan = DrillServiceClient::new(channel.clone()).plan_drill(request).await?.into_inner().plan;
        let plan = plan.unwrap_or_default();
        if dry_run {
            return output.print(&plan, describe).map(|()| ExitCode::SUCCESS);
        }
        eprintln!("{}", describe(&plan));
        if !yes {
            confirm()?;
        }
        let report = scenario::run(&connection, channel, plan, Duration::from_secs(timeout.into())).await?;
        if output.is_json() {
            print(&serde_json::to_string_pretty(&report).map_err(std::io::Error::from)?)?;
        } else {
            print(&report.to_text())?;
        }
        Ok(if report.passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

/// Returns the subcommand that runs a kind of drill.
const fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Unspecified | Kind::StopTasks | Kind::TaskFault => "unknown",
        Kind::LeaderLoss => "leader-loss",
        Kind::ZoneLoss => "zone-loss",
        Kind::AgentLoss => "agent-loss",
        Kind::Partition => "partition",
    }
}

fn describe(plan: &DrillPlan) -> String {
    let drill = plan.drill.clone().unwrap_or_default();
    let mut lines =
        vec![format!("The {} drill cuts off for {} s:", kind_name(drill.kind()), drill.duration_s)];
    lines.extend(plan.masters.iter().map(|name| format!("  master {name}")));
    lines.extend(plan.instances.iter().map(|instance| {
        format!(
            "  agent {} with {} running tasks, which services may replace",
            instance.name, instance.running_tasks
        )
    }));
    lines.push(format!("{} of {} voters remain.", plan.remaining_voters, plan.voters));
    lines.join("\n")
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
