//! Detects which container runtime is available on this host.

use super::options::RuntimeName;
use barque_daemon::agent::RuntimeChoice;
use barque_daemon::error::Error;
use barque_runtime_docker::{DockerConfig, DockerRuntime};
use barque_runtime_oci::Support;

/// Selects a runtime and returns it with a human-readable reason. `previous` is that of the last run with the same data.
pub(super) async fn choose(
    requested: RuntimeName,
    previous: Option<RuntimeChoice>,
) -> Result<(RuntimeName, String), Error> {
    match requested {
        RuntimeName::Sim => Ok((RuntimeName::Sim, "as requested: containers are simulated".into())),
        RuntimeName::Oci => match barque_runtime_oci::probe() {
            Ok(support) => Ok((RuntimeName::Oci, format!("as requested: {}", describe_support(&support)))),
            Err(reason) => Err(format!("the oci runtime is unavailable on this host: {reason}").into()),
        },
        RuntimeName::Docker => match engine().await {
            Ok(engine) => Ok((RuntimeName::Docker, format!("as requested: {engine}"))),
            Err(reason) => Err(format!("the docker runtime is unavailable on this host: {reason}").into()),
        },
        RuntimeName::Auto => Ok(detect(previous).await),
    }
}

async fn detect(previous: Option<RuntimeChoice>) -> (RuntimeName, String) {
    // Each runtime has its own images and volumes, so a change would hide them.
    if matches!(previous, Some(RuntimeChoice::Docker))
        && let Ok(engine) = engine().await
    {
        return (RuntimeName::Docker, format!("as in the last run: {engine}"));
    }

    let oci_error = match barque_runtime_oci::probe() {
        Ok(support)
            if !support.is_complete
                && !matches!(previous, Some(RuntimeChoice::Oci))
                && let Ok(engine) = engine().await =>
        {
            return (RuntimeName::Docker, format!("{engine}; with oci, {}", support.warnings.join(";\n  ")));
        }
        Ok(support) => return (RuntimeName::Oci, format!("needs no daemon: {}", describe_support(&support))),
        Err(reason) => reason,
    };
    match engine().await {
        Ok(engine) => (RuntimeName::Docker, format!("{engine}; oci is unavailable: {oci_error}")),
        Err(docker_error) => (
            RuntimeName::Sim,
            format!(
                "containers are SIMULATED, because both oci ({oci_error}) and docker ({docker_error}) \
                 are unavailable"
            ),
        ),
    }
}

/// Formats the `oci` runtime's summary and warnings.
fn describe_support(support: &Support) -> String {
    let parts: Vec<&str> =
        [support.summary.as_str()].into_iter().chain(support.warnings.iter().map(String::as_str)).collect();
    parts.join(";\n  ")
}

async fn engine() -> Result<String, Error> {
    let probe = DockerRuntime::probe(&DockerConfig::from_env()?).await?;
    Ok(format!("Docker Engine {} is available", probe.engine_version))
}
