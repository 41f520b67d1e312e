//! Deletes what [`publish`] created. A resource without its tag is never deleted.

use std::error::Error as _;
use std::time::Duration;

use barque_client::types::{Service, target_group};
use barque_client::{Invoke, error_type};
use serde_json::{Value, json};
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::document::{elb, items, optional, text};
use crate::publish::{self, ALTERNATE_SUFFIX, OWNER_TAG, security_group_name};

/// Timeout for the nodes' interfaces to release the security group.
const INTERFACES_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The limit of ECS's `DescribeServices`.
const DESCRIBED_SERVICES_MAX: usize = 10;

/// Returns whether [`publish`] created the service's target group.
pub async fn is_published(invoker: &impl Invoke, cluster: &str, service: &Service) -> Result<bool, Status> {
    let resource = format!(":targetgroup/{}/", publish::name(cluster, &service.name));
    for balancer in service.routing.as_ref().map_or(&[][..], |routing| &routing.load_balancers) {
        if let Some(target_group::Kind::Arn(arn)) =
            balancer.group.as_ref().and_then(|group| group.kind.as_ref())
            && arn.contains(&resource)
        {
            let owner = match owner(invoker, arn).await {
                Err(error) if error_type(&error).is_some_and(|code| code.starts_with("AccessDenied")) => None,
                owner => owner?,
            };
            return Ok(owner == Some(format!("{cluster}/{}", service.name)));
        }
    }
    Ok(false)
}

/// Returns another service of the cluster whose tasks are behind the load balancer of `service`. A caller who may
/// not read the services finds none.
pub async fn other_user(
    invoker: &impl Invoke,
    cluster: &str,
    service: &str,
) -> Result<Option<String>, Status> {
    let resource = format!(":targetgroup/{}/", publish::name(cluster, service));
    let is_user = |other: &&Value| {
        let mut groups = items(&other["loadBalancers"]).map(|balancer| text(&balancer["targetGroupArn"]));
        other["serviceName"] != service
            && other["status"] == "ACTIVE"
            && groups.any(|arn| arn.contains(&resource))
    };

    let input = json!({"cluster": cluster, "maxResults": 100});
    let search = async {
        let arns = invoker.invoke_list("ecs:ListServices", input, ("serviceArns", "nextToken")).await?;
        for batch in arns.chunks(DESCRIBED_SERVICES_MAX) {
            let found = invoker
                .invoke("ecs:DescribeServices", json!({"cluster": cluster, "services": batch}))
                .await?;
            if let Some(other) = items(&found["services"]).find(is_user) {
                return Ok(other["serviceName"].clone());
            }
        }
        Ok(Value::Null)
    };
    Ok(optional(search.await, "AccessDenied")?.and_then(|name| name.as_str().map(str::to_owned)))
}

/// Deletes the load balancer, target groups and security group of a service, as far as they exist.
pub async fn delete(invoker: &impl Invoke, cluster: &str, service: &str) -> Result<(), Status> {
    let name = publish::name(cluster, service);
    let found = invoker.invoke(&elb("DescribeLoadBalancers"), json!({"Names": [name]})).await;
    if let Some(found) = optional(found, "LoadBalancerNotFound")? {
        let arn = text(&found["LoadBalancers"][0]["LoadBalancerArn"]);
        if owner(invoker, &arn).await? == Some(format!("{cluster}/{service}")) {
            invoker.invoke(&elb("DeleteLoadBalancer"), json!({"LoadBalancerArn": arn})).await?;
        }
    }
    delete_groups(invoker, &name).await
}

/// Deletes the target groups and the security group of a deleted load balancer.
pub async fn delete_groups(invoker: &impl Invoke, balancer: &str) -> Result<(), Status> {
    for name in [balancer.to_owned(), format!("{balancer}{ALTERNATE_SUFFIX}")] {
        let found = invoker.invoke(&elb("DescribeTargetGroups"), json!({"Names": [name]})).await;
        let Some(found) = optional(found, "TargetGroupNotFound")? else { continue };
        let arn = text(&found["TargetGroups"][0]["TargetGroupArn"]);
        if owner(invoker, &arn).await?.is_some() {
            invoker.invoke(&elb("DeleteTargetGroup"), json!({"TargetGroupArn": arn})).await?;
        }
    }
    let groups =
        invoker.invoke_list("ec2:DescribeSecurityGroups", json!({}), ("SecurityGroups", "NextToken")).await?;
    let is_own =
        |it: &&Value| it["GroupName"] == security_group_name(balancer) && owner_in(&it["Tags"]).is_some();
    for id in Vec::from_iter(groups.iter().filter(is_own).map(|group| &group["GroupId"])) {
        for group in &groups {
            revoke_references(invoker, group, id).await?;
        }
        delete_security_group(invoker, id).await?;
    }
    Ok(())
}

async fn delete_security_group(invoker: &impl Invoke, id: &Value) -> Result<(), Status> {
    let deadline = Instant::now() + INTERFACES_TIMEOUT;

    // Only a status that tonic has made from a broken connection has a source.
    let is_transient = |status: &Status| {
        error_type(status) == Some("DependencyViolation")
            || status.code() == Code::Unavailable
            || status.source().is_some()
    };

    loop {
        match invoker.invoke("ec2:DeleteSecurityGroup", json!({"GroupId": id})).await {
            Err(status) if is_transient(&status) && Instant::now() < deadline => {}
            result => return result.map(drop),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Revokes the inbound rules of `group` whose source is the group `source`.
async fn revoke_references(invoker: &impl Invoke, group: &Value, source: &Value) -> Result<(), Status> {
    let names_source = |it: &&Value| items(&it["UserIdGroupPairs"]).any(|pair| pair["GroupId"] == *source);
    for rule in Vec::from_iter(items(&group["IpPermissions"]).filter(names_source)) {
        let permission = json!({"IpProtocol": rule["IpProtocol"], "FromPort": rule["FromPort"],
            "ToPort": rule["ToPort"], "UserIdGroupPairs": [{"GroupId": source}]});
        let input = json!({"GroupId": group["GroupId"], "IpPermissions": [permission]});
        invoker.invoke("ec2:RevokeSecurityGroupIngress", input).await?;
    }
    Ok(())
}

/// Returns the service for which a load balancer or target group was created.
async fn owner(invoker: &impl Invoke, arn: &str) -> Result<Option<String>, Status> {
    let described = invoker.invoke(&elb("DescribeTags"), json!({"ResourceArns": [arn]})).await;
    Ok(optional(described, "TargetGroupNotFound")?.and_then(|it| owner_in(&it["TagDescriptions"][0]["Tags"])))
}

fn owner_in(tags: &Value) -> Option<String> {
    items(tags).find(|tag| tag["Key"] == OWNER_TAG).map(|tag| text(&tag["Value"]))
}
