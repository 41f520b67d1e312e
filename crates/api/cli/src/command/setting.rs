//! `barque setting`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, table};
use barque_proto::control::v1::account_settings_client::AccountSettingsClient;
use barque_proto::control::v1::{ListAccountSettingsRequest, SetAccountSettingRequest};
use barque_proto::types::v1::AccountSetting;
use clap::Subcommand;

/// What to do with account settings.
#[derive(Debug, Subcommand)]
pub enum Setting {
    /// List what is in force
    Ls {
        /// For whom: the ARN of a user or role
        #[arg(long, default_value = "")]
        principal: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Set one; without a value the default is in force again
    Set {
        /// Its name, such as taskLongArnFormat
        name: String,
        /// Its value
        value: Option<String>,
        /// For whom: the ARN of a user or role
        #[arg(long, default_value = "")]
        principal: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
}

impl Setting {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls { principal, target, output } => {
                let request = ListAccountSettingsRequest { principal, effective: true, stale: false };
                let mut client = AccountSettingsClient::new(target.connect().await?);
                let listed = client.list_account_settings(request).await?.into_inner();
                output.print(&listed, |listed| people(&listed.settings))
            }
            Self::Set { name, value, principal, target, output } => {
                let request = SetAccountSettingRequest { name, principal, value };
                let mut client = AccountSettingsClient::new(target.connect().await?);
                let set = client.set_account_setting(request).await?.into_inner();
                output.print(&set, |set| people(set.setting.as_slice()))
            }
        }
    }
}

fn people(settings: &[AccountSetting]) -> String {
    table(&["setting", "value"], settings.iter().map(|it| vec![it.name.clone(), it.value.clone()]))
}
