//! Property: every member that a call accepts comes back from the describe call as it was given, or the call
//! is rejected with an error that names the member.
//!
//! `round_trip/calls.json` has valid example requests for each operation. [`variation`] derives further
//! requests from them and from the service model, and [`compare`] lists the differences that are allowed. A
//! member of the model that no request reaches fails the test, so a new member needs an example.

mod compare;
mod variation;

use std::collections::{BTreeMap, BTreeSet};

use barque_aws_protocol::schema::{Schema, ShapeId};
use barque_model::{ClusterName, SecurityGroupId};
use barque_state::Command;
use barque_state::command::{CreateCluster, CreateSecurityGroup};
use barque_test_support::aws::recorded_at;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde::Deserialize;
use serde_json::{Value, json};
use variation::Variation;

use super::master::Master;
use super::{OPERATIONS, routing, schema};

/// Returns whether to vary each member in every example, and to try more combinations. The full tier asks
/// for longer property tests through this variable.
fn is_thorough() -> bool {
    std::env::var_os("PROPTEST_CASES").is_some()
}

/// How to test one operation. In all documents, `$number` is unique to the request, and `$serviceArn` and the
/// like are the last value that a response had for that member.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Call {
    operation: String,
    /// Calls that prepare the resources that a request uses.
    #[serde(default)]
    setup: Vec<(String, Value)>,
    /// The describe operation, its input, and a pointer to the resource in its response.
    describe: (String, Value, String),
    /// Members that select a resource or direct the call, and that the described resource does not have.
    arguments: Vec<String>,
    /// Members that ECS returns elsewhere in the resource, with a pointer to them.
    #[serde(default)]
    moved: BTreeMap<String, String>,
    examples: Vec<Value>,
}

fn calls() -> Vec<Call> {
    serde_json::from_str(include_str!("round_trip/calls.json")).expect("calls.json is well-formed")
}

enum Outcome {
    Described(Value),
    Rejected(String),
}

struct Harness {
    master: Master,
    schema: Schema,
    variables: BTreeMap<String, String>,
    count: usize,
    /// Whether the resources of the last setup are still unchanged.
    is_prepared: bool,
}

impl Harness {
    async fn start() -> Self {
        let master = Master::start(recorded_at).await;
        master.role("task").await;
        master.role("execution").await;
        let name = "web".to_owned();
        let description = "Web servers".to_owned();
        master.propose(Command::CreateSecurityGroup(CreateSecurityGroup { name, description })).await;
        let name = ClusterName::new("services").unwrap();
        master.propose(Command::CreateCluster(CreateCluster { name, tags: Vec::new() })).await;
        let subnet = master.replica.with_state(|state| state.network().subnets()[0].id.to_string());
        let variables = [("subnet".into(), subnet), ("group".into(), SecurityGroupId::of("web").to_string())];
        let mut harness =
            Self { master, schema: schema(), variables: variables.into(), count: 0, is_prepared: false };

        let providers = json!({"cluster": "services", "capacityProviders": ["FARGATE", "FARGATE_SPOT"],
            "defaultCapacityProviderStrategy": []});
        harness.master.ok("PutClusterCapacityProviders", providers).await;
        let containers = json!([{"name": "app", "image": "a"}, {"name": "sidecar", "image": "b"}]);
        for mode in ["bridge", "awsvpc"] {
            let definition = json!({"family": mode, "networkMode": mode, "cpu": "256", "memory": "512",
                "containerDefinitions": containers});
            let registered = harness.master.ok("RegisterTaskDefinition", definition).await;
            let arn = registered["taskDefinition"]["taskDefinitionArn"].as_str().unwrap();
            harness.variables.insert(mode.to_owned(), arn.to_owned());
        }
        let container = json!({"name": "app", "image": "a", "mountPoints": [{"sourceVolume": "data", "containerPath": "/data"}]});
        let definition = json!({"family": "disk", "memory": "512", "containerDefinitions": [container],
            "volumes": [{"name": "data", "configuredAtLaunch": true}]});
        let registered = harness.master.ok("RegisterTaskDefinition", definition).await;
        let arn = registered["taskDefinition"]["taskDefinitionArn"].as_str().unwrap();
        harness.variables.insert("disk".to_owned(), arn.to_owned());
        harness.variables.insert("server".to_owned(), routing::register_server(&harness.master).await);
        let service = json!({"serviceName": "web", "taskDefinition": "bridge", "desiredCount": 1});
        let created = harness.master.ok("CreateService", service).await;
        let task = harness.master.start_for_service("web", &created["service"]["deployments"][0]["id"]).await;
        harness.variables.insert("taskOfService".to_owned(), task.as_str().unwrap().to_owned());
        harness
    }

    fn expand(&self, document: &Value) -> Value {
        let text = document.to_string().replace("$number", &self.count.to_string());
        let expand =
            |text: String, (name, value): (&String, &String)| text.replace(&format!("${name}"), value);
        serde_json::from_str(&self.variables.iter().fold(text, expand)).unwrap()
    }

    /// Stores the name and the ARNs of the resource in `response`.
    fn bind(&mut self, response: &Value) {
        let resources = response.as_object().unwrap().values().map(|value| value.get(0).unwrap_or(value));
        for (name, value) in resources.filter_map(Value::as_object).flatten() {
            if let Some(arn) = value.as_str().filter(|_| name.ends_with("Arn") || name == "name") {
                self.variables.insert(name.clone(), arn.to_owned());
            }
        }
    }

    /// Sends a request and describes the resource. Returns the request as it was sent.
    async fn send(&mut self, call: &Call, request: &Value) -> (Value, Outcome) {
        if !self.is_prepared {
            self.count += 1;
            for (operation, input) in &call.setup {
                let response = self.master.ok(operation, self.expand(input)).await;
                self.bind(&response);
            }
        }
        let request = self.expand(request);
        let (status, response) = self.master.call(&call.operation, request.clone()).await;
        assert!(matches!(status, 200 | 400), "{} {request}: {response}", call.operation);
        self.is_prepared = status == 400;
        if status == 400 {
            return (request, Outcome::Rejected(response["message"].as_str().unwrap().to_owned()));
        }
        assert_eq!(response["failures"].get(0), None, "{} {request}", call.operation);
        self.bind(&response);
        let (operation, input, pointer) = &call.describe;
        let described = self.master.ok(operation, self.expand(input)).await;
        let mut resource = described.pointer(pointer).cloned().unwrap_or_else(|| json!({}));
        // DescribeTaskDefinition returns the tags next to the resource.
        if let Some(tags) = described.get("tags") {
            resource["tags"] = tags.clone();
        }
        for (name, pointer) in &call.moved {
            if let Some(value) = resource.pointer(pointer).cloned() {
                resource[name] = value;
            } else if resource["deployments"] == json!([]) && compare::is_empty(&request[name]) {
                // A service with an EXTERNAL controller has no deployment that could return the member.
                resource[name] = request[name].clone();
            }
        }
        (request, Outcome::Described(resource))
    }
}

/// The results for one operation.
struct Check<'a> {
    call: &'a Call,
    input: ShapeId,
    /// The members of the described resource's shape.
    returnable: BTreeSet<String>,
    /// Members that came back with a value that is not empty.
    returned: BTreeSet<String>,
    /// Members that were rejected as unsupported.
    unsupported: BTreeSet<String>,
    /// Members that have been varied, and whether the example had set them.
    varied: BTreeSet<(String, bool)>,
    problems: BTreeSet<String>,
}

impl<'a> Check<'a> {
    fn new(schema: &Schema, call: &'a Call) -> Self {
        let input = schema.operation(&call.operation).unwrap().input.unwrap();
        let output = schema.operation(&call.describe.0).unwrap().output.unwrap();
        let mut returnable = variation::member_names(schema, output, &call.describe.2);
        let mut problems = BTreeSet::new();
        for argument in call.arguments.iter().filter(|name| returnable.contains(*name)) {
            problems.insert(format!("{argument} is listed as an argument, but the resource has that member"));
        }
        returnable.extend(call.moved.keys().cloned().chain(["tags".to_owned()]));
        Self {
            call,
            input,
            returnable,
            returned: BTreeSet::new(),
            unsupported: BTreeSet::new(),
            varied: BTreeSet::new(),
            problems,
        }
    }

    /// Sends a request and compares the resource with it. Returns the error message if it is rejected.
    async fn round_trip(&mut self, harness: &mut Harness, request: &Value) -> Result<(), String> {
        let (mut request, resource) = match harness.send(self.call, request).await {
            (request, Outcome::Described(resource)) => (request, resource),
            (_, Outcome::Rejected(message)) => return Err(message),
        };
        // An empty value cannot come back if the service model has no member for it.
        request.as_object_mut().unwrap().retain(|name, value| {
            !self.call.arguments.contains(name)
                && (self.returnable.contains(name) || !compare::is_empty(value))
        });
        let comparison = compare::compare(&self.call.operation, &request, &resource);
        self.returned.extend(comparison.returned);
        self.problems.extend(comparison.differences);
        Ok(())
    }

    async fn vary(&mut self, harness: &mut Harness, example: &Value, rng: &mut StdRng) {
        if let Err(message) = self.round_trip(harness, example).await {
            self.problems.insert(format!("the example {example} is rejected: {message}"));
            return;
        }
        if is_thorough() {
            self.varied.clear();
        }
        let mut accepted: Vec<Variation> = Vec::new();
        for variation in variation::of(&harness.schema, self.input, example, self.call, &mut self.varied) {
            let member = variation.member();
            match self.round_trip(harness, &variation.apply(example.clone())).await {
                Ok(()) => accepted.push(variation),
                Err(message) if !compare::names(&message, &member, variation.value.as_ref()) => {
                    self.problems.insert(format!("{variation} is rejected without its name: {message}"));
                }
                Err(message) if variation.is_sample && compare::is_unsupported(&message) => {
                    self.unsupported.insert(member);
                }
                Err(_) => {}
            }
        }
        let combinations = if is_thorough() { 64 } else { 3 };
        for _ in 0..combinations.min(accepted.len()) {
            let count = rng.random_range(2..=8);
            let chosen = accepted.choose_multiple(rng, count);
            let request = chosen.fold(example.clone(), |request, variation| variation.apply(request));
            // Variations that are valid alone can contradict each other.
            let _rejection = self.round_trip(harness, &request).await;
        }
    }

    fn report_unreached(&mut self, schema: &Schema) {
        let mut covering = self.unsupported.clone();
        covering.extend(self.call.arguments.iter().cloned());
        for member in variation::leaves(schema, self.input, "") {
            let is_covered = covering.iter().any(|outer| compare::is_within(&member, outer));
            if !is_covered && !self.returned.contains(&member) {
                self.problems.insert(format!("{member} was neither returned nor rejected as unsupported"));
            }
        }
    }
}

async fn check_calls(is_selected: fn(&str) -> bool) {
    let mut problems = Vec::new();
    let mut harness = Harness::start().await;
    let mut rng = StdRng::seed_from_u64(1);
    for call in calls().into_iter().filter(|call| is_selected(&call.operation)) {
        let mut check = Check::new(&harness.schema, &call);
        harness.is_prepared = false;
        for example in &call.examples {
            check.vary(&mut harness, example, &mut rng).await;
        }
        check.report_unreached(&harness.schema);
        problems.extend(check.problems.iter().map(|problem| format!("{}: {problem}", call.operation)));
    }
    assert!(problems.is_empty(), "{} problems:\n{}", problems.len(), problems.join("\n"));
}

#[tokio::test]
async fn task_members_come_back_as_given_or_are_rejected_by_name() {
    check_calls(|operation| operation.contains("Task")).await;
}

#[tokio::test]
async fn other_members_come_back_as_given_or_are_rejected_by_name() {
    check_calls(|operation| !operation.contains("Task")).await;
}

#[test]
fn every_operation_that_stores_input_is_tested() {
    let verbs = ["Create", "Register", "Update", "Put", "Run", "Start", "Tag"];
    let tested: BTreeSet<String> = calls().into_iter().map(|call| call.operation).collect();
    let untested = OPERATIONS.iter().map(|operation| operation.name).filter(|name| !tested.contains(*name));
    let untested: Vec<_> = untested.filter(|name| verbs.iter().any(|verb| name.starts_with(verb))).collect();
    // All members of these two select a resource.
    assert_eq!(untested, ["UpdateContainerAgent", "UpdateServicePrimaryTaskSet"]);
}

#[tokio::test]
async fn update_replaces_only_the_members_that_it_names() {
    let Harness { master, .. } = Harness::start().await;
    let alarms = json!({"alarmNames": [], "enable": false, "rollback": false});
    let create = json!({"serviceName": "api", "taskDefinition": "awsvpc", "desiredCount": 0,
        "launchType": "FARGATE", "platformVersion": "1.4.0", "deploymentConfiguration": {"alarms": alarms}});
    master.ok("CreateService", create).await;
    let update = json!({"service": "api", "deploymentConfiguration": {"maximumPercent": 150}});
    let service = &master.ok("UpdateService", update).await["service"];
    assert_eq!(service["platformVersion"], "1.4.0");
    assert_eq!(service["deploymentConfiguration"]["alarms"], alarms);
    let describe = json!({"serviceDeploymentArns": [service["currentServiceDeployment"]]});
    let described = master.ok("DescribeServiceDeployments", describe).await;
    assert_eq!(described["serviceDeployments"][0]["deploymentConfiguration"]["alarms"], alarms);

    for strategy in [json!([{"type": "random", "field": ""}]), json!([{"type": "random"}])] {
        let update = json!({"service": "web", "placementStrategy": strategy});
        assert_eq!(master.ok("UpdateService", update).await["service"]["placementStrategy"], strategy);
    }
}
