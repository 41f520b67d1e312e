//! Security groups through the native API, which must honour the same policies as EC2's.

use barque_control::NodeIdentity;
use barque_identity::{Caller, Peer};
use barque_proto::control::v1::security_group_service_client::SecurityGroupServiceClient;
use barque_proto::control::v1::{
    ChangeSecurityGroupRulesRequest, CreateSecurityGroupRequest, DeleteSecurityGroupRequest,
};
use barque_proto::types::v1::SecurityGroupRule;
use serde_json::json;
use tonic::{Code, Request};

use super::filter;
use crate::iam_roles::allow;
use crate::master::Master;

fn request<T>(user: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let caller = Caller::Authenticated(format!("operator/{user}").parse().unwrap());
    request.extensions_mut().insert(Peer { address: None, caller, issued_at: None, expires_at: None });
    request
}

#[tokio::test]
async fn denials_by_arn_tag_and_direction_apply_and_tags_are_not_inherited() {
    let master = Master::start().await;
    let node = NodeIdentity { cluster_id: "test".into(), version: "1".into() };
    let catalog = barque_services::catalog(&master.services);
    let services = master.services.clone();
    let client = SecurityGroupServiceClient::new(barque_control::routes(
        master.operations.clone(),
        node,
        catalog,
        services,
    ));
    let create = async |name: &str| {
        let input = CreateSecurityGroupRequest {
            name: name.into(),
            description: "test".into(),
            ..Default::default()
        };
        let created = client.clone().create_security_group(request("root:admin", input)).await.unwrap();
        created.into_inner().group.unwrap().id
    };
    let named = create("named").await;
    let tagged = create("tagged").await;
    let _ = create("open").await;
    master
        .ok("ec2:CreateTags", json!({"Resources": [tagged], "Tags": [{"Key": "stage", "Value": "prod"}]}))
        .await;
    let is_production = json!({"StringEquals": {"ec2:ResourceTag/stage": "prod"}});
    let statements = [
        allow("ec2:*", "*"),
        json!({"Effect": "Deny", "Action": "*", "Resource": format!("arn:aws:ec2:*:*:security-group/{named}")}),
        json!({"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": is_production}),
        json!({"Effect": "Deny", "Action": "ec2:AuthorizeSecurityGroupEgress", "Resource": "*"}),
    ];
    master.user("ann", &statements).await;
    let denied = Some(Code::PermissionDenied);
    for (group, egress, expected) in
        [("open", false, None), ("open", true, denied), ("named", false, denied), (&tagged, false, denied)]
    {
        let protocol = "tcp".into();
        let peer = "10.0.0.0/8".into();
        let allow = vec![SecurityGroupRule { egress, protocol, first_port: 80, last_port: 80, peer }];
        let input = ChangeSecurityGroupRulesRequest {
            group: group.into(),
            allow,
            revoke: Vec::new(),
            ..Default::default()
        };
        let changed = client.clone().change_security_group_rules(request("ann", input)).await;
        assert_eq!(changed.err().map(|status| status.code()), expected, "{group} {egress}");
    }
    for (user, expected) in [("ann", denied), ("root:admin", None)] {
        let input =
            request(user, DeleteSecurityGroupRequest { group: "tagged".into(), ..Default::default() });
        assert_eq!(client.clone().delete_security_group(input).await.err().map(|it| it.code()), expected);
    }
    assert_eq!(create("tagged").await, tagged);
    assert_eq!(master.ok("ec2:DescribeTags", filter("resource-id", &[&tagged])).await["Tags"], json!([]));
}
