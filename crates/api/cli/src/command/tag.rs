//! `barque tag`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, table};
use barque_proto::control::v1::tag_service_client::TagServiceClient;
use barque_proto::control::v1::{ChangeTagsRequest, ListTagsRequest};
use barque_proto::types::v1::Tag as WireTag;
use clap::Subcommand;

/// Manage tags.
#[derive(Debug, Subcommand)]
pub enum Tag {
    /// List the tags of a resource
    Ls {
        /// Resource ARN
        arn: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Add or update tags
    Set {
        /// Resource ARN
        arn: String,
        /// Tags to set
        #[arg(required = true, value_name = "KEY=VALUE")]
        tags: Vec<String>,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Remove tags
    Rm {
        /// Resource ARN
        arn: String,
        /// Keys of the tags to remove
        #[arg(required = true, value_name = "KEY")]
        keys: Vec<String>,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
}

impl Tag {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls { arn, target, output } => {
                let request = ListTagsRequest { arn, stale: false };
                let listed =
                    TagServiceClient::new(target.connect().await?).list_tags(request).await?.into_inner();
                output.print(&listed, |listed| render_table(&listed.tags))
            }
            Self::Set { arn, tags, target, output } => {
                let set = tags.iter().map(|text| tag(text)).collect();
                change(
                    ChangeTagsRequest { arn, set, removed: Vec::new(), ..Default::default() },
                    &target,
                    output,
                )
                .await
            }
            Self::Rm { arn, keys, target, output } => {
                change(
                    ChangeTagsRequest { arn, set: Vec::new(), removed: keys, ..Default::default() },
                    &target,
                    output,
                )
                .await
            }
        }
    }
}

async fn change(request: ChangeTagsRequest, target: &Target, output: Output) -> Result<(), Error> {
    let changed = TagServiceClient::new(target.connect().await?).change_tags(request).await?.into_inner();
    output.print(&changed, |changed| render_table(&changed.tags))
}

/// Parses `KEY=VALUE`. A bare key gets an empty value.
pub(super) fn tag(text: &str) -> WireTag {
    let (key, value) = text.split_once('=').unwrap_or((text, ""));
    WireTag { key: key.into(), value: value.into() }
}

fn render_table(tags: &[WireTag]) -> String {
    table(&["key", "value"], tags.iter().map(|tag| vec![tag.key.clone(), tag.value.clone()]))
}
