//! Tests of the roles of tasks, and of the secrets and registry logins that agents obtain through them.

mod cluster;
mod files;
mod managed;
mod volumes;

use barque_model::ClusterName;
use barque_state::Command;
use barque_state::command::DeregisterInstance;
use cluster::{Agent, Cluster, ECS, OTHER, OWN, definition, policy, trust};
use expect_test::expect;
use serde_json::json;
use tonic::Code;

const PEM: &str = "-----BEGIN KEY-----\n$HOME m4rker\n-----END KEY-----\n";
const SECRET: &str = "arn:aws:secretsmanager:us-east-1:000000000000:secret:";

/// Returns the ARN of the session for which a task's registry login stands, or `None` if it is invalid.
fn principal(cluster: &Cluster, password: &str) -> Option<String> {
    let operations = &cluster.master.operations;
    Some(operations.verify_bearer_token(password, "ecr")?.principal.arn(operations.scope()))
}

fn session(role: &str, agent: &Agent<'_>) -> String {
    format!("arn:aws:sts::000000000000:assumed-role/{role}/{}", agent.task)
}

/// Covers Infisical 801 (PEM), aws-cdk 27530 (no suffix) and the float that AWS's agent makes of a number.
#[tokio::test]
async fn resolves_every_form_of_reference() {
    let cluster = Cluster::start().await;
    let master = &cluster.master;
    cluster.role("execution", ECS, "*", "*").await;
    for value in ["old", PEM] {
        master
            .ok(
                "ssm:PutParameter",
                json!({"Name": "/key", "Type": "SecureString", "Value": value, "Overwrite": true}),
            )
            .await;
    }
    let create = |name: &str, value: &str| {
        master.ok("secretsmanager:CreateSecret", json!({"Name": name, "SecretString": value}))
    };
    create("xyz-secret", PEM).await;
    let arn = create("json", r#"{"n":1}"#).await["ARN"].as_str().unwrap().to_owned();
    master
        .ok("secretsmanager:PutSecretValue", json!({"SecretId": arn, "SecretString": r#"{"n":12345678}"#}))
        .await;
    let cases = [
        ("/key".to_owned(), PEM, ""),
        ("arn:aws:ssm:us-east-1:000000000000:parameter/key:1".to_owned(), "old", ""),
        (format!("{SECRET}xyz-secret"), PEM, ""),
        (format!("{arn}:n::"), "12345678", ""),
        (format!("{arn}:n:AWSPREVIOUS:"), "1", ""),
        (format!("{arn}:x::"), "", "retrieved secret from Secrets Manager did not contain json key x"),
        (format!("{SECRET}xyz-secret:n::"), "", "is not a JSON object"),
        // A bare name is never a secret.
        ("xyz-secret".to_owned(), "", "invalid parameters: xyz-secret"),
    ];
    let mut spec = definition("execution", &cases.each_ref().map(|case| case.0.as_str()));
    spec.containers[0].repository_credentials.clone_from(&arn);
    let delivered = cluster.launch(spec).await.unwrap().secrets().await.unwrap();
    for (reference, value, cause) in cases {
        let secret = &delivered.secrets[&reference];
        assert_eq!(
            (secret.value.as_str(), secret.failure_reason.is_empty()),
            (value, cause.is_empty()),
            "{secret:?}"
        );
        assert!(
            secret.failure_reason.ends_with(cause) && !secret.failure_reason.contains("m4rker"),
            "{secret:?}"
        );
    }
    assert_eq!(delivered.repository_credentials[&arn].value, r#"{"n":12345678}"#);
    let trail = format!("{:?}", master.audit_trail().await);
    assert!(trail.contains("secretsmanager:GetSecretValue") && !trail.contains("m4rker"), "{trail}");
}

#[tokio::test]
async fn only_the_execution_role_reads_secrets() {
    let cluster = Cluster::start().await;
    cluster.role("execution", ECS, "ssm:GetParameters", "arn:aws:ssm:*:*:parameter/own").await;
    cluster.role("application", ECS, "*", "*").await;
    for name in ["own", "foreign"] {
        cluster
            .master
            .ok("ssm:PutParameter", json!({"Name": name, "Type": "SecureString", "Value": name}))
            .await;
    }
    let mut spec = definition("execution", &["own", "foreign"]);
    spec.task_role_arn = "application".into();
    let agent = cluster.launch(spec).await.unwrap();
    let secrets = agent.secrets().await.unwrap().secrets;
    assert_eq!([&secrets["own"].value, &secrets["foreign"].value], ["own", ""]);
    expect!["ResourceInitializationError: unable to pull secrets or registry auth: execution resource retrieval failed: unable to retrieve secrets from ssm: service call has been retried 1 time(s): AccessDeniedException: User: arn:aws:sts::000000000000:assumed-role/execution/TASK is not authorized to perform: ssm:GetParameters on resource: arn:aws:ssm:us-east-1:000000000000:parameter/foreign because no identity-based policy allows the ssm:GetParameters action"]
        .assert_eq(&secrets["foreign"].failure_reason.replace(&agent.task, "TASK"));
    assert_eq!(agent.credentials().await.unwrap().role_arn, "arn:aws:iam::000000000000:role/application");
    let trail = cluster.master.audit_trail().await;
    let reads = trail.iter().filter(|record| record.principal == session("execution", &agent));
    let reads: Vec<_> = reads.map(|record| (record.resources.as_str(), record.outcome.as_str())).collect();
    assert_eq!(reads, [("own", "OK"), ("foreign", "AccessDeniedException")]);
}

/// ECScape: the credentials and secrets of a task go only to its own agent, and only while it is live.
#[tokio::test]
async fn agent_obtains_nothing_for_foreign_or_stopped_tasks() {
    let cluster = Cluster::start().await;
    cluster.role("web", ECS, "*", "*").await;
    let mut spec = definition("web", &[]);
    spec.task_role_arn = "web".into();
    let own = cluster.launch(spec).await.unwrap();
    let codes = async |certificate, instance| {
        let agent = Agent { cluster: &cluster, certificate, instance, task: own.task.clone() };
        let errors =
            [agent.secrets().await.err(), agent.login().await.err(), agent.credentials().await.err()];
        errors.map(|error| error.map_or(Code::Ok, |status| status.code()))
    };
    assert_eq!(codes(OWN, OWN).await, [Code::Ok; 3]);
    assert_eq!(codes(OTHER, OWN).await, [Code::PermissionDenied; 3]);
    assert_eq!(codes(OTHER, OTHER).await, [Code::NotFound; 3]);
    let trail = cluster.master.audit_trail().await;
    let denials = trail.iter().filter(|record| record.principal.contains(&OTHER.to_string()));
    for action in ["barque:GetTaskSecrets", "barque:GetRegistryLogin", "barque:GetRoleCredentials"] {
        let records = denials.clone().filter(|record| record.action == action);
        assert!(records.clone().all(|record| record.outcome == "AccessDeniedException"), "{trail:?}");
        assert_eq!(records.map(|record| u64::from(record.count)).sum::<u64>(), 2, "{trail:?}");
    }

    let password = own.login().await.unwrap().password;
    assert_eq!(principal(&cluster, &password), Some(session("web", &own)));
    let deregister =
        DeregisterInstance { cluster: ClusterName::new("default").unwrap(), instance: OWN, force: true };
    cluster.master.propose(Command::DeregisterInstance(deregister)).await;
    assert_eq!(codes(OWN, OWN).await, [Code::NotFound; 3]);
    assert_eq!(principal(&cluster, &password), None);
}

/// amazon-ecs-agent 2137.
#[tokio::test]
async fn recreated_execution_role_ends_old_sessions_and_serves_new_tasks() {
    let cluster = Cluster::start().await;
    cluster.role("execution", ECS, "ecr:*", "*").await;
    let old = cluster.launch(definition("execution", &[])).await.unwrap();
    let password = old.login().await.unwrap().password;
    assert_eq!(principal(&cluster, &password), Some(session("execution", &old)));
    cluster.master.ok("iam:DeleteRolePolicy", json!({"RoleName": "execution", "PolicyName": "own"})).await;
    cluster.master.ok("iam:DeleteRole", json!({"RoleName": "execution"})).await;
    cluster.role("execution", ECS, "ecr:*", "*").await;
    assert_eq!(principal(&cluster, &password), None);
    let new = cluster.launch_as("root:admin").await.unwrap();
    assert_eq!(principal(&cluster, &new.login().await.unwrap().password), Some(session("execution", &new)));
}

#[tokio::test]
async fn trust_is_checked_at_launch_and_again_at_start() {
    let cluster = Cluster::start().await;
    let refusal = "ECS was unable to assume the role 'execution' that was provided for this task.";
    let missing = cluster.launch(definition("execution", &[])).await.err().unwrap();
    assert!(missing.message().starts_with(refusal), "{missing}");
    cluster.role("execution", "ec2.amazonaws.com", "*", "*").await;
    assert_eq!(cluster.launch_as("root:admin").await.err().unwrap().message(), missing.message());

    let trust_source = async |arn: &str| {
        let mut statement = trust(ECS);
        statement["Condition"] =
            json!({"ArnLike": {"aws:SourceArn": arn}, "StringEquals": {"aws:SourceAccount": "000000000000"}});
        let input = json!({"RoleName": "execution", "PolicyDocument": policy(&statement)});
        cluster.master.ok("iam:UpdateAssumeRolePolicy", input).await;
    };
    trust_source("arn:aws:ecs:us-east-1:000000000000:*").await;
    let agent = cluster.launch_as("root:admin").await.unwrap();
    assert_eq!(agent.secrets().await.unwrap().failure_reason, "");
    trust_source("arn:aws:ecs:us-east-1:000000000000:task/other/*").await;
    assert_eq!(agent.secrets().await.unwrap().failure_reason, missing.message());
    assert!(agent.login().await.unwrap().failure_reason.ends_with(missing.message()));
}

#[tokio::test]
async fn instance_role_pulls_only_without_an_execution_role() {
    let cluster = Cluster::start().await;
    cluster.role("host", "ec2.amazonaws.com", "ecr:*", "*").await;
    cluster.role("execution", ECS, "ssm:*", "*").await;
    cluster.master.ok("iam:CreateInstanceProfile", json!({"InstanceProfileName": "hosts"})).await;
    assert_eq!(cluster.set_profile("root:admin", "hosts").await.unwrap_err().code(), Code::NotFound);
    cluster
        .master
        .ok("iam:AddRoleToInstanceProfile", json!({"InstanceProfileName": "hosts", "RoleName": "host"}))
        .await;
    let plain = cluster.launch(definition("", &[])).await.unwrap();
    assert!(plain.login().await.unwrap().failure_reason.contains("no instance role"));
    cluster.set_profile("root:admin", "hosts").await.unwrap();
    assert_eq!(principal(&cluster, &plain.login().await.unwrap().password), Some(session("host", &plain)));
    let denied = cluster.launch(definition("execution", &[])).await.unwrap().login().await.unwrap();
    assert!(
        denied.failure_reason.contains("not authorized to perform: ecr:GetAuthorizationToken"),
        "{denied:?}"
    );
    cluster.set_profile("root:admin", "").await.unwrap();
    assert_eq!(plain.login().await.unwrap().password, "");
}

#[tokio::test]
async fn passing_a_role_needs_permission_for_the_receiving_service() {
    let cluster = Cluster::start().await;
    cluster.role("execution", ECS, "ecr:*", "*").await;
    cluster.role("host", "ec2.amazonaws.com", "ecr:*", "*").await;
    cluster.master.ok("iam:CreateInstanceProfile", json!({"InstanceProfileName": "hosts"})).await;
    cluster
        .master
        .ok("iam:AddRoleToInstanceProfile", json!({"InstanceProfileName": "hosts", "RoleName": "host"}))
        .await;
    cluster.launch(definition("execution", &[])).await.unwrap();
    for (name, service, expected) in
        [("tasks", ECS, [true, false]), ("hosts", "ec2.amazonaws.com", [false, true])]
    {
        let calls = json!({"Effect": "Allow", "Action": ["ecs:*", "barque:*"], "Resource": "*"});
        let condition = json!({"StringEquals": {"iam:PassedToService": service}});
        let pass =
            json!({"Effect": "Allow", "Action": "iam:PassRole", "Resource": "*", "Condition": condition});
        cluster.master.user(name, &[calls, pass]).await;
        let errors = [cluster.launch_as(name).await.err(), cluster.set_profile(name, "hosts").await.err()];
        assert_eq!(errors.each_ref().map(Option::is_none), expected, "{errors:?}");
        assert!(errors.iter().flatten().all(|error| error.message().contains("iam:PassRole")), "{errors:?}");
    }
}
