//! Which runtime works here.

use super::options::RuntimeName;
use crate::error::Error;
use barque_runtime_docker::{DockerConfig, DockerRuntime};
use barque_runtime_oci::Support;

/// Chooses a runtime; answers with the reason in words.
pub(super) async fn choose(wanted: RuntimeName) -> Result<(RuntimeName, String), Error> {
    match wanted {
        RuntimeName::Sim => {
            Ok((RuntimeName::Sim, "asked for: containers are simulated, none really runs".into()))
        }
        RuntimeName::Oci => match barque_runtime_oci::probe() {
            Ok(support) => Ok((RuntimeName::Oci, format!("asked for: {}", said(&support)))),
            Err(why) => Err(format!("the oci runtime does not work here: {why}").into()),
        },
        RuntimeName::Docker => match engine().await {
            Ok(engine) => Ok((RuntimeName::Docker, format!("asked for: {engine}"))),
            Err(why) => Err(format!("the docker runtime does not work here: {why}").into()),
        },
        RuntimeName::Auto => Ok(best().await),
    }
}

async fn best() -> (RuntimeName, String) {
    let no_oci = match barque_runtime_oci::probe() {
        Ok(support) => return (RuntimeName::Oci, format!("it needs no daemon: {}", said(&support))),
        Err(why) => why,
    };
    match engine().await {
        Ok(engine) => (RuntimeName::Docker, format!("{engine}; oci does not work here: {no_oci}")),
        Err(no_docker) => (
            RuntimeName::Sim,
            format!(
                "containers are SIMULATED, because oci does not work here ({no_oci}) and neither does docker ({no_docker})"
            ),
        ),
    }
}

/// What it is built on here, and what it does without.
fn said(support: &Support) -> String {
    let parts: Vec<&str> =
        [support.summary.as_str()].into_iter().chain(support.warnings.iter().map(String::as_str)).collect();
    parts.join(";\n  ")
}

async fn engine() -> Result<String, Error> {
    let probe = DockerRuntime::probe(&DockerConfig::of_environment()?).await?;
    Ok(format!("Docker Engine {} answers", probe.engine_version))
}
