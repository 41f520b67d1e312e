//! What agents and masters share about the webhooks with which Kubernetes API servers check IAM logins.

/// The prefix of the bearer tokens that `aws eks get-token` prints.
pub const TOKEN_PREFIX: &str = "k8s-aws-v1.";

/// The key in a Kubernetes user's `extra` that holds IAM's unique ID of the user or role. Aggregated API servers
/// receive such keys in lower case, so it must be compared without regard to case.
pub const PRINCIPAL_ID_KEY: &str = "principalId";
