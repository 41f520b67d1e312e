//! `barque setting`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, table};
use crate::{document, lookup};
use barque_proto::control::v1::account_setting_service_client::AccountSettingServiceClient;
use barque_proto::control::v1::{
    ListAccountSettingsRequest, ListAccountSettingsResponse, SetAccountSettingRequest,
};
use barque_proto::types::v1::AccountSetting;
use clap::Subcommand;
use std::path::PathBuf;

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
    /// Show the effective value of a setting
    Show {
        /// Setting name, such as taskLongArnFormat
        name: String,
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
        /// Take the value from the output of `barque setting show -o json`; - is standard input
        #[arg(long, conflicts_with = "value")]
        file: Option<PathBuf>,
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
                output.print(&list(&target, principal).await?, |listed| render_table(&listed.settings))
            }
            Self::Show { name, principal, target, output } => {
                let all = list(&target, principal).await?.settings;
                let found = lookup::find("setting", &name, all, |setting| setting.name.clone())?;
                output.print(&found, |found| render_table(std::slice::from_ref(found)))
            }
            Self::Set { name, mut value, file, principal, target, output } => {
                if let Some(file) = file {
                    value = Some(document::read::<AccountSetting>(&file, "")?.value);
                }

                let request = SetAccountSettingRequest { name, principal, value, ..Default::default() };
                let mut client = AccountSettingServiceClient::new(target.connect().await?);
                let set = client.set_account_setting(request).await?.into_inner();
                output.print(&set, |set| render_table(set.setting.as_slice()))
            }
        }
    }
}

async fn list(target: &Target, principal: String) -> Result<ListAccountSettingsResponse, Error> {
    let request = ListAccountSettingsRequest { principal, effective: true, stale: false };
    let mut client = AccountSettingServiceClient::new(target.connect().await?);
    Ok(client.list_account_settings(request).await?.into_inner())
}

fn render_table(settings: &[AccountSetting]) -> String {
    table(
        &["setting", "value"],
        settings.iter().map(|setting| vec![setting.name.clone(), setting.value.clone()]),
    )
}
