//! Checks the requirements of an instance: kernel support for containers, ports, disk space and reachable
//! masters.

use super::finding::{Finding, Severity};
use super::host::Host;
use super::runtime::{self, Selection};
use super::{disk, file, peer, port};
use barque_daemon::agent::{AgentFile, identity_file};
use barque_identity::{Credentials, JoinToken, Security, is_loopback};
use std::path::Path;
use std::time::Duration;

/// Configuration assumed for a host that has none yet.
const UNCONFIGURED: &str = "zone = \"\"\nmasters = []\ndata_dir = \"/var/lib/barque/agent\"\n";
/// Warning threshold. An agent renews its certificate twice a day, so one this close to expiry has not
/// reached a master for weeks.
const CERTIFICATE_EXPIRY_WARNING: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// Checks this host as an instance, using its configuration if it has one.
pub(super) async fn check(host: &Host, configured: Option<(&Path, &AgentFile)>) -> Vec<Finding> {
    let unconfigured: AgentFile =
        toml::from_str(UNCONFIGURED).expect("the fallback configuration should be valid");
    let config = configured.map_or(&unconfigured, |(_, config)| config);
    let mut findings = vec![configuration(configured)];
    findings.extend(configured.and_then(|(path, _)| file::check_permissions("configuration", path)));
    findings.extend(check_host(host, config).await);
    let introspection = Some(&config.introspection_addr).filter(|address| !address.is_empty());
    findings.extend(introspection.map(|address| port::tcp(host, "introspection_addr", address, "agent")));
    let monitoring = config.monitoring().ok().flatten().map(|address| address.to_string());
    findings.extend(
        monitoring.map(|address| port::tcp(host, "monitoring_addr", &address, "agent").at_most_warning()),
    );
    findings.push(host.time_sync());
    findings.extend(check_origin(config));
    if configured.is_some() {
        let (found, security) = identity(config);
        findings.push(found);
        if let Some(security) = security.map(|security| security.with_proxy(config.proxy())) {
            let known = barque_daemon::known_masters::read(&config.data_dir, &config.masters);
            let masters: Vec<&str> = known.iter().map(String::as_str).collect();
            let (found, probes) = peer::check(&masters, &security, "masters", 1).await;
            findings.extend(found);
            if probes.iter().any(|probe| probe.has_leader) {
                findings.push(check_cluster(config, &known, &security).await);
            }
        }
    }
    findings
}

/// Returns a failure if the data directory is a copy.
pub(super) fn check_origin(config: &AgentFile) -> Option<Finding> {
    config.agent_config().is_ok_and(|agent| barque_agent::Agent::is_copy(&agent)).then(|| {
        let found = format!("{} is a copy of another agent's directory", config.data_dir.display());
        Finding::failure("data_dir", found, "see deploy/docs/runbooks/agent-data-directory.md".to_owned())
    })
}

/// Checks that the agent can register into its cluster, which `ecs.config` may override.
async fn check_cluster(config: &AgentFile, masters: &[String], security: &Security) -> Finding {
    let check_name = "cluster";
    let merged = toml::Table::try_from(config)
        .ok()
        .and_then(|table| barque_daemon::agent::with_host_settings(table).ok());
    let config = merged.as_ref().unwrap_or(config);
    let token = config.read_join_token().ok().flatten().and_then(|text| JoinToken::parse(&text).ok());
    let cluster = &config.cluster;
    match barque_daemon::registration::get(masters, security, token.as_ref(), config).await {
        Ok(response) if response.is_cluster_available => {
            Finding::ok(check_name, format!("the agent can register into {cluster}"))
        }
        Ok(_) => {
            let advice =
                format!("run `barque cluster create {cluster}`, or correct `cluster` or ECS_CLUSTER");
            Finding::failure(check_name, format!("cluster {cluster} does not exist"), advice)
        }
        Err(error) if error.is::<barque_daemon::registration::Refused>() => {
            let advice = format!(
                "correct `cluster` or ECS_CLUSTER, or join with `barque join-token --cluster {cluster}`"
            );
            Finding::failure(check_name, error.to_string(), advice)
        }
        Err(error) => {
            let advice = "check that the masters have a quorum".into();
            Finding::warning(check_name, format!("failed to check cluster {cluster}: {error}"), advice)
        }
    }
}

fn configuration(configured: Option<(&Path, &AgentFile)>) -> Finding {
    let check_name = "configuration";
    let Some((path, config)) = configured else {
        let advice = "run `barque join`, or create /etc/barque/agent.toml from deploy/agent.toml".into();
        return Finding::warning(check_name, "not found: masters and certificates are not checked", advice);
    };
    let name = path.display();
    match config.agent_config() {
        Ok(_) if config.masters.is_empty() => {
            let advice = "set `masters` to the control_addr of each master".into();
            Finding::failure(check_name, format!("{name} lists no masters"), advice)
        }
        Ok(_) => Finding::ok(check_name, format!("{name}: an agent of cluster {}", config.cluster)),
        Err(reason) => {
            Finding::failure(check_name, format!("{name}: {reason}"), format!("correct it in {name}"))
        }
    }
}

/// Checks the host features that containers require.
pub(super) async fn check_host(host: &Host, config: &AgentFile) -> Vec<Finding> {
    let chosen = runtime::choose(config).await;
    let mut findings = Vec::new();
    if !matches!(chosen, Selection::Sim) {
        findings.extend([host.kernel(), host.cgroups()]);
        // The agent sets up task network interfaces even with Docker Engine.
        if nix::unistd::geteuid().is_root() {
            findings.extend([runtime::nftables(), runtime::security_groups(), port::task_network().await]);
        }
    }
    let is_explained = findings.iter().any(|finding| finding.severity != Severity::Ok);
    findings.extend(runtime::containers(&chosen, is_explained));
    if matches!(chosen, Selection::Oci(_)) {
        findings.extend(disk::check_file_system(&config.data_dir));
        findings.extend(orphans(config));
    }
    if !matches!(chosen, Selection::Sim) {
        // An invalid configuration has already been reported.
        let cleanup = config.agent_config().map(|agent| agent.cleanup).unwrap_or_default();
        let dirs = std::iter::once(&config.data_dir).chain(&config.images_dir);
        findings.extend(
            dirs.map(|dir| disk::check_free_space(dir, |total_bytes| cleanup.free_bytes_min(total_bytes))),
        );
    }
    findings
}

/// Reports containers that outlived the deletion of the data directory.
fn orphans(config: &AgentFile) -> Option<Finding> {
    let tasks = barque_runtime_oci::orphaned_tasks(&config.data_dir.join("oci"));
    let found = format!(
        "tasks are still running although their directory in {} was deleted: {}",
        config.data_dir.display(),
        tasks.join(", ")
    );
    let advice = "start or restart the agent, which kills them, and deregister their old instance".to_owned();
    (!tasks.is_empty()).then(|| Finding::warning("orphans", found, advice))
}

/// Checks the agent's certificate or join token, and returns the transport security that the agent would use.
fn identity(config: &AgentFile) -> (Finding, Option<Security>) {
    let check_name = "certificate";
    let join_advice =
        "set join_token to the output of `barque authority token`, run on a host that has the CA file";
    let path = identity_file(config);
    if path.exists() {
        let read = std::fs::read_to_string(&path).map_err(|error| error.to_string());
        let credentials =
            read.and_then(|text| Credentials::from_pem(&text).map_err(|error| error.to_string()));
        return match credentials {
            Ok(credentials) => {
                let advice = "make sure that the agent is running and can reach a master; it renews the \
                 certificate automatically";
                let subject = format!("the renewal period of the certificate for {}", credentials.identity());
                let finding = file::check_expiry(
                    check_name,
                    &subject,
                    credentials.renewable_until(),
                    CERTIFICATE_EXPIRY_WARNING,
                    advice,
                );
                (finding, Security::from_credentials(&credentials).ok())
            }
            Err(reason) => {
                let advice =
                    format!("run the check as root; if it still fails, remove the file and {join_advice}");
                (Finding::failure(check_name, format!("{}: {reason}", path.display()), advice), None)
            }
        };
    }
    let token = match config.read_join_token() {
        Ok(token) => token,
        Err(error) => return (Finding::failure(check_name, error.to_string(), join_advice.into()), None),
    };
    match token.as_deref().map(JoinToken::parse) {
        Some(Ok(token)) => {
            let finding = file::check_expiry(
                check_name,
                "none yet; the join token",
                token.expires_at(),
                Duration::ZERO,
                join_advice,
            );
            (finding, Security::from_join_token(&token).ok())
        }
        Some(Err(error)) => (Finding::failure(check_name, error.to_string(), join_advice.into()), None),
        None if config.masters.iter().all(|master| is_loopback(master)) => {
            (Finding::ok(check_name, "not required: the masters are on this host"), Some(Security::plain()))
        }
        None => (
            Finding::failure(
                check_name,
                "neither a certificate nor a join token is present",
                join_advice.into(),
            ),
            None,
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(extra: &str) -> AgentFile {
        toml::from_str(&format!("zone = \"z\"\ndata_dir = \"/does/not/exist\"\n{extra}")).unwrap()
    }

    #[test]
    fn checks_unconfigured_host_as_instance() {
        let unconfigured: AgentFile = toml::from_str(UNCONFIGURED).unwrap();
        assert!(unconfigured.agent_config().is_ok());
        assert_eq!(configuration(None).severity, Severity::Warning);
    }

    #[test]
    fn advises_join_token_when_certificate_is_missing() {
        let remote = "masters = [\"10.0.1.10:7010\"]\n";
        let (finding, security) = identity(&config(remote));
        assert_eq!(finding.severity, Severity::Failure);
        assert!(finding.advice.contains("barque authority token") && security.is_none());
        let (finding, _) = identity(&config(&format!("{remote}join_token = \"barque-join-cut\"\n")));
        assert!(finding.message.contains("copy all of it"), "{finding:?}");
        let (finding, security) = identity(&config("masters = [\"127.0.0.1:7010\"]\n"));
        assert!(finding.severity == Severity::Ok && security.is_some_and(|security| !security.is_tls()));
    }
}
