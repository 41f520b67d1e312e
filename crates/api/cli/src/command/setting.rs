//! `barque setting`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, table};
use barque_proto::control::v1::account_setting_service_client::AccountSettingServiceClient;
use barque_proto::control::v1::{ListAccountSettingsRequest, SetAccountSettingRequest};
use barque_proto::types::v1::AccountSetting;
use clap::Subcommand;

/// Manage account settings.
#[derive(Debug, Subcommand)]
pub enum Setting {
    /// List the effective settings
    Ls {
        /// ARN of a user or role; defaults to the whole account
        #[arg(long, default_value = "")]
        principal: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Change a setting, or reset it to its default if no value is given
    Set {
        /// Setting name, such as taskLongArnFormat
        name: String,
        /// New value
        value: Option<String>,
        /// ARN of a user or role; defaults to the whole account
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
                let mut client = AccountSettingServiceClient::new(target.connect().await?);
                let listed = client.list_account_settings(request).await?.into_inner();
                output.print(&listed, |listed| render_table(&listed.settings))
            }
            Self::Set { name, value, principal, target, output } => {
                let request = SetAccountSettingRequest { name, principal, value, ..Default::default() };
                let mut client = AccountSettingServiceClient::new(target.connect().await?);
                let set = client.set_account_setting(request).await?.into_inner();
                output.print(&set, |set| render_table(set.setting.as_slice()))
            }
        }
    }
}

fn render_table(settings: &[AccountSetting]) -> String {
    table(
        &["setting", "value"],
        settings.iter().map(|setting| vec![setting.name.clone(), setting.value.clone()]),
    )
}
