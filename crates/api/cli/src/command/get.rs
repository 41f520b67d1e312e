//! `barque get`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, key_values, table};
use barque_proto::control::v1::resource_service_client::ResourceServiceClient;
use barque_proto::control::v1::{
    GetResourceRequest, ListResourceKindsRequest, ListResourcesRequest, Resource, ResourceKind,
};
use clap::Args;

/// Show the resources of AWS services other than ECS.
#[derive(Debug, Args)]
pub struct Get {
    /// Resource kind, such as ssm:parameter; omit it to list the kinds
    kind: Option<String>,
    /// Resource ID; omit it to list the resources of the kind
    id: Option<String>,
    /// List only the resources whose IDs start with this prefix
    #[arg(long, requires = "kind", conflicts_with = "id")]
    prefix: Option<String>,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl Get {
    pub(super) async fn run(self) -> Result<(), Error> {
        let Self { kind, id, prefix, target, output } = self;
        let channel = target.connect().await?;
        let mut client = ResourceServiceClient::new(channel.clone());
        match (kind, id) {
            (None, _) => {
                let listed = client.list_resource_kinds(ListResourceKindsRequest::default()).await?;
                output.print(listed.get_ref(), |listed| render_kinds(&listed.kinds))
            }
            (Some(kind), Some(id)) => {
                let found = client.get_resource(GetResourceRequest { kind, id, stale: false }).await?;
                output.print(found.get_ref(), |found| found.resource.as_ref().map(render).unwrap_or_default())
            }
            (Some(kind), None) => {
                let id_prefix = prefix.unwrap_or_default();
                let request = ListResourcesRequest { kind, id_prefix, ..ListResourcesRequest::default() };
                let listed = channel.list(request).await?;
                output.print(&listed, |listed| render_list(&listed.resources))
            }
        }
    }
}

fn render_kinds(kinds: &[ResourceKind]) -> String {
    table(&["kind", "count"], kinds.iter().map(|kind| vec![kind.name.clone(), kind.count.to_string()]))
}

fn render_list(resources: &[Resource]) -> String {
    let row = |resource: &Resource| vec![resource.id.clone(), resource.version.to_string(), tags(resource)];
    table(&["id", "version", "tags"], resources.iter().map(row))
}

fn render(resource: &Resource) -> String {
    let targets = resource.references.iter().filter_map(|reference| reference.target.as_ref());
    let references: Vec<String> = targets.map(|target| format!("{}/{}", target.kind, target.id)).collect();
    key_values(&[
        ("kind", resource.kind.clone()),
        ("id", resource.id.clone()),
        ("version", resource.version.to_string()),
        ("tags", tags(resource)),
        ("references", references.join(", ")),
        ("secret", if resource.has_secret { "set, not shown" } else { "none" }.to_owned()),
        ("fields", resource.json.clone()),
    ])
}

fn tags(resource: &Resource) -> String {
    let pairs: Vec<String> = resource.tags.iter().map(|tag| format!("{}={}", tag.key, tag.value)).collect();
    pairs.join(", ")
}
