//! Machine driver that runs a user-supplied program.

use super::payload::Payload;
use barque_controller::{FleetOrder, MachineProvisioner, ProviderError};
use barque_model::fargate::Machine;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// The command that scales a fleet failed.
#[derive(Debug, thiserror::Error)]
enum CommandError {
    #[error("`command` in [machines] is empty")]
    Empty,
    #[error("{0} timed out after {seconds} s", seconds = TIMEOUT.as_secs())]
    Timeout(String),
    #[error("failed to run {executable}: {source}")]
    Spawn { executable: String, source: std::io::Error },
    #[error("{executable} failed with {status}: {stderr}")]
    Failed { executable: String, status: ExitStatus, stderr: String },
}

/// Timeout of the program. It should request machines, not wait for them.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Runs the program once per order, passed in `BARQUE_GROUP`, `BARQUE_CLUSTER`, `BARQUE_SIZE` and
/// `BARQUE_LEAVING` (space-separated names). Orders for `FARGATE` tasks also set `BARQUE_CPU_UNITS`,
/// `BARQUE_MEMORY_MIB` and `BARQUE_ZONES` (acceptable zones). Orders of Auto Scaling groups
/// also set `BARQUE_LAUNCHING`. Standard input is the whole order as JSON. Exit code 0 means that it was accepted.
#[derive(Debug)]
pub(super) struct CommandDriver {
    pub(super) command: Vec<String>,
}

impl MachineProvisioner for CommandDriver {
    fn reconcile<'a>(&'a self, order: &'a FleetOrder) -> BoxFuture<'a, Result<(), ProviderError>> {
        self.run(order).err_into().boxed()
    }
}

impl CommandDriver {
    async fn run(&self, order: &FleetOrder) -> Result<(), CommandError> {
        let (program, arguments) = self.command.split_first().ok_or(CommandError::Empty)?;
        let mut command = Command::new(program);
        crate::systemd::detach(command.as_std_mut());
        if let Some(Machine { size, zones }) = &order.machine {
            command
                .env("BARQUE_CPU_UNITS", size.cpu_units.to_string())
                .env("BARQUE_MEMORY_MIB", size.memory_mib.to_string())
                .env("BARQUE_ZONES", zones.join(" "));
        }
        if let Some(launches) = &order.launching {
            let names = Vec::from_iter(launches.iter().map(|launch| launch.name.as_str()));
            command.env("BARQUE_LAUNCHING", names.join(" "));
        }
        let child = command
            .args(arguments)
            .env("BARQUE_GROUP", &order.group)
            .env("BARQUE_CLUSTER", &order.cluster)
            .env("BARQUE_SIZE", order.size.to_string())
            .env("BARQUE_LEAVING", order.leaving.join(" "))
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn();
        let output = async {
            let mut child = child?;
            let body = serde_json::to_vec(&Payload::new(order))?;
            let stdin = child.stdin.take();
            // A program that uses only the variables does not read its input.
            let write = async { stdin?.write_all(&body).await.ok() };
            tokio::join!(write, child.wait_with_output()).1
        };
        let output = tokio::time::timeout(TIMEOUT, output)
            .await
            .map_err(|_| CommandError::Timeout(program.clone()))?
            .map_err(|source| CommandError::Spawn { executable: program.clone(), source })?;
        if output.status.success() {
            return Ok(());
        }
        let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(CommandError::Failed { executable: program.clone(), status: output.status, stderr })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::Resources;

    #[tokio::test]
    async fn passes_order_in_environment_and_reports_failure() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("heard");
        let script =
            format!("echo $BARQUE_GROUP $BARQUE_CLUSTER $BARQUE_SIZE $BARQUE_LEAVING > {}", file.display());
        let run = |script: String| CommandDriver { command: vec!["/bin/sh".into(), "-c".into(), script] };
        let order = FleetOrder {
            group: "workers".into(),
            cluster: "default".into(),
            size: 3,
            leaving: vec!["a".into(), "b".into()],
            machine: None,
            launching: None,
        };
        run(script.clone()).reconcile(&order).await.unwrap();
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "workers default 3 a b\n");

        let size = Resources { cpu_units: 256, memory_mib: 512 };
        let machine = Some(Machine { size, zones: vec!["us-east-1a".into(), "us-east-1b".into()] });
        let script = script.replace("$BARQUE_LEAVING", "$BARQUE_CPU_UNITS $BARQUE_MEMORY_MIB $BARQUE_ZONES");
        run(script).reconcile(&FleetOrder { machine, ..order.clone() }).await.unwrap();
        assert_eq!(
            std::fs::read_to_string(&file).unwrap(),
            "workers default 3 256 512 us-east-1a us-east-1b\n"
        );
        let launch =
            barque_controller::Launch { name: "i-1".into(), user_data: b"hi".into(), ..Default::default() };
        let script = format!("test $BARQUE_LAUNCHING = i-1 && cat > {}", file.display());
        run(script).reconcile(&FleetOrder { launching: Some(vec![launch]), ..order.clone() }).await.unwrap();
        let input: serde_json::Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
        assert_eq!(input["launching"][0]["user_data"], "aGk=");

        let error = run("echo no quota >&2; exit 3".into()).reconcile(&order).await.unwrap_err().to_string();
        assert!(error.ends_with("exit status: 3: no quota"), "{error}");
    }
}
