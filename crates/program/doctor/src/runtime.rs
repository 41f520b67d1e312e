//! Checks which container runtime is available.

use super::finding::Finding;
use barque_daemon::agent::{AgentFile, RuntimeChoice};
use barque_host::network::{self, FirewallStatus};
use barque_runtime_docker::DockerRuntime;
use barque_runtime_oci::Support;
use std::collections::BTreeSet;
use std::io;

/// The runtime that the agent would select, determined by the same probes.
pub(super) enum Selection {
    /// The built-in runtime.
    Oci(Support),
    /// Docker Engine, with a description that includes the reason.
    Docker(String),
    /// The simulated runtime.
    Sim,
    /// No runtime is available, with the reason.
    None(String),
}

/// Probes the runtime that the configuration requests.
pub(super) async fn choose(config: &AgentFile) -> Selection {
    let oci_error = match config.runtime {
        RuntimeChoice::Sim => return Selection::Sim,
        RuntimeChoice::Docker => None,
        RuntimeChoice::Oci | RuntimeChoice::Auto => match barque_runtime_oci::probe() {
            Ok(support) => return Selection::Oci(support),
            Err(reason) if config.runtime == RuntimeChoice::Oci => {
                return Selection::None(format!("oci: {reason}"));
            }
            Err(reason) => Some(format!("oci is unavailable: {reason}")),
        },
    };
    let engine = match config.docker_config() {
        Ok(engine) => DockerRuntime::probe(&engine).await.map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    match (engine, oci_error) {
        (Ok(engine), None) => Selection::Docker(format!("Docker Engine {}", engine.engine_version)),
        (Ok(engine), Some(reason)) => {
            Selection::Docker(format!("Docker Engine {}; {reason}", engine.engine_version))
        }
        (Err(error), None) => Selection::None(format!("docker: {error}")),
        (Err(error), Some(reason)) => Selection::None(format!("{reason}; docker is unavailable: {error}")),
    }
}

/// Reports the selected runtime and its limitations. `has_host_problem` is true if an earlier host check has
/// already reported a problem.
pub(super) fn containers(selection: &Selection, has_host_problem: bool) -> Vec<Finding> {
    let check_name = "containers";
    match selection {
        Selection::Sim => vec![Finding::ok(check_name, "simulated, as configured")],
        Selection::Docker(reason) => vec![Finding::ok(check_name, reason)],
        Selection::None(reason) => {
            let advice = "run the agent as root, or install Docker Engine: apt-get install docker.io".into();
            vec![Finding::failure(check_name, reason, advice)]
        }
        Selection::Oci(support) => {
            let is_root = nix::unistd::geteuid().is_root();
            let advice = if is_root {
                "give the agent write access to /sys/fs/cgroup; an agent that runs in a container \
                 needs --privileged"
            } else {
                "run the agent as root if its tasks need this"
            };
            let warnings = support.warnings.iter().filter(|_| !(is_root && has_host_problem));
            let warnings = warnings.map(|warning| Finding::warning(check_name, warning, advice.into()));
            std::iter::once(Finding::ok(check_name, format!("oci: {}", support.summary)))
                .chain(warnings)
                .collect()
        }
    }
}

/// Checks that the kernel supports the nftables rules that containers need and that they are installed.
/// Changes nothing.
pub(super) fn nftables() -> Finding {
    let check_name = "nftables";
    match network::probe_masquerade() {
        Ok(()) => firewall(network::check_firewall(&network::BridgeConfig::default())),
        Err(reason) => {
            let found = format!("{reason}: containers cannot reach external networks");
            let advice = "load the missing modules: modprobe -a nf_tables nft_chain_nat nft_masq";
            Finding::warning(check_name, found, advice.into())
        }
    }
}

fn firewall(status: io::Result<FirewallStatus>) -> Finding {
    let check_name = "nftables";
    let list = |rules: BTreeSet<String>| Vec::from_iter(rules).join(", ");
    match status {
        Ok(status) if !status.missing.is_empty() => {
            let advice = "start the agent, which restores them within seconds; if it is running, its log has the cause";
            let found = format!("missing from the host's firewall: {}", list(status.missing));
            Finding::warning(check_name, found, advice.into())
        }
        Ok(status) if status.installed.is_empty() => {
            Finding::ok(check_name, "the kernel supports masquerading; no rules are needed yet")
        }
        Ok(status) => Finding::ok(check_name, format!("installed: {}", list(status.installed))),
        Err(error) => {
            let found = format!("failed to read the host's firewall: {error}");
            Finding::warning(check_name, found, "inspect it with: nft list ruleset".into())
        }
    }
}

/// Checks, in a separate network namespace, that security groups can be enforced. Otherwise no `awsvpc` task
/// is placed on this host.
pub(super) fn security_groups() -> Finding {
    let check_name = "security groups";
    match network::probe_security_groups() {
        Ok(()) => Finding::ok(check_name, "supported by the kernel"),
        Err(reason) => {
            let found = format!("{reason}: awsvpc tasks will not be placed on this host");
            let advice = "load the missing modules: modprobe -a br_netfilter nf_tables nft_ct nft_reject";
            Finding::warning(check_name, found, advice.into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::finding::Severity;
    use super::*;

    #[test]
    fn warns_about_missing_firewall_rules() {
        let status = |missing: &[&str]| FirewallStatus {
            installed: ["rule a".to_owned()].into(),
            missing: missing.iter().map(|rule| (*rule).to_owned()).collect(),
        };
        assert_eq!(firewall(Ok(status(&[]))).severity, Severity::Ok);
        let finding = firewall(Ok(status(&["rule b"])));
        assert_eq!(finding.severity, Severity::Warning);
        assert_eq!(finding.message, "missing from the host's firewall: rule b");
    }

    #[tokio::test]
    async fn probes_configured_docker_host() {
        let config_text =
            "zone = \"z\"\nruntime = \"docker\"\ndocker_host = \"unix:///does/not/exist.sock\"\n";
        let Selection::None(reason) = choose(&toml::from_str(config_text).unwrap()).await else {
            panic!("expected no runtime to be available")
        };
        assert!(reason.contains("/does/not/exist.sock"), "{reason}");
    }
}
