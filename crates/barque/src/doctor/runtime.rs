//! What would run containers here.

use super::finding::Finding;
use crate::agent::{AgentFile, RuntimeChoice};
use barque_host::network::{self, FirewallStatus};
use barque_runtime_docker::DockerRuntime;
use barque_runtime_oci::Support;
use std::collections::BTreeSet;
use std::io;

/// What the agent would take, by the same trials.
pub(super) enum Chosen {
    /// Its own.
    Oci(Support),
    /// A Docker Engine, for this reason.
    Docker(String),
    /// Simulated containers.
    Sim,
    /// Nothing works: why not.
    None(String),
}

/// Tries what the configuration asks for.
pub(super) async fn choose(config: &AgentFile) -> Chosen {
    let no_oci = match config.runtime {
        RuntimeChoice::Sim => return Chosen::Sim,
        RuntimeChoice::Docker => None,
        RuntimeChoice::Oci | RuntimeChoice::Auto => match barque_runtime_oci::probe() {
            Ok(support) => return Chosen::Oci(support),
            Err(why) if config.runtime == RuntimeChoice::Oci => return Chosen::None(format!("oci: {why}")),
            Err(why) => Some(format!("oci does not work here: {why}")),
        },
    };
    let engine = match config.engine() {
        Ok(engine) => DockerRuntime::probe(&engine).await.map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    match (engine, no_oci) {
        (Ok(engine), None) => Chosen::Docker(format!("Docker Engine {}", engine.engine_version)),
        (Ok(engine), Some(why)) => Chosen::Docker(format!("Docker Engine {}; {why}", engine.engine_version)),
        (Err(error), None) => Chosen::None(format!("docker: {error}")),
        (Err(error), Some(why)) => Chosen::None(format!("{why}; nor does docker: {error}")),
    }
}

/// The choice, and what it does without. `is_explained`: what bounds containers has been found wanting already.
pub(super) fn containers(chosen: &Chosen, is_explained: bool) -> Vec<Finding> {
    let about = "containers";
    match chosen {
        Chosen::Sim => vec![Finding::ok(about, "simulated, as the configuration says")],
        Chosen::Docker(why) => vec![Finding::ok(about, why)],
        Chosen::None(why) => {
            let advice = "run the agent as root, or install an Engine: apt-get install docker.io".into();
            vec![Finding::failure(about, why, advice)]
        }
        Chosen::Oci(support) => {
            let is_root = nix::unistd::geteuid().is_root();
            let advice = if is_root {
                "let the agent write to /sys/fs/cgroup: if it is in a container itself, that needs --privileged"
            } else {
                "run the agent as root, if its tasks need that"
            };
            let warnings = support.warnings.iter().filter(|_| !(is_root && is_explained));
            let warnings = warnings.map(|warning| Finding::warning(about, warning, advice.into()));
            std::iter::once(Finding::ok(about, format!("oci: {}", support.summary))).chain(warnings).collect()
        }
    }
}

/// Whether the kernel supports the rules that containers need, and whether the host's firewall has them. Changes nothing.
pub(super) fn nftables() -> Finding {
    let about = "nftables";
    match network::masquerades() {
        Ok(()) => firewall(network::check_firewall(&network::BridgeConfig::default())),
        Err(why) => {
            let found = format!("{why}: containers cannot reach the world beyond this machine");
            let advice = "load what is missing: modprobe -a nf_tables nft_chain_nat nft_masq";
            Finding::warning(about, found, advice.into())
        }
    }
}

fn firewall(status: io::Result<FirewallStatus>) -> Finding {
    let about = "nftables";
    let list = |rules: BTreeSet<String>| Vec::from_iter(rules).join(", ");
    match status {
        Ok(status) if !status.missing.is_empty() => {
            let advice = "start the agent, which restores them within seconds; if it is running, its log has the cause";
            let found = format!("missing from the host's firewall: {}", list(status.missing));
            Finding::warning(about, found, advice.into())
        }
        Ok(status) if status.installed.is_empty() => {
            Finding::ok(about, "the kernel supports masquerading; no rules are needed yet")
        }
        Ok(status) => Finding::ok(about, format!("installed: {}", list(status.installed))),
        Err(error) => {
            let found = format!("failed to read the host's firewall: {error}");
            Finding::warning(about, found, "inspect it with: nft list ruleset".into())
        }
    }
}

/// Whether security groups can guard tasks: without that, none with an interface of its own comes here. Tries it in a network of its
/// own.
pub(super) fn security_groups() -> Finding {
    let about = "security groups";
    match network::guards() {
        Ok(()) => Finding::ok(about, "the kernel takes their rules"),
        Err(why) => {
            let found = format!("{why}: no task in network mode awsvpc is placed here");
            let advice = "load what is missing: modprobe -a br_netfilter nf_tables nft_ct nft_reject";
            Finding::warning(about, found, advice.into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::finding::Verdict;
    use super::*;

    #[test]
    fn missing_firewall_rules_are_named_in_a_warning() {
        let status = |missing: &[&str]| FirewallStatus {
            installed: ["rule a".to_owned()].into(),
            missing: missing.iter().map(|rule| (*rule).to_owned()).collect(),
        };
        assert_eq!(firewall(Ok(status(&[]))).verdict, Verdict::Ok);
        let finding = firewall(Ok(status(&["rule b"])));
        assert_eq!(finding.verdict, Verdict::Warning);
        assert_eq!(finding.found, "missing from the host's firewall: rule b");
    }

    #[tokio::test]
    async fn the_engine_that_is_asked_is_the_agents() {
        let elsewhere = "zone = \"z\"\nruntime = \"docker\"\ndocker_host = \"unix:///does/not/exist.sock\"\n";
        let Chosen::None(why) = choose(&toml::from_str(elsewhere).unwrap()).await else {
            panic!("no engine is there")
        };
        assert!(why.contains("/does/not/exist.sock"), "{why}");
    }
}
