//! DescribeClusters.

use barque_gateway::Caller;
use barque_operations::Consistency;

use super::operation;
use crate::Ecs;
use crate::decode::tag::includes;
use crate::encode::cluster::{Include, cluster};
use crate::encode::scalar::failures;
use crate::error::ApiError;
use crate::shapes::{DescribeClustersRequest, DescribeClustersResponse};

operation!("DescribeClusters", ["clusters", "include"]);

async fn run(
    ecs: &Ecs,
    input: DescribeClustersRequest,
    _caller: Caller,
) -> Result<DescribeClustersResponse, ApiError> {
    let names = input.clusters.unwrap_or_default();
    let described = ecs.operations.describe_clusters(&names, Consistency::Linearizable).await?;
    let is_included = |value| includes(input.include.as_ref(), value);
    let include = Include {
        tags: is_included("TAGS"),
        statistics: is_included("STATISTICS"),
        settings: is_included("SETTINGS"),
        configurations: is_included("CONFIGURATIONS"),
        attachments: is_included("ATTACHMENTS"),
    };
    Ok(DescribeClustersResponse {
        clusters: Some(described.found.iter().map(|view| cluster(view, include)).collect()),
        failures: failures(described.failures),
    })
}
