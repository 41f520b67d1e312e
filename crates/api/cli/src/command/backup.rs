//! `barque backup`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, age, table};
use barque_proto::control::v1::backups_client::BackupsClient;
use barque_proto::control::v1::{Backup as Stored, CreateBackupRequest, ListBackupsRequest};
use clap::Subcommand;

/// What to do with backups. `barque restore` begins a cluster with one.
#[derive(Debug, Subcommand)]
pub enum Backup {
    /// Make one now, and print its name once it was read back
    Create {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// List those that are kept, the newest first
    Ls {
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
                let mut client = BackupsClient::new(target.connect().await?);
                let made = client.create_backup(CreateBackupRequest {}).await?.into_inner();
                output.print(&made, |made| {
                    made.backup.as_ref().map(|made| made.name.clone()).unwrap_or_default()
                })
            }
            Self::Ls { target, output } => {
                let mut client = BackupsClient::new(target.connect().await?);
                let found = client.list_backups(ListBackupsRequest {}).await?.into_inner();
                output.print(&found, |found| match found.backups.as_slice() {
                    [] => format!("there are no backups in {}", found.location),
                    backups => table(&["name", "age", "entries", "size"], backups.iter().map(row)),
                })
            }
        }
    }
}

fn row(backup: &Stored) -> Vec<String> {
    let kib = backup.size_bytes.div_ceil(1024);
    vec![backup.name.clone(), age(backup.made_at_ms), backup.index.to_string(), format!("{kib} KiB")]
}
