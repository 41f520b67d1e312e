//! Detects which container runtime is available on this host.

use super::options::RuntimeName;
use barque_daemon::error::Error;
use barque_runtime_docker::{DockerConfig, DockerRuntime};
use barque_runtime_oci::Support;

/// Selects a runtime and returns it with a human-readable reason.
pub(super) async fn choose(requested: RuntimeName) -> Result<(RuntimeName, String), Error> {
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
        RuntimeName::Auto => Ok(detect().await),
    }
}

async fn detect() -> (RuntimeName, String) {
    let oci_error = match barque_runtime_oci::probe() {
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
