//! Generates inputs with exactly one defect from the ECS service model, for every member of every operation
//! at any depth.

use super::Fixture;
use super::operations::{self, Operation};
use serde_json::{Map, Value, json};

/// The ECS service model that the server uses.
const TABLE: &str = include_str!("../../../../crates/services/ecs/model/ecs.json");

const MALFORMED: &str = "SerializationException";
const INVALID: &str = "InvalidParameterException";

/// An invalid input.
struct Fault {
    input: Value,
    /// The error type that ECS returns.
    error: &'static str,
    /// The member that the error message must name.
    member: String,
}

struct Shapes(Value);

impl Shapes {
    fn read() -> Self {
        Self(serde_json::from_str(TABLE).unwrap())
    }

    fn input_of(&self, operation: &str) -> &str {
        self.0["operations"][operation]["input"].as_str().unwrap()
    }

    /// Returns the error type of an unsupported operation.
    fn unsupported_error(&self, operation: &str) -> &'static str {
        let errors = self.0["operations"][operation]["errors"].as_array().unwrap();
        let unsupported = "UnsupportedFeatureException";
        if errors.contains(&unsupported.into()) { unsupported } else { "ClientException" }
    }

    fn shape(&self, name: &str) -> &Value {
        &self.0["shapes"][name]
    }

    fn members(&self, name: &str) -> impl Iterator<Item = (&str, &str)> {
        let members = self.shape(name)["members"].as_object().into_iter().flatten();
        members.map(|(member, shape)| (member.as_str(), shape.as_str().unwrap()))
    }

    /// Returns the minimal valid value of a shape.
    fn minimal(&self, name: &str) -> Value {
        let shape = self.shape(name);
        let min = shape["min"].as_u64().unwrap_or_default();
        let to_usize = |count: u64| usize::try_from(count).unwrap();
        match shape["type"].as_str().unwrap() {
            "structure" => {
                let required = |member: &str| {
                    shape["required"].as_array().is_some_and(|names| names.contains(&member.into()))
                };
                let members = self.members(name).filter(|(member, _)| required(member));
                Value::Object(
                    members
                        .map(|(member, member_shape)| (member.to_owned(), self.minimal(member_shape)))
                        .collect(),
                )
            }
            "list" => vec![self.minimal(shape["member"].as_str().unwrap()); to_usize(min)].into(),
            "map" => json!({}),
            "string" => match shape["enum"].as_array() {
                Some(values) => values[0].clone(),
                None => "x".repeat(to_usize(min.max(1))).into(),
            },
            "boolean" => true.into(),
            _ => min.max(1).into(),
        }
    }

    /// Returns values of a shape with one defect each. `member` is the name under which the value appears.
    fn faults(&self, name: &str, member: &str) -> Vec<Fault> {
        let shape = self.shape(name);
        if shape["document"] == true {
            return Vec::new();
        }
        let fault = |input: Value, error: &'static str| Fault { input, error, member: member.to_owned() };
        let kind = shape["type"].as_str().unwrap();
        let mut faults = vec![fault(if kind == "string" { 5.into() } else { "text".into() }, MALFORMED)];
        let min = shape["min"].as_i64();
        let max = shape["max"].as_i64();
        let to_length = |length: i64| usize::try_from(length).unwrap();
        match kind {
            "structure" => faults.extend(self.faults_in(name)),
            "list" => {
                let element = shape["member"].as_str().unwrap();
                faults.push(fault(json!([null]), INVALID));
                faults.extend(
                    max.map(|max| fault(vec![self.minimal(element); to_length(max) + 1].into(), INVALID)),
                );
                let nested = self.faults(element, member).into_iter();
                faults.extend(nested.map(|inner| Fault { input: json!([inner.input]), ..inner }));
            }
            "map" => {
                let nested = self.faults(shape["value"].as_str().unwrap(), "key").into_iter();
                faults.extend(nested.map(|inner| Fault { input: json!({"key": inner.input}), ..inner }));
            }
            "string" => {
                // ECS reads every unknown port protocol as TCP.
                let is_closed = shape["enum"].is_array() && name != "TransportProtocol";
                faults.extend(is_closed.then(|| fault("NO-SUCH-WORD".into(), INVALID)));
                faults.extend(shape["pattern"].is_string().then(|| fault("\u{1}".into(), INVALID)));
                faults.extend(min.filter(|min| *min > 0).map(|_| fault("".into(), INVALID)));
                faults.extend(max.map(|max| fault("x".repeat(to_length(max) + 1).into(), INVALID)));
            }
            "integer" | "long" => {
                let is_wide = kind == "long";
                faults.push(fault(json!(1.5), MALFORMED));
                faults.extend((!is_wide).then(|| fault((1_i64 << 40).into(), MALFORMED)));
                faults.extend(min.map(|min| fault((min - 1).into(), INVALID)));
                let type_max = if is_wide { i64::MAX } else { i32::MAX.into() };
                faults.extend(max.filter(|max| *max < type_max).map(|max| fault((max + 1).into(), INVALID)));
            }
            _ => {}
        }
        faults
    }

    /// Returns structures that have one defective member or lack a required one.
    fn faults_in(&self, name: &str) -> Vec<Fault> {
        let least = self.minimal(name);
        let with_member = |member: &str, input: Value| {
            let mut object: Map<String, Value> = least.as_object().unwrap().clone();
            object.insert(member.to_owned(), input);
            Value::Object(object)
        };
        let mut faults = Vec::new();
        for member in least.as_object().unwrap().keys() {
            faults.push(Fault {
                input: with_member(member, Value::Null),
                error: INVALID,
                member: member.clone(),
            });
        }
        for (member, shape) in self.members(name) {
            let nested = self.faults(shape, member).into_iter();
            faults.extend(nested.map(|inner| Fault { input: with_member(member, inner.input), ..inner }));
        }
        faults
    }

    /// Returns a non-empty value of a shape that differs from `other_than`.
    fn non_empty(&self, name: &str, other_than: &[&str]) -> Value {
        let shape = self.shape(name);
        match shape["type"].as_str().unwrap() {
            "structure" => {
                let least = self.minimal(name);
                let required = least.as_object().unwrap();
                if required.values().any(|value| *value != json!({})) {
                    return least;
                }
                let is_candidate = |member: &str| required.is_empty() || required.contains_key(member);
                let (member, member_shape) =
                    self.members(name).find(|(member, _)| is_candidate(member)).unwrap();
                json!({member: self.non_empty(member_shape, &[])})
            }
            "list" => json!([self.non_empty(shape["member"].as_str().unwrap(), other_than)]),
            "map" => json!({"key": self.non_empty(shape["value"].as_str().unwrap(), other_than)}),
            "string" if !other_than.is_empty() => {
                let values = shape["enum"].as_array().into_iter().flatten();
                let mut values = values.filter(|value| !other_than.contains(&value.as_str().unwrap()));
                values.next().cloned().unwrap_or_else(|| "another".into())
            }
            _ => self.minimal(name),
        }
    }

    /// Returns a value that sets the field at `path`, descending through lists and maps.
    fn with_field(&self, name: &str, path: &[&str], other_than: &[&str]) -> Value {
        let shape = self.shape(name);
        let Some((first, rest)) = path.split_first() else { return self.non_empty(name, other_than) };
        match shape["type"].as_str().unwrap() {
            "list" => json!([self.with_field(shape["member"].as_str().unwrap(), path, other_than)]),
            "map" => json!({"key": self.with_field(shape["value"].as_str().unwrap(), path, other_than)}),
            _ => {
                let (_, member_shape) = self.members(name).find(|(member, _)| member == first).unwrap();
                let mut object = self.minimal(name);
                object[*first] = self.with_field(member_shape, rest, other_than);
                object
            }
        }
    }

    /// Returns inputs of an operation that each set one unsupported field.
    fn unsupported(&self, operation: &Operation) -> Vec<Fault> {
        let fault = |field: &&str| {
            let (path, accepted) = field.split_once('=').unwrap_or((field, ""));
            let accepted: Vec<&str> = accepted.split('/').filter(|value| !value.is_empty()).collect();
            let path: Vec<&str> = path.split('.').collect();
            let input = self.with_field(self.input_of(operation.name), &path, &accepted);
            Fault { input, error: INVALID, member: path.last().unwrap().to_string() }
        };
        operation.unsupported_fields.iter().map(fault).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn validates_every_member_of_every_operation() {
    let fixture = Fixture::populated().await;
    let shapes = Shapes::read();
    let state = fixture.state().await;
    let mut faults = Vec::new();
    for operation in operations::all() {
        let name = operation.name;
        if operation.is_unsupported {
            let input = json!({});
            let error = shapes.unsupported_error(name);
            faults.push((name, Fault { input, error, member: name.to_owned() }));
        } else {
            let nested = shapes.faults_in(shapes.input_of(name)).into_iter();
            faults.extend(nested.chain(shapes.unsupported(&operation)).map(|fault| (name, fault)));
        }
    }
    assert!(faults.len() > 2000, "{}", faults.len());
    let calls = faults.iter().map(|(name, fault)| (*name, fault.input.to_string())).collect();
    let responses = fixture.call_all(calls).await;
    let mut mismatches = Vec::new();
    for ((name, Fault { input, error, member }), response) in faults.iter().zip(responses) {
        let message = response.body["message"].as_str().unwrap_or_default();
        let is_expected =
            (response.status, response.error_type()) == (400, *error) && message.contains(member);
        if !is_expected || message.len() > 4096 {
            mismatches.push(format!("{name} {input:.300}\n  returned {} {}", response.status, response.body));
        }
    }
    let sample: Vec<&String> = mismatches.iter().take(40).collect();
    assert!(
        mismatches.is_empty(),
        "{} of {} responses are wrong: {sample:#?}",
        mismatches.len(),
        faults.len()
    );
    assert_eq!(fixture.state().await, state, "nothing was applied");
    fixture.assert_healthy().await;
}
