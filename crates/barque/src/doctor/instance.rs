//! What an instance needs: a kernel with containers, ports, room, and masters that it reaches.

use super::finding::{Finding, Verdict};
use super::host::Host;
use super::runtime::{self, Chosen};
use super::{disk, file, peer, port};
use crate::agent::{AgentFile, identity_file};
use barque_identity::{Credentials, JoinToken, Security, is_loopback};
use std::path::Path;
use std::time::Duration;

/// What a machine is taken for that has no configuration yet.
const UNCONFIGURED: &str = "zone = \"\"\nmasters = []\ndata_dir = \"/var/lib/barque/agent\"\n";
/// An agent renews its certificate twice a day. One that is so near its end has not reached a master for weeks.
const CERTIFICATE_ENDS_SOON: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// Examines this machine as an instance, by its configuration if it has one.
pub(super) async fn examine(host: &Host, configured: Option<(&Path, &AgentFile)>) -> Vec<Finding> {
    let unconfigured: AgentFile = toml::from_str(UNCONFIGURED).expect("a test reads it");
    let config = configured.map_or(&unconfigured, |(_, config)| config);
    let mut findings = vec![configuration(configured)];
    findings.extend(configured.and_then(|(path, _)| file::secrecy("configuration", path)));
    findings.extend(machine(host, config).await);
    let introspection = Some(&config.introspection_addr).filter(|address| !address.is_empty());
    findings.extend(introspection.map(|at| port::tcp(host, "introspection_addr", at, "agent")));
    findings.push(host.time_keeper());
    if config.agent().is_ok_and(|agent| barque_agent::Agent::is_copy(&agent)) {
        let found = format!("{} is a copy of another agent's directory", config.data_dir.display());
        let advice = "see \"Copied agents and lost directories\" in the runbook".to_owned();
        findings.push(Finding::failure("data_dir", found, advice));
    }
    if configured.is_some() {
        let (found, security) = identity(config);
        findings.push(found);
        if let Some(security) = security {
            let masters: Vec<&str> = config.masters.iter().map(String::as_str).collect();
            findings.extend(peer::examine(&masters, &security, "masters", 1).await.0);
        }
    }
    findings
}

fn configuration(configured: Option<(&Path, &AgentFile)>) -> Finding {
    let about = "configuration";
    let Some((path, config)) = configured else {
        let advice = "write /etc/barque/agent.toml after deploy/agent.toml, and ask again".into();
        return Finding::warning(
            about,
            "there is none yet: masters and certificates are not looked at",
            advice,
        );
    };
    let name = path.display();
    match config.agent() {
        Ok(_) if config.masters.is_empty() => {
            let advice = "set `masters` to the control_addr of each master".into();
            Finding::failure(about, format!("{name} names no master"), advice)
        }
        Ok(_) => Finding::ok(about, format!("{name}: an agent of cluster {}", config.cluster)),
        Err(why) => Finding::failure(about, format!("{name}: {why}"), format!("correct it in {name}")),
    }
}

/// What its containers need of the machine itself.
async fn machine(host: &Host, config: &AgentFile) -> Vec<Finding> {
    let chosen = runtime::choose(config).await;
    let mut findings = Vec::new();
    if !matches!(chosen, Chosen::Sim) {
        findings.extend([host.kernel(), host.control_groups()]);
        // With a Docker Engine, too, the interfaces of tasks are the agent's work.
        if nix::unistd::geteuid().is_root() {
            findings.extend([runtime::nftables(), runtime::security_groups(), port::task_network()]);
        }
    }
    let is_explained = findings.iter().any(|finding| finding.verdict != Verdict::Ok);
    findings.extend(runtime::containers(&chosen, is_explained));
    if matches!(chosen, Chosen::Oci(_)) {
        findings.extend(disk::layers(&config.data_dir));
        findings.extend(orphans(config));
    }
    if !matches!(chosen, Chosen::Sim) {
        // A configuration that cannot be is told of already.
        let cleanup = config.agent().map(|agent| agent.cleanup).unwrap_or_default();
        let dirs = std::iter::once(&config.data_dir).chain(&config.images_dir);
        findings.extend(dirs.map(|dir| disk::room(dir, |total_bytes| cleanup.free_bytes_min(total_bytes))));
    }
    findings
}

/// Containers that outlived the deletion of the data directory.
fn orphans(config: &AgentFile) -> Option<Finding> {
    let tasks = barque_runtime_oci::orphaned_tasks(&config.data_dir.join("oci"));
    let found = format!(
        "tasks still run whose directory in {} is gone: {}",
        config.data_dir.display(),
        tasks.join(", ")
    );
    let advice = "start or restart the agent, which kills them, and deregister their old instance".to_owned();
    (!tasks.is_empty()).then(|| Finding::warning("orphans", found, advice))
}

/// As whom the agent will connect, and whether masters will let it in.
fn identity(config: &AgentFile) -> (Finding, Option<Security>) {
    let about = "certificate";
    let joins = "set join_token to what `barque authority token` prints on a machine with the authority";
    let path = identity_file(config);
    if path.exists() {
        let read = std::fs::read_to_string(&path).map_err(|error| error.to_string());
        let own = read.and_then(|text| Credentials::read(&text).map_err(|error| error.to_string()));
        return match own {
            Ok(own) => {
                let advice = "see to it that the agent runs and reaches a master: it renews it by itself";
                let what = format!("that of {}, or one that it gets for it,", own.identity());
                let found = file::expiry(about, &what, own.renewable_until(), CERTIFICATE_ENDS_SOON, advice);
                (found, Security::of(&own).ok())
            }
            Err(why) => {
                let advice = format!("ask as root; if that does not help, remove the file and {joins}");
                (Finding::failure(about, format!("{}: {why}", path.display()), advice), None)
            }
        };
    }
    match config.join_token.as_deref().map(JoinToken::read) {
        Some(Ok(token)) => {
            let found =
                file::expiry(about, "none yet; the join token", token.expires_at(), Duration::ZERO, joins);
            (found, Security::joining(&token).ok())
        }
        Some(Err(error)) => (Finding::failure(about, error.to_string(), joins.into()), None),
        None if config.masters.iter().all(|master| is_loopback(master)) => {
            (Finding::ok(about, "none is needed: the masters are on this machine"), Some(Security::plain()))
        }
        None => {
            (Finding::failure(about, "there is neither a certificate nor a join token", joins.into()), None)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(more: &str) -> AgentFile {
        toml::from_str(&format!("zone = \"z\"\ndata_dir = \"/does/not/exist\"\n{more}")).unwrap()
    }

    #[test]
    fn a_machine_without_configuration_is_taken_for_an_instance_to_be() {
        let unconfigured: AgentFile = toml::from_str(UNCONFIGURED).unwrap();
        assert!(unconfigured.agent().is_ok());
        assert_eq!(configuration(None).verdict, Verdict::Warning);
    }

    #[test]
    fn who_has_no_certificate_is_told_how_to_get_one() {
        let remote = "masters = [\"10.0.1.10:7010\"]\n";
        let (found, security) = identity(&config(remote));
        assert_eq!(found.verdict, Verdict::Failure);
        assert!(found.advice.contains("barque authority token") && security.is_none());
        let (found, _) = identity(&config(&format!("{remote}join_token = \"barque-join-cut\"\n")));
        assert!(found.found.contains("copy all of it"), "{found:?}");
        let (found, security) = identity(&config("masters = [\"127.0.0.1:7010\"]\n"));
        assert!(found.verdict == Verdict::Ok && security.is_some_and(|security| !security.is_tls()));
    }
}
