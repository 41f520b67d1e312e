//! Keeps a running master in step with the installation's settings, which are replicated state.

pub mod document;
mod service;
pub mod startup;

use super::backup::BackupService;
use super::blobs::BlobStores;
use super::{ServerConfig, logs};
use crate::error::Error;
use barque_operations::{Caller, Consistency, OperationError, Operations};
use barque_proto::peer::v1::settings_service_server::SettingsServiceServer;
use barque_replica::{AlarmKind, BLOB_KIND};
use document::Document;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::sleep;
use toml::{Table, Value};

/// A file in the data directory, with which `barque restore --rehearsal` asks the master to drop `EXTERNAL_KEYS`.
pub const REHEARSAL_MARKER: &str = "rehearsal";
/// The settings with which a copy of the installation would delete the original's data, terminate its machines, use
/// its ACME account or mail its operators.
const EXTERNAL_KEYS: [&str; 5] = ["acme", "backup", "blobs", "machines", "mail"];

/// The keys for which [`check_change`] can fail.
const GUARDED_KEYS: [&str; 3] = ["account", "lost_after_ms", "region"];
/// The shortest heartbeat timeout. With a shorter one, a leader election would make every instance appear lost.
const LOST_AFTER_MS_MIN: i64 = 2000;

/// Delay before another attempt to commit the values of the file.
const IMPORT_BACKOFF: Duration = Duration::from_millis(500);
/// Delay before another attempt to apply the settings, such as a directory that is not mounted yet.
const APPLY_BACKOFF: Duration = Duration::from_secs(5);

/// The settings cannot be read, changed or applied.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    #[error(
        "the settings are encrypted with a key that this master lacks: copy another master's CA file or, if you have \
         replaced the CA, set them again with `barque config set --force`"
    )]
    Undecryptable,
    #[error("failed to read {key}_file {path}: {source}")]
    File { key: &'static str, path: String, source: std::io::Error },
    #[error("{0} is not set: `barque config ls` lists the keys that are")]
    NotSet(String),
    #[error("failed to save the settings in {path}: {source}")]
    Save { path: PathBuf, source: std::io::Error },
    #[error("{0} is part of every ARN, so existing resources would no longer find each other: keep it")]
    PartOfArns(String),
    #[error("{0} has no default for the whole installation: give it a value with `barque config set`")]
    NoDefault(String),
    #[error(
        "it applies the new {0} when it restarts, which it does by itself once the other masters are healthy, unless it \
         needs a passphrase"
    )]
    AwaitsRestart(String),
    #[error(
        "its server.toml selects another blob store, to which nothing would be moved: undo the edit and restart it, or \
         confirm the change with `barque config set --force`"
    )]
    FileStrandsBlobs,
    #[error("an edit of its server.toml is ignored ({0}): undo the edit and restart it")]
    RefusedEdit(Box<Self>),
    #[error("lost_after_ms must be at least {LOST_AFTER_MS_MIN}")]
    ShortHeartbeatTimeout,
    #[error(
        "{0} is not a setting of the installation: edit a host's settings in its server.toml, or use one of {keys}, \
         lost_after_ms, registry_address, timing",
        keys = document::LIVE_KEYS.join(", ")
    )]
    NotShared(String),
    #[error(
        "the images, function code, log events and metric points in the current blob store would become unavailable, \
         because they are not moved: pass --force to change the store anyway"
    )]
    StrandsBlobs,
    #[error("{0}")]
    Invalid(String),
    #[error(transparent)]
    Operation(#[from] OperationError),
    #[error(transparent)]
    Read(#[from] barque_replica::ReadError),
}

impl SettingsError {
    fn invalid(cause: impl std::fmt::Display) -> Self {
        Self::Invalid(cause.to_string().trim().replace('\n', " "))
    }
}

impl From<toml::de::Error> for SettingsError {
    fn from(error: toml::de::Error) -> Self {
        Self::invalid(error)
    }
}

/// Reads and validates a master's file.
pub(super) fn read_file(path: &Path) -> Result<Table, Error> {
    let mut file: Table = crate::config::read(path)?;
    document::inline_files(&mut file)?;

    validate(&file.clone().try_into()?)?;
    Ok(file)
}

/// Checks what does not depend on the host.
fn validate(config: &ServerConfig) -> Result<(), Error> {
    config.blobs.open_bucket()?;
    config.logs.export_endpoint()?;
    config.mail.as_ref().map(|mail| mail.relay()).transpose()?;
    config.oidc.as_ref().map(|oidc| oidc.discovery_url()).transpose()?;
    config.machines.as_ref().map(|machines| machines.driver(config.authority.clone())).transpose()?;
    config.backup.iter().try_for_each(|backup| backup.secret().map(drop))
}

/// Checks that an installation with workloads tolerates a new value.
fn check_change(key: &str, value: &Value) -> Result<(), SettingsError> {
    match (key, value) {
        ("account" | "region", _) => Err(SettingsError::PartOfArns(key.to_owned())),
        ("lost_after_ms", Value::Integer(..LOST_AFTER_MS_MIN)) => Err(SettingsError::ShortHeartbeatTimeout),
        _ => Ok(()),
    }
}

fn caller() -> Caller {
    Caller { principal: "barque:settings".to_owned() }
}

/// The settings of this master.
pub(super) struct Settings {
    operations: Operations,
    file: Table,
    /// The values of [`document::STARTUP_KEYS`] that are in effect.
    started_with: Table,
    /// The log budget that suits this master's disk.
    log_budget_mib: u64,
    blobs: BlobStores,
    /// The lock also serializes [`Settings::apply`].
    backups: Mutex<BackupService>,
    current: watch::Sender<ServerConfig>,
}

impl Settings {
    /// Returns the gRPC service through which the settings are read and changed.
    pub(super) fn service(self: &Arc<Self>) -> SettingsServiceServer<Self> {
        SettingsServiceServer::from_arc(Arc::clone(self))
    }

    /// Applies the settings as far as this master knows them. `file` is the result of [`read_file`].
    pub(super) async fn start(
        operations: &Operations,
        config: &ServerConfig,
        file: Table,
        blobs: &BlobStores,
        backups: BackupService,
    ) -> Result<Arc<Self>, Error> {
        let settings = Self {
            operations: operations.clone(),
            current: watch::Sender::new(file.clone().try_into()?),
            file,
            started_with: startup::values_of(config)?,
            log_budget_mib: logs::local_budget_mib(config)?,
            blobs: blobs.clone(),
            backups: Mutex::new(backups),
        };

        settings.apply().await;
        Ok(Arc::new(settings))
    }

    /// Subscribes to the configuration that results from the file and the installation's settings.
    pub(super) fn subscribe(&self) -> watch::Receiver<ServerConfig> {
        self.current.subscribe()
    }

    /// Commits the values that were edited in the file, and applies every change.
    pub(super) async fn run(&self) -> Infallible {
        let import = async {
            while let Err(error) = self.import().await {
                tracing::debug!(%error, "failed to commit the settings of the configuration file; retrying");
                sleep(IMPORT_BACKOFF).await;
            }
        };

        let follow = async {
            let mut changes = self.operations.replica().subscribe_rows(&[document::KIND]);
            loop {
                let is_applied = self.apply().await;
                tokio::select! {
                    Ok(()) = changes.changed() => {}
                    () = sleep(APPLY_BACKOFF), if !is_applied => {}
                    else => break,
                }
            }
        };

        tokio::join!(import, follow);
        std::future::pending().await
    }

    fn stored(&self) -> Result<Document, SettingsError> {
        let store = self.operations.replica().with_state(|state| state.store().clone());
        Document::read(&store, self.operations.sealer()?)
    }

    /// Returns the document as it will be once this master's file has been imported.
    fn desired(&self) -> Result<Document, SettingsError> {
        Ok(self.with_file(self.stored()?))
    }

    fn with_file(&self, mut document: Document) -> Document {
        let config = self.current.borrow().clone();

        let mut file = self.file.clone();
        for (key, _) in self.refused_edits(&document) {
            file.remove(key);
        }
        document.import(&self.file_id(), &file);

        // A master whose edit is refused needs a value to return to, even if that is the default.
        for (key, value) in self.started_with.iter().filter(|(key, _)| GUARDED_KEYS.contains(&key.as_str())) {
            document.values.entry(key).or_insert_with(|| value.clone());
        }

        if config.data_dir.join(REHEARSAL_MARKER).exists() {
            document.values.retain(|key, _| !EXTERNAL_KEYS.contains(&key));
        }

        document
    }

    /// Returns whether the change from `before` to `after` selects another blob store while the old one may have data.
    fn strands_blobs(&self, before: &Document, after: &Document) -> bool {
        let has_objects = || self.operations.replica().with_state(|state| state.store().count(BLOB_KIND) > 0);
        before.bucket() != after.bucket() && (before.bucket().is_some() || has_objects())
    }

    /// Identifies this master's file. A reinstalled master keeps its name, but its file is not an edit of the old one.
    fn file_id(&self) -> String {
        format!("{:x}", self.operations.replica().consensus().directory_id())
    }

    /// Returns the keys whose edits in the file would harm the installation, each with the reason.
    fn refused_edits(&self, stored: &Document) -> Vec<(&'static str, SettingsError)> {
        let mut edited = stored.clone();
        edited.import(&self.file_id(), &self.file);

        let mut refused = Vec::new();
        if self.strands_blobs(stored, &edited) {
            refused.push(("blobs", SettingsError::FileStrandsBlobs));
        }

        let has_workloads =
            self.operations.replica().with_state(|state| state.task_definitions(None).next().is_some());
        for key in GUARDED_KEYS {
            if has_workloads
                && let Some((old, new)) = stored.values.get(key).zip(edited.values.get(key))
                && old != new
                && let Err(cause) = check_change(key, new)
            {
                refused.push((key, SettingsError::RefusedEdit(cause.into())));
            }
        }
        refused
    }

    async fn import(&self) -> Result<(), SettingsError> {
        self.operations.ready(Consistency::Linearizable).await?;
        let mut document = self.desired()?;

        let members = self.operations.replica().consensus().status().members;
        document.log_budgets_mib.retain(|name, _| members.values().any(|node| node.name == *name));
        document.log_budgets_mib.insert(self.current.borrow().name.clone(), self.log_budget_mib);

        self.commit(&document).await
    }

    async fn commit(&self, document: &Document) -> Result<(), SettingsError> {
        if !self.stored().is_ok_and(|stored| stored == *document) {
            self.operations.commit(&caller(), document.to_commit(self.operations.sealer()?)?).await?;
        }

        // Usually the file does not exist.
        let _ = std::fs::remove_file(self.current.borrow().data_dir.join(REHEARSAL_MARKER));
        Ok(())
    }

    /// Applies the settings, and returns whether all of them are in effect. An alarm names the others.
    async fn apply(&self) -> bool {
        let mut backups = self.backups.lock().await;
        let loaded = self.load().map_err(Error::from);
        let config = self.current.borrow().clone();

        let operations = &self.operations;
        let networks = config.api_destination_networks.iter().filter_map(|network| network.parse().ok());
        barque_services::allow_api_destination_networks(operations, networks.collect());
        let networks = config.outbound_networks.iter().filter_map(|network| network.parse().ok());
        barque_services::allow_outbound_networks(operations, networks.collect());
        barque_services::configure_acme(operations, config.acme.settings());
        barque_services::configure_efs(operations, config.efs.settings());
        barque_services::configure_kubernetes(operations, config.kubernetes.settings());
        barque_services::configure_mail(operations, config.mail.as_ref().and_then(|mail| mail.relay().ok()));
        operations.set_rate_limits(config.rate_limits());
        operations.update_settings(|settings| {
            config.load_balancer_domain().clone_into(&mut settings.load_balancer_domain);
            settings.functions = config.functions.settings();
            settings.healthy_after_s = config.healthy_after_s;
        });

        let log_budget_mib = self.stored().ok().and_then(|document| document.log_budget_mib());

        // One setting that fails must not hold up the others.
        let results = [
            loaded,
            self.blobs.configure(&config.blobs, operations),
            logs::configure(&config, log_budget_mib.unwrap_or(self.log_budget_mib), operations),
            backups.configure(config.backup.as_ref(), operations).await,
        ];
        let causes: Vec<String> =
            results.into_iter().filter_map(Result::err).map(|error| error.to_string()).collect();

        let message =
            format!("master {} does not use the installation's settings: {}", config.name, causes.join("; "));
        operations.replica().alarms().set(AlarmKind::SettingsDiffer, (!causes.is_empty()).then_some(message));
        causes.is_empty()
    }

    /// Updates the configuration, and checks that it is the one that the operator has asked for.
    fn load(&self) -> Result<(), SettingsError> {
        let document = self.desired()?;
        let config: ServerConfig = document.overlay(&self.file).try_into()?;
        self.current.send_replace(config);

        if let Some((_, reason)) = self.refused_edits(&self.stored()?).pop() {
            return Err(reason);
        }
        self.outdated_key(&document.values)
            .map_or(Ok(()), |key| Err(SettingsError::AwaitsRestart(key.to_owned())))
    }
}
