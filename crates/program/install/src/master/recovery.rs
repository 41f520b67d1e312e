//! Installs the result of `barque recover` or `barque restore` as this host's master service.

use super::{Existing, MasterPlan, configure, known_masters, parse};
use crate::admin::Admin;
use crate::host::HostOptions;
use crate::layout::{self, CONFIG_DIR, failed_to};
use crate::service::{self, Service};
use crate::{report, token};
use barque_cli::context::{Contexts, SYSTEM_FILE};
use barque_daemon::authority;
use barque_daemon::error::Error;
use barque_daemon::server::ServerConfig;
use barque_daemon::server::settings::startup;
use barque_doctor::Preflight;
use barque_identity::CertificateAuthority;
use std::fs::File;
use std::os::unix::fs::chown;
use std::path::Path;
use toml::Table;

/// The master service of this host, which need not be installed yet.
pub(crate) struct MasterService {
    table: Table,
    pub(crate) config: ServerConfig,
    _lock: File,
}

impl MasterService {
    /// Returns the service if `config_file` is its configuration and this process can manage it. Settings that
    /// the configuration lacks get the same defaults as in `barque init`. Changes nothing.
    pub(crate) fn find(config_file: &Path, options: &HostOptions) -> Result<Option<Self>, Error> {
        let is_system_file = std::path::absolute(config_file)? == Service::Master.config_file();
        if !is_system_file || !service::can_manage() {
            return Ok(None);
        }
        let lock = service::lock_host()?;
        let stored = Existing::read()?;
        // A master without TLS cannot have a context or join tokens.
        if stored.as_ref().is_some_and(|stored| stored.config.authority.is_none()) {
            return Ok(None);
        }
        let table = configure(stored.map(|stored| stored.table).unwrap_or_default(), options, &[])?;
        Ok(Some(Self { config: parse(&table)?, table, _lock: lock }))
    }

    /// Fails if other masters that this host knows of have a quorum. Agents would leave them for the new cluster.
    pub(crate) async fn check_no_quorum(&self, backup_ca_pem: &str) -> Result<(), Error> {
        let ca = match &self.config.authority {
            Some(file) if file.exists() => authority::read(file)?,
            Some(_) | None => CertificateAuthority::from_pem(backup_ca_pem)?,
        };
        // Root's context also lists the masters, and survives the loss of the data directory.
        let contexts = Contexts::load(Path::new(SYSTEM_FILE)).unwrap_or_default().contexts.into_values();
        let urls = contexts.flat_map(|context| context.endpoints);
        let mut others = known_masters(&self.config);
        others.extend(urls.map(|url| url.trim_start_matches("https://").to_owned()));
        others.retain(|address| *address != self.config.control_addr);
        let Ok(status) = Admin::new(&ca, &self.config.name)?.status(&others).await else { return Ok(()) };
        Err(format!(
            "master {} still has a quorum, so a restore would split the installation. To add this host to it, run \
             `barque join --master`. To return to the backup, first stop all masters",
            status.answered_by
        )
        .into())
    }

    /// Adds those settings of a backup that the master needs in its file, unless the file has them.
    pub(crate) fn inherit(&mut self, settings: &Table) {
        for (key, value) in startup::select(settings) {
            self.table.entry(key).or_insert(value);
        }
    }

    /// Checks the host, stops the service, and creates its user and an empty data directory. Existing data
    /// moves to a subdirectory if `sets_aside`.
    pub(crate) fn prepare(&self, sets_aside: bool) -> Result<(), Error> {
        let mut checks = Preflight::default();
        checks.master_host(&self.config);
        checks.finish()?;
        Service::Master.stop()?;
        let (user, group) = service::create_user()?;
        service::create_directories()?;
        let data_dir = &self.config.data_dir;
        layout::create_dir(data_dir.parent().unwrap_or(data_dir), 0o755)?;
        layout::create_dir(data_dir, 0o700)?;
        if sets_aside {
            // The data of an uninstalled master is useless without its CA.
            let ca = layout::retained(Path::new(layout::CA_FILE));
            layout::move_file(&ca, &layout::set_aside(data_dir)?.join("authority.pem"))?;
        }
        // Root has probably just copied these keys to the host.
        let keys = self
            .config
            .authority
            .iter()
            .chain(self.config.backup.as_ref().and_then(|backup| backup.key_file.as_ref()));
        for path in keys.filter(|key| key.starts_with(CONFIG_DIR) && key.exists()).chain([data_dir]) {
            chown(path, Some(user), Some(group)).map_err(failed_to("change the owner of", path))?;
        }
        Ok(())
    }

    /// Configures the service as the only master of `cluster_id`, starts it, and prints the join commands.
    pub(crate) async fn start(self, cluster_id: &str) -> Result<(), Error> {
        // Fails only if a provider is already installed.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let mut table = self.table;
        // These settings would lead the master to the abandoned cluster if it later lost its disk.
        table.retain(|key, _| !["masters", "join", "join_token", "non_voter"].contains(&key));
        table.entry("registry_address").or_insert(self.config.registry_address().into());
        table.insert("cluster_id".into(), cluster_id.into());
        let config = parse(&table)?;
        let ca = authority::read(config.authority.as_deref().unwrap_or(Path::new(layout::CA_FILE)))?;
        let plan =
            MasterPlan { masters: vec![config.control_addr.clone()], table, config, ca, obsolete_dir: None };
        if plan.config.encryption.passphrase {
            plan.install()?;
            report(
                "Run `barque unlock`, and then `barque init` to create root's context and print the join commands.",
            );
            return Ok(());
        }
        let masters = plan.apply().await?;
        if !crate::settings::of_master(&plan.config)
            .await
            .is_ok_and(|settings| settings.contains_key("backup"))
        {
            report("Backups are not configured.");
        }
        token::print_join_commands(&plan.ca, &masters)
    }
}
