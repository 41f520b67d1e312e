//! The example calls from which the generic tests derive their inputs. They are also the fuzzer's seeds.

use std::collections::BTreeMap;

use barque_operations::access::Principal;
use serde_json::{Value, json};

use crate::master::Master;

/// Calls that succeed when they are made in order. `${NAME}` stands for the latest output member of that name.
const EXAMPLES: &str = include_str!("../../../../dev/fuzz/corpus/services.txt");

/// The actions that cannot succeed on the test master, and the errors of their examples.
const FAILING: &[(&str, &str)] = &[
    // No instance is launched.
    ("autoscaling:CompleteLifecycleAction", "ValidationException"),
    ("autoscaling:RecordLifecycleActionHeartbeat", "ValidationException"),
    ("autoscaling:SetInstanceHealth", "ValidationException"),
    ("autoscaling:SetInstanceProtection", "ValidationException"),
    ("autoscaling:TerminateInstanceInAutoScalingGroup", "ValidationException"),
    ("ecr:DescribeImageScanFindings", "ScanNotFoundException"),
    ("iam:DeleteLoginProfile", "NoSuchEntity"),
    ("sns:ConfirmSubscription", "InvalidParameter"),
    ("sts:AssumeRoleWithWebIdentity", "InvalidIdentityToken"),
];

/// The actions to which the caller's policies do not apply.
pub(crate) const WITHOUT_PERMISSION: &[&str] =
    &["sns:ConfirmSubscription", "sts:AssumeRoleWithWebIdentity", "sts:GetCallerIdentity"];

/// Starts a master with everything that the examples need and cannot create themselves.
async fn start() -> Master {
    let master = Master::start().await;
    crate::elb::accept_terms(&master);
    master.register_host(1, "host-1", "red").await;
    crate::application_autoscaling::create_service(&master, 0).await;
    crate::eks::create_network(&master).await;
    master
}

/// Returns the action and the input template of each example.
pub(crate) fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    EXAMPLES.lines().map(|line| line.split_once("\\n").expect("a line is ACTION\\nJSON"))
}

/// A master on which an administrator runs the examples.
pub(crate) struct Replay {
    pub(crate) master: Master,
    administrator: Principal,
    /// The latest value of each placeholder.
    values: BTreeMap<String, String>,
}

impl Replay {
    pub(crate) async fn start() -> Self {
        let master = start().await;
        let statement = json!({"Effect": "Allow", "Action": "*", "Resource": "*"});
        let administrator = master.user("administrator", &[statement]).await;
        Self { master, administrator, values: BTreeMap::new() }
    }

    /// Replaces the placeholders of a template with their values.
    pub(crate) fn input(&self, template: &str) -> Value {
        let text =
            self.values.iter().fold(template.to_owned(), |text, (name, value)| text.replace(name, value));
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    /// Replaces generated values with their placeholders, so that the text is the same in every run.
    pub(crate) fn mask(&self, text: &str) -> String {
        self.values.iter().fold(text.to_owned(), |text, (name, value)| text.replace(value, name))
    }

    /// Makes the call of an example and checks its outcome.
    pub(crate) async fn run(&mut self, action: &str, input: Value) {
        let expected = FAILING.iter().find(|(failing, _)| *failing == action).map(|(_, code)| *code);
        let result = self.master.call_as(&self.administrator, action, input).await;
        assert_eq!(
            result.as_ref().err().map(|error| error.code.json_name()),
            expected,
            "{action}: {result:?}"
        );
        self.record("", &result.unwrap_or_default());
        if action.starts_with("eks:") {
            crate::eks::settle(&self.master).await;
        }
    }

    fn record(&mut self, member: &str, output: &Value) {
        match output {
            Value::Object(members) => members.iter().for_each(|(member, value)| self.record(member, value)),
            Value::Array(items) => items.iter().for_each(|item| self.record(member, item)),
            Value::String(value) => {
                let placeholder = format!("${{{member}}}");
                if EXAMPLES.contains(&placeholder) {
                    self.values.insert(placeholder, value.clone());
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}
