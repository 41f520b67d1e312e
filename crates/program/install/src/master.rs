//! Plans and applies the installation of a master.

pub(super) mod recovery;

use super::admin::Admin;
use super::host::{self, HostOptions};
use super::layout::{self, CA_FILE, LEFT_MARKER, Stored};
use super::service::{self, Service};
use super::{credentials, membership, report, token, warn};
use crate::scope::{self, ScopeOptions};
use barque_daemon::error::Error;
use barque_daemon::server::ServerConfig;
use barque_daemon::server::settings::startup;
use barque_daemon::{authority, known_masters};
use barque_doctor::Preflight;
use barque_identity::{CertificateAuthority, JoinToken, Role, Security, fetch_ca};
use barque_model::{ClusterName, Grant};
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::network_service_client::NetworkServiceClient;
use barque_proto::control::v1::{
    CreateClusterRequest, GetStatusResponse, Master, RaiseFeatureLevelRequest, SetNetworkEncryptionRequest,
};
use barque_storage::Owner;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use toml::{Table, Value};

/// The address settings and their ports.
const PORTS: [(&str, u16); 3] = [("control_addr", 7010), ("raft_addr", 7020), ("aws_addr", 7030)];
/// The settings that a data directory is bound to.
const IDENTIFYING_KEYS: [&str; 3] = ["name", "zone", "raft_addr"];
/// Time to wait for the leader to promote learners, which it checks once a second.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(30);
/// Time after which a master that copies nothing more counts as stuck. It spans several repairs.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(120);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The desired state of this host's master.
pub(super) struct MasterPlan {
    table: Table,
    config: ServerConfig,
    pub(super) ca: CertificateAuthority,
    /// gRPC addresses of the installation's masters.
    masters: Vec<String>,
    /// A data directory whose contents belong to an earlier membership or installation.
    obsolete_dir: Option<PathBuf>,
}

/// What this host has from an earlier master.
pub(super) struct Existing {
    table: Table,
    pub(super) config: ServerConfig,
    pub(super) is_uninstalled: bool,
}

impl Existing {
    pub(super) fn read() -> Result<Option<Self>, Error> {
        let Some(Stored { table, is_uninstalled }) = Stored::read(Service::Master)? else { return Ok(None) };
        Ok(Some(Self { config: parse(&table)?, table, is_uninstalled }))
    }

    pub(super) fn ca(&self) -> Result<Option<CertificateAuthority>, Error> {
        self.config.authority.as_deref().and_then(layout::find).map(|file| authority::read(&file)).transpose()
    }

    /// Returns the ID of the Raft cluster that the data directory belongs to.
    pub(super) fn cluster_id(&self) -> Option<String> {
        Some(Owner::from_data_dir(&self.config.data_dir).ok()??.cluster_id)
    }

    pub(super) fn has_data(&self) -> bool {
        has_data(&self.config.data_dir)
    }
}

pub(super) fn has_data(data_dir: &Path) -> bool {
    data_dir.join("raft").exists()
}

fn parse(table: &Table) -> Result<ServerConfig, Error> {
    table
        .clone()
        .try_into()
        .map_err(|error| format!("{}: {error}", Service::Master.config_file().display()).into())
}

/// Returns the gRPC addresses of all masters that a master's host knows, including its own.
pub(super) fn known_masters(config: &ServerConfig) -> Vec<String> {
    let initial = config.masters.iter().map(|master| master.control_addr.clone());
    let configured: Vec<String> =
        [config.control_addr.clone()].into_iter().chain(initial).chain(config.join.clone()).collect();
    known_masters::read(&config.data_dir, &configured)
}

/// Rejects a token of another installation than that of this host's master.
pub(super) fn check_same_installation(token: &JoinToken) -> Result<(), Error> {
    let installed = Existing::read()?.filter(|existing| !existing.is_uninstalled);
    let file = installed.and_then(|existing| existing.config.authority).unwrap_or_else(|| CA_FILE.into());
    if file.exists() && !token.matches_ca(&authority::read(&file)?) {
        return Err("this host is a master of another installation: run `barque uninstall` first".into());
    }
    Ok(())
}

/// Returns `base` with the options and defaults applied. `masters` select the default address.
fn configure(mut base: Table, options: &HostOptions, masters: &[String]) -> Result<Table, Error> {
    options.apply(&mut base, Stored::installed(Service::Agent)?.as_ref())?;
    if options.address.is_some() || !base.contains_key("raft_addr") {
        let ip = options.address.map_or_else(|| host::detect_address(masters), Ok)?;
        base.extend(
            PORTS.map(|(key, port)| (key.to_owned(), Value::from(SocketAddr::new(ip, port).to_string()))),
        );
    }
    base.entry("data_dir").or_insert(Service::Master.default_data_dir().into());
    base.entry("authority").or_insert(CA_FILE.into());
    Ok(base)
}

/// Rejects data whose configuration is gone, because nothing shows which installation it belongs to.
fn check_no_unknown_data() -> Result<(), Error> {
    let dir = Service::Master.default_data_dir();
    if has_data(Path::new(dir)) {
        let file = Service::Master.config_file().display();
        return Err(format!(
            "{dir} holds a master's data: restore {file}, or run `barque uninstall --purge --force`"
        )
        .into());
    }
    Ok(())
}

impl MasterPlan {
    /// Plans the first master of a new installation, or the completion or resumption of an earlier one.
    pub(super) fn first(
        options: &HostOptions,
        scope: &ScopeOptions,
        checks: &mut Preflight,
    ) -> Result<Self, Error> {
        let is_obsolete =
            |old: &Existing| old.is_uninstalled && (Path::new(LEFT_MARKER).exists() || !old.has_data());
        let (table, ca, obsolete_dir) = match Existing::read()? {
            Some(old) if is_obsolete(&old) => {
                (new_installation(options, scope)?, None, Some(old.config.data_dir))
            }
            Some(old) if !old.is_uninstalled && !old.config.join.is_empty() => {
                return Err(
                    "this host has joined an existing installation as a master: run `barque join-token` \
                            to add hosts to it, or `barque uninstall` to leave it"
                        .into(),
                );
            }
            // A run that failed before the first start may have used a wrong name or address.
            Some(old) if !old.has_data() && old.config.masters.len() == 1 => {
                let mut table = configure(old.table.clone(), options, &[])?;
                scope.apply(&mut table, options.zone.as_deref());
                (with_initial_member(table)?, old.ca()?, None)
            }
            Some(old) => {
                barque_storage::check_format(&old.config.data_dir)?;
                scope.check_unchanged(&old.config.region, &old.config.account)?;
                let table = configure(old.table.clone(), options, &[])?;
                host::check_unchanged(&old.table, &table, &IDENTIFYING_KEYS)?;
                let ca = old.ca()?.ok_or(
                    "this master's CA file is missing: restore it, or run `barque uninstall --purge --force`",
                )?;
                (table, Some(ca), None)
            }
            None => {
                check_no_unknown_data()?;
                let ca = Path::new(CA_FILE).exists().then(|| authority::read(Path::new(CA_FILE)));
                (new_installation(options, scope)?, ca.transpose()?, None)
            }
        };
        let config = parse(&table)?;
        let ca = ca.map_or_else(CertificateAuthority::generate, Ok)?;
        checks.master_host(&config);
        Ok(Self { masters: vec![config.control_addr.clone()], table, config, ca, obsolete_dir })
    }

    /// Plans a master that joins the installation of `token`, or is already its member.
    pub(super) async fn joining(
        options: &HostOptions,
        token: &JoinToken,
        checks: &mut Preflight,
    ) -> Result<Self, Error> {
        let existing = Existing::read()?;
        let own_ca =
            existing.as_ref().map(Existing::ca).transpose()?.flatten().filter(|ca| token.matches_ca(ca));
        let is_foreign = |old: &&Existing| old.is_uninstalled && own_ca.is_none();
        let reused = existing.as_ref().filter(|old| !is_foreign(old));
        if existing.is_none() {
            check_no_unknown_data()?;
        }
        let mut table =
            configure(reused.map(|old| old.table.clone()).unwrap_or_default(), options, token.masters())?;
        let seeds =
            [token.masters(), &reused.map(|old| known_masters(&old.config)).unwrap_or_default()].concat();
        let ca = match own_ca {
            Some(ca) if reused.is_some_and(|old| !old.is_uninstalled) => ca,
            Some(_) | None => {
                token::check_expiry(token)?;
                checks.masters(token.masters(), &Security::from_join_token(token)?).await?;
                fetch_ca(token.masters(), token).await?
            }
        };
        let own = parse(&table)?.master();
        let admin = Admin::new(&ca, &own.name)?;
        // The token's masters come first, because this host may know only those of an abandoned Raft cluster.
        let status = match admin.status(token.masters()).await {
            Ok(status) => status,
            Err(_) if reused.is_some() => admin.status(&seeds).await.map_err(no_quorum)?,
            Err(error) => return Err(no_quorum(error)),
        };
        let is_member = |name: &str| status.masters.iter().any(|master| master.name == name);
        let is_current = |old: &&Existing| {
            is_member(&old.config.name) && old.cluster_id().as_ref() == Some(&status.cluster_id)
        };
        let current = reused.filter(is_current);
        let masters = addresses(&status);
        if let Some(old) = current {
            host::check_unchanged(&old.table, &table, &IDENTIFYING_KEYS)?;
        } else {
            let member = membership::find(&status.masters, &own)?;
            if let Some(member) = member {
                table.insert("zone".into(), member.zone.clone().into());
            }
            check_not_serving(&admin, reused, &status).await?;
            table.retain(|key, _| !["masters", "cluster_id", "join_token"].contains(&key));
            let others = masters.iter().filter(|address| **address != own.control_addr);
            table.insert("join".into(), others.cloned().collect::<Vec<_>>().into());
            inherit_settings(&mut table, &ca, &own.name, &status).await?;
            if options.zone.is_none() && member.is_none() {
                let region = parse(&table)?.region;
                scope::set_default_zone(&mut table, &region);
            }
            let peers =
                status.masters.iter().filter(|master| master.role == "LEADER" && master.name != own.name);
            checks.raft_ports(peers.map(|master| master.raft.as_str())).await;
        }
        let config = parse(&table)?;
        checks.master_host(&config);
        let is_obsolete = |old: &&Existing| current.is_none() && (old.has_data() || reused.is_none());
        let obsolete_dir = existing.as_ref().filter(is_obsolete).map(|old| old.config.data_dir.clone());
        Ok(Self { table, config, ca, masters, obsolete_dir })
    }

    /// Returns the options for an agent on the same host.
    pub(super) fn host(&self) -> HostOptions {
        let address = self.config.control_addr.parse().ok().map(|address: SocketAddr| address.ip());
        let name = Some(self.config.name.clone());
        let zone = Some(self.config.zone.clone());
        // An agent that is already installed keeps its settings.
        let is_installed = Service::Agent.config_file().exists();
        let (name, zone, address) = if is_installed { (None, None, None) } else { (name, zone, address) };
        HostOptions { name, zone, address }
    }

    /// Returns a token for an agent on the same host, which is trusted with every role because the host has the CA.
    pub(super) fn agent_token(&self, cluster: Option<&str>) -> Result<JoinToken, Error> {
        let stored = Stored::read(Service::Agent)?.map(|stored| stored.table).unwrap_or_default();
        let installed = super::agent::settings(stored)?;

        let grant = Grant::new(ClusterName::new(cluster.unwrap_or(&installed.cluster))?);
        let grant = grant.with_all_roles().with_group(installed.group)?;
        Ok(token::issue(&self.ca, Role::Agent, grant, None, &self.masters))
    }

    /// Installs the master and waits until it serves. Returns the gRPC addresses of all masters.
    pub(super) async fn apply(&self) -> Result<Vec<String>, Error> {
        let group = self.install()?;
        let config = &self.config;
        let admin = Admin::new(&self.ca, &self.config.name)?;
        let own = [config.control_addr.clone()];
        let goal =
            format!("join a quorum (the other masters must be able to connect to {})", config.raft_addr);
        let goal = if config.masters.len() == 1 { "start" } else { &goal };
        let mut status = Service::Master.wait_until(goal, async || admin.status(&own).await).await?;
        let deadline = Instant::now() + PROMOTION_TIMEOUT;
        while membership::is_promotion_pending(&status.masters) {
            if Instant::now() >= deadline {
                warn("the leader has not promoted the new masters to voters; see `barque status`");
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            status = admin.status(&own).await.unwrap_or(status);
        }
        let masters = addresses(&status);
        credentials::write(config, &self.ca, &admin, &masters).await?;
        if config.masters.len() == 1 && config.cluster_id.is_some() {
            if status.instance_count == 0 {
                self.encrypt_network(&admin).await?;
            }
            self.finish_bootstrap(&admin, group).await?;
        }

        let status = self.wait_for_data(&admin, status).await?;
        let is_voter =
            status.masters.iter().any(|master| master.name == config.name && membership::is_voter(master));
        report(&format!(
            "Master {} is ready at {} in zone {}, as a {}.\n{}",
            config.name,
            config.control_addr,
            config.zone,
            if is_voter { "voter" } else { "learner" },
            membership::describe_tolerance(&status.masters)
        ));
        Ok(masters)
    }

    /// Waits until this master can stand in for another, for as long as it makes progress.
    async fn wait_for_data(
        &self,
        admin: &Admin,
        mut status: GetStatusResponse,
    ) -> Result<GetStatusResponse, Error> {
        let name = &self.config.name;
        let mut previous = String::new();
        let mut changed_at = Instant::now();
        let mut reported_at = Instant::now();

        while let Some(own) =
            status.masters.iter().find(|master| master.name == *name && !master.fault.is_empty())
        {
            if own.fault != previous {
                previous.clone_from(&own.fault);
                changed_at = Instant::now();
            } else if changed_at.elapsed() >= PROGRESS_TIMEOUT {
                let advice = "do not stop another master until `barque status` exits with 0";
                return Err(format!("master {name} is a member, but {previous}; {advice}").into());
            }

            if reported_at.elapsed() >= REPORT_INTERVAL {
                report(&format!("Waiting: {previous}."));
                reported_at = Instant::now();
            }

            tokio::time::sleep(POLL_INTERVAL).await;
            status = admin.status(std::slice::from_ref(&self.config.control_addr)).await.unwrap_or(status);
        }

        Ok(status)
    }

    /// Writes the files and starts the service. Returns the ID of the service's group.
    fn install(&self) -> Result<u32, Error> {
        let (user, group) = service::create_user()?;
        service::create_directories()?;
        let ca_file = self.config.authority.as_deref().unwrap_or(Path::new(CA_FILE));
        if let Some(dir) = &self.obsolete_dir {
            Service::Master.stop()?;
            layout::create_dir(dir, 0o700)?;
            std::os::unix::fs::chown(dir, Some(user), Some(group))
                .map_err(layout::failed_to("change the owner of", dir))?;
            let previous = layout::set_aside(dir)?;
            for file in [ca_file, Service::Master.config_file()] {
                let name = file.file_name().unwrap_or_default();
                layout::move_file(&layout::retained(file), &previous.join(name))?;
            }
        }
        let is_changed = layout::write_config(Service::Master, &self.table, group)?;
        if !ca_file.exists() {
            layout::write(ca_file, self.ca.to_pem().as_bytes(), 0o600, (user, group))?;
        }
        layout::remove_file(&layout::retained(ca_file))?;
        layout::remove_file(Path::new(LEFT_MARKER))?;
        Service::Master.start(is_changed)?;
        Ok(group)
    }

    /// Turns on the encryption of task traffic, if the kernel of this host allows it.
    async fn encrypt_network(&self, admin: &Admin) -> Result<(), Error> {
        if let Err(error) = barque_host::network::probe_wireguard().await {
            warn(&format!(
                "task traffic between hosts will not be encrypted, because this kernel lacks WireGuard ({error}); \
                 once all hosts have it, run `barque network encrypt`"
            ));
            return Ok(());
        }

        let mut networks = NetworkServiceClient::new(admin.channel(&self.config.control_addr)?);
        let request = SetNetworkEncryptionRequest { enabled: true, force: false, ..Default::default() };
        let encrypted = networks.set_network_encryption(request).await;
        encrypted.map_err(|status| format!("failed to turn on encryption: {}", status.message()))?;
        Ok(())
    }

    /// Completes a new installation, and then removes `[[masters]]` from the configuration. With that list, a
    /// master that has lost its disk could bootstrap a second Raft cluster instead of rejoining.
    async fn finish_bootstrap(&self, admin: &Admin, group: u32) -> Result<(), Error> {
        let channel = admin.channel(&self.config.control_addr)?;
        let failed =
            |status: tonic::Status| format!("failed to set up the installation: {}", status.message());
        let mut masters = MasterServiceClient::new(channel.clone());
        masters.raise_feature_level(RaiseFeatureLevelRequest::default()).await.map_err(failed)?;
        let cluster = CreateClusterRequest { name: "default".into(), ..CreateClusterRequest::default() };
        ClusterServiceClient::new(channel).create_cluster(cluster).await.map_err(failed)?;
        let mut table = self.table.clone();
        table.remove("masters");
        // Repository URIs must not change with the membership.
        table.entry("registry_address").or_insert(self.config.registry_address().into());
        layout::write_config(Service::Master, &table, group).map(drop)
    }
}

/// Adds the settings that a master needs before it can read the replicated ones.
async fn inherit_settings(
    table: &mut Table,
    ca: &CertificateAuthority,
    name: &str,
    status: &GetStatusResponse,
) -> Result<(), Error> {
    if !status.registry_address.is_empty() {
        table.insert("registry_address".into(), status.registry_address.clone().into());
    }

    let security =
        Security::for_master(CertificateAuthority::from_pem(&ca.to_pem())?.into(), name, Vec::new())?;
    match crate::settings::get(&addresses(status), &security).await {
        Ok(settings) => table.extend(startup::select(&settings)),
        // The masters of an earlier release have no such service. An alarm reports any difference.
        Err(error) => warn(&error.to_string()),
    }
    Ok(())
}

fn new_installation(options: &HostOptions, scope: &ScopeOptions) -> Result<Table, Error> {
    let mut table = configure(Table::new(), options, &[])?;
    scope.apply(&mut table, options.zone.as_deref());
    table.insert("cluster_id".into(), format!("{:016x}", rand::random::<u64>()).into());
    with_initial_member(table)
}

/// Makes the configured master the only initial member.
fn with_initial_member(mut table: Table) -> Result<Table, Error> {
    let config = parse(&table)?;

    // An address that is added after the first start would count as an edit, and could undo `barque config set`.
    let previous_default = config.masters.first().map(|master| &master.aws_addr);
    if config.registry_address.as_ref().is_none_or(|address| Some(address) == previous_default) {
        table.insert("registry_address".into(), config.aws_addr.clone().into());
    }

    let members = Value::try_from([config.master()])?;
    table.insert("masters".into(), members);
    Ok(table)
}

/// Rejects setting aside the data of a master that has a quorum in another Raft cluster with the same CA, such
/// as the original of a restored copy.
async fn check_not_serving(
    admin: &Admin,
    existing: Option<&Existing>,
    joined: &GetStatusResponse,
) -> Result<(), Error> {
    let is_other = |old: &&Existing| old.cluster_id().is_some_and(|id| id != joined.cluster_id);
    if let Some(old) = existing.filter(is_other)
        && admin.status(std::slice::from_ref(&old.config.control_addr)).await.is_ok()
    {
        return Err(
            "this host is a working master of another Raft cluster: run `barque uninstall` first".into()
        );
    }
    Ok(())
}

fn addresses(status: &GetStatusResponse) -> Vec<String> {
    status.masters.iter().map(|master: &Master| master.grpc.clone()).collect()
}

fn no_quorum(error: Error) -> Error {
    format!("failed to reach a master that has a quorum: {error}").into()
}
