//! Tests of Parameter Store.

use std::path::Path;

use barque_service_kit::Code;
use serde_json::{Value, json};

use crate::master::Master;

const PUT: &str = "ssm:PutParameter";
const GET: &str = "ssm:GetParameter";
const BY_PATH: &str = "ssm:GetParametersByPath";
const DESCRIBE: &str = "ssm:DescribeParameters";
const LABEL: &str = "ssm:LabelParameterVersion";
const ADD_TAGS: &str = "ssm:AddTagsToResource";
const ARN: &str = "arn:aws:ssm:us-east-1:000000000000:parameter";

/// Returns a `PutParameter` input for a `String`, with the members of `extra` added or replaced.
fn put(name: &str, extra: Value) -> Value {
    let mut input = json!({"Name": name, "Type": "String", "Value": "v"});
    extra.as_object().into_iter().flatten().for_each(|(member, value)| input[member] = value.clone());
    input
}

/// Follows all pages of a list and returns one member of each parameter.
async fn list(master: &Master, action: &str, mut input: Value, member: &str) -> Value {
    let mut found = Vec::new();
    loop {
        let page = master.ok(action, input.clone()).await;
        found.extend(page["Parameters"].as_array().into_iter().flatten().map(|each| each[member].clone()));
        input["NextToken"] = page["NextToken"].clone();
        if input["NextToken"].is_null() {
            return found.into();
        }
    }
}

#[tokio::test]
async fn reads_versions_by_number_label_and_arn() {
    let master = Master::start().await;
    master.ok(PUT, put("/a/b", json!({"Value": "one", "Description": "kept"}))).await;
    let second = master.ok(PUT, json!({"Name": " /a/b ", "Value": "two", "Overwrite": true})).await;
    assert_eq!(second, json!({"Version": 2, "Tier": "Standard"}));
    let labels = json!({"Name": "/a/b", "ParameterVersion": 1, "Labels": ["live", "1st", "AWSx", "a b"]});
    assert_eq!(master.ok(LABEL, labels).await["InvalidLabels"], json!(["1st", "AWSx", "a b"]));
    for (name, value) in
        [("/a/b", "two"), ("/a/b:1", "one"), ("/a/b:live", "one"), (&format!("{ARN}/a/b:1"), "one")]
    {
        assert_eq!(master.ok(GET, json!({"Name": name})).await["Parameter"]["Value"], value, "{name}");
    }
    let labeled = json!({"Path": "/a", "ParameterFilters": [{"Key": "Label", "Values": ["live"]}]});
    assert_eq!(list(&master, BY_PATH, labeled, "Value").await, json!(["one"]));

    master.ok(LABEL, json!({"Name": "/a/b", "Labels": ["live"]})).await;
    let history =
        |member| list(&master, "ssm:GetParameterHistory", json!({"Name": "/a/b", "MaxResults": 1}), member);
    assert_eq!(history("Labels").await, json!([[], ["live"]]));
    assert_eq!(history("Description").await, json!(["kept", "kept"]));
    let unlabel = json!({"Name": "/a/b", "ParameterVersion": 2, "Labels": ["live", "other"]});
    let unlabeled = master.ok("ssm:UnlabelParameterVersion", unlabel).await;
    assert_eq!(unlabeled, json!({"RemovedLabels": ["live"], "InvalidLabels": ["other"]}));
    let many =
        master.ok("ssm:GetParameters", json!({"Names": ["nope", "/a/b:2", "/a/b:live", "/a/b:2"]})).await;
    assert_eq!(many["InvalidParameters"], json!(["/a/b:live", "nope"]));
    assert_eq!((&many["Parameters"][0]["Selector"], &many["Parameters"][1]), (&json!(":2"), &Value::Null));

    let deleted = master.ok("ssm:DeleteParameters", json!({"Names": ["/a/b", "nope"]})).await;
    assert_eq!(deleted, json!({"DeletedParameters": ["/a/b"], "InvalidParameters": ["nope"]}));
    let remaining: Vec<String> = master.rows().into_iter().filter(|row| row.contains("ssm:")).collect();
    assert_eq!(remaining, [""; 0], "the versions are deleted too");
    assert_eq!(master.ok(PUT, put("/a/b", json!({}))).await["Version"], 1);
}

#[tokio::test]
async fn keeps_hundred_versions_unless_oldest_has_label() {
    let master = Master::start().await;
    let overwrite = || put("a", json!({"Overwrite": true}));
    // Concurrent writers each get a version of their own.
    for _ in 0..25 {
        futures::future::join_all((0..4).map(|_| master.ok(PUT, overwrite()))).await;
    }
    master.ok(LABEL, json!({"Name": "a", "ParameterVersion": 1, "Labels": ["old"]})).await;
    assert_eq!(master.rejected(PUT, overwrite()).await.code.json_name(), "ParameterMaxVersionLimitExceeded");
    master.ok(LABEL, json!({"Name": "a", "Labels": ["old"]})).await;
    master.ok(PUT, overwrite()).await;
    let versions = list(&master, "ssm:GetParameterHistory", json!({"Name": "/a"}), "Version").await;
    assert_eq!(versions, json!(Vec::from_iter(2..=101)));
}

#[tokio::test]
async fn lists_by_path_and_filter() {
    let master = Master::start().await;
    let tagged = json!({"Type": "SecureString", "Tags": [{"Key": "team", "Value": "red"}]});
    let advanced = json!({"Type": "StringList", "Tier": "Intelligent-Tiering", "Value": "x".repeat(4097)});
    for (name, extra) in [("top", json!({})), ("/a/x", tagged), ("/a/b/y", advanced), ("/ab/z", json!({}))] {
        master.ok(PUT, put(name, extra)).await;
    }
    for (path, recursive, names) in [
        ("/", false, json!(["top"])),
        ("/a", false, json!(["/a/x"])),
        ("/a/", true, json!(["/a/b/y", "/a/x"])),
        ("/a/x", true, json!([])),
    ] {
        let input = json!({"Path": path, "Recursive": recursive, "MaxResults": 1});
        assert_eq!(list(&master, BY_PATH, input, "Name").await, names, "{path}");
    }
    for (filter, names) in [
        (json!({"Key": "Name", "Values": ["/top", "/a"]}), json!(["top"])),
        (
            json!({"Key": "Name", "Option": "BeginsWith", "Values": ["/a"]}),
            json!(["/a/b/y", "/a/x", "/ab/z"]),
        ),
        (json!({"Key": "Name", "Option": "Contains", "Values": ["b/"]}), json!(["/a/b/y", "/ab/z"])),
        (json!({"Key": "Path", "Option": "Recursive", "Values": ["/a"]}), json!(["/a/b/y", "/a/x"])),
        (json!({"Key": "Type", "Values": ["String"]}), json!(["/ab/z", "top"])),
        (json!({"Key": "KeyId", "Values": ["alias/aws/ssm"]}), json!(["/a/x"])),
        (json!({"Key": "Tier", "Values": ["Advanced"]}), json!(["/a/b/y"])),
        (json!({"Key": "tag:team"}), json!(["/a/x"])),
        (json!({"Key": "tag:team", "Values": ["blue"]}), json!([])),
    ] {
        let input = json!({"ParameterFilters": [filter], "MaxResults": 1});
        assert_eq!(list(&master, DESCRIBE, input, "Name").await, names, "{filter}");
    }
    let token = master.ok(DESCRIBE, json!({"MaxResults": 1})).await["NextToken"].clone();
    let error = master.rejected(BY_PATH, json!({"Path": "/a", "NextToken": token})).await;
    assert_eq!(error.code.json_name(), "InvalidNextToken");
}

#[tokio::test]
async fn invalid_calls_get_aws_error_and_change_nothing() {
    const INVALID: &str = "ValidationException";
    let master = Master::start().await;
    master.ok(PUT, put("a", json!({"Tier": "Advanced", "AllowedPattern": "[a-z]"}))).await;
    master.ok(LABEL, json!({"Name": "a", "Labels": Vec::from_iter("abcdefghij".chars())})).await;
    let tag = |key: String| json!({"Key": key, "Value": ""});
    let tags =
        |id: &str, tags: Vec<Value>| json!({"ResourceType": "Parameter", "ResourceId": id, "Tags": tags});
    let filter = |filter: Value| json!({"ParameterFilters": [filter]});
    let mut cases = vec![
        (PUT, put("/a", json!({})), "ParameterAlreadyExists"),
        (PUT, put("/aws/x", json!({})), "AccessDeniedException"),
        (PUT, put(&"/b".repeat(16), json!({})), "HierarchyLevelLimitExceededException"),
        (PUT, put("a", json!({"Overwrite": true, "Value": "vv"})), "ParameterPatternMismatchException"),
        (PUT, put("a", json!({"Overwrite": true, "Tier": "Standard"})), INVALID),
        (PUT, put("b", json!({"AllowedPattern": "v)|(x"})), "InvalidAllowedPatternException"),
        (PUT, put("b", json!({"AllowedPattern": "((v{999}){999}){999}"})), "InvalidAllowedPatternException"),
        (PUT, put("b", json!({"AllowedPattern": "()".repeat(33) + "v"})), "InvalidAllowedPatternException"),
        (GET, json!({"Name": "b"}), "ParameterNotFound"),
        (GET, json!({"Name": "a:2"}), "ParameterVersionNotFound"),
        (GET, json!({"Name": "a:nope"}), "ParameterVersionNotFound"),
        (GET, json!({"Name": "arn:aws:ssm:us-east-1:111111111111:parameter/a"}), INVALID),
        ("ssm:DeleteParameter", json!({"Name": "b"}), "ParameterNotFound"),
        ("ssm:DeleteParameters", json!({"Names": ["a", "b c"]}), INVALID),
        (LABEL, json!({"Name": "a", "Labels": ["k"]}), "ParameterVersionLabelLimitExceeded"),
        (LABEL, json!({"Name": "a", "ParameterVersion": -1, "Labels": ["k"]}), "ParameterVersionNotFound"),
        (ADD_TAGS, tags("b", Vec::new()), "InvalidResourceId"),
        (ADD_TAGS, tags("a", (0..51).map(|key| tag(key.to_string())).collect()), "TooManyTagsError"),
        (ADD_TAGS, tags("a", vec![tag("k".to_owned()); 2]), INVALID),
        (BY_PATH, json!({"Path": "a"}), INVALID),
        (BY_PATH, json!({"Path": "//"}), INVALID),
        (DESCRIBE, json!({"NextToken": "?"}), "InvalidNextToken"),
        (DESCRIBE, filter(json!({"Key": "Label", "Values": ["a"]})), "InvalidFilterKey"),
        (
            DESCRIBE,
            filter(json!({"Key": "Type", "Option": "Contains", "Values": ["S"]})),
            "InvalidFilterOption",
        ),
        (DESCRIBE, filter(json!({"Key": "Name"})), "InvalidFilterValue"),
    ];
    let names = ["b/c", "/b//c", "/b/", "/", "b c", "\u{e9}", "SSMb", "b:1", &"b".repeat(1000)];
    cases.extend(names.map(|name| (PUT, put(name, json!({})), INVALID)));
    let members = [
        json!({"Type": null}),
        json!({"Value": ""}),
        json!({"Value": "{{ssm:a}}"}),
        json!({"Value": "v".repeat(4097)}),
        json!({"Value": "v".repeat(8193), "Tier": "Advanced"}),
        json!({"KeyId": "alias/aws/ssm"}),
        json!({"Tags": [tag("aws:k".to_owned())]}),
        json!({"Tags": [tag("k".to_owned())], "Overwrite": true}),
    ];
    cases.extend(members.map(|extra| (PUT, put("b", extra), INVALID)));
    for (action, input, expected) in cases {
        let error = master.rejected(action, input.clone()).await;
        assert_eq!(error.code.json_name(), expected, "{action} {input:.200}: {error}");
    }
}

fn contains(path: &Path, marker: &str) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| contains(&entry.path(), marker)),
        Err(_) => std::fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(marker)),
    }
}

#[tokio::test]
async fn secure_string_is_never_stored_or_reported_in_plain_text() {
    const MARKER: &str = "marker-7f3a9c";
    let master = Master::start().await;
    let secret = format!("-----BEGIN $KEY\r\n{MARKER}\u{e9}\n");
    master.ok(PUT, put("plain", json!({"Value": "visible-51c2"}))).await;
    master.ok(PUT, put("a", json!({"Type": "SecureString", "Value": secret}))).await;
    master.ok(PUT, json!({"Name": "a", "Value": secret, "Overwrite": true})).await;
    let mismatch = json!({"Name": "a", "Value": secret, "Overwrite": true, "AllowedPattern": "x"});
    let error = master.rejected(PUT, mismatch).await;
    assert_eq!(
        master.ok(GET, json!({"Name": "a", "WithDecryption": true})).await["Parameter"]["Value"],
        secret
    );

    let encrypted = master.ok("ssm:GetParameterHistory", json!({"Name": "a"})).await;
    let trail = master.audit_trail().await;
    assert_eq!(trail.last().map(|record| record.outcome.as_str()), Some("ParameterPatternMismatchException"));
    assert!(!format!("{error} {encrypted} {trail:?}").contains(MARKER));
    assert!(contains(master.data.path(), "visible-51c2"), "the search finds values that are not encrypted");
    assert!(!contains(master.data.path(), MARKER));
}

#[tokio::test]
async fn policies_see_arns_tags_and_condition_keys() {
    let master = Master::start().await;
    let team = |team: &str| json!({"Tags": [{"Key": "team", "Value": team}]});
    for (name, extra) in [("/app/red", team("red")), ("/app/blue", team("blue")), ("/other/x", team("red"))] {
        master.ok(PUT, put(name, extra)).await;
    }
    let allow = |action: &str, condition: Value| json!({"Effect": "Allow", "Action": action, "Resource": format!("{ARN}/app/*"), "Condition": condition});
    let statements = [
        allow("ssm:GetParameter", json!({"StringEquals": {"aws:ResourceTag/team": "red"}})),
        allow("ssm:GetParameters", json!({"StringEquals": {"ssm:resourceTag/team": "red"}})),
        allow(BY_PATH, json!({"StringEquals": {"ssm:Recursive": "false"}})),
        allow(PUT, json!({"Bool": {"ssm:Overwrite": "false"}})),
        allow(ADD_TAGS, json!({"StringEquals": {"aws:RequestTag/team": "red"}})),
        json!({"Effect": "Allow", "Action": DESCRIBE, "Resource": "arn:aws:ssm:us-east-1:000000000000:*"}),
    ];
    let user = master.user("ann", &statements).await;
    for (action, input, is_allowed) in [
        (GET, json!({"Name": format!("{ARN}/app/red:1")}), true),
        (GET, json!({"Name": " /app/blue:1"}), false),
        (GET, json!({"Name": "/other/x"}), false),
        (GET, json!({"Name": "/app/missing"}), false),
        ("ssm:GetParameters", json!({"Names": ["/app/red"]}), true),
        ("ssm:GetParameters", json!({"Names": ["/app/red", "/app/blue"]}), false),
        (BY_PATH, json!({"Path": "/app/"}), true),
        (BY_PATH, json!({"Path": "/app/", "Recursive": true}), false),
        (BY_PATH, json!({"Path": "/"}), false),
        (PUT, put("/app/new", team("blue")), false),
        (PUT, put("/app/new", team("red")), true),
        (PUT, put("/app/new", json!({"Overwrite": true})), false),
        (DESCRIBE, json!({}), true),
    ] {
        let code = master.call_as(&user, action, input.clone()).await.err().map(|error| error.code);
        assert_eq!(code, (!is_allowed).then_some(Code::AccessDenied), "{action} {input}");
    }
}

#[tokio::test]
async fn denied_path_is_denied_in_either_spelling() {
    let master = Master::start().await;
    let statement = |effect: &str, path: &str| json!({"Effect": effect, "Action": BY_PATH, "Resource": format!("arn:aws:ssm:*:*:parameter{path}")});
    let statements =
        [statement("Allow", "/app/*"), statement("Deny", "/app/admin"), statement("Deny", "/app/keys/*")];
    let user = master.user("ann", &statements).await;
    master.call_as(&user, BY_PATH, json!({"Path": "/app/web/"})).await.unwrap();
    for path in ["/app/admin", "/app/admin/", "/app/keys", "/app/keys/"] {
        let error = master.call_as(&user, BY_PATH, json!({"Path": path})).await.unwrap_err();
        assert_eq!(error.code.json_name(), "AccessDeniedException", "{path}");
    }
}
