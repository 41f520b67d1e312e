//! The master configuration file.

fn networks<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let networks = Vec::<String>::deserialize(deserializer)?;
    match networks.iter().find(|network| network.parse::<barque_services::IpNet>().is_err()) {
        Some(invalid) => {
            Err(serde::de::Error::custom(format!("{invalid} is not a CIDR block such as 10.0.0.0/8")))
        }
        None => Ok(networks),
    }
}

#[cfg(test)]
mod reference;

use super::acme::AcmeConfig;
use super::backup::BackupConfig;
use super::blobs::BlobsConfig;
use super::efs::EfsConfig;
use super::encryption::EncryptionConfig;
use super::functions::FunctionsConfig;
use super::kubernetes::KubernetesConfig;
use super::logs::{LogsConfig, MetricsConfig};
use super::machines::MachinesConfig;
use super::mail::MailConfig;
use super::oidc::OidcConfig;
use barque_consensus::Timing;
use barque_controller::Retention;
use barque_operations::rate::RateLimits;
use barque_replica::ArchiveLimits;
use barque_storage::Node;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

/// The master configuration file (see `deploy/server.toml`).
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServerConfig {
    /// Name of this master, unique in the installation.
    pub name: String,
    /// Availability zone.
    pub zone: String,
    /// Advertised address for other masters.
    pub raft_addr: String,
    /// Advertised address for gRPC clients and agents.
    pub control_addr: String,
    /// Advertised address for AWS clients.
    pub aws_addr: String,
    /// The `HOST[:PORT]` with which the URIs of ECR repositories begin, identical on all masters. It must lead to the
    /// AWS port of any master. If unset, it is the `aws_addr` of the first entry of `masters`, or else this master's.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "registry_host")]
    pub registry_address: Option<String>,
    /// The domain in which new load balancers get their DNS names. If unset, it is
    /// `barque.internal`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "domain")]
    pub load_balancer_domain: Option<String>,
    /// CIDR blocks that EventBridge's API destinations may call without TLS. They and SNS subscriptions may call these
    /// even if they contain loopback, link-local or metadata addresses. Everyone who may create either can reach them
    /// from this master.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "networks")]
    pub api_destination_networks: Vec<String>,
    /// CIDR blocks that pull-through cache rules and OpenID Connect providers may use even if they contain loopback,
    /// link-local or metadata addresses. Agents have a setting of the same name.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "networks")]
    pub outbound_networks: Vec<String>,
    /// Local address to bind the three ports to, if it differs from the advertised one, as behind NAT or a
    /// proxy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listen: Option<IpAddr>,
    /// Directory for the Raft log and snapshots.
    pub data_dir: PathBuf,
    /// CA file from `barque authority create`, identical on all masters. If set, all ports use TLS. If unset,
    /// all addresses must be on loopback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority: Option<PathBuf>,
    /// Token from `barque authority token --master`. A joining master exchanges it for the CA, which it
    /// writes to the `authority` path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join_token: Option<String>,
    /// Certificate chain for AWS clients that trust a different CA: this master's certificate followed by any
    /// intermediates. Reloaded when it changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aws_certificate: Option<PathBuf>,
    /// Private key of `aws_certificate`, if it is not in the same file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aws_certificate_key: Option<PathBuf>,
    /// Region used in ARNs and request signatures.
    #[serde(default = "default_region")]
    pub region: String,
    /// Account ID used in ARNs.
    #[serde(default = "default_account")]
    pub account: String,
    /// Root access key of the account, which has all permissions and is not subject to policies. If unset, a
    /// new installation creates an administrator user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_key_id: Option<String>,
    /// Secret of the root access key, 40 characters long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_access_key: Option<String>,
    /// Raft cluster ID. If unset, initial masters derive it from `masters`, and a joining master fetches it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// `lan`, `regional` (if unset) or `wan`: the tolerated round trip between masters, which determines the
    /// failover time.
    #[serde(default, skip_serializing_if = "super::logs::is_default")]
    pub timing: TimingName,
    /// Whether this master's reads rely on the leader's lease instead of a round of heartbeats; `false` if
    /// unset. Reads can then be stale if the clock of any master runs more than 5% fast or slow.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lease_reads: bool,
    /// The heartbeat timeout, after which an agent is considered lost. Agents send eight heartbeats per
    /// timeout.
    #[serde(default = "default_lost_after_ms")]
    pub lost_after_ms: u64,
    /// How long a task without a health check must run to count as healthy, unless its service overrides
    /// this. 0 means immediately, unless a circuit breaker is enabled.
    #[serde(default = "default_healthy_after_s")]
    pub healthy_after_s: u32,
    /// API rate limit per user, operator or role, as a multiple of the ECS limits. 0 means no limit.
    #[serde(default = "default_api_rate_users")]
    pub api_rate_users: u32,
    /// API rate limit for administrators, in the same unit.
    #[serde(default = "default_api_rate_administrators")]
    pub api_rate_administrators: u32,
    /// The disk is nearly full while its free space is below both this percentage and 4 GiB.
    #[serde(default = "default_disk_free_percent_min")]
    pub disk_free_percent_min: u32,
    /// How long stopped tasks remain visible in the ECS API; afterwards they exist only in the archive.
    #[serde(default = "default_stopped_tasks_kept_s")]
    pub stopped_tasks_kept_s: u32,
    /// Maximum number of stopped tasks in the state, regardless of age.
    #[serde(default = "default_stopped_tasks_max")]
    pub stopped_tasks_max: usize,
    /// Number of days that this master archives stopped tasks and events.
    #[serde(default = "default_archive_days")]
    pub archive_days: u32,
    /// Maximum number of archived tasks, about 1 KiB each.
    #[serde(default = "default_archive_tasks_max")]
    pub archive_tasks_max: usize,
    /// Maximum number of archived events (`barque events`), about 300 bytes each.
    #[serde(default = "default_archive_events_max")]
    pub archive_events_max: usize,
    /// Maximum number of consecutive audit trail records (`barque audit`), about 300 bytes each. As many older ones are
    /// kept as well, in equal shares for all principals.
    #[serde(default = "default_archive_calls_max")]
    pub archive_calls_max: usize,
    /// Time without heartbeats after which an instance is forcibly deregistered; never if unset. Set it far
    /// above the duration of a reboot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deregister_after_s: Option<u64>,
    /// Source of the secret that decrypts the data directory.
    #[serde(default)]
    pub encryption: EncryptionConfig,
    /// Where image layers and other blobs are stored.
    #[serde(default, skip_serializing_if = "BlobsConfig::is_default")]
    pub blobs: BlobsConfig,
    /// Storage, quotas and export of CloudWatch Logs.
    #[serde(default, skip_serializing_if = "super::logs::is_default")]
    pub logs: LogsConfig,
    /// Storage of CloudWatch metrics.
    #[serde(default, skip_serializing_if = "super::logs::is_default")]
    pub metrics: MetricsConfig,
    /// Where the data of EFS file systems is.
    #[serde(default, skip_serializing_if = "super::logs::is_default")]
    pub efs: EfsConfig,
    /// Where and how Lambda functions run.
    #[serde(default, skip_serializing_if = "super::logs::is_default")]
    pub functions: FunctionsConfig,
    /// Where and how Kubernetes clusters run.
    #[serde(default, skip_serializing_if = "super::logs::is_default")]
    pub kubernetes: KubernetesConfig,
    /// The certificate authority that issues the certificates of load balancers.
    #[serde(default, skip_serializing_if = "super::logs::is_default")]
    pub acme: AcmeConfig,
    /// The relay through which notifications are mailed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mail: Option<MailConfig>,
    /// Single sign-on for the console.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oidc: Option<OidcConfig>,
    /// Backup destination and schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupConfig>,
    /// How long a master can be unreachable before a spare in its zone replaces it as a voter. 0 disables
    /// replacement.
    #[serde(default = "default_replace_masters_after_s")]
    pub replace_masters_after_s: u64,
    /// Operations that operators may perform on this master.
    #[serde(default)]
    pub operators: OperatorsConfig,
    /// gRPC addresses of the masters that this one asks to join if it has no data. Empty for the initial
    /// masters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub join: Vec<String>,
    /// Whether this master joins as a read-only member that never votes.
    #[serde(default)]
    pub non_voter: bool,
    /// Driver that launches and terminates machines for capacity providers with managed scaling.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machines: Option<MachinesConfig>,
    /// Initial members of the cluster, including this master. Empty for a master that joins later.
    #[serde(default)]
    pub masters: Vec<MasterConfig>,
}

/// The `[operators]` table of the master configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OperatorsConfig {
    /// Whether operators may replace the binary (`barque upgrade`).
    pub updates: bool,
}

/// Name and addresses of a master.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MasterConfig {
    /// Name of the master, unique in the installation.
    pub name: String,
    /// Availability zone.
    pub zone: String,
    /// Advertised address for other masters.
    pub raft_addr: String,
    /// Advertised address for gRPC clients and agents.
    pub control_addr: String,
    /// Advertised address for AWS clients.
    pub aws_addr: String,
}

/// Raft timing profile, chosen by the round trip between masters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TimingName {
    /// Round trips up to 50 ms.
    Lan,
    /// Round trips up to 150 ms.
    #[default]
    Regional,
    /// Round trips up to 400 ms.
    Wan,
}

impl From<TimingName> for Timing {
    fn from(name: TimingName) -> Self {
        match name {
            TimingName::Lan => Self::Lan,
            TimingName::Regional => Self::Regional,
            TimingName::Wan => Self::Wan,
        }
    }
}

impl MasterConfig {
    /// Returns the Raft node ID, derived from the name. Names are never reused, so neither are IDs.
    pub fn id(&self) -> u64 {
        barque_operations::master::node_id_for(&self.name)
    }

    pub fn node(&self) -> Node {
        Node {
            name: self.name.clone(),
            raft_addr: self.raft_addr.clone(),
            control_addr: self.control_addr.clone(),
            aws_addr: self.aws_addr.clone(),
            zone: self.zone.clone(),
            ..Node::default()
        }
    }
}

/// Returns the bind address for the advertised `address`: the same port on `listen`, if that is set.
pub fn bound_address(address: &str, listen: Option<IpAddr>) -> String {
    let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
    match (listen, port) {
        (Some(ip), Some(port)) => SocketAddr::new(ip, port).to_string(),
        // An address without a port produces a descriptive error when it is bound.
        _ => address.to_owned(),
    }
}

impl ServerConfig {
    /// Returns the bind addresses for Raft, gRPC and AWS, in that order.
    pub fn bound_addresses(&self) -> [String; 3] {
        [&self.raft_addr, &self.control_addr, &self.aws_addr]
            .map(|address| bound_address(address, self.listen))
    }

    /// Returns the address with which repository URIs begin.
    pub fn registry_address(&self) -> String {
        let default = self.masters.first().map_or(&self.aws_addr, |first| &first.aws_addr);
        self.registry_address.as_ref().unwrap_or(default).clone()
    }

    /// Returns the domain of load balancers' DNS names.
    pub(crate) fn load_balancer_domain(&self) -> &str {
        self.load_balancer_domain.as_deref().unwrap_or(barque_operations::DEFAULT_LOAD_BALANCER_DOMAIN)
    }

    /// Returns this master's name and addresses.
    pub fn master(&self) -> MasterConfig {
        MasterConfig {
            name: self.name.clone(),
            zone: self.zone.clone(),
            raft_addr: self.raft_addr.clone(),
            control_addr: self.control_addr.clone(),
            aws_addr: self.aws_addr.clone(),
        }
    }

    /// Returns the retention of stopped tasks in the replicated state.
    pub(crate) fn retention(&self) -> Retention {
        Retention {
            duration_ms: u64::from(self.stopped_tasks_kept_s) * 1000,
            count_max: self.stopped_tasks_max,
        }
    }

    /// Returns how long a voter can be unreachable before it is replaced, or `None` if replacement is
    /// disabled.
    pub(crate) fn replace_masters_after(&self) -> Option<Duration> {
        Some(Duration::from_secs(self.replace_masters_after_s)).filter(|after| !after.is_zero())
    }

    /// Returns the limits of this master's archive.
    pub fn archive(&self) -> ArchiveLimits {
        ArchiveLimits {
            retention: Duration::from_secs(u64::from(self.archive_days) * 24 * 60 * 60),
            tasks_max: self.archive_tasks_max,
            events_max: self.archive_events_max,
            calls_max: self.archive_calls_max,
        }
    }

    /// Returns the API rate limits.
    pub(crate) const fn rate_limits(&self) -> RateLimits {
        RateLimits { users: self.api_rate_users, administrators: self.api_rate_administrators }
    }

    /// Returns the initial members by node ID.
    pub(crate) fn initial_members(&self) -> BTreeMap<u64, Node> {
        self.masters.iter().map(|master| (master.id(), master.node())).collect()
    }

    /// Returns the configured cluster ID, or else a digest of the initial members, on which they agree
    /// without coordination.
    pub fn cluster_id(&self) -> String {
        if let Some(id) = &self.cluster_id {
            return id.clone();
        }
        let mut names: Vec<String> =
            self.masters.iter().map(|master| format!("{} {}", master.name, master.raft_addr)).collect();
        names.sort();
        hex::encode(&Sha256::digest(names.join("\n"))[..8])
    }
}

/// Accepts only what container tools take for a registry's host in an image name.
fn registry_host<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let address = String::deserialize(deserializer)?;
    let is_authority = address.parse::<axum::http::uri::Authority>().is_ok_and(|authority| {
        authority.host() == address
            || authority.port().is_some_and(|port| format!("{}:{port}", authority.host()) == address)
    });
    if !is_authority || !(address.contains(['.', ':']) || address == "localhost") {
        return Err(serde::de::Error::custom("expected HOST:PORT, or a host name with a dot"));
    }
    Ok(Some(address))
}

/// Accepts a DNS name that leaves room for the name of a load balancer.
fn domain<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let name = String::deserialize(deserializer)?;
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    if name.len() > 190 || !name.split('.').all(is_label) {
        return Err(serde::de::Error::custom(
            "expected a domain name without a final dot, such as example.com",
        ));
    }
    Ok(Some(name))
}

fn default_region() -> String {
    "us-east-1".into()
}

fn default_account() -> String {
    "000000000000".into()
}

fn default_lost_after_ms() -> u64 {
    8000
}

fn default_healthy_after_s() -> u32 {
    barque_model::healthy_after::HEALTHY_AFTER_S
}

fn default_api_rate_users() -> u32 {
    RateLimits::default().users
}

fn default_api_rate_administrators() -> u32 {
    RateLimits::default().administrators
}

fn default_disk_free_percent_min() -> u32 {
    10
}

fn default_stopped_tasks_kept_s() -> u32 {
    3600
}

fn default_stopped_tasks_max() -> usize {
    Retention::default().count_max
}

fn default_replace_masters_after_s() -> u64 {
    300
}

fn default_archive_days() -> u32 {
    30
}

fn default_archive_tasks_max() -> usize {
    250_000
}

fn default_archive_events_max() -> usize {
    250_000
}

fn default_archive_calls_max() -> usize {
    250_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deploy_example_is_valid() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/server.toml");
        let config: ServerConfig = crate::config::read(path.as_ref()).unwrap();
        assert_eq!(config.initial_members().len(), 3);
        assert!(config.initial_members().contains_key(&config.master().id()));
    }

    /// A malformed file must produce either an error or a configuration whose accessors do not panic.
    #[test]
    fn malformed_files_never_panic() {
        const VALUES: [&str; 12] = [
            "",
            "\"\"",
            "\"\\u0000\"",
            "0",
            "-1",
            "4294967295",
            "18446744073709551616",
            "1e999",
            "true",
            "[]",
            "{a = 1}",
            "2026-01-01",
        ];
        let text = include_str!("../../../../../deploy/server.toml");
        let lines: Vec<&str> = text.lines().collect();
        let mut parsed = 0;
        let mut check = |text: &str| {
            if let Ok(config) = toml::from_str::<ServerConfig>(text) {
                let _ =
                    (config.initial_members(), config.cluster_id(), config.archive(), config.rate_limits());
                parsed += 1;
            }
        };
        for (index, line) in lines.iter().enumerate() {
            let Some((key, _)) = line.trim_start_matches("# ").split_once(" = ") else { continue };
            for value in VALUES {
                let mutated = format!("{key} = {value}");
                check(&[&lines[..index], &[&mutated], &lines[index + 1..]].concat().join("\n"));
            }
            check(&[&lines[..=index], &lines[index..]].concat().join("\n"));
            check(&lines[..index].join("\n"));
        }
        assert!(parsed > 50, "{parsed}");
    }

    #[test]
    fn binds_advertised_address_unless_listen_is_set() {
        assert_eq!(bound_address("10.0.1.10:7020", None), "10.0.1.10:7020");
        assert_eq!(bound_address("master-1.example:7020", "0.0.0.0".parse().ok()), "0.0.0.0:7020");
        assert_eq!(bound_address("10.0.1.10:7020", "::".parse().ok()), "[::]:7020");
        assert_eq!(bound_address("nowhere", "::".parse().ok()), "nowhere");
    }

    #[test]
    fn registry_address_is_validated_and_defaults_to_first_master() {
        let example = include_str!("../../../../../deploy/server.toml");
        let mut config: ServerConfig = toml::from_str(example).unwrap();
        config.aws_addr = config.masters[1].aws_addr.clone();
        assert_eq!(config.registry_address(), config.masters[0].aws_addr);
        let parse =
            |address| toml::from_str::<ServerConfig>(&format!("registry_address = '{address}'\n{example}"));
        for valid in ["registry.example", "registry:7030", "[::1]:7030"] {
            assert_eq!(parse(valid).unwrap().registry_address(), valid);
        }
        for invalid in ["", "registry", "https://a.example", "a.example/b", "ann@a.example:1", "a.example:x"]
        {
            assert!(parse(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn cluster_id_ignores_member_order() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/server.toml");
        let config: ServerConfig = crate::config::read(path.as_ref()).unwrap();
        let mut other = config.clone();
        other.masters.reverse();
        assert_eq!(config.cluster_id(), other.cluster_id());
        other.masters.pop();
        assert_ne!(config.cluster_id(), other.cluster_id());
    }
}
