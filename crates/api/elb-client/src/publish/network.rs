//! The subnets and security groups of a published service.

use std::collections::BTreeMap;

use barque_client::Invoke;
use serde_json::{Value, json};
use tonic::Status;

use super::{Publisher, security_group_name};
use crate::document::{optional, text};

impl<I: Invoke> Publisher<'_, I> {
    /// Returns the VPC of the service's subnets, and one subnet in each of its zones.
    pub(super) async fn find_subnets(&self, of_service: &[String]) -> Result<(String, Vec<String>), Status> {
        let all =
            self.invoker.invoke_list("ec2:DescribeSubnets", json!({}), ("Subnets", "NextToken")).await?;
        let is_named = |subnet: &Value| of_service.contains(&text(&subnet["SubnetId"]));
        let first = all
            .iter()
            .find(|it| if of_service.is_empty() { it["DefaultForAz"] == true } else { is_named(it) });
        let missing =
            || Status::failed_precondition("found no subnet for the load balancer: see `barque network ls`");
        let vpc = &first.ok_or_else(missing)?["VpcId"];
        let mut by_zone = BTreeMap::new();
        for subnet in all.iter().filter(|it| is_named(it)).chain(&all).filter(|it| it["VpcId"] == *vpc) {
            by_zone.entry(text(&subnet["AvailabilityZone"])).or_insert_with(|| text(&subnet["SubnetId"]));
        }
        Ok((text(vpc), by_zone.into_values().collect()))
    }

    pub(super) async fn create_security_group(&self, vpc: &str) -> Result<String, Status> {
        let name = security_group_name(&self.name());
        let input = json!({"GroupName": name, "Description": format!("The load balancer {}", self.name()), "VpcId": vpc,
            "TagSpecifications": [{"ResourceType": "security-group", "Tags": self.tags()}]});
        optional(self.invoker.invoke("ec2:CreateSecurityGroup", input).await, "InvalidGroup.Duplicate")?;
        let id = self.find_security_group(vpc, &name).await?;
        for port in self.open_ports {
            self.allow(&id, *port, json!({"IpRanges": [{"CidrIp": "0.0.0.0/0"}]})).await?;
        }
        Ok(id)
    }

    pub(super) async fn find_security_group(&self, vpc: &str, name_or_id: &str) -> Result<String, Status> {
        let filter = if name_or_id.starts_with("sg-") { "group-id" } else { "group-name" };
        let input = json!({"Filters": [{"Name": "vpc-id", "Values": [vpc]}, {"Name": filter, "Values": [name_or_id]}]});
        let found = self.invoker.invoke("ec2:DescribeSecurityGroups", input).await?;
        let id = found["SecurityGroups"][0]["GroupId"].as_str().map(str::to_owned);
        id.ok_or_else(|| {
            Status::invalid_argument(format!("the security group {name_or_id} does not exist in {vpc}"))
        })
    }

    pub(super) async fn allow(&self, group: &str, port: u16, mut permission: Value) -> Result<(), Status> {
        (permission["IpProtocol"], permission["FromPort"], permission["ToPort"]) =
            (json!("tcp"), json!(port), json!(port));
        let input = json!({"GroupId": group, "IpPermissions": [permission]});
        let result = self.invoker.invoke("ec2:AuthorizeSecurityGroupIngress", input).await;
        optional(result, "InvalidPermission.Duplicate").map(drop)
    }
}
