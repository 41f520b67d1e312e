//! The drills that affect the tasks of one service. They have the faults and defaults of FIS's actions.

use super::Options;
use barque_proto::control::v1::Drill;
use barque_proto::control::v1::drill::Kind as DrillKind;
use barque_proto::types::v1::TaskFault;
use barque_proto::types::v1::task_fault::{
    BlackholePort, CpuStress, Destinations, KillProcess, Kind, Latency, PacketLoss,
};
use clap::{Args, Subcommand};

/// A drill that affects tasks.
#[derive(Debug, Subcommand)]
pub enum TaskDrill {
    /// Stop tasks of a service
    StopTask(Tasks),
    /// Send SIGTERM to the processes of one name in tasks
    KillProcess {
        #[command(flatten)]
        tasks: Tasks,
        /// Name of the processes
        #[arg(long, value_name = "NAME")]
        process: String,
        /// Send SIGKILL instead
        #[arg(long)]
        force: bool,
    },
    /// Use the CPU of tasks
    CpuStress {
        #[command(flatten)]
        tasks: Tasks,
        /// Share of time for which each worker is busy
        #[arg(long, default_value_t = 100)]
        percent: u32,
        /// Number of workers [default: one per processor]
        #[arg(long, value_name = "NUMBER")]
        workers: Option<u32>,
    },
    /// Drop the inbound packets of tasks for one port
    BlackholePort {
        #[command(flatten)]
        tasks: Tasks,
        /// Destination port
        #[arg(long)]
        port: u16,
        /// Drop outbound packets instead
        #[arg(long)]
        egress: bool,
        /// Drop UDP instead of TCP
        #[arg(long)]
        udp: bool,
    },
    /// Drop a share of the outbound packets of tasks
    PacketLoss {
        #[command(flatten)]
        tasks: Tasks,
        /// Share of the packets
        #[arg(long, default_value_t = 7)]
        percent: u32,
        #[command(flatten)]
        traffic: Traffic,
    },
    /// Delay the outbound packets of tasks
    Latency {
        #[command(flatten)]
        tasks: Tasks,
        /// Mean delay
        #[arg(long, value_name = "MILLISECONDS", default_value_t = 200)]
        delay: u32,
        /// Largest deviation from the mean
        #[arg(long, value_name = "MILLISECONDS", default_value_t = 10)]
        jitter: u32,
        #[command(flatten)]
        traffic: Traffic,
    },
}

/// Selects tasks.
#[derive(Debug, Args)]
pub struct Tasks {
    /// Service name, or task ID
    service: String,
    /// Number of tasks, chosen at random
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    count: u32,
    /// Affect all tasks of the service
    #[arg(long, conflicts_with = "count")]
    all: bool,
    /// Cluster of the service
    #[arg(long, env = "BARQUE_CLUSTER", default_value = "default")]
    cluster: String,
    #[command(flatten)]
    options: Options,
}

/// Selects outbound traffic.
#[derive(Debug, Args)]
pub struct Traffic {
    /// Affect only the traffic to these addresses, CIDR blocks, domain names or zones
    #[arg(long, value_name = "DESTINATION", value_delimiter = ',')]
    to: Vec<String>,
}

impl Traffic {
    fn into_destinations(self) -> Option<Destinations> {
        Some(Destinations { included: self.to, ..Destinations::default() })
    }
}

impl TaskDrill {
    pub(super) fn into_request(self) -> (Drill, Options) {
        let (tasks, fault) = match self {
            Self::StopTask(tasks) => (tasks, None),
            Self::KillProcess { tasks, process, force } => {
                (tasks, Some(Kind::KillProcess(KillProcess { process_name: process, force })))
            }
            Self::CpuStress { tasks, percent, workers } => {
                (tasks, Some(Kind::CpuStress(CpuStress { percent, workers: workers.unwrap_or_default() })))
            }
            Self::BlackholePort { tasks, port, egress, udp } => {
                let blackhole = BlackholePort { port: port.into(), udp, egress, excluded: Vec::new() };
                (tasks, Some(Kind::BlackholePort(blackhole)))
            }
            Self::PacketLoss { tasks, percent, traffic } => (
                tasks,
                Some(Kind::PacketLoss(PacketLoss { percent, destinations: traffic.into_destinations() })),
            ),
            Self::Latency { tasks, delay, jitter, traffic } => {
                let latency =
                    Latency { delay_ms: delay, jitter_ms: jitter, destinations: traffic.into_destinations() };
                (tasks, Some(Kind::Latency(latency)))
            }
        };

        let drill = Drill {
            kind: if fault.is_some() { DrillKind::TaskFault } else { DrillKind::StopTasks }.into(),
            target: tasks.service,
            cluster: tasks.cluster,
            task_fault: fault.map(|kind| TaskFault { kind: Some(kind) }),
            task_count: if tasks.all { 0 } else { tasks.count },
            ..Drill::default()
        };
        (drill, tasks.options)
    }
}
