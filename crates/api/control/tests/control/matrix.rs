//! Every call of the native API against those whom its port lets in. Whom it does not is asked in `barque-identity`.

use std::fmt::Write as _;

use barque_operations::Caller;
use expect_test::expect_file;
use prost_reflect::DescriptorPool;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;

use crate::access::Door;
use crate::world::{World, within};

/// What a call with an empty message is answered with. Streams are given up as soon as they begin.
async fn call(channel: &Channel, path: &str) -> Result<(), Status> {
    let mut client = Grpc::new(channel.clone());
    client.ready().await.unwrap();
    let codec: ProstCodec<(), ()> = ProstCodec::default();
    within(client.server_streaming(Request::new(()), path.parse().unwrap(), codec)).await.map(drop)
}

/// All calls, as service and name.
fn calls() -> Vec<(String, String)> {
    let pool = DescriptorPool::decode(barque_proto::DESCRIPTORS).unwrap();
    let services =
        pool.services().filter(|service| service.parent_file().package_name() == "barque.control.v1");
    let names = |service: prost_reflect::ServiceDescriptor| {
        let calls: Vec<_> = service.methods().map(|call| call.name().to_owned()).collect();
        calls.into_iter().map(move |call| (service.name().to_owned(), call))
    };
    services.flat_map(names).collect()
}

/// Whoever adds a call says here who may make it; one without rules in `access.rs` is refused to all whom policies bind.
#[tokio::test]
async fn calls_let_in_those_whose_policies_allow_them() {
    let world = World::start().await;
    let door = Door::open(&world).await;
    let (caller, operations) = (Caller { principal: "root".into() }, &world.operations);
    let looks = r#"["ecs:Describe*", "ecs:List*", "ec2:Describe*", "iam:Get*", "iam:List*", "barque:Get*", "barque:List*"]"#;
    for (name, actions) in [("reader", looks), ("administrator", r#""*""#)] {
        let document = format!(
            r#"{{"Version": "2012-10-17", "Statement": {{"Effect": "Allow", "Action": {actions}, "Resource": "*"}}}}"#
        );
        operations.create_user(&caller, name, vec![]).await.unwrap();
        operations.put_policy(&caller, name, &document).await.unwrap();
        operations.change_user_policies(&caller, name, &[name.into()], &[]).await.unwrap();
    }
    let mut callers = Vec::new();
    // No policy ever bound the last one.
    for name in ["reader", "administrator", "founder"] {
        callers.push((name, door.operator(name).await));
    }
    let mut table = String::new();
    for (service, name) in calls() {
        let mut welcome = Vec::new();
        for (who, channel) in &callers {
            let answer = call(channel, &format!("/barque.control.v1.{service}/{name}")).await;
            let code = answer.map_or_else(|refusal| refusal.code(), |()| Code::Ok);
            assert_ne!(code, Code::ResourceExhausted, "{name} by {who}");
            if code != Code::PermissionDenied {
                welcome.push(*who);
            }
        }
        writeln!(table, "{service}/{name}: {}", welcome.join(", ")).unwrap();
    }
    expect_file!["matrix.txt"].assert_eq(&table);
}

#[tokio::test]
async fn an_operator_who_lost_his_policy_may_call_nothing() {
    let world = World::start().await;
    let door = Door::open(&world).await;
    let ann = door.operator("ann").await;
    let (caller, operations) = (Caller { principal: "root".into() }, &world.operations);
    let all =
        r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}"#;
    operations.create_user(&caller, "ann", vec![]).await.unwrap();
    operations.put_policy(&caller, "all", all).await.unwrap();
    operations.change_user_policies(&caller, "ann", &["all".into()], &[]).await.unwrap();
    operations.change_user_policies(&caller, "ann", &[], &["all".into()]).await.unwrap();
    for (service, name) in calls() {
        let refusal = call(&ann, &format!("/barque.control.v1.{service}/{name}")).await.unwrap_err();
        assert_eq!(refusal.code(), Code::PermissionDenied, "{service}/{name}: {refusal:?}");
        assert!(
            !refusal.message().contains("administrators only"),
            "{service}/{name} has no rules in access.rs"
        );
    }
}
