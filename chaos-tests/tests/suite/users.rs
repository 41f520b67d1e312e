//! Tests IAM users through the `barque` CLI and the AWS CLI.

use barque_identity::{CertificateAuthority, Identity, Role};
use chaos_tests::command_line::{command, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::installation::DevFile;
use chaos_tests::need::{Need, require};
use chaos_tests::python::aws_raw;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options};
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;

fn allow(action: &str) -> String {
    json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, "Resource": "*"}]})
        .to_string()
}

/// Creates a user that may perform `action`, and returns the ID and secret of its access key.
pub(crate) fn create_user(installation: &Installation, name: &str, action: &str) -> (String, String) {
    let policy = installation.scratch_dir().join("policy.json");
    fs::write(&policy, allow(action)).unwrap();
    text(installation, &["user", "create", name]);
    text(installation, &["policy", "put", name, policy.to_str().unwrap()]);
    text(installation, &["policy", "attach", name, name]);
    let printed = text(installation, &["key", "create", name]);
    let mut values = printed.lines().filter_map(|line| Some(line.split_once('=')?.1.to_owned()));
    (values.next().unwrap(), values.next().unwrap())
}

/// `barque role` and `barque secret` use `ResourceService.Invoke`, which has no rule of its own.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn policies_restrict_aws_operations_of_operator() {
    let installation =
        Installation::start(Options { masters: 1, ..Options::without_agents() }.with_tls()).await;
    create_user(&installation, "ann", "iam:ListRoles");
    let authority = fs::read_to_string(installation.data_dir().join("authority.pem")).unwrap();
    let ann = Identity::new(Role::Operator, "ann").unwrap();
    let credentials =
        CertificateAuthority::from_pem(&authority).unwrap().issue(&ann, &[], Duration::from_hours(1));
    let identity = installation.scratch_dir().join("ann.pem");
    fs::write(&identity, credentials.unwrap().to_pem()).unwrap();
    let run = |arguments: &[&str]| {
        let mut command = command(&installation);
        let output = command.env("BARQUE_IDENTITY", &identity).args(arguments).output_with_timeout().unwrap();
        if output.status.success() {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    };
    run(&["role", "ls"]).unwrap();
    let denial = run(&["secret", "ls"]).unwrap_err();
    assert!(denial.contains("user/ann is not authorized to perform: secretsmanager:ListSecrets"), "{denial}");

    text(&installation, &["user", "delete", "ann"]);
    wait::until("the certificate is rejected", TIMEOUT, async || match run(&["user", "ls"]) {
        Ok(()) => Err("the operator has full access".to_owned()),
        Err(_) => Ok(()),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/clients: slow"]
async fn aws_cli_manages_users_groups_and_keys() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::without_agents()).await;
    let file = installation.file();
    let iam = |arguments: &str| {
        let arguments: Vec<&str> = ["iam"].into_iter().chain(arguments.split(' ')).collect();
        let output = aws_raw(&file, &file.aws, &arguments);
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default()
    };
    iam("create-user --user-name ann --path /staff/");
    iam("create-group --group-name readers");
    iam(&format!(
        "put-group-policy --group-name readers --policy-name own --policy-document {}",
        allow("iam:GetUser")
    ));
    iam("add-user-to-group --group-name readers --user-name ann");
    let key = iam("create-access-key --user-name ann")["AccessKey"].take();
    let [access_key_id, secret_access_key] =
        ["AccessKeyId", "SecretAccessKey"].map(|name| key[name].as_str().unwrap().to_owned());
    let ann = DevFile { access_key_id, secret_access_key, ..file.clone() };
    let other = file.masters.iter().find(|master| master.aws != file.aws).unwrap();
    let as_ann = |operation: &str| {
        let output = aws_raw(&ann, &other.aws, &["iam", operation]);
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let own = as_ann("get-user");
    let denied = as_ann("list-users");
    assert!(own.contains("UserId") && own.contains(":user/staff/ann"), "{own}");
    assert!(denied.contains("(AccessDenied)"), "{denied}");
    assert!(text(&installation, &["user", "ls"]).contains("readers (group)"));

    iam(&format!(
        "update-access-key --user-name ann --access-key-id {} --status Inactive",
        ann.access_key_id
    ));
    let rejected = as_ann("get-user");
    assert!(rejected.contains("(InvalidClientTokenId)"), "{rejected}");
}
