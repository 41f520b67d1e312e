//! Who may mount a file system or a shared volume.

use super::cluster::{Agent, Cluster, ECS, OTHER, definition, policy};
use barque_proto::types::v1::volume::Source;
use barque_proto::types::v1::{DockerVolume, EfsVolume, TaskDefinitionSpec, Volume};
use barque_services::{EfsSettings, configure_efs};
use serde_json::{Value, json};
use tonic::Code;

fn with_volume(source: Source) -> TaskDefinitionSpec {
    TaskDefinitionSpec {
        volumes: vec![Volume { name: "data".into(), source: Some(source) }],
        ..definition("", &[])
    }
}

async fn file_system(cluster: &Cluster, token: &str) -> String {
    let master = &cluster.master;
    let id = master.ok("elasticfilesystem:CreateFileSystem", json!({"CreationToken": token})).await["FileSystemId"].take();

    let subnet = master.ok("ec2:DescribeSubnets", json!({})).await["Subnets"][0]["SubnetId"].take();
    master.ok("elasticfilesystem:CreateMountTarget", json!({"FileSystemId": id, "SubnetId": subnet})).await;
    id.as_str().unwrap().to_owned()
}

/// Starts a task, and returns its stop reason or what it may do.
async fn mount(cluster: &Cluster, volume: EfsVolume) -> String {
    let task_role_arn = if volume.iam == Some(true) { "app" } else { "" }.to_owned();
    let agent = cluster
        .launch(TaskDefinitionSpec { task_role_arn, ..with_volume(Source::Efs(volume)) })
        .await
        .unwrap();

    let response = agent.volumes().await.unwrap();
    response.volumes.get("data").map_or(response.failure_reason, |mount| {
        format!("write={} root={}", !mount.read_only, !mount.denies_root)
    })
}

#[tokio::test]
async fn policies_decide_on_mounts() {
    let cluster = Cluster::start().await;
    cluster.role("app", ECS, "elasticfilesystem:ClientWrite", "*").await;
    let id = file_system(&cluster, "data").await;

    let anonymous = EfsVolume { file_system_id: id.clone(), ..EfsVolume::default() };
    let encrypted = EfsVolume { transit_encryption: Some(true), ..anonymous.clone() };
    let role = EfsVolume { iam: Some(true), ..encrypted.clone() };
    assert_eq!(mount(&cluster, anonymous.clone()).await, "write=true root=true");

    let statement = |effect: &str, principal: Value, condition: Value| {
        json!({"Effect": effect, "Principal": principal, "Action": "elasticfilesystem:ClientMount", "Resource": "*",
            "Condition": condition})
    };
    let put = async |statements: Value| {
        let input = json!({"FileSystemId": id, "Policy": policy(&statements)});
        cluster.master.ok("elasticfilesystem:PutFileSystemPolicy", input).await;
    };
    let via_target = json!({"Bool": {"elasticfilesystem:AccessedViaMountTarget": "true"}});

    put(statement("Allow", json!({"AWS": "arn:aws:iam::000000000000:role/app"}), via_target.clone())).await;
    assert!(mount(&cluster, encrypted.clone()).await.contains("do not allow elasticfilesystem:ClientMount"));
    assert_eq!(mount(&cluster, role).await, "write=true root=false");

    let unencrypted = json!({"Bool": {"aws:SecureTransport": "false"}});
    put(json!([
        statement("Allow", json!({"AWS": "*"}), via_target),
        statement("Deny", json!("*"), unencrypted)
    ]))
    .await;
    assert!(mount(&cluster, anonymous).await.contains("do not allow"));
    assert_eq!(mount(&cluster, encrypted).await, "write=false root=false");
}

#[tokio::test]
async fn refusals_name_the_missing_resource_or_setting() {
    let cluster = Cluster::start().await;
    let master = &cluster.master;
    let create = "elasticfilesystem:CreateFileSystem";

    let other = file_system(&cluster, "other").await;
    let input = json!({"FileSystemId": other, "ClientToken": "t"});
    let foreign = master.ok("elasticfilesystem:CreateAccessPoint", input).await["AccessPointId"].take();

    configure_efs(&master.operations, EfsSettings::default());
    let message = master.rejected(create, json!({"CreationToken": "a"})).await.message;
    assert!(message.contains("efs.nfs_export") && message.contains("efs.local_volumes"), "{message}");

    configure_efs(
        &master.operations,
        EfsSettings { nfs_export: Some("nas:/srv".into()), ..EfsSettings::default() },
    );
    for (member, setting) in [("Encrypted", "efs.waive_encryption"), ("Backup", "efs.waive_backups")] {
        assert!(
            master
                .rejected(create, json!({"CreationToken": "a", member: true}))
                .await
                .message
                .contains(setting)
        );
    }

    let bare =
        master.ok(create, json!({"CreationToken": "a"})).await["FileSystemId"].as_str().unwrap().to_owned();
    let id = file_system(&cluster, "data").await;
    let volume = |id: &str| EfsVolume {
        file_system_id: id.into(),
        transit_encryption: Some(true),
        ..EfsVolume::default()
    };
    let through_foreign = EfsVolume { access_point_id: foreign.as_str().unwrap().into(), ..volume(&id) };

    for (volume, reason) in [
        (volume("fs-00000000"), "does not exist"),
        (volume(&bare), "has no mount target"),
        (through_foreign, "belongs to another file system"),
        (volume(&id), "efs.waive_encryption"),
    ] {
        let found = mount(&cluster, volume).await;
        assert!(found.contains(reason), "{found}");
    }
}

#[tokio::test]
async fn shared_volume_needs_a_permission_on_its_name() {
    let cluster = Cluster::start().await;
    let docker =
        DockerVolume { scope: "shared".into(), autoprovision: Some(true), ..DockerVolume::default() };
    let agent = cluster.launch(with_volume(Source::Docker(docker))).await.unwrap();

    let other = Agent { certificate: OTHER, instance: OTHER, ..agent };
    assert_eq!(other.volumes().await.unwrap_err().code(), Code::NotFound);

    for (user, volume, code) in
        [("ann", "default/data", Code::Ok), ("bob", "default/logs", Code::PermissionDenied)]
    {
        let resource = format!("arn:aws:ecs:us-east-1:000000000000:volume/{volume}");
        let start = json!({"Effect": "Allow", "Action": "ecs:*", "Resource": "*"});
        let mount = json!({"Effect": "Allow", "Action": "barque:MountVolume", "Resource": resource});
        cluster.master.user(user, &[start, mount]).await;

        assert_eq!(
            cluster.launch_as(user).await.err().map_or(Code::Ok, |status| status.code()),
            code,
            "{user}"
        );
    }
}
