//! `barque restore`: creates a single-master cluster from a backup.

use crate::owner::{self, Owner};
use crate::recover::{describe, finish, print};
use crate::{HostOptions, MasterService, PREVIOUS_PREFIX};
use barque_backup::{Backup, BackupError, S3, Store};
use barque_daemon::error::{Error, at};
use barque_daemon::server::settings::REHEARSAL_MARKER;
use barque_daemon::server::settings::document::{self, Document};
use barque_daemon::server::{OfMaster, ServerConfig, blobs, encryption};
use barque_daemon::{authority, logging, secret};
use barque_identity::CertificateAuthority;
use barque_proto::backup::v1::BackupHeader;
use barque_replica::StateCopy;
use barque_seal::Sealer;
use clap::Args;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The data directory cannot be used for a restore.
#[derive(Debug, thiserror::Error)]
enum DataDirError {
    #[error("failed to read {path}: {source}")]
    Read { path: PathBuf, source: io::Error },
    #[error("{0} is not empty: move its contents, or pass --force")]
    NotEmpty(PathBuf),
}

/// Environment variable with the backup's passphrase or key. Takes precedence over the configured `key_file`.
const BACKUP_KEY_VARIABLE: &str = "BARQUE_BACKUP_KEY";

/// Options of `barque restore`.
#[derive(Debug, Args)]
pub struct RestoreOptions {
    /// Backup file; directory or s3://BUCKET/PREFIX, to use its newest backup; or name of a backup in the
    /// configured location [default: the newest backup there]
    backup: Option<String>,
    /// File with the key of the backup [default: the configured one]
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    #[command(flatten)]
    of: OfMaster,
    #[command(flatten)]
    host: HostOptions,
    /// Stop this host's master, and move its data to a subdirectory of the data directory
    #[arg(long)]
    force: bool,
    /// Restore only the state, without the image layers and other blobs
    #[arg(long)]
    without_blobs: bool,
    /// Restore a copy that does not use the original's backup destination, bucket or machine driver
    #[arg(long)]
    rehearsal: bool,
    /// Read and validate the backup, but change nothing
    #[arg(long)]
    dry_run: bool,
}

/// Runs the restore. Installs and starts the master if it is to be this host's service, and otherwise prints
/// the next steps.
pub fn run(options: &RestoreOptions) -> Result<(), Error> {
    logging::start(logging::Level::default());
    let service = MasterService::find(&options.of.file, &options.host)?;
    let config = match &service {
        Some(service) => service.config.clone(),
        None if options.force || options.host.is_set() => {
            return Err(
                "--force, --name, --zone and --address apply only to the master service of this host: run \
                        the command as root, under systemd and without --config"
                    .into(),
            );
        }
        None => options.of.read()?,
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(restore(options, &config, service))
}

async fn restore(
    options: &RestoreOptions,
    config: &ServerConfig,
    mut service: Option<MasterService>,
) -> Result<(), Error> {
    let empty_check = match check_empty(&config.data_dir) {
        Err(error) if !options.dry_run && !options.force => return Err(error.into()),
        empty_check => empty_check,
    };
    let (store, name, bytes) = read(config, options.backup.as_deref()).await?;
    let secret = read_secret(config, options.key_file.as_deref())?;
    let Backup { header, state } = open(bytes, &secret).map_err(|error| format!("{name}: {error}"))?;
    let contents = state.contents();
    print(&format!(
        "{name}, created by {} in cluster {} with Barque {}: entry {}, with {}",
        header.created_by,
        header.cluster_id,
        header.version,
        contents.index,
        describe(&contents)
    ))?;
    let authority = missing_authority(config, &header)?;
    if options.dry_run {
        let result = empty_check.map_or_else(
            |reason| format!("The backup is valid, but cannot be restored here yet: {reason}"),
            |()| "The backup can be restored here".to_owned(),
        );
        return print(&format!("{result}. Nothing was changed."));
    }
    if let Some(service) = &mut service {
        if header.authority_pem.is_empty() && config.authority.as_ref().is_some_and(|file| !file.exists()) {
            return Err("the backup has no CA: pass --config with a configuration without `authority`".into());
        }
        service.check_no_quorum(&header.authority_pem).await?;
        service.inherit(&settings_of(&header, &state)?);
        service.prepare(empty_check.is_err())?;
    }
    let owner = owner::of_directory(&config.data_dir);
    if let Some(file) = authority {
        authority::write_new(file, &header.authority_pem)?;
        owner.map_or(Ok(()), |owner| owner.chown(file))?;
        print(&format!("Restored the installation's CA to {}", file.display()))?;
    }
    let cluster_id = {
        let _owner = owner.map(Owner::impersonate).transpose()?;
        let created = async {
            let sealer = encryption::open(&config.encryption, &config.data_dir, true).await?;
            if let Some(store) = store.filter(|_| !options.without_blobs) {
                restore_blobs(config, &store, &name, &secret, sealer.clone()).await?;
            }
            if options.rehearsal {
                barque_files::durable::write(&config.data_dir.join(REHEARSAL_MARKER), b"")?;
            }
            create_cluster(config, header, state, sealer).await
        };
        // After a failure, the next attempt must find the directory empty.
        created.await.inspect_err(|_| drop(clear(&config.data_dir)))?
    };
    finish(service, &cluster_id, &config.name).await
}

/// Returns the installation's settings in a backup. They are encrypted with a key of its CA.
fn settings_of(header: &BackupHeader, state: &StateCopy) -> Result<toml::Table, Error> {
    let Some(row) = state.rows(document::KIND).next().filter(|_| !header.authority_pem.is_empty()) else {
        return Ok(toml::Table::new());
    };

    let ca = CertificateAuthority::from_pem(&header.authority_pem)?;
    Ok(Document::open(row, &barque_identity::Sealer::from_ca(&ca.into()))?.values)
}

/// Restores the blobs that were copied with the backup `name`, and reports the result.
async fn restore_blobs(
    config: &ServerConfig,
    store: &Store,
    name: &str,
    secret: &[u8],
    sealer: Sealer,
) -> Result<(), Error> {
    let name = name.rsplit('/').next().unwrap_or(name);
    let restored = barque_blobs::restore(store, name, secret, blobs::disk(config, sealer)).await;
    let restored = restored.map_err(|error| format!("{error}; --without-blobs restores only the state"))?;
    let Some(restored) = restored else { return Ok(()) };
    print(&format!("Restored {} blobs", restored.objects))?;
    if restored.lost > 0 {
        print(&format!(
            "The copies of {} blobs are missing or damaged: push their images again, or restore an older backup",
            restored.lost
        ))?;
    }
    Ok(())
}

/// Creates a cluster from the backup in the empty data directory.
async fn create_cluster(
    config: &ServerConfig,
    header: BackupHeader,
    state: StateCopy,
    sealer: Sealer,
) -> Result<String, Error> {
    let mut former_cluster_ids = header.former_cluster_ids;
    // Also records the cluster ID derived from the configuration, which may match no earlier cluster.
    for id in [header.cluster_id, config.cluster_id()] {
        if !former_cluster_ids.contains(&id) {
            former_cluster_ids.push(id);
        }
    }
    let master = config.master();
    Ok(state
        .create_cluster(&config.data_dir, sealer, (master.id(), master.node()), former_cluster_ids)
        .await?)
}

/// Returns the entries of a data directory, except that of its file system and data that has been set aside.
fn entries(data_dir: &Path) -> io::Result<Vec<fs::DirEntry>> {
    let mut entries: Vec<fs::DirEntry> = fs::read_dir(data_dir)?.collect::<io::Result<_>>()?;
    entries.retain(|entry| {
        entry.file_name() != "lost+found" && !entry.file_name().to_string_lossy().starts_with(PREVIOUS_PREFIX)
    });
    Ok(entries)
}

fn clear(data_dir: &Path) -> io::Result<()> {
    entries(data_dir)?.into_iter().try_for_each(|entry| {
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())
        } else {
            fs::remove_file(entry.path())
        }
    })
}

/// Checks that `data_dir` is empty, so that existing data is never overwritten.
fn check_empty(data_dir: &Path) -> Result<(), DataDirError> {
    match entries(data_dir) {
        Ok(entries) if entries.is_empty() => Ok(()),
        Ok(_) => Err(DataDirError::NotEmpty(data_dir.to_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(source) => Err(DataDirError::Read { path: data_dir.to_owned(), source }),
    }
}

/// Returns the location, the name and the contents of the selected backup. A file has a location only if blobs are
/// stored next to it.
async fn read(
    config: &ServerConfig,
    backup: Option<&str>,
) -> Result<(Option<Store>, String, Vec<u8>), Error> {
    let (store, name) = match (backup, &config.backup) {
        (Some(location), configured) if location.starts_with("s3://") || Path::new(location).is_dir() => {
            let s3 = configured.as_ref().map(|configured| configured.s3()).unwrap_or_default();
            (Store::open(location, &s3)?, None)
        }
        // The name of a backup has no slash.
        (Some(file), configured)
            if configured.is_none() || file.contains('/') || Path::new(file).exists() =>
        {
            let bytes = fs::read(file).map_err(at(Path::new(file)))?;
            let directory = std::path::absolute(file)?.with_file_name("");
            let open = || Store::open(&directory.to_string_lossy(), &S3::default());
            return Ok((directory.join("blobs").is_dir().then(open).transpose()?, file.to_owned(), bytes));
        }
        (name, Some(configured)) => (configured.store()?, name),
        (_, None) => {
            return Err(
                "specify a backup file, directory or bucket: server.toml has no [backup] table".into()
            );
        }
    };
    let (name, bytes) = store.get(name).await?;
    Ok((Some(store), name, bytes))
}

fn read_secret(config: &ServerConfig, key_file: Option<&Path>) -> Result<Vec<u8>, Error> {
    let configured =
        config.backup.as_ref().filter(|backup| backup.key_file.as_deref().is_none_or(Path::exists));
    Ok(match (key_file, std::env::var(BACKUP_KEY_VARIABLE), configured) {
        (Some(file), _, _) => secret::read_file(file).map_err(at(file))?,
        (None, Ok(secret), _) => secret.into_bytes(),
        (None, Err(_), Some(backup)) => backup.secret()?,
        (None, Err(_), None) => secret::read("Passphrase or key of the backup")
            .map_err(|error| format!("{error}: pass the backup's key with --key-file"))?
            .into_bytes(),
    })
}

fn open(bytes: Vec<u8>, secret: &[u8]) -> Result<Backup, Error> {
    Backup::read(bytes, secret).map_err(|error| match error {
        BackupError::WrongSecret => format!("{error}: pass the correct one with --key-file").into(),
        BackupError::Damaged(_)
        | BackupError::DroppedFormat(_)
        | BackupError::Incomplete { .. }
        | BackupError::Store { .. }
        | BackupError::Source(_)
        | BackupError::NotReady(_) => error.into(),
    })
}

/// Returns the path to which the backup's CA must be written, or `None` if the CA is already present or the
/// backup has none.
fn missing_authority<'a>(config: &'a ServerConfig, header: &BackupHeader) -> Result<Option<&'a Path>, Error> {
    match (&config.authority, header.authority_pem.as_str()) {
        (None | Some(_), "") => Ok(None),
        (None, _) => {
            Err("the backup includes a CA: set `authority` in the configuration to the path where it should \
         be written"
                .into())
        }
        (Some(file), _) if !file.exists() => Ok(Some(file.as_path())),
        // The root may have been rotated since the backup was taken.
        (Some(file), backup_pem)
            if authority::read(file)?.is_successor_of(&CertificateAuthority::from_pem(backup_pem)?) =>
        {
            Ok(None)
        }
        (Some(file), _) => Err(format!(
            "{} is a different CA than the backup's, or an older version of it, so agents and users \
             do not trust it: move it away",
            file.display()
        )
        .into()),
    }
}
