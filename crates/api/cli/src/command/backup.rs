//! `barque backup`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, age, table};
use barque_proto::control::v1::backup_service_client::BackupServiceClient;
use barque_proto::control::v1::{
    Backup as Stored, CreateBackupRequest, ListBackupsRequest, ListBackupsResponse,
};
use clap::Subcommand;

/// Manage backups. Use `barque restore` to start a cluster from one.
#[derive(Debug, Subcommand)]
pub enum Backup {
    /// Create a backup, verify it and print its name
    Create {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// List retained backups, newest first
    Ls {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Show a backup
    Show {
        /// Backup name
        name: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
}

impl Backup {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Create { target, output } => {
                let mut client = BackupServiceClient::new(target.connect().await?);
                let created =
                    client.create_backup(CreateBackupRequest { ..Default::default() }).await?.into_inner();
                output.print(&created, |created| {
                    created.backup.as_ref().map(|created| created.name.clone()).unwrap_or_default()
                })
            }
            Self::Ls { target, output } => {
                output.print(&list(&target).await?, |found| match found.backups.as_slice() {
                    [] => format!("there are no backups in {}", found.location),
                    backups => render_table(backups),
                })
            }
            Self::Show { name, target, output } => {
                let found =
                    crate::lookup::find("backup", &name, list(&target).await?.backups, |it| it.name.clone())?;
                output.print(&found, |found| render_table(std::slice::from_ref(found)))
            }
        }
    }
}

async fn list(target: &Target) -> Result<ListBackupsResponse, Error> {
    Ok(BackupServiceClient::new(target.connect().await?)
        .list_backups(ListBackupsRequest {})
        .await?
        .into_inner())
}

fn render_table(backups: &[Stored]) -> String {
    table(&["name", "age", "entries", "size"], backups.iter().map(row))
}

fn row(backup: &Stored) -> Vec<String> {
    let kib = backup.size_bytes.div_ceil(1024);
    vec![backup.name.clone(), age(backup.made_at_ms), backup.index.to_string(), format!("{kib} KiB")]
}
