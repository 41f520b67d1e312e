//! The resources that a call refers to without acting on them, such as the target group of a service.
//!
//! AWS requires no permission for them, because another team's resources are in another account. Barque has one
//! account, so a `Deny` on such a resource refuses the call.

use super::access_request::{AccessRequest, Requirement};
use super::{Authorizer, Permission, ResourceType};
use crate::MasterContext;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// For each service, the action that stands for using one of its resources, and an operation and its member from
/// whose permission the resource's tags are taken.
const USES: [(&str, &str, &str); 15] = [
    ("acm:DescribeCertificate", "acm:ListTagsForCertificate", "CertificateArn"),
    ("autoscaling:SetDesiredCapacity", "", ""),
    ("cloudwatch:DescribeAlarms", "cloudwatch:ListTagsForResource", "ResourceARN"),
    ("ec2:CreateNetworkInterface", "ec2:DeleteTags", "Resources"),
    ("ecr:BatchGetImage", "ecr:ListTagsForResource", "resourceArn"),
    ("ecs:RunTask", "", ""),
    ("elasticfilesystem:ClientMount", "elasticfilesystem:ListTagsForResource", "ResourceId"),
    ("elasticloadbalancing:RegisterTargets", "elasticloadbalancing:RemoveTags", "ResourceArns"),
    ("events:PutEvents", "events:ListTagsForResource", "ResourceARN"),
    ("lambda:InvokeFunction", "lambda:ListTags", "Resource"),
    ("logs:PutLogEvents", "logs:ListTagsForResource", "resourceArn"),
    ("secretsmanager:GetSecretValue", "secretsmanager:GetSecretValue", "SecretId"),
    ("servicediscovery:RegisterInstance", "servicediscovery:ListTagsForResource", "ResourceARN"),
    ("sns:Publish", "sns:ListTagsForResource", "ResourceArn"),
    ("ssm:GetParameters", "ssm:GetParameter", "Name"),
];

/// Describes the resources of the services that this crate does not know.
pub trait ReferenceResolver: Send + Sync {
    /// Returns the first permission that a call of `action` with the input document `input` would require.
    fn first_request(&self, master: &MasterContext, action: &str, input: Value) -> Option<AccessRequest>;
}

/// The lists that contain the values of resources, each with an action that returns those of one resource.
const READS: [(&str, &str); 4] = [
    ("lambda:ListFunctions", "lambda:GetFunction"),
    ("lambda:ListFunctions", "lambda:GetFunctionConfiguration"),
    ("ssm:GetParametersByPath", "ssm:GetParameter"),
    ("ssm:GetParametersByPath", "ssm:GetParameters"),
];

fn belongs(action: &str, arn: &str) -> bool {
    action.split(':').next() == arn.split(':').nth(2)
}

impl Authorizer<'_> {
    /// Returns the requests for a call of `action` that refers to the resources `arns`. `own` is the call's first
    /// request.
    #[must_use]
    pub fn reference_requests(
        &self,
        action: &str,
        own: Option<&AccessRequest>,
        arns: &BTreeSet<String>,
    ) -> Vec<AccessRequest> {
        let named =
            Requirement::NoNamedDeny(own.and_then(|own| own.resource.as_deref()).unwrap_or_default().into());

        let requests = |arn: &String| {
            let Some((use_action, ..)) = USES.into_iter().find(|(action, ..)| belongs(action, arn)) else {
                return Vec::new();
            };
            let use_action = if use_action == "ecs:RunTask" && arn.contains(":service/") {
                "ecs:UpdateService"
            } else {
                use_action
            };
            let uses = (!belongs(action, arn)).then_some((use_action, Requirement::NoDeny));
            self.requests_on(arn, uses.into_iter().chain([(action, named.clone())]))
        };
        arns.iter().flat_map(requests).collect()
    }

    /// Returns the requests for a list from `action` that has an element with the ARN `arn`.
    #[must_use]
    pub fn listing_requests(&self, action: &str, arn: &str) -> Vec<AccessRequest> {
        if !belongs(action, arn) {
            return Vec::new();
        }

        let reads = READS.into_iter().filter_map(|(list, read)| (list == action).then_some(read));
        self.requests_on(arn, reads.chain([action]).map(|action| (action, Requirement::NoDeny)))
    }

    /// Returns the request for an `Allow` of `action` on a resource of any service, with the resource's tags.
    pub(crate) fn request_on(&self, action: &str, arn: &str) -> AccessRequest {
        let keys = self.describe(arn).map(|described| described.keys).unwrap_or_default();
        AccessRequest { keys, ..AccessRequest::new(action, Some(arn.to_owned())) }
    }

    /// Asks each question about each ARN of a resource.
    fn requests_on<'q>(
        &self,
        arn: &str,
        questions: impl Iterator<Item = (&'q str, Requirement)>,
    ) -> Vec<AccessRequest> {
        let described = self.describe(arn).unwrap_or_default();
        // A policy may name a log group by a pattern for its streams, and a secret with a suffix that callers omit.
        let streams = belongs("logs", arn).then(|| format!("{arn}:log-stream:*"));
        let mut arns = vec![Some(arn.to_owned()), described.resource, described.alias, streams];
        arns.retain(Option::is_some);
        arns.dedup();

        let mut requests = Vec::new();
        for (action, requirement) in questions {
            requests.extend(arns.iter().map(|resource| AccessRequest {
                shown_as: Some(arn.to_owned()),
                keys: described.keys.clone(),
                requirement: requirement.clone(),
                ..AccessRequest::new(action, resource.clone())
            }));
        }
        requests
    }

    /// Returns a request that has the ARNs and the tags of a resource.
    fn describe(&self, arn: &str) -> Option<AccessRequest> {
        if self.master.scope().parse_tagged(arn).is_ok() {
            let permission = Permission::new("ecs:ListTagsForResource").on(ResourceType::Tagged, [arn]);
            let is_in_cluster = !arn.contains(":task-definition/") && !arn.contains(":capacity-provider/");
            let cluster = arn.split('/').nth(1).filter(|_| is_in_cluster);
            let permission =
                cluster.into_iter().fold(permission, |permission, name| permission.in_cluster(Some(name)));
            return permission.direct_requests(self).ok()?.into_iter().next();
        }

        let (_, operation, member) = USES.into_iter().find(|(action, ..)| belongs(action, arn))?;
        let input = match member {
            "Resources" => json!({member: [arn.rsplit('/').next()]}),
            "ResourceArns" => json!({member: [arn], "TagKeys": []}),
            _ => json!({member: arn}),
        };
        self.master.access.references.as_ref()?.first_request(self.master, operation, input)
    }
}
