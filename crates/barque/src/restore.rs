//! `barque restore`: creates a single-master cluster from a backup.

use crate::error::Error;
use crate::owner::{self, Owner};
use crate::recover::{describe, next_steps};
use crate::server::{OfMaster, ServerConfig, encryption};
use crate::{authority, logging, secret};
use barque_backup::{Backup, BackupError};
use barque_identity::CertificateAuthority;
use barque_proto::backup::v1::BackupHeader;
use barque_replica::StateCopy;
use clap::Args;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The data directory cannot be used for a restore.
#[derive(Debug, thiserror::Error)]
enum DataDirError {
    #[error("failed to read {path}: {source}")]
    Read { path: PathBuf, source: io::Error },
    #[error("{0} is not empty: move its contents or set another data_dir")]
    NotEmpty(PathBuf),
}

/// Environment variable with the backup's passphrase or key. Takes precedence over `key_file`.
const BACKUP_KEY_VARIABLE: &str = "BARQUE_BACKUP_KEY";

/// Options of `barque restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreOptions {
    /// Backup file, or name of a backup in the configured location; defaults to the newest backup there
    backup: Option<String>,
    #[command(flatten)]
    of: OfMaster,
    /// Read and validate the backup, but change nothing
    #[arg(long)]
    dry_run: bool,
}

/// Runs the restore and prints the next steps.
pub(crate) fn run(options: &RestoreOptions) -> Result<(), Error> {
    logging::start(logging::Level::default());
    let config = options.of.read()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let text = runtime.block_on(restore(&config, options.backup.as_deref(), options.dry_run))?;
    Ok(io::stdout().write_all(text.as_bytes())?)
}

async fn restore(config: &ServerConfig, backup: Option<&str>, is_dry_run: bool) -> Result<String, Error> {
    let empty_check = match check_empty(&config.data_dir) {
        Err(error) if !is_dry_run => return Err(error.into()),
        empty_check => empty_check,
    };
    let (name, bytes) = read(config, backup).await?;
    let Backup { header, state } = open(config, bytes).map_err(|error| format!("{name}: {error}"))?;
    let contents = state.contents();
    let mut text = format!(
        "{name}, created by {} in cluster {} with Barque {}: entry {}, with {}\n",
        header.created_by,
        header.cluster_id,
        header.version,
        contents.index,
        describe(&contents)
    );
    let authority = missing_authority(config, &header)?;
    if is_dry_run {
        text += &empty_check.map_or_else(
            |reason| format!("The backup is valid, but cannot be restored here yet: {reason}"),
            |()| "The backup can be restored here".to_owned(),
        );
        return Ok(text + ". Nothing was changed.\n");
    }
    let owner = owner::of_directory(&config.data_dir);
    if let Some(file) = authority {
        authority::write_new(file, &header.authority_pem)?;
        owner.map_or(Ok(()), |owner| owner.chown(file))?;
        text += &format!("Restored the installation's CA to {}\n", file.display());
    }
    owner.map_or(Ok(()), Owner::impersonate)?;
    let cluster_id = match create_cluster(config, header, state).await {
        Ok(cluster_id) => cluster_id,
        Err(error) => {
            // Otherwise the next attempt would find the directory non-empty.
            let _ = clear(&config.data_dir);
            return Err(error);
        }
    };
    Ok(text + &next_steps(&cluster_id, &config.name))
}

/// Creates a cluster from the backup in the empty data directory.
async fn create_cluster(
    config: &ServerConfig,
    header: BackupHeader,
    state: StateCopy,
) -> Result<String, Error> {
    let sealer = encryption::open(&config.encryption, &config.data_dir, true).await?;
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

/// Directory that belongs to the file system and is ignored.
const LOST_AND_FOUND: &str = "lost+found";

fn clear(data_dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(data_dir)? {
        let entry = entry?;
        if entry.file_name() == LOST_AND_FOUND {
            continue;
        }
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())
        } else {
            fs::remove_file(entry.path())
        }?;
    }
    Ok(())
}

/// Checks that `data_dir` is empty, so that existing data is never overwritten.
fn check_empty(data_dir: &Path) -> Result<(), DataDirError> {
    let mut entries = match fs::read_dir(data_dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(source) => return Err(DataDirError::Read { path: data_dir.to_owned(), source }),
    };
    if entries.any(|entry| entry.is_ok_and(|entry| entry.file_name() != LOST_AND_FOUND)) {
        return Err(DataDirError::NotEmpty(data_dir.to_owned()));
    }
    Ok(())
}

async fn read(config: &ServerConfig, backup: Option<&str>) -> Result<(String, Vec<u8>), Error> {
    if let Some(file) = backup.filter(|backup| Path::new(backup).is_file()) {
        return Ok((file.to_owned(), fs::read(file)?));
    }
    let Some(backup_config) = &config.backup else {
        return Err("specify a backup file: the configuration has no [backup] table".into());
    };
    Ok(backup_config.store()?.get(backup).await?)
}

fn open(config: &ServerConfig, bytes: Vec<u8>) -> Result<Backup, Error> {
    let configured = config.backup.as_ref().filter(|backup| backup.key_file.exists());
    let secret = match (std::env::var(BACKUP_KEY_VARIABLE), configured) {
        (Ok(secret), _) => secret.into_bytes(),
        (Err(_), Some(backup)) => backup.secret()?,
        (Err(_), None) => secret::read("Passphrase or key of the backup")?.into_bytes(),
    };
    Backup::read(bytes, &secret).map_err(|error| match error {
        BackupError::WrongSecret => format!("{error}: set {BACKUP_KEY_VARIABLE} to the correct one").into(),
        BackupError::Damaged(_) | BackupError::Store { .. } | BackupError::NotReady(_) => error.into(),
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
