//! Passes the output of `show -o json` back, for each noun that takes it.

use super::{assert_contains, save, words};
use chaos_tests::Installation;
use chaos_tests::api::Api;
use chaos_tests::command_line::{command, failure, json, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::workload::invoke;
use serde_json::{Value, json};

fn run_all(installation: &Installation, lines: &[&str]) {
    for line in lines {
        text(installation, &words(line));
    }
}

fn show(installation: &Installation, noun: &str, name: &str) -> Value {
    json(installation, &words(format!("{noun} show {name}").trim_end()))
}

fn pass(installation: &Installation, line: &str, document: &Value) -> Value {
    json(installation, &[&words(line.trim_end())[..], &["--file", &save(installation, document)]].concat())
}

/// Asserts that the members `fields` of the object at `pointer` exist and are equal in both documents.
fn assert_same(left: &Value, right: &Value, pointer: &str, fields: &str) {
    for pointer in fields.split(' ').map(|field| format!("{pointer}/{field}")) {
        assert!(left.pointer(&pointer).is_some(), "{pointer} in {left:#}");
        assert_eq!(left.pointer(&pointer), right.pointer(&pointer), "{pointer}");
    }
}

/// Updates an object with `edits` by JSON pointer, checks that the file is then outdated, and returns the object.
fn edit(installation: &Installation, noun: &str, name: &str, edits: &[(&str, Value)]) -> Value {
    let line = format!("{noun} update {name}");
    let mut document = show(installation, noun, name);
    pass(installation, &line, &document);
    assert_eq!(show(installation, noun, name), document);

    for (pointer, value) in edits {
        let (parent, member) = pointer.rsplit_once('/').unwrap();
        document.pointer_mut(parent).unwrap()[member] = value.clone();
    }
    pass(installation, &line, &document);

    let shown = show(installation, noun, name);
    for (pointer, value) in edits {
        assert_eq!(shown.pointer(pointer), Some(value), "{noun} {pointer}");
    }

    let again = format!("{} --file {}", line.trim_end(), save(installation, &document));
    assert_contains(&failure(installation, &words(&again)), &["now at version"]);
    shown
}

/// Creates the object `copy` from `shown`, and returns it.
fn copy(installation: &Installation, noun: &str, shown: &Value) -> Value {
    pass(installation, &format!("{noun} create copy"), shown);
    show(installation, noun, "copy")
}

pub(super) fn check_services(installation: &Installation) {
    let fields = "family revision desired_count scheduling_strategy controller launch_type tags settings \
                  deployment_configuration placement_constraints";

    for (name, options) in [
        ("replica", "--taskdef web:2 --count 2 --max 150 --distinct --on-disconnect keep"),
        ("daemon", "--taskdef web:2 --daemon"),
        ("external", "--external --count 0"),
    ] {
        text(installation, &words(&format!("service create {name} {options}")));
        let shown = show(installation, "service", name);
        let copied = pass(installation, &format!("service create {name}-copy"), &shown);

        let fields = if name == "daemon" { fields.replace("desired_count ", "") } else { fields.to_owned() };
        assert_same(&shown, &copied, "/service/service", &fields);
    }

    let created =
        text(installation, &words("taskset create external --taskdef web:2 --scale 40 --external-id blue"));
    let id = created.split_whitespace().find(|word| word.starts_with("ecs-svc/")).unwrap();
    let shown = show(installation, "taskset", &format!("external {id}"));
    let copied = pass(installation, "taskset create external-copy", &shown);
    assert_same(&shown, &copied["task_set"], "/deployment", "family revision task_set");
}

pub(super) fn check_clusters(installation: &Installation) {
    let tags = json!([{"key": "team", "value": "shop"}]);
    run_all(installation, &["cluster create blue", "capacity create pool --group pool --target 80"]);

    let insights = ("/cluster/cluster/settings/container_insights", json!("enhanced"));
    let mut shown =
        edit(installation, "cluster", "blue", &[insights, ("/cluster/cluster/tags", tags.clone())]);
    assert_same(&shown, &copy(installation, "cluster", &shown), "/cluster/cluster", "settings tags");

    shown["cluster"]["cluster"]["name"] = "green".into();
    let file = save(installation, &shown);
    for (line, expected) in [
        ("cluster update blue", "only these fields"),
        ("cluster create blue", "already exists"),
        ("user create blue", "/user is missing"),
    ] {
        assert_contains(&failure(installation, &words(&format!("{line} --file {file}"))), &[expected]);
    }

    let target = ("/capacity_provider/settings/managed_scaling/target_capacity_percent", json!(60));
    let shown = edit(installation, "capacity", "pool", &[target, ("/capacity_provider/tags", tags)]);
    run_all(installation, &["capacity rm pool"]);
    let fields = "cluster capacity_provider/group capacity_provider/settings capacity_provider/tags";
    assert_same(&shown, &copy(installation, "capacity", &shown), "", fields);
}

pub(super) fn check_identities(installation: &Installation) {
    let managed = "arn:aws:iam::aws:policy/AmazonSSMReadOnlyAccess";
    run_all(
        installation,
        &[
            "user create ann --tag old=1",
            "policy attach ann first",
            "role create app --for execution --parameter /a",
        ],
    );

    let edits = [
        ("/user/policies", json!(["second"])),
        ("/user/aws_managed_policies", json!([managed])),
        ("/user/permissions_boundary", json!(managed)),
        ("/user/tags", json!([{"key": "new", "value": "2"}])),
    ];
    let shown = edit(installation, "user", "ann", &edits);
    let fields = "policies aws_managed_policies permissions_boundary tags";
    assert_same(&shown, &copy(installation, "user", &shown), "/user", fields);

    let mut moved = shown.clone();
    moved["user"]["arn"] = "arn:aws:iam::000000000000:user/team/ann".into();
    assert_contains(&pass(installation, "user create bob", &moved).to_string(), &["user/team/bob"]);

    let mut mistyped = shown.clone();
    mistyped["user"]["groups"] = json!(["absent"]);
    mistyped["user"]["policies"] = json!([]);
    mistyped["user"]["permissions_boundary"] = "".into();
    failure(installation, &["user", "update", "ann", "--file", &save(installation, &mistyped)]);
    assert_eq!(show(installation, "user", "ann"), shown);

    let key = json(installation, &words("key create ann"));
    let shown = show(installation, "key", key["access_key_id"].as_str().unwrap());
    assert_eq!(shown["id"], key["access_key_id"]);
    assert!(!shown.to_string().contains(key["secret_access_key"].as_str().unwrap()));

    let mut inline = show(installation, "role", "app")["Policies"][1].take();
    inline["PolicyDocument"]["Statement"][0]["Effect"] = "Deny".into();
    let edits = [
        ("/Policies", json!([{"PolicyName": "AmazonSSMReadOnlyAccess", "PolicyArn": managed}, inline])),
        ("/Role/AssumeRolePolicyDocument/Statement/0/Principal", json!({"Service": "ec2.amazonaws.com"})),
        ("/Role/Description", json!("The shop")),
        ("/Role/MaxSessionDuration", json!(7200)),
        ("/Role/Tags", json!([{"Key": "team", "Value": "shop"}])),
    ];
    let shown = edit(installation, "role", "app", &edits);
    let copied = copy(installation, "role", &shown);
    assert_same(&shown, &copied, "/Role", "AssumeRolePolicyDocument Description MaxSessionDuration Tags");
    assert_same(&shown, &copied, "", "Policies");
}

pub(super) fn check_networks(installation: &Installation) {
    run_all(installation, &["security-group create db --description Data"]);

    let id = show(installation, "security-group", "db")["id"].take();
    let rules = |peer: &Value| json!([{"egress": false, "protocol": "tcp", "first_port": 5432, "last_port": 5432, "peer": peer}]);
    let shown = edit(installation, "security-group", "db", &[("/rules", rules(&id))]);
    let copied = copy(installation, "security-group", &shown);
    assert_eq!((&copied["description"], &copied["rules"]), (&json!("Data"), &rules(&copied["id"])));

    edit(installation, "network", "", &[("/network/range", json!("10.99.0.0/16"))]);
}

/// Copies and edits objects with the settings that only the AWS API sets.
pub(super) async fn check_aws_settings(installation: &Installation) {
    let api = &Api::first(installation);
    let create = |noun: &str, shown: &Value| pass(installation, &format!("{noun} create aws-copy"), shown);

    let input = json!({"clusterName": "aws", "serviceConnectDefaults": {"namespace": "shop"}});
    invoke(api, "ecs:CreateCluster", input).await;
    let shown = show(installation, "cluster", "aws");
    assert_contains(&shown.to_string(), &[":namespace/"]);
    assert_same(&shown, &create("cluster", &shown), "/cluster/cluster", "settings");
    edit(installation, "cluster", "aws", &[("/cluster/cluster/settings/default_namespace_arn", json!(""))]);

    let policy = json!({"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Action": "ecs:*", "Resource": "*"}]});
    let input = json!({"UserName": "ann", "PolicyName": "old", "PolicyDocument": policy.to_string()});
    invoke(api, "iam:PutUserPolicy", input).await;
    let shown = edit(installation, "user", "ann", &[("/inline_policy_documents", json!({"new": policy}))]);
    assert_same(&shown, &create("user", &shown), "", "inline_policy_documents user/inline_policies");

    let vpc = invoke(api, "ec2:CreateVpc", json!({"CidrBlock": "10.7.0.0/16"})).await["Vpc"]["VpcId"].take();
    let input = json!({"GroupName": "aws", "Description": "Web", "VpcId": vpc});
    let id = invoke(api, "ec2:CreateSecurityGroup", input).await["GroupId"].take();
    let permissions = json!([
        {"IpProtocol": "-1", "UserIdGroupPairs": [{"GroupId": id, "Description": "peers"}]},
        {"IpProtocol": "icmp", "FromPort": 8, "ToPort": -1, "IpRanges": [{"CidrIp": "10.0.0.0/8", "Description": "ping"}]},
        {"IpProtocol": "tcp", "FromPort": 80, "ToPort": 81, "Ipv6Ranges": [{"CidrIpv6": "::/0", "Description": "web"}]},
        {"IpProtocol": "50", "IpRanges": [{"CidrIp": "10.0.0.0/8", "Description": "tunnel"}]},
    ]);
    invoke(api, "ec2:AuthorizeSecurityGroupIngress", json!({"GroupId": id, "IpPermissions": permissions}))
        .await;

    let copied = create("security-group", &show(installation, "security-group", id.as_str().unwrap()));
    assert_eq!(copied["vpc"], vpc);
    assert_contains(&copied["details"].to_string(), &["peers", "ping", "web", "tunnel"]);

    let mut edited = copied.clone();
    edited["details"][0]["rule"]["peer"] = "192.0.2.0/24".into();
    let line = format!(
        "security-group update {} --file {}",
        copied["id"].as_str().unwrap(),
        save(installation, &edited)
    );
    assert_contains(&failure(installation, &words(&line)), &["in both"]);
    assert!(!copied.to_string().contains(id.as_str().unwrap()), "{copied:#}");
}

pub(super) fn check_settings(installation: &Installation) {
    let mut shown = show(installation, "setting", "containerInsights");
    shown["value"] = "enabled".into();
    pass(installation, "setting set containerInsights", &shown);
    assert_eq!(show(installation, "setting", "containerInsights"), shown);

    let arn = |name| show(installation, "cluster", name)["cluster"]["arn"].as_str().unwrap().to_owned();
    let shown = show(installation, "tag", &arn("blue"));
    assert_same(&shown, &pass(installation, &format!("tag set {}", arn("default")), &shown), "", "tags");

    let server = installation.data_dir().join("masters/master-1.toml");
    let config =
        |line: &str| text(installation, &words(&format!("config {line} --config {}", server.display())));
    config("set logs.budget_mib=4096");
    let edited = config("show").replace("budget_mib = 4096", "budget_mib = 8192");
    config(&format!("set --from {}", save(installation, &edited)));
    assert_eq!(config("show"), edited);

    let context = |line: &str| {
        let mut barque = command(installation);
        barque.env("BARQUE_CONFIG", installation.scratch_dir().join("contexts.toml")).arg("context");
        let output = barque.args(words(line)).output_with_timeout().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default()
    };
    context("create first --endpoint http://127.0.0.1:1");
    let shown = context("show first -o json");
    context(&format!("set second --file {}", save(installation, &shown)));
    assert_same(&shown, &context("show second -o json"), "", "endpoints identity");
}
