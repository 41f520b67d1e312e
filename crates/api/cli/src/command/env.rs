//! `barque env`.

use crate::connection::{Target, host};
use crate::context::{AwsSettings, Context};
use crate::error::Error;
use crate::output::{Output, print};
use barque_model::Arn;
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use barque_proto::control::v1::{GetStatusRequest, ListClustersRequest};
use clap::Args;

/// Options of `barque env`.
#[derive(Debug, Args)]
pub struct Env {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl Env {
    pub(super) async fn run(self) -> Result<(), Error> {
        let context = self.target.resolve()?;
        let aws = match (discover(&self.target, &context).await, context.aws) {
            (Ok(aws), _) => aws,
            (Err(error), Some(configured)) => {
                eprintln!("barque: printing the configured AWS endpoint, which may be down: {error}");
                configured
            }
            (Err(error), None) => return Err(error),
        };
        if aws.access_key_id.is_empty() {
            eprintln!("barque: the context has no access key; `barque key create USER` prints a new one");
        }
        let variables = variables(aws);
        if self.output.is_json() {
            let members = variables.map(|(name, value)| (name.to_owned(), value.into()));
            return print(&format!("{:#}", serde_json::Value::Object(members.collect())));
        }
        print(
            &variables.map(|(name, value)| format!("export {name}={}\n", quote(&value))).collect::<String>(),
        )
    }
}

/// Returns the context's settings with the endpoint of a master that is ready, because AWS clients accept
/// only one endpoint. An endpoint that is not a master's, such as a load balancer, is kept.
pub(super) async fn discover(target: &Target, context: &Context) -> Result<AwsSettings, Error> {
    let channel = target.connect_any().await?;
    let status =
        MasterServiceClient::new(channel.clone()).get_status(GetStatusRequest { stale: true }).await?;
    let status = status.into_inner();
    let mut aws = match &context.aws {
        Some(aws) if status.masters.iter().all(|master| master.aws != host(&aws.endpoint)) => {
            return Ok(aws.clone());
        }
        Some(aws) => aws.clone(),
        None => {
            let request = ListClustersRequest { page_size: 1, stale: true, ..ListClustersRequest::default() };
            let clusters =
                ClusterServiceClient::new(channel).list_clusters(request).await?.into_inner().clusters;
            let region =
                clusters.first().and_then(|cluster| Arn::parse(&cluster.arn)).map_or("", |arn| arn.region);
            // The identity file contains the CA certificate.
            let ca_bundle = context.identity.as_deref().map(std::path::absolute).transpose()?;
            AwsSettings { region: region.to_owned(), ca_bundle, ..AwsSettings::default() }
        }
    };
    if let Some(master) = status.masters.iter().find(|master| master.name == status.answered_by) {
        let scheme = if context.identity.is_some() { "https" } else { "http" };
        aws.endpoint = format!("{scheme}://{}", master.aws);
    }
    Ok(aws)
}

/// Returns the variables that have a value.
fn variables(aws: AwsSettings) -> impl Iterator<Item = (&'static str, String)> {
    let all = [
        ("AWS_ENDPOINT_URL", aws.endpoint),
        // Clients differ in which of the two they read.
        ("AWS_REGION", aws.region.clone()),
        ("AWS_DEFAULT_REGION", aws.region),
        ("AWS_CA_BUNDLE", aws.ca_bundle.map(|path| path.display().to_string()).unwrap_or_default()),
        ("AWS_ACCESS_KEY_ID", aws.access_key_id),
        ("AWS_SECRET_ACCESS_KEY", aws.secret_access_key),
    ];
    all.into_iter().filter(|(_, value)| !value.is_empty())
}

/// Quotes a value for a POSIX shell. The output is passed to `eval`, and contexts can be imported.
fn quote(value: &str) -> String {
    let is_plain =
        value.chars().all(|character| character.is_ascii_alphanumeric() || "+-./:_".contains(character));
    if is_plain { value.to_owned() } else { format!("'{}'", value.replace('\'', r"'\''")) }
}
