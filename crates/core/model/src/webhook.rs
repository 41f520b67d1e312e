//! What agents and masters share about the webhooks with which Kubernetes API servers check IAM logins, and about the
//! credentials of tasks and pods.

use alloc::format;
use alloc::string::String;
use core::net::Ipv4Addr;

/// The prefix of the bearer tokens that `aws eks get-token` prints.
pub const TOKEN_PREFIX: &str = "k8s-aws-v1.";

/// The key in a Kubernetes user's `extra` that holds IAM's unique ID of the user or role. Aggregated API servers
/// receive such keys in lower case, so it must be compared without regard to case.
pub const PRINCIPAL_ID_KEY: &str = "principalId";

/// The address at which pods reach the agent of their node. The node relays their connections from the same address.
pub const POD_ENDPOINT: Ipv4Addr = Ipv4Addr::new(169, 254, 170, 23);

/// The `kind` of the review with which an agent exchanges a pod's token for the credentials of its role.
pub const POD_IDENTITY_KIND: &str = "PodIdentity";

/// The services that masters serve besides ECS, by the suffixes of their SDK variables.
const SERVICES: &str = "ACM APPLICATION_AUTO_SCALING AUTO_SCALING CLOUDWATCH CLOUDWATCH_EVENTS CLOUDWATCH_LOGS EC2 ECR EFS EKS \
    ELASTIC_LOAD_BALANCING ELASTIC_LOAD_BALANCING_V2 EVENTBRIDGE IAM LAMBDA SCHEDULER SECRETS_MANAGER SERVICEDISCOVERY SSM STS";

/// Returns the variables `AWS_ENDPOINT_URL_*` that direct an SDK to the masters, except for that of ECS. The general
/// variable would also redirect S3 and every other service that is elsewhere.
pub fn endpoint_variables() -> impl Iterator<Item = String> {
    SERVICES.split_whitespace().map(|service| format!("AWS_ENDPOINT_URL_{service}"))
}
