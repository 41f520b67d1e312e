//! Deletes what `--publish` created. A resource without its tag is never deleted.

use super::publish::{self, ALTERNATE_SUFFIX, OWNER_TAG};
use super::{elb, items};
use crate::error::Error;
use crate::invoke::{Invoker, error_code, text};
use crate::wait::{self, Progress};
use barque_proto::types::v1::{Service, target_group};
use serde_json::{Value, json};

/// Timeout for the nodes' interfaces to release the security group.
const INTERFACES_TIMEOUT_S: u64 = 30;

pub(super) fn security_group_name(balancer: &str) -> String {
    format!("barque-lb-{balancer}")
}

/// Returns `None` for an error with the given code.
pub(crate) fn optional(result: Result<Value, Error>, code: &str) -> Result<Option<Value>, Error> {
    match result {
        Err(error) if error_code(&error).is_some_and(|actual| actual.starts_with(code)) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns whether `--publish` created the service's target group.
pub(crate) async fn is_published(invoker: &Invoker, cluster: &str, service: &Service) -> Result<bool, Error> {
    let resource = format!(":targetgroup/{}/", publish::name(cluster, &service.name));
    for balancer in service.routing.iter().flat_map(|routing| &routing.load_balancers) {
        if let Some(target_group::Kind::Arn(arn)) =
            balancer.group.as_ref().and_then(|group| group.kind.as_ref())
            && arn.contains(&resource)
        {
            let owner = match owner(invoker, arn).await {
                Err(error) if error_code(&error).is_some_and(|code| code.starts_with("AccessDenied")) => None,
                owner => owner?,
            };
            return Ok(owner == Some(format!("{cluster}/{}", service.name)));
        }
    }
    Ok(false)
}

/// Deletes the load balancer, target groups and security group of a service, as far as they exist.
pub(crate) async fn delete(invoker: &Invoker, cluster: &str, service: &str) -> Result<(), Error> {
    let name = publish::name(cluster, service);
    let found = invoker.call(&elb("DescribeLoadBalancers"), json!({"Names": [name]})).await;
    if let Some(found) = optional(found, "LoadBalancerNotFound")? {
        let arn = text(&found["LoadBalancers"][0]["LoadBalancerArn"]);
        if owner(invoker, &arn).await? == Some(format!("{cluster}/{service}")) {
            invoker.call(&elb("DeleteLoadBalancer"), json!({"LoadBalancerArn": arn})).await?;
        }
    }
    delete_groups(invoker, &name).await
}

/// Deletes the target groups and the security group of a deleted load balancer.
pub(super) async fn delete_groups(invoker: &Invoker, balancer: &str) -> Result<(), Error> {
    for name in [balancer.to_owned(), format!("{balancer}{ALTERNATE_SUFFIX}")] {
        let found = invoker.call(&elb("DescribeTargetGroups"), json!({"Names": [name]})).await;
        let Some(found) = optional(found, "TargetGroupNotFound")? else { continue };
        let arn = text(&found["TargetGroups"][0]["TargetGroupArn"]);
        if owner(invoker, &arn).await?.is_some() {
            invoker.call(&elb("DeleteTargetGroup"), json!({"TargetGroupArn": arn})).await?;
        }
    }
    let groups =
        invoker.list("ec2:DescribeSecurityGroups", json!({}), ("SecurityGroups", "NextToken")).await?;
    let is_own =
        |it: &&Value| it["GroupName"] == security_group_name(balancer) && owner_in(&it["Tags"]).is_some();
    for id in groups.iter().filter(is_own).map(|group| &group["GroupId"]) {
        for group in &groups {
            revoke_references(invoker, group, id).await?;
        }
        let deleted = wait::until(INTERFACES_TIMEOUT_S, true, async || {
            let result = invoker.call("ec2:DeleteSecurityGroup", json!({"GroupId": id})).await;
            let in_use = || Progress::NotYet(format!("the security group {id} is still in use"));
            Ok(optional(result, "DependencyViolation")?.map_or_else(in_use, Progress::Reached))
        });
        deleted.await?;
    }
    Ok(())
}

/// Revokes the inbound rules of `group` whose source is the group `source`.
async fn revoke_references(invoker: &Invoker, group: &Value, source: &Value) -> Result<(), Error> {
    let names_source = |it: &&Value| items(&it["UserIdGroupPairs"]).any(|pair| pair["GroupId"] == *source);
    for rule in items(&group["IpPermissions"]).filter(names_source) {
        let permission = json!({"IpProtocol": rule["IpProtocol"], "FromPort": rule["FromPort"],
            "ToPort": rule["ToPort"], "UserIdGroupPairs": [{"GroupId": source}]});
        let input = json!({"GroupId": group["GroupId"], "IpPermissions": [permission]});
        invoker.call("ec2:RevokeSecurityGroupIngress", input).await?;
    }
    Ok(())
}

/// Returns the service for which a load balancer or target group was created.
async fn owner(invoker: &Invoker, arn: &str) -> Result<Option<String>, Error> {
    let described = invoker.call(&elb("DescribeTags"), json!({"ResourceArns": [arn]})).await;
    Ok(optional(described, "TargetGroupNotFound")?.and_then(|it| owner_in(&it["TagDescriptions"][0]["Tags"])))
}

fn owner_in(tags: &Value) -> Option<String> {
    items(tags).find(|tag| tag["Key"] == OWNER_TAG).map(|tag| text(&tag["Value"]))
}
