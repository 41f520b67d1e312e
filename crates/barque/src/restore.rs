//! `barque restore`: a cluster of one master, made of a backup.

use crate::error::Error;
use crate::owner::{self, Owner};
use crate::recover::{describe, next_steps};
use crate::server::{OfMaster, ServerConfig, encryption};
use crate::{authority, logging, secret};
use barque_backup::{Backup, BackupError};
use barque_identity::Authority;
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

/// What opens a backup, where no configuration names a file with it.
const VARIABLE: &str = "BARQUE_BACKUP_KEY";

/// Options of `barque restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreOptions {
    /// A file, or the name of a backup in the place that the configuration names; the newest there if unset
    backup: Option<String>,
    #[command(flatten)]
    of: OfMaster,
    /// Read and check everything, and change nothing
    #[arg(long)]
    dry_run: bool,
}

/// Does it, and says what comes next.
pub(crate) fn run(options: &RestoreOptions) -> Result<(), Error> {
    logging::start(logging::Level::default());
    let config = options.of.read()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let text = runtime.block_on(restore(&config, options.backup.as_deref(), options.dry_run))?;
    Ok(io::stdout().write_all(text.as_bytes())?)
}

async fn restore(config: &ServerConfig, backup: Option<&str>, is_dry: bool) -> Result<String, Error> {
    let is_free = match check_empty(&config.data_dir) {
        Err(error) if !is_dry => return Err(error.into()),
        is_free => is_free,
    };
    let (name, bytes) = read(config, backup).await?;
    let Backup { header, state } = open(config, bytes).map_err(|error| format!("{name}: {error}"))?;
    let contents = state.contents();
    let mut text = format!(
        "{name}, made by {} of the cluster {} with Barque {}: entry {}, with {}\n",
        header.made_by,
        header.cluster_id,
        header.version,
        contents.index,
        describe(&contents)
    );
    let authority = missing_authority(config, &header)?;
    if is_dry {
        text += &is_free.map_or_else(
            |reason| format!("It can be restored, but not here yet: {reason}"),
            |()| "It can be restored here".to_owned(),
        );
        return Ok(text + ". Nothing was changed.\n");
    }
    let owner = owner::of(&config.data_dir);
    if let Some(file) = authority {
        authority::write_new(file, &header.authority_pem)?;
        owner.map_or(Ok(()), |owner| owner.give(file))?;
        text += &format!("{} is the authority of the installation again\n", file.display());
    }
    owner.map_or(Ok(()), Owner::act)?;
    let cluster_id = match begin(config, header, state).await {
        Ok(cluster_id) => cluster_id,
        Err(error) => {
            // Else the next try would find it in use.
            let _ = clear(&config.data_dir);
            return Err(error);
        }
    };
    Ok(text + &next_steps(&cluster_id, &config.name))
}

/// Makes a cluster of it, in a directory that was empty.
async fn begin(config: &ServerConfig, header: BackupHeader, state: StateCopy) -> Result<String, Error> {
    let sealer = encryption::open(&config.encryption, &config.data_dir, true).await?;
    let mut former_cluster_ids = header.former_cluster_ids;
    // The last one is what the configuration calls the cluster, which may be none that was.
    for id in [header.cluster_id, config.cluster_id()] {
        if !former_cluster_ids.contains(&id) {
            former_cluster_ids.push(id);
        }
    }
    let own = config.master();
    Ok(state.begin(&config.data_dir, sealer, (own.id(), own.node()), former_cluster_ids).await?)
}

/// What a file system keeps for itself.
const OF_THE_FILE_SYSTEM: &str = "lost+found";

fn clear(data_dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(data_dir)? {
        let entry = entry?;
        if entry.file_name() == OF_THE_FILE_SYSTEM {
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

/// What is there is never written over.
fn check_empty(data_dir: &Path) -> Result<(), DataDirError> {
    let mut entries = match fs::read_dir(data_dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(source) => return Err(DataDirError::Read { path: data_dir.to_owned(), source }),
    };
    if entries.any(|entry| entry.is_ok_and(|entry| entry.file_name() != OF_THE_FILE_SYSTEM)) {
        return Err(DataDirError::NotEmpty(data_dir.to_owned()));
    }
    Ok(())
}

async fn read(config: &ServerConfig, backup: Option<&str>) -> Result<(String, Vec<u8>), Error> {
    if let Some(file) = backup.filter(|backup| Path::new(backup).is_file()) {
        return Ok((file.to_owned(), fs::read(file)?));
    }
    let Some(place) = &config.backup else {
        return Err(
            "name the file of a backup: the configuration has no [backup] that says where they are".into()
        );
    };
    Ok(place.store()?.get(backup).await?)
}

fn open(config: &ServerConfig, bytes: Vec<u8>) -> Result<Backup, Error> {
    let configured = config.backup.as_ref().filter(|backup| backup.key_file.exists());
    let secret = match (std::env::var(VARIABLE), configured) {
        (Ok(secret), _) => secret.into_bytes(),
        (Err(_), Some(backup)) => backup.secret()?,
        (Err(_), None) => secret::read("Passphrase or key of the backup")?.into_bytes(),
    };
    Backup::read(bytes, &secret).map_err(|error| match error {
        BackupError::WrongSecret => format!("{error}: {VARIABLE} can name the right one").into(),
        BackupError::Damaged(_) | BackupError::Store { .. } | BackupError::NotReady(_) => error.into(),
    })
}

/// Where the installation's authority is to be written; `None` if it is there, or there never was one.
fn missing_authority<'a>(config: &'a ServerConfig, header: &BackupHeader) -> Result<Option<&'a Path>, Error> {
    match (&config.authority, header.authority_pem.as_str()) {
        (None | Some(_), "") => Ok(None),
        (None, _) => Err("its installation has an authority: set `authority` in the configuration to where it shall be".into()),
        (Some(file), _) if !file.exists() => Ok(Some(file.as_path())),
        // Since the backup its root may have given way to another one.
        (Some(file), earlier) if authority::read(file)?.continues(&Authority::read(earlier)?) => Ok(None),
        (Some(file), _) => Err(format!(
            "{} is another authority than that of the backup, or an earlier file of it, and agents and users do not know it: move it away",
            file.display()
        )
        .into()),
    }
}
