//! Control loops that run on every master but act only on the leader.

use super::{MachinesConfig, ServerConfig};
use barque_cloudwatch::DeploymentAlarms;
use barque_controller::{Autopilot, Controller, Fleets, MachineProvisioner, repeat};
use barque_operations::Operations;
use barque_traffic::Traffic;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The control loops for services, machines and Raft membership.
pub(super) struct LeaderTasks {
    controllers: Vec<Controller>,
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
        let alarms = Arc::new(DeploymentAlarms(operations.clone()));
        let ecs =
            Controller::start_with(replica.clone(), config.retention(), Arc::new(traffic.clone()), alarms);

        let deregister_after = config.deregister_after_s.map(Duration::from_secs);
        let loops = [
            repeat(replica, Fleets { machines: machines.clone(), deregister_after }),
            repeat(replica, Autopilot { replace_after: config.replace_masters_after() }),
        ];
        Self { controllers: vec![ecs, Controller::spawn(replica, loops)], machines, inputs: inputs(config) }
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

    pub(super) async fn shutdown(&mut self) {
        while let Some(controller) = self.controllers.pop() {
            controller.shutdown().await;
        }
    }
}
