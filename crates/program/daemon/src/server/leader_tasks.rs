//! Control loops that run on every master but act only on the leader.

use super::{MachinesConfig, ServerConfig};
use barque_cloudwatch::DeploymentAlarms;
use barque_controller::{Autopilot, Controller, FleetConfig, Fleets, MachineProvisioner};
use barque_operations::Operations;
use barque_traffic::Traffic;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The control loops for services, machines and Raft membership.
pub(super) struct LeaderTasks {
    controller: Controller,
    fleets: Fleets,
    autopilot: Autopilot,
    /// The driver that fleets share with Auto Scaling groups.
    machines: Option<Arc<dyn MachineProvisioner>>,
    inputs: Inputs,
}

/// The settings that the loops read when they start.
type Inputs = (u32, usize, Option<u64>, u64, Option<MachinesConfig>);

fn inputs(config: &ServerConfig) -> Inputs {
    (
        config.stopped_tasks_kept_s,
        config.stopped_tasks_max,
        config.deregister_after_s,
        config.replace_masters_after_s,
        config.machines.clone(),
    )
}

impl LeaderTasks {
    pub(super) fn start(config: &ServerConfig, operations: &Operations, traffic: &Traffic) -> Self {
        let driver = config.machines.as_ref().map(MachinesConfig::driver).transpose();
        let machines = driver.unwrap_or_else(|error| {
            tracing::error!(%error, "failed to create the machine driver: correct it with `barque config set`");
            None
        });

        let replica = operations.replica();
        let fleets =
            FleetConfig { machines, deregister_after: config.deregister_after_s.map(Duration::from_secs) };
        let traffic = Arc::new(traffic.clone());
        Self {
            inputs: inputs(config),
            machines: fleets.machines.clone(),
            controller: Controller::start_with(
                replica.clone(),
                config.retention(),
                traffic,
                Arc::new(DeploymentAlarms(operations.clone())),
            ),
            fleets: Fleets::start(replica.clone(), fleets),
            autopilot: Autopilot::start(replica.clone(), config.replace_masters_after()),
        }
    }

    /// Runs the loop of the Auto Scaling groups, and restarts all loops whenever their settings change.
    pub(super) async fn follow(
        &mut self,
        mut configs: watch::Receiver<ServerConfig>,
        operations: &Operations,
        traffic: &Traffic,
    ) -> Infallible {
        loop {
            let groups = Box::pin(barque_autoscaling::run(operations.clone(), self.machines.clone()));
            let changed = async {
                configs.wait_for(|config| inputs(config) != self.inputs).await.map(|config| config.clone())
            };

            let config = tokio::select! {
                never = groups => return never,
                Ok(config) = changed => config,
            };

            self.shutdown().await;
            *self = Self::start(&config, operations, traffic);
        }
    }

    pub(super) async fn shutdown(&self) {
        self.controller.shutdown().await;
        self.fleets.shutdown().await;
        self.autopilot.shutdown().await;
    }
}
