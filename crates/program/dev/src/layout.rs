//! Names, ports, directories and configuration files of the `barque dev` processes.

use super::options::{DevOptions, RuntimeName};
use super::tls::Tls;
use barque_agent::{AwsLogs, OperatorPolicy, RoleCredentials, Secrets, TaskPolicy};
use barque_daemon::agent::{AgentFile, RuntimeChoice};
use barque_daemon::config;
use barque_daemon::error::Error;
use barque_daemon::server::backup::BackupConfig;
use barque_daemon::server::blobs::BlobsConfig;
use barque_daemon::server::encryption::EncryptionConfig;
use barque_daemon::server::{MachinesConfig, MasterConfig, OperatorsConfig, ServerConfig, TimingName};
use barque_model::attribute;
use rand::Rng;
use rand::distr::{Alphanumeric, SampleString};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// Number of ports reserved for each kind of master listener: the maximum master count plus headroom.
const PORTS_PER_KIND: u16 = 10;

/// Layout of a development installation.
#[derive(Debug, Clone)]
pub(super) struct Layout {
    pub(super) data_dir: PathBuf,
    pub(super) runtime: RuntimeName,
    pub(super) region: String,
    /// Bind address of the masters, if it differs from their advertised address.
    pub(super) listen: Option<IpAddr>,
    pub(super) access: AccessKey,
    pub(super) tls: Option<Tls>,
    pub(super) masters: Vec<Master>,
    pub(super) agents: Vec<Agent>,
}

/// Access key for AWS clients, generated once per data directory.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct AccessKey {
    pub(super) access_key_id: String,
    pub(super) secret_access_key: String,
}

impl AccessKey {
    /// Returns this key as credentials for the agents.
    fn role(&self) -> RoleCredentials {
        RoleCredentials {
            access_key_id: self.access_key_id.clone(),
            secret_access_key: self.secret_access_key.clone(),
            session_token: String::new(),
        }
    }
}

/// Configuration and paths of one master.
#[derive(Debug, Clone)]
pub(super) struct Master {
    pub(super) config: MasterConfig,
    pub(super) data_dir: PathBuf,
    pub(super) file: PathBuf,
}

/// Configuration and paths of one agent.
#[derive(Debug, Clone)]
pub(super) struct Agent {
    pub(super) name: String,
    pub(super) zone: String,
    pub(super) ingress_address: String,
    pub(super) introspection_addr: String,
    pub(super) monitoring_addr: String,
    pub(super) data_dir: PathBuf,
    pub(super) file: PathBuf,
}

impl Layout {
    /// Computes the layout and creates its directories.
    pub(super) fn prepare(options: &DevOptions, runtime: RuntimeName) -> Result<Self, Error> {
        let data_dir = data_dir(options)?;
        let masters: Vec<Master> =
            (0..options.masters).map(|number| master(options, &data_dir, number)).collect();
        for master in &masters {
            barque_storage::check_format(&master.data_dir).map_err(|error| {
                format!("{error} (pass another --data-dir, or remove {})", data_dir.display())
            })?;
        }

        for dir in ["masters", "agents", "logs"] {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(data_dir.join(dir))?;
        }
        let access = access_key(&data_dir.join("access-key.json"))?;
        let tls = options.tls.then(|| Tls::prepare(&data_dir)).transpose()?;
        let agents: Vec<Agent> =
            (0..options.agents).map(|number| agent(options, &data_dir, number)).collect();
        let region = options.region.clone();
        let listen = options.listen;
        Ok(Self { data_dir, runtime, region, listen, access, tls, masters, agents })
    }

    /// Returns the endpoint URL for AWS clients.
    pub(super) fn aws(&self) -> String {
        self.masters.first().map(|master| self.url(&master.config.aws_addr)).unwrap_or_default()
    }

    /// Returns the endpoint URLs for gRPC clients.
    pub(super) fn grpc(&self) -> Vec<String> {
        self.masters.iter().map(|master| self.url(&master.config.control_addr)).collect()
    }

    /// Returns the client URL for a master address.
    pub(super) fn url(&self, address: &str) -> String {
        format!("{}://{address}", if self.tls.is_some() { "https" } else { "http" })
    }

    /// Reads task secrets from `secrets.toml` in the data directory, if it exists.
    fn secrets(&self) -> Result<Secrets, Error> {
        let file = self.data_dir.join("secrets.toml");
        if file.exists() { Ok(config::read(&file)?) } else { Ok(Secrets::default()) }
    }

    /// Checks that the options match the existing data, because the masters persist the initial membership
    /// and its addresses.
    fn check_matches_existing(
        &self,
        initial_masters: &[MasterConfig],
        options: &DevOptions,
    ) -> Result<(), Error> {
        let Some(first) = self.masters.first().filter(|master| master.data_dir.exists()) else {
            return Ok(());
        };
        let Ok(existing) = config::read::<ServerConfig>(&first.file) else { return Ok(()) };
        let had_tls = existing.authority.is_some();
        if existing.masters == initial_masters
            && existing.account == options.account
            && existing.region == options.region
            && had_tls == options.tls
        {
            return Ok(());
        }
        let ports_from = existing.control_addr.rsplit(':').next().unwrap_or_default();
        Err(format!(
            "{} was created with --masters {} --ports-from {ports_from} --region {} --account {}{}: \
             use the same options, or pass --data-dir DIR to create another installation",
            self.data_dir.display(),
            existing.masters.len(),
            existing.region,
            existing.account,
            if had_tls { " --tls" } else { ", and without --tls" }
        )
        .into())
    }

    /// Writes the configuration file of each process.
    pub(super) fn write_files(&self, options: &DevOptions) -> Result<(), Error> {
        let initial_masters: Vec<MasterConfig> =
            self.masters.iter().map(|master| master.config.clone()).collect();
        self.check_matches_existing(&initial_masters, options)?;
        // Capacity providers with managed scaling launch their machines as additional local agents.
        let groups = self.data_dir.join("groups");
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&groups)?;
        let template = groups.join("agent.toml");
        let region = ["AWS_REGION", "AWS_DEFAULT_REGION"].map(|name| (name, self.region.clone()));
        let bundle = self.tls.as_ref().map(|tls| ("AWS_CA_BUNDLE", tls.certificate.display().to_string()));
        let variables = region.into_iter().chain(bundle).chain([("AWS_ENDPOINT_URL", self.aws())]);
        let machines = MachinesConfig::Process {
            agent: template.clone(),
            dir: groups.clone(),
            zones: self.zones(),
            run_user_data: options.run_user_data,
            user_data_environment: variables.map(|(name, value)| (name.to_owned(), value)).collect(),
        };
        self.write_masters(options, &initial_masters, &machines)?;
        // These agents come and go, and could not share an ingress address.
        let launched = Agent { ingress_address: String::new(), ..agent(options, &groups, 0) };
        self.write_agents(options, (&template, &launched))
    }

    fn write_masters(
        &self,
        options: &DevOptions,
        initial_masters: &[MasterConfig],
        machines: &MachinesConfig,
    ) -> Result<(), Error> {
        let backup = (!options.no_backups).then(|| backup(&self.data_dir)).transpose()?;

        for master in &self.masters {
            let master_config = master.config.clone();
            let config = ServerConfig {
                name: master_config.name,
                zone: master_config.zone,
                raft_addr: master_config.raft_addr,
                control_addr: master_config.control_addr,
                aws_addr: master_config.aws_addr,
                registry_address: None,
                // Browsers and curl resolve every name below `localhost` to the first agent's ingress address.
                load_balancer_domain: Some("localhost".into()),
                api_destination_networks: ["127.0.0.0/8", "::1/128"].map(str::to_owned).into(),
                outbound_networks: Vec::new(),
                listen: self.listen,
                data_dir: master.data_dir.clone(),
                authority: self.tls.as_ref().map(|tls| tls.authority.clone()),
                join_token: None,
                aws_certificate: None,
                aws_certificate_key: None,
                region: options.region.clone(),
                account: options.account.clone(),
                access_key_id: Some(self.access.access_key_id.clone()),
                secret_access_key: Some(self.access.secret_access_key.clone()),
                cluster_id: None,
                timing: TimingName::default(),
                lease_reads: options.lease_reads,
                lost_after_ms: options.lost_after_ms,
                healthy_after_s: options.healthy_after_s,
                // Same limits as AWS, so that throttling shows up during development.
                api_rate_users: 1,
                api_rate_administrators: 1000,
                disk_free_percent_min: 10,
                kubernetes: barque_daemon::server::kubernetes::KubernetesConfig::default(),
                // The data of a development installation needs neither a second disk nor encryption.
                efs: barque_daemon::server::efs::EfsConfig {
                    local_volumes: true,
                    waive_encryption: true,
                    ..Default::default()
                },
                functions: barque_daemon::server::functions::FunctionsConfig {
                    runtimes: options.function_runtimes.iter().cloned().collect(),
                    ..Default::default()
                },
                stopped_tasks_kept_s: 3600,
                stopped_tasks_max: 100_000,
                archive_days: 30,
                archive_tasks_max: 250_000,
                archive_events_max: 250_000,
                archive_calls_max: 250_000,
                deregister_after_s: None,
                encryption: EncryptionConfig::default(),
                blobs: BlobsConfig::default(),
                logs: Default::default(),
                metrics: Default::default(),
                acme: Default::default(),
                mail: None,
                oidc: None,
                backup: backup.clone(),
                replace_masters_after_s: 300,
                operators: OperatorsConfig { updates: true },
                join: Vec::new(),
                non_voter: false,
                machines: Some(machines.clone()),
                masters: initial_masters.to_vec(),
            };
            write_secret(&master.file, &toml::to_string(&config)?)?;
        }
        Ok(())
    }

    /// Writes the configuration file of each agent, and the template for machines that capacity providers
    /// launch.
    fn write_agents(
        &self,
        options: &DevOptions,
        (template, template_agent): (&Path, &Agent),
    ) -> Result<(), Error> {
        let masters: Vec<String> =
            self.masters.iter().map(|master| master.config.control_addr.clone()).collect();
        let host = HostResources::read();
        // Tasks must not access the data of the masters or of other agents.
        let tasks = TaskPolicy {
            denied_paths: vec![self.data_dir.clone()],
            allowed_paths: options.allowed_paths.clone(),
            kubernetes_nodes: options.kubernetes_nodes,
            ..TaskPolicy::default()
        };
        // Configured secrets are available to the tasks of every agent.
        let secrets = self.secrets()?;
        let addresses = self.masters.iter().flat_map(|it| [&it.config.raft_addr, &it.config.aws_addr]);
        let ports = addresses.filter_map(|address| address.rsplit(':').next()?.parse().ok());
        let reserved_ports: Vec<u16> = ports.chain(barque_daemon::proxy::RESERVED_PORTS_DEFAULT).collect();
        let config = |agent: &Agent| AgentFile {
            cluster: "default".into(),
            name: Some(agent.name.clone()),
            zone: agent.zone.clone(),
            masters: masters.clone(),
            join_token: self.tls.as_ref().map(|tls| tls.join_token.clone()),
            data_dir: agent.data_dir.clone(),
            // Agents on one host share the image store.
            images_dir: Some(self.data_dir.join("images")),
            runtime: self.runtime.into(),
            // The agents and the capacity providers' machines share this configuration, so a task that no
            // machine could run is rejected before one is launched.
            attributes: BTreeMap::from([(attribute::MACHINE_TEMPLATE.to_owned(), String::new())]),
            ingress_address: agent.ingress_address.clone(),
            ingress_reserved_ports: Some(reserved_ports.clone()),
            introspection_addr: agent.introspection_addr.clone(),
            monitoring_addr: Some(agent.monitoring_addr.clone()),
            // Each agent offers all cores and an equal share of the memory.
            cpu_units: Some(host.cpu_units),
            memory_mib: Some(host.memory_mib / u32::from(options.agents.max(1))),
            // Ctrl-C must also stop the containers.
            stop_tasks_on_exit: true,
            tasks: tasks.clone(),
            // The operator is the developer who owns this host.
            operators: OperatorPolicy { commands: true, updates: true },
            secrets: secrets.clone(),
            // The credentials are for containers that name another server in their `awslogs-endpoint` option.
            awslogs: AwsLogs {
                credentials: Some(self.access.role()),
                to_masters: true,
                ..AwsLogs::default()
            },
            ..AgentFile::default()
        };
        for agent in &self.agents {
            write_secret(&agent.file, &toml::to_string(&config(agent))?)?;
        }
        write_secret(template, &toml::to_string(&config(template_agent))?)
    }
}

impl Layout {
    /// Returns the sorted zones that have agents.
    fn zones(&self) -> Vec<String> {
        let mut zones: Vec<String> = self.agents.iter().map(|agent| agent.zone.clone()).collect();
        zones.sort_unstable();
        zones.dedup();
        zones
    }
}

struct HostResources {
    cpu_units: u32,
    memory_mib: u32,
}

impl HostResources {
    fn read() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let memory_kib = fs::read_to_string("/proc/meminfo").ok().and_then(|text| {
            text.lines().find_map(|line| {
                line.strip_prefix("MemTotal:")?.trim().strip_suffix("kB")?.trim().parse().ok()
            })
        });
        let memory_mib = memory_kib.unwrap_or(1024 * 1024_u64) / 1024;
        Self {
            cpu_units: u32::try_from(cores * 1024).unwrap_or(u32::MAX),
            memory_mib: u32::try_from(memory_mib).unwrap_or(u32::MAX),
        }
    }
}

fn zone(region: &str, number: u16) -> String {
    // Processes are assigned to zones a, b and c round-robin.
    let letter = char::from(b'a' + u8::try_from(number % 3).unwrap_or_default());
    format!("{region}{letter}")
}

fn master(options: &DevOptions, data_dir: &Path, number: u16) -> Master {
    let name = format!("master-{}", number + 1);
    let port = |kind: u16| format!("127.0.0.1:{}", options.ports_from + kind * PORTS_PER_KIND + number);
    Master {
        data_dir: data_dir.join("masters").join(&name),
        file: data_dir.join("masters").join(format!("{name}.toml")),
        config: MasterConfig {
            zone: zone(&options.region, number),
            control_addr: port(0),
            raft_addr: port(1),
            aws_addr: port(2),
            name,
        },
    }
}

fn agent(options: &DevOptions, data_dir: &Path, number: u16) -> Agent {
    let name = format!("agent-{}", number + 1);
    let port = options.ports_from + 3 * PORTS_PER_KIND + number;
    Agent {
        zone: zone(&options.region, number),
        // The first agent has 127.0.0.1, to which the names of load balancers below `localhost` resolve.
        ingress_address: Ipv4Addr::from_bits(Ipv4Addr::LOCALHOST.to_bits() + u32::from(number)).to_string(),
        introspection_addr: format!("127.0.0.1:{port}"),
        // A second loopback address keeps the installation within its range of ports.
        monitoring_addr: format!("127.0.0.2:{port}"),
        data_dir: data_dir.join("agents").join(&name),
        file: data_dir.join("agents").join(format!("{name}.toml")),
        name,
    }
}

fn home() -> Result<PathBuf, Error> {
    std::env::home_dir()
        .filter(|home| !home.as_os_str().is_empty())
        .ok_or_else(|| "no home directory found: pass --data-dir DIR".into())
}

fn access_key(file: &Path) -> Result<AccessKey, Error> {
    if let Ok(text) = fs::read_to_string(file) {
        return serde_json::from_str(&text).map_err(|error| format!("{}: {error}", file.display()).into());
    }
    let random_string = |alphabet: &[u8], count: usize| -> String {
        let mut rng = rand::rng();
        (0..count).map(|_| char::from(alphabet[rng.random_range(0..alphabet.len())])).collect()
    };
    let base32 = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    let alphanumeric = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    let key = AccessKey {
        access_key_id: format!("AKIA{}", random_string(base32, 16)),
        secret_access_key: random_string(alphanumeric, 40),
    };
    write_secret(file, &serde_json::to_string_pretty(&key)?)?;
    Ok(key)
}

/// Returns the absolute path of the data directory.
pub(super) fn data_dir(options: &DevOptions) -> Result<PathBuf, Error> {
    match &options.data_dir {
        Some(dir) => Ok(std::path::absolute(dir)?),
        None => Ok(home()?.join(".barque/dev")),
    }
}

/// Returns the runtime of the last run with the same data.
pub(super) fn previous_runtime(options: &DevOptions) -> Option<RuntimeChoice> {
    Some(previous_agent(options)?.runtime)
}

/// Returns the settings of the first agent in the last run.
pub(super) fn previous_agent(options: &DevOptions) -> Option<AgentFile> {
    let first = agent(options, &data_dir(options).ok()?, 0);
    config::read(&first.file).ok()
}

/// Returns the settings for backups on request, whose key is generated once.
fn backup(data_dir: &Path) -> Result<BackupConfig, Error> {
    let key_file = data_dir.join("backup.key");
    if !key_file.exists() {
        write_secret(&key_file, &Alphanumeric.sample_string(&mut rand::rng(), 43))?;
    }

    let to = data_dir.join("backups");
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&to)?;
    Ok(serde_json::from_value(serde_json::json!({"to": to, "key_file": key_file, "every_s": 0}))?)
}

pub(super) fn write_secret(file: &Path, text: &str) -> Result<(), Error> {
    let mut file = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(file)?;
    file.write_all(text.as_bytes())?;
    Ok(())
}
