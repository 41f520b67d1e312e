//! Plans and applies the installation of an agent.

use super::host::{self, HostOptions};
use super::layout::{self, Stored};
use super::service::{self, Service};
use super::{report, token};
use barque_daemon::agent::{self, AgentFile};
use barque_daemon::error::Error;
use barque_daemon::{known_masters, registration};
use barque_doctor::Preflight;
use barque_identity::{Credentials, JoinToken, Security, enrol, rejoin};
use barque_model::HostRole;
use barque_proto::agent::v1::GetRegistrationResponse;
use std::net::IpAddr;
use std::time::SystemTime;
use toml::Table;

/// The desired state of this host's agent.
pub(super) struct AgentPlan {
    table: Table,
    /// The settings in effect, which include those from `ecs.config`.
    config: AgentFile,
    token: JoinToken,
    /// The agent's existing certificate, if it is still usable.
    credentials: Option<Credentials>,
    /// Whether neither an option nor an earlier installation names the zone.
    has_default_zone: bool,
}

/// Returns the settings in effect for a configuration.
pub(super) fn settings(mut table: Table) -> Result<AgentFile, Error> {
    table.entry("zone").or_insert("".into());
    table.entry("masters").or_insert(Vec::<String>::new().into());
    agent::with_host_settings(table)
}

/// Stores the proxy variables of this process in `table`, because the service does not inherit them. Returns
/// the resulting settings.
fn adopt_proxy(table: &mut Table) -> Result<AgentFile, Error> {
    let before = settings(table.clone())?;
    let mut after = before.clone();
    after.adopt_host_proxy();
    for (key, old, new) in [
        ("http_proxy", before.http_proxy, after.http_proxy),
        ("https_proxy", before.https_proxy, after.https_proxy),
        ("no_proxy", before.no_proxy, after.no_proxy),
    ] {
        table.extend(new.filter(|new| Some(new) != old.as_ref()).map(|new| (key.to_owned(), new.into())));
    }
    settings(table.clone())
}

/// Returns the certificate in the agent's data directory.
pub(super) fn read_credentials(config: &AgentFile) -> Option<Credentials> {
    Credentials::from_pem(&std::fs::read_to_string(agent::identity_file(config)).ok()?).ok()
}

/// Rejects a token of another installation than that of this host's agent.
pub(super) fn check_same_installation(token: &JoinToken) -> Result<(), Error> {
    let Some(table) = Stored::installed(Service::Agent)? else { return Ok(()) };
    if read_credentials(&settings(table)?).is_some_and(|own| !token.matches_credentials(&own)) {
        return Err("this host is an agent of another installation: run `barque uninstall` first".into());
    }
    Ok(())
}

impl AgentPlan {
    /// Plans an agent and checks the host.
    pub(super) async fn new(
        options: &HostOptions,
        cluster: Option<&str>,
        is_master: bool,
        token: JoinToken,
        checks: &mut Preflight,
    ) -> Result<Self, Error> {
        let stored = Stored::read(Service::Agent)?;
        let has_default_zone = options.zone.is_none() && stored.is_none();
        let mut table = stored.as_ref().map(|stored| stored.table.clone()).unwrap_or_default();
        options.apply(&mut table, Stored::installed(Service::Master)?.as_ref())?;
        let grant = token.grant();
        let granted = grant.cluster.as_str();
        table.insert("cluster".to_owned(), cluster.unwrap_or(granted).into());
        table.extend(grant.group.clone().map(|group| ("group".to_owned(), group.into())));
        if grant.roles.contains(&HostRole::Ingress) {
            table.entry("ingress_address").or_insert("auto".into());
        }
        // The task network uses only IPv4.
        let address = options.address.filter(IpAddr::is_ipv4);
        table.extend(address.map(|address| ("address".to_owned(), address.to_string().into())));
        let mut config = adopt_proxy(&mut table)?;
        // A master's host reaches the other masters directly.
        if (is_master || Stored::installed(Service::Master)?.is_some())
            && (config.http_proxy.is_some() || config.https_proxy.is_some())
        {
            config.proxy_masters = table.entry("proxy_masters").or_insert(false.into()).as_bool();
        }
        if config.cluster != granted {
            let named = &config.cluster;
            let source = if cluster == Some(named) { "--cluster" } else { "ECS_CLUSTER in ecs.config" };
            return Err(format!(
                "{source} is {named}, but the join token is for the cluster {granted}: run `barque join-token \
                 --cluster {named}` on a master to get one for it"
            )
            .into());
        }
        let is_usable =
            |own: &Credentials| token.matches_credentials(own) && own.renewable_until() > SystemTime::now();
        let credentials = read_credentials(&config).filter(is_usable);
        match stored.filter(|stored| !stored.is_uninstalled && credentials.is_some()) {
            Some(stored) => host::check_unchanged(&stored.table, &table, &["name", "zone", "cluster"])?,
            None => token::check_expiry(&token)?,
        }
        checks.agent_host(&config).await;
        Ok(Self { table, config, token, credentials, has_default_zone })
    }

    /// Returns the masters to contact.
    fn seeds(&self) -> Vec<String> {
        let own = self
            .credentials
            .as_ref()
            .map(|_| known_masters::read(&self.config.data_dir, self.token.masters()));
        own.unwrap_or_else(|| self.token.masters().to_vec())
    }

    /// Checks that the masters are reachable and would accept this agent.
    pub(super) async fn check_masters(&mut self, checks: &mut Preflight) -> Result<(), Error> {
        checks.masters(&self.seeds(), &self.security(None)?).await?;
        let region = self.check_registration().await?.region;

        if self.has_default_zone {
            crate::scope::set_default_zone(&mut self.table, &region);
            self.config.zone = settings(self.table.clone())?.zone;
        }
        Ok(())
    }

    /// Returns the transport security for `credentials`, or for a host that has only the token.
    fn security(&self, credentials: Option<&Credentials>) -> Result<Security, Error> {
        let security =
            credentials.map_or_else(|| Security::from_join_token(&self.token), Security::from_credentials)?;
        Ok(security.with_proxy(self.config.proxy()))
    }

    async fn check_registration(&self) -> Result<GetRegistrationResponse, Error> {
        let security = self.security(self.credentials.as_ref())?;
        let cluster = &self.config.cluster;
        let response = registration::get(&self.seeds(), &security, Some(&self.token), &self.config).await;
        let response = response.map_err(|error| {
            let hint = "; if this host's certificate was revoked, run `barque uninstall --purge` first";
            // On a master, that command would also delete the replicated state.
            let is_applicable = self.credentials.is_some() && !Service::Master.config_file().exists();
            format!("no master accepted this host: {error}{}", if is_applicable { hint } else { "" })
        })?;
        if !response.is_cluster_available {
            return Err(format!(
                "cluster {cluster} does not exist: run `barque cluster create {cluster}` on a master"
            )
            .into());
        }
        if !response.conflicting_instance.is_empty() && !response.is_connected {
            return Err(format!(
                "the instance {id} is already named {}: choose another name with --name or, if this host replaces \
                 it, run `barque instance deregister {id} --cluster {cluster} --force` on a master",
                self.name(),
                id = response.conflicting_instance,
            )
            .into());
        }
        Ok(response)
    }

    fn name(&self) -> &str {
        self.config.name.as_deref().unwrap_or_default()
    }

    /// Installs the agent and waits until its instance is connected. The token is not stored: the agent
    /// starts with a certificate.
    pub(super) async fn apply(&self) -> Result<(), Error> {
        let registration = self.check_registration().await?;
        let data_dir = &self.config.data_dir;
        let issued;
        let credentials = match &self.credentials {
            Some(credentials) => credentials,
            None => {
                issued = enrol(&self.seeds(), &self.token, &self.config.proxy()).await?;
                &issued
            }
        };
        // A deregistered instance returns with its data, and a registered one gets the token's roles.
        let has_new_grant =
            self.credentials.is_some() && registration.grant != self.token.grant().to_string();
        if has_new_grant {
            rejoin(&self.seeds(), credentials, &self.token, &self.config.proxy()).await?;
        }
        service::create_directories()?;
        if self.credentials.is_none() {
            Service::Agent.stop()?;
            // The checkpoint belongs to another instance.
            if data_dir.join("origin").exists() || agent::identity_file(&self.config).exists() {
                layout::set_aside(data_dir)?;
            }
            layout::create_dir(data_dir, 0o700)?;
            credentials.write(&agent::identity_file(&self.config))?;
        }
        let mut table = self.table.clone();
        if !registration.is_connected || !table.contains_key("masters") {
            // The token's addresses are included because they may lead to the masters through NAT.
            let mut masters = [registration.masters.as_slice(), self.token.masters()].concat();
            masters.sort();
            masters.dedup();
            table.insert("masters".into(), masters.into());
            table.remove("join_token");
        }
        let is_changed = layout::write_config(Service::Agent, &table, 0)?;
        Service::Agent.start(is_changed || has_new_grant)?;
        let security = self.security(Some(credentials))?;
        let seeds = self.seeds();
        let is_connected = async || {
            let response = registration::get(&seeds, &security, None, &self.config).await?;
            if response.is_connected { Ok(()) } else { Err("the masters report no session".into()) }
        };
        Service::Agent.wait_until("register", is_connected).await?;
        report(&format!(
            "Agent {} is connected as instance {} of cluster {} in zone {}.",
            self.name(),
            credentials.identity().name(),
            self.config.cluster,
            self.config.zone
        ));
        Ok(())
    }
}
