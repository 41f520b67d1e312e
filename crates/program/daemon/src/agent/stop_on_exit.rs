//! Stops all containers when the agent exits, as `barque dev` requires. By default containers outlive the
//! agent, so that it can be restarted and upgraded without disrupting them.

use barque_runtime::{ContainerState, ObservedContainer, Runtime, RuntimeError};
use nix::sys::signal::Signal;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Time between `SIGTERM` and `SIGKILL`. `barque dev` waits slightly longer than this for its agents.
const GRACE_PERIOD: Duration = Duration::from_secs(3);
/// Time that killed containers have to exit, so that their exit codes are recorded.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between checks for whether the containers have exited.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Stops all of this agent's containers and their sandboxes. Exit codes are retained and reported on the next
/// start.
pub(super) async fn stop_all(runtime: &dyn Runtime) -> Result<(), RuntimeError> {
    for (sent, timeout) in [(Signal::SIGTERM, GRACE_PERIOD), (Signal::SIGKILL, KILL_TIMEOUT)] {
        signal(runtime, sent).await?;
        tokio::time::timeout(timeout, wait_for_exits(runtime)).await.unwrap_or(Ok(()))?;
    }
    let mut containers = runtime.list().await?;
    for container in &containers {
        barque_agent::remove_secret_files(&container.id.task);
    }
    // The other sandboxes stop by themselves when the agent exits.
    containers.retain(|container| !matches!(container.state, ContainerState::Exited { .. }));
    let tasks: BTreeSet<_> = containers.into_iter().map(|container| container.id.task).collect();
    for task in &tasks {
        runtime.stop_sandbox(task).await?;
    }
    // Without groups, the runtime removes the interfaces of load balancer nodes, whose namespaces outlive the agent.
    runtime.apply_security_groups(Arc::default()).await
}

async fn wait_for_exits(runtime: &dyn Runtime) -> Result<(), RuntimeError> {
    while !running(runtime).await?.is_empty() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn signal(runtime: &dyn Runtime, signal: Signal) -> Result<(), RuntimeError> {
    for container in running(runtime).await? {
        runtime.signal_container(&container.id, signal as i32).await?;
    }
    Ok(())
}

async fn running(runtime: &dyn Runtime) -> Result<Vec<ObservedContainer>, RuntimeError> {
    let mut containers = runtime.list().await?;
    containers.retain(|container| matches!(container.state, ContainerState::Running { .. }));
    Ok(containers)
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_runtime::{ContainerId, ContainerSpec, NetworkMode, PullBehavior, SandboxSpec, TaskKey};
    use barque_runtime_sim::{SimConfig, SimRuntime, SimWorld};

    /// Returns a simulated runtime with one running container. `command` is a simulator command.
    async fn runtime_with_container(command: &[&str]) -> SimRuntime {
        let runtime = SimRuntime::in_world(SimConfig::default(), &SimWorld::new());
        runtime.pull("i", PullBehavior::Default, None).await.unwrap();
        let task = TaskKey("0".repeat(32));
        let sandbox = SandboxSpec {
            task: task.clone(),
            cluster: "default".into(),
            family: "f".into(),
            revision: 1,
            generation: 1,
            network_mode: NetworkMode::Bridge,
            ..SandboxSpec::default()
        };
        runtime.create_sandbox(&sandbox).await.unwrap();
        let id = ContainerId { task, name: "c".into() };
        let container = ContainerSpec {
            id: id.clone(),
            image: "i".into(),
            command: command.iter().map(ToString::to_string).collect(),
            ..ContainerSpec::default()
        };
        runtime.create_container(&container).await.unwrap();
        runtime.start_container(&id).await.unwrap();
        runtime
    }

    #[tokio::test]
    async fn retains_exit_code_after_graceful_stop() {
        let runtime = runtime_with_container(&["trap", "7"]).await;
        stop_all(&runtime).await.unwrap();
        let states: Vec<ContainerState> =
            runtime.list().await.unwrap().into_iter().map(|c| c.state).collect();
        assert!(matches!(states.as_slice(), [ContainerState::Exited { exit_code: 7, .. }]), "{states:?}");
    }

    #[tokio::test]
    async fn kills_container_that_ignores_sigterm() {
        let runtime = runtime_with_container(&["stubborn"]).await;
        stop_all(&runtime).await.unwrap();
        wait_for_exits(&runtime).await.unwrap();
    }
}
