//! Control loops that run on every master but act only on the leader.

use super::service_loops::ServiceThreads;
use super::{MachinesConfig, ServerConfig};
use barque_cloudwatch::DeploymentAlarms;
use barque_controller::{Autopilot, Controller, Fleets, repeat};
use barque_operations::Operations;
use barque_service_kit::Services;
use barque_traffic::Traffic;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// All control loops of a master.
pub(super) struct LeaderTasks {
    operations: Operations,
    traffic: Traffic,
    /// The loops of the AWS services.
    services: Option<Controller>,
    /// The loops that depend on `inputs`.
    configured: Vec<Controller>,
    inputs: Inputs,
    threads: ServiceThreads,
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
    pub(super) fn start(
        config: &ServerConfig,
        operations: &Operations,
        services: &Services,
        traffic: &Traffic,
    ) -> std::io::Result<Self> {
        let threads = ServiceThreads::start()?;
        let mut loops = services.loops(operations);
        loops.extend(traffic.loops());

        let mut tasks = Self {
            operations: operations.clone(),
            traffic: traffic.clone(),
            services: Some(threads.spawn(operations.replica(), loops)),
            configured: Vec::new(),
            inputs: inputs(config),
            threads,
        };
        tasks.start_configured(config);
        Ok(tasks)
    }

    fn start_configured(&mut self, config: &ServerConfig) {
        let driver =
            config.machines.as_ref().map(|machines| machines.driver(config.authority.clone())).transpose();
        let machines = driver.unwrap_or_else(|error| {
            tracing::error!(%error, "failed to create the machine driver: correct it with `barque config set`");
            None
        });

        let replica = self.operations.replica();
        let alarms = Arc::new(DeploymentAlarms(self.operations.to_context()));
        let ecs = Controller::start_with(
            replica.clone(),
            config.retention(),
            Arc::new(self.traffic.clone()),
            alarms,
        );

        let mut loops = barque_autoscaling::loops(&self.operations, machines.clone());
        loops.extend([
            repeat(
                replica,
                Fleets {
                    machines,
                    has_fargate_pool: config.machines.is_none(),
                    deregister_after: config.deregister_after_s.map(Duration::from_secs),
                },
            ),
            repeat(replica, Autopilot { replace_after: config.replace_masters_after() }),
        ]);

        self.configured = vec![ecs, self.threads.spawn(replica, loops)];
        self.inputs = inputs(config);
    }

    /// Restarts the loops whose settings change.
    pub(super) async fn follow(&mut self, mut configs: watch::Receiver<ServerConfig>) -> Infallible {
        while let Ok(config) =
            configs.wait_for(|config| inputs(config) != self.inputs).await.map(|it| it.clone())
        {
            self.stop_configured().await;
            self.start_configured(&config);
        }
        std::future::pending().await
    }

    pub(super) async fn stop_configured(&mut self) {
        while let Some(controller) = self.configured.pop() {
            controller.shutdown().await;
        }
    }

    pub(super) async fn stop_services(&mut self) {
        if let Some(services) = self.services.take() {
            services.shutdown().await;
        }
    }
}
