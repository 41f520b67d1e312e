//! The log configuration of the task definitions that Barque's own commands register.

use barque_client::Channel;
use barque_model::Arn;
use barque_proto::control::v1::ListClustersRequest;
use barque_proto::control::v1::cluster_service_client::ClusterServiceClient;
use barque_proto::types::v1::LogConfiguration;

/// The region for a caller that may not list clusters. The masters store the log whichever region it names.
const REGION_DEFAULT: &str = "us-east-1";

/// Returns a configuration that stores a container's log in the group `/ecs/FAMILY`, as the ECS console's does.
pub async fn log_configuration(channel: Channel, family: &str) -> LogConfiguration {
    let request = ListClustersRequest { page_size: 1, stale: true, ..ListClustersRequest::default() };
    let clusters = ClusterServiceClient::new(channel).list_clusters(request).await;
    let clusters = clusters.map(|response| response.into_inner().clusters).unwrap_or_default();
    let region = clusters
        .first()
        .and_then(|cluster| Arn::parse(&cluster.arn))
        .map_or(REGION_DEFAULT, |arn| arn.region);
    let options = [
        ("awslogs-group", format!("/ecs/{family}")),
        ("awslogs-create-group", "true".to_owned()),
        ("awslogs-region", region.to_owned()),
        ("awslogs-stream-prefix", "ecs".to_owned()),
    ];
    let options = options.map(|(name, value)| (name.to_owned(), value)).into();
    LogConfiguration { driver: "awslogs".into(), options, ..LogConfiguration::default() }
}
