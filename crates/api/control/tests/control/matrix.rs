//! The authorization matrix of every RPC and authenticated caller. Authentication is tested in
//! `barque-identity`.

use std::fmt::Write as _;

use barque_operations::Caller;
use expect_test::expect_file;
use prost_reflect::DescriptorPool;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;

use crate::access::TlsListener;
use crate::world::{World, with_timeout};

/// Calls an RPC with an empty message. Streams are dropped as soon as they open.
async fn call(channel: &Channel, path: &str) -> Result<(), Status> {
    let mut client = Grpc::new(channel.clone());
    client.ready().await.unwrap();
    let codec: ProstCodec<(), ()> = ProstCodec::default();
    with_timeout(client.server_streaming(Request::new(()), path.parse().unwrap(), codec)).await.map(drop)
}

/// Returns the service and method name of every RPC but `ResourceService.Invoke`. That one is authorized as the action
/// in its request, which the matrix of `barque-services` covers.
fn calls() -> Vec<(String, String)> {
    let pool = DescriptorPool::decode(barque_proto::DESCRIPTORS).unwrap();
    let services =
        pool.services().filter(|service| service.parent_file().package_name() == "barque.control.v1");
    let names = |service: prost_reflect::ServiceDescriptor| {
        let calls: Vec<_> = service.methods().map(|call| call.name().to_owned()).collect();
        calls.into_iter().map(move |call| (service.name().to_owned(), call))
    };
    services
        .flat_map(names)
        .filter(|(service, call)| service != "ResourceService" || call != "Invoke")
        .collect()
}

/// A new RPC must be added to the snapshot.
#[tokio::test]
async fn authorization_matrix_matches_snapshot() {
    let world = World::start().await;
    let listener = TlsListener::open(&world).await;
    let caller = Caller { principal: "root".into() };
    let operations = &world.operations;
    let read_actions = r#"["ecs:Describe*", "ecs:List*", "ec2:Describe*", "iam:Get*", "iam:List*", "barque:Get*", "barque:List*"]"#;
    for (name, actions) in [("reader", read_actions), ("administrator", r#""*""#)] {
        let document = format!(
            r#"{{"Version": "2012-10-17", "Statement": {{"Effect": "Allow", "Action": {actions}, "Resource": "*"}}}}"#
        );
        operations.create_user(&caller, name, vec![]).await.unwrap();
        operations.put_policy(&caller, name, &document).await.unwrap();
        operations.change_user_policies(&caller, name, &[name.into()], &[]).await.unwrap();
    }
    let mut callers = Vec::new();
    // The last operator has no policy, and appears nowhere in the snapshot.
    for name in ["reader", "administrator", "root:founder", "unknown"] {
        callers.push((name, listener.operator(name).await));
    }
    let mut table = String::new();
    for (service, name) in calls() {
        let mut allowed = Vec::new();
        for (operator, channel) in &callers {
            let result = call(channel, &format!("/barque.control.v1.{service}/{name}")).await;
            let code = result.map_or_else(|status| status.code(), |()| Code::Ok);
            assert_ne!(code, Code::ResourceExhausted, "{name} by {operator}");
            if code != Code::PermissionDenied {
                allowed.push(*operator);
            }
        }
        writeln!(table, "{service}/{name}: {}", allowed.join(", ")).unwrap();
    }
    expect_file!["matrix.txt"].assert_eq(&table);
}

#[tokio::test]
async fn operator_with_detached_policy_is_denied_everything() {
    let world = World::start().await;
    let listener = TlsListener::open(&world).await;
    let ann = listener.operator("ann").await;
    let caller = Caller { principal: "root".into() };
    let operations = &world.operations;
    let all =
        r#"{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}"#;
    operations.create_user(&caller, "ann", vec![]).await.unwrap();
    operations.put_policy(&caller, "all", all).await.unwrap();
    operations.change_user_policies(&caller, "ann", &["all".into()], &[]).await.unwrap();
    operations.change_user_policies(&caller, "ann", &[], &["all".into()]).await.unwrap();
    for (service, name) in calls() {
        let status = call(&ann, &format!("/barque.control.v1.{service}/{name}")).await.unwrap_err();
        assert_eq!(status.code(), Code::PermissionDenied, "{service}/{name}: {status:?}");
    }
}
