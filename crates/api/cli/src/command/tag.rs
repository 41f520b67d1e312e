//! `barque tag`.

use crate::connection::Target;
use crate::document;
use crate::error::Error;
use crate::output::{Output, table};
use barque_client::Channel;
use barque_proto::control::v1::tag_service_client::TagServiceClient;
use barque_proto::control::v1::{ChangeTagsRequest, ListTagsRequest, ListTagsResponse};
use barque_proto::types::v1::Tag as WireTag;
use clap::Subcommand;
use std::path::PathBuf;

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
        #[arg(required_unless_present = "file", value_name = "KEY=VALUE")]
        tags: Vec<String>,
        /// Set the tags in the output of `barque tag show -o json`; - is standard input
        #[arg(long, conflicts_with = "tags")]
        file: Option<PathBuf>,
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
            Self::Set { arn, tags, file, target, output } => {
                let set = match file {
                    Some(file) => document::read::<ListTagsResponse>(&file, "")?.tags,
                    None => tags.iter().map(|text| tag(text)).collect(),
                };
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

/// Returns the tags to set and the keys to remove, so that `current` becomes `wanted`.
pub(super) fn changes(wanted: &[WireTag], current: &[WireTag]) -> (Vec<WireTag>, Vec<String>) {
    let removed = current.iter().filter(|old| wanted.iter().all(|new| new.key != old.key));
    (document::difference(wanted, current), removed.map(|tag| tag.key.clone()).collect())
}

/// Replaces the tags of an ECS resource.
pub(super) async fn replace(
    channel: &Channel,
    arn: String,
    wanted: &[WireTag],
    current: &[WireTag],
) -> Result<(), Error> {
    let (set, removed) = changes(wanted, current);

    if !set.is_empty() || !removed.is_empty() {
        let request = ChangeTagsRequest { arn, set, removed, ..Default::default() };
        TagServiceClient::new(channel.clone()).change_tags(request).await?;
    }
    Ok(())
}

/// Parses `KEY=VALUE`. A bare key gets an empty value.
pub(super) fn tag(text: &str) -> WireTag {
    let (key, value) = text.split_once('=').unwrap_or((text, ""));
    WireTag { key: key.into(), value: value.into() }
}

fn render_table(tags: &[WireTag]) -> String {
    table(&["key", "value"], tags.iter().map(|tag| vec![tag.key.clone(), tag.value.clone()]))
}
