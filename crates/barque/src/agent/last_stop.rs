//! Stopping containers when the agent ends for good: what `barque dev` wants of its agents. Elsewhere containers outlive their
//! agent, so that it can be restarted and upgraded under them.

use barque_runtime::{ContainerState, ObservedContainer, Runtime, RuntimeError};
use nix::sys::signal::Signal;
use std::time::Duration;

/// What containers get between the polite signal and the other one. `barque dev` itself waits for its agents a little longer.
const GRACE: Duration = Duration::from_secs(3);
/// How often to look whether they have ended.
const LOOK: Duration = Duration::from_millis(50);

/// Ends every container of this agent. Their exit codes stay on record: the next start reports them.
pub(super) async fn stop_all(runtime: &dyn Runtime) -> Result<(), RuntimeError> {
    signal(runtime, Signal::SIGTERM).await?;
    let ended = async {
        while !running(runtime).await?.is_empty() {
            tokio::time::sleep(LOOK).await;
        }
        Ok::<(), RuntimeError>(())
    };
    match tokio::time::timeout(GRACE, ended).await {
        Ok(ended) => ended,
        Err(_) => signal(runtime, Signal::SIGKILL).await,
    }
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

    /// A machine with one running container, whose command is one of the simulation's words.
    async fn machine(command: &[&str]) -> SimRuntime {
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
    async fn a_polite_container_ends_and_its_code_stays_on_record() {
        let runtime = machine(&["trap", "7"]).await;
        stop_all(&runtime).await.unwrap();
        let states: Vec<ContainerState> =
            runtime.list().await.unwrap().into_iter().map(|c| c.state).collect();
        assert!(matches!(states.as_slice(), [ContainerState::Exited { exit_code: 7, .. }]), "{states:?}");
    }

    #[tokio::test]
    async fn a_stubborn_container_is_killed() {
        let runtime = machine(&["stubborn"]).await;
        stop_all(&runtime).await.unwrap();
        while !running(&runtime).await.unwrap().is_empty() {
            tokio::task::yield_now().await;
        }
    }
}
