//! `barque discard`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, table};
use barque_proto::control::v1::DiscardResourceRequest;
use barque_proto::control::v1::resource_service_client::ResourceServiceClient;
use clap::Args;

/// Delete a resource that cannot be decoded.
#[derive(Debug, Args)]
pub struct Discard {
    /// The resource as its alarm names it, such as cloudwatch:alarm/errors
    #[arg(value_name = "KIND/ID")]
    resource: String,
    /// Also delete the resources that use it
    #[arg(long)]
    cascade: bool,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl Discard {
    pub(super) async fn run(self) -> Result<(), Error> {
        let Self { resource, cascade, target, output } = self;
        let (kind, id) = resource.split_once('/').unwrap_or((&resource, ""));
        let request = DiscardResourceRequest { kind: kind.to_owned(), id: id.to_owned(), cascade };

        let mut client = ResourceServiceClient::new(target.connect().await?);
        let response = client.discard_resource(request).await?.into_inner();
        output.print(&response, |it| table(&["deleted"], it.deleted.iter().map(|key| vec![key.clone()])))
    }
}
