//! The task definitions and services of a control plane, as inputs of the ECS API. No container needs a shell.

use super::{API_SERVER, API_SERVER_PORT, ETCD, ETCD_CLIENT_PORT, ETCD_PEER_PORT};
use crate::driver::ClusterContext;
use crate::settings;
use crate::stored::Member;
use barque_model::Resources;
use serde_json::{Value, json};

/// What the tasks of one zone reserve. They have no limits, because their needs grow with the cluster.
pub(super) const ETCD_RESERVATION: Resources = Resources { cpu_units: 128, memory_mib: 128 };
pub(super) const API_RESERVATION: Resources = Resources { cpu_units: 256, memory_mib: 512 };

/// The directory of the files in memory.
const FILES: &str = "/etc/kubernetes";
/// Where a member's volume is mounted.
pub(super) const VOLUME_PATH: &str = "/var/lib/etcd";
pub(super) const DATA_PATH: &str = "/var/lib/etcd/data";

/// `@NAME` stands for the path of the file `NAME`; see [`super::contents`].
const ETCD_FLAGS: &str = "
    --client-cert-auth --trusted-ca-file=@etcd-ca.crt --cert-file=@etcd.pem --key-file=@etcd.pem
    --peer-client-cert-auth --peer-trusted-ca-file=@etcd-ca.crt --peer-cert-file=@etcd.pem --peer-key-file=@etcd.pem
    --experimental-peer-skip-client-san-verification --experimental-watch-progress-notify-interval=5s
    --snapshot-count=10000 --quota-backend-bytes=8589934592";

const API_SERVER_FLAGS: &str = "
    --tls-cert-file=@apiserver.pem --tls-private-key-file=@apiserver.pem --client-ca-file=@ca.crt
    --etcd-cafile=@etcd-ca.crt --etcd-certfile=@etcd-client.pem --etcd-keyfile=@etcd-client.pem
    --encryption-provider-config=@encryption.json
    --kubelet-client-certificate=@kubelet-client.pem --kubelet-client-key=@kubelet-client.pem
    --kubelet-certificate-authority=@ca.crt --kubelet-preferred-address-types=InternalIP
    --feature-gates=MutatingAdmissionPolicy=true
    --service-account-key-file=@service-account.pub --service-account-signing-key-file=@service-account.key
    --proxy-client-cert-file=@front-proxy-client.pem --proxy-client-key-file=@front-proxy-client.pem
    --requestheader-client-ca-file=@front-proxy-ca.crt --requestheader-allowed-names=front-proxy-client
    --requestheader-username-headers=X-Remote-User --requestheader-group-headers=X-Remote-Group
    --requestheader-extra-headers-prefix=X-Remote-Extra- --enable-aggregator-routing
    --authentication-token-webhook-config-file=@token-review.conf --authentication-token-webhook-version=v1
    --authentication-token-webhook-cache-ttl=10s
    --authorization-mode=Node,RBAC,Webhook
    --authorization-webhook-config-file=@access-review.conf --authorization-webhook-version=v1
    --authorization-webhook-cache-authorized-ttl=10s --authorization-webhook-cache-unauthorized-ttl=5s
    --enable-admission-plugins=NodeRestriction --allow-privileged --profiling=false
    --shutdown-delay-duration=3s --shutdown-send-retry-after --shutdown-watch-termination-grace-period=3s";

const AUDIT_FLAGS: &str = " --audit-policy-file=@audit-policy.json --audit-log-path=-";

/// The log types for which each program's output is sent to CloudWatch Logs. The API server also logs refused logins.
const LOG_TYPES: [(&str, &str); 5] = [
    (API_SERVER, "api"),
    (API_SERVER, "audit"),
    (API_SERVER, "authenticator"),
    ("kube-controller-manager", "controllerManager"),
    ("kube-scheduler", "scheduler"),
];

const CONTROLLER_MANAGER_FLAGS: &str = "
    --kubeconfig=@controller-manager.conf --secure-port=0 --use-service-account-credentials
    --root-ca-file=@ca.crt --service-account-private-key-file=@service-account.key
    --cluster-signing-cert-file=@ca.crt --cluster-signing-key-file=@ca.key";

const SCHEDULER_FLAGS: &str = "--kubeconfig=@scheduler.conf --secure-port=0";

/// Returns a container that runs `program` with `flags` and the files that they name, followed by `more`.
fn container(context: &ClusterContext, program: &str, image: &str, flags: &str, more: Vec<String>) -> Value {
    let mut files = Vec::from_iter(flags.split_whitespace().filter_map(|flag| Some(flag.split_once('@')?.1)));
    files.sort_unstable();
    files.dedup();
    let flags = flags.split_whitespace().map(|flag| flag.replace('@', &format!("{FILES}/")));

    let mut container = json!({
        "name": program,
        "image": image,
        "entryPoint": [format!("/usr/local/bin/{program}")],
        "command": Vec::from_iter(flags.chain(more)),
        "secrets": Vec::from_iter(files.iter().map(|name| context.file(&format!("{FILES}/{name}"), name))),
        // The agent restarts a container without the masters, and the task keeps its address.
        "restartPolicy": {"enabled": true, "restartAttemptPeriod": 60},
        "linuxParameters": {"capabilities": {"drop": ["NET_RAW"]}},
    });

    let cluster = &context.cluster;
    if LOG_TYPES.iter().any(|(name, log_type)| *name == program && cluster.logs(log_type)) {
        let options = json!({
            "awslogs-group": format!("/aws/eks/{}/cluster", cluster.name),
            "awslogs-create-group": "true",
            "awslogs-region": context.master.scope().region,
            "awslogs-stream-prefix": "eks",
        });
        container["logConfiguration"] = json!({"logDriver": "awslogs", "options": options});
    }
    container
}

fn with(mut object: Value, members: &Value) -> Value {
    for (name, value) in members.as_object().into_iter().flatten() {
        object[name] = value.clone();
    }
    object
}

/// Returns the definition of a zone's API server, controller manager and scheduler.
pub(super) fn api_server(context: &ClusterContext, zone: usize, etcd: &Member) -> Value {
    let row = &context.control_plane;
    let version = row.zones.get(zone).map_or("", |zone| &zone.version);
    let program = |program: &str, flags: &str, more: Vec<String>| {
        container(
            context,
            program,
            &settings::control_plane_image(&context.master, version, program),
            flags,
            more,
        )
    };
    // With all members as its servers, an API server would become unready whenever another zone hangs.
    let own = vec![
        format!("--etcd-servers={}", row.member_url(etcd, ETCD_CLIENT_PORT)),
        format!("--secure-port={API_SERVER_PORT}"),
        format!("--service-cluster-ip-range={}", context.cluster.service_ipv4_cidr),
        // The first issuer signs, and tokens of the others are still accepted.
        format!("--service-account-issuer={}", context.cluster.issuer(&context.master.scope().region)),
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local".to_owned(),
        format!("--runtime-config={}", admission_policy_apis(version)),
    ];
    let flags = [API_SERVER_FLAGS, if context.cluster.logs("audit") { AUDIT_FLAGS } else { "" }].concat();
    let api_server = json!({
        "cpu": API_RESERVATION.cpu_units - 64,
        "memoryReservation": API_RESERVATION.memory_mib - 128,
        "portMappings": [{"containerPort": API_SERVER_PORT}],
        "stopTimeout": 30,
        // A change of these must replace the task, for its certificate and its registration.
        "dockerLabels": {
            "barque.eks.hosts": format!("{} {}", row.dns_name, row.addresses.join(" ")),
            "barque.eks.target-group": row.target_group_arn,
        },
    });
    // These two exit when they lose their leases, which must not stop the API server.
    let secondary = json!({"cpu": 32, "memoryReservation": 64, "essential": false});
    json!({
        "family": row.api_service(zone),
        "networkMode": "awsvpc",
        "containerDefinitions": [
            with(program(API_SERVER, &flags, own), &api_server),
            with(program("kube-controller-manager", CONTROLLER_MANAGER_FLAGS, Vec::new()), &secondary),
            with(program("kube-scheduler", SCHEDULER_FLAGS, Vec::new()), &secondary),
        ],
    })
}

/// Returns the APIs that mutating admission policies need. Barque writes the alpha version, which is also the stored one.
fn admission_policy_apis(version: &str) -> String {
    let versions: &[&str] = if version == "1.33" { &["v1alpha1"] } else { &["v1alpha1", "v1beta1"] };
    Vec::from_iter(versions.iter().map(|it| format!("admissionregistration.k8s.io/{it}=true"))).join(",")
}

/// Returns the definition of an etcd member.
pub(super) fn member(context: &ClusterContext, member: &Member) -> Value {
    let row = &context.control_plane;
    let own = vec![
        format!("--name={}", row.member_name(member)),
        format!("--data-dir={DATA_PATH}"),
        format!("--initial-cluster-token={}", row.member_name(member)),
        format!("--listen-peer-urls=https://0.0.0.0:{ETCD_PEER_PORT}"),
        format!("--listen-client-urls=https://0.0.0.0:{ETCD_CLIENT_PORT}"),
        format!("--initial-advertise-peer-urls={}", row.member_url(member, ETCD_PEER_PORT)),
        format!("--advertise-client-urls={}", row.member_url(member, ETCD_CLIENT_PORT)),
    ];
    let mut container = container(context, ETCD, &member.image, ETCD_FLAGS, own);
    if let Some(secrets) = container["secrets"].as_array_mut() {
        secrets.push(context.file("ETCD_INITIAL_CLUSTER", "initial-cluster"));
        secrets.push(context.file("ETCD_INITIAL_CLUSTER_STATE", "initial-cluster-state"));
    }

    // A restart would repeat the state `new`, whereas a new task gets the current one from the masters.
    if member.founds_cluster() {
        container["restartPolicy"] = json!({"enabled": false});
    }
    with_volume(context, member, &row.member_name(member), container)
}

/// Returns the definition of a task that only holds a member's volume, while the leader restores a snapshot into it.
/// A gateway without clients is the one command of etcd's images that waits and does nothing.
pub(super) fn restore(context: &ClusterContext, member: &Member) -> Value {
    let container =
        container(context, ETCD, &member.image, "gateway start --endpoints=127.0.0.1:1", Vec::new());
    with_volume(context, member, &context.control_plane.restore_service(member), container)
}

fn with_volume(context: &ClusterContext, member: &Member, family: &str, container: Value) -> Value {
    let volume = context.control_plane.member_name(member);
    let resources = json!({
        "cpu": ETCD_RESERVATION.cpu_units,
        "memoryReservation": ETCD_RESERVATION.memory_mib,
        "mountPoints": [{"sourceVolume": volume, "containerPath": VOLUME_PATH}],
        "stopTimeout": 10,
    });
    json!({
        "family": family,
        "networkMode": "awsvpc",
        "volumes": [{"name": volume, "dockerVolumeConfiguration": {"scope": "shared", "autoprovision": true}}],
        "containerDefinitions": [with(container, &resources)],
    })
}

/// Returns the input of CreateService for a zone's API server.
pub(super) fn api_service(context: &ClusterContext, zone: usize, definition: &str) -> Value {
    let row = &context.control_plane;
    let groups = Vec::from_iter([&row.security_group].into_iter().chain(&context.cluster.security_group_ids));
    let own = json!({
        "loadBalancers": [
            {"targetGroupArn": row.target_group_arn, "containerName": API_SERVER, "containerPort": API_SERVER_PORT},
        ],
        // An API server is unready while etcd is, and replacing it would not help. The leader decides that.
        "healthCheckGracePeriodSeconds": i32::MAX,
        "deploymentConfiguration": {"minimumHealthyPercent": 100, "maximumPercent": 200},
    });
    with(service(context, &row.api_service(zone), definition, zone, &groups), &own)
}

/// Returns the input of CreateService for a service that uses a member's volume.
pub(super) fn member_service(
    context: &ClusterContext,
    member: &Member,
    name: &str,
    definition: &str,
) -> Value {
    let instance = format!("ec2InstanceId == '{}'", member.instance_name.replace('\'', "''"));
    let own = json!({
        "placementConstraints": [{"type": "memberOf", "expression": instance}, {"type": "distinctInstance"}],
        "deploymentConfiguration": {"minimumHealthyPercent": 0, "maximumPercent": 100},
        "tags": [{"key": "barque:on-disconnect", "value": "keep"}, {"key": "barque:healthy-after", "value": "0"}],
    });
    let groups = [&context.control_plane.etcd_security_group];
    with(service(context, name, definition, member.zone_index(), &groups), &own)
}

fn service(context: &ClusterContext, name: &str, definition: &str, zone: usize, groups: &[&String]) -> Value {
    let subnet = context.control_plane.zones.get(zone).map(|zone| &zone.subnet);
    json!({
        "cluster": context.ecs_cluster(),
        "serviceName": name,
        "taskDefinition": definition,
        "desiredCount": 1,
        "launchType": "EC2",
        "availabilityZoneRebalancing": "DISABLED",
        "networkConfiguration": {"awsvpcConfiguration": {"subnets": [subnet], "securityGroups": groups}},
    })
}
