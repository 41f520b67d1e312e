//! Inputs with one fault each, made of the shapes of ECS's service model: every member of every operation, however deep.

use super::World;
use super::operations::{self, Operation};
use serde_json::{Map, Value, json};

/// ECS's shapes, as the server has them.
const TABLE: &str = include_str!("../../../../crates/api/gateway/model/ecs.json");

const MALFORMED: &str = "SerializationException";
const INVALID: &str = "InvalidParameterException";

/// An input that cannot be.
struct Fault {
    input: Value,
    /// The error that ECS gives.
    error: &'static str,
    /// The member that the message has to name.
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

    /// What an operation that is not served answers.
    fn refusal_of(&self, operation: &str) -> &'static str {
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

    /// As little as a shape takes.
    fn least(&self, name: &str) -> Value {
        let shape = self.shape(name);
        let min = shape["min"].as_u64().unwrap_or_default();
        let some = |count: u64| usize::try_from(count).unwrap();
        match shape["type"].as_str().unwrap() {
            "structure" => {
                let required = |member: &str| {
                    shape["required"].as_array().is_some_and(|names| names.contains(&member.into()))
                };
                let members = self.members(name).filter(|(member, _)| required(member));
                Value::Object(members.map(|(member, of)| (member.to_owned(), self.least(of))).collect())
            }
            "list" => vec![self.least(shape["member"].as_str().unwrap()); some(min)].into(),
            "map" => json!({}),
            "string" => match shape["enum"].as_array() {
                Some(values) => values[0].clone(),
                None => "x".repeat(some(min.max(1))).into(),
            },
            "boolean" => true.into(),
            _ => min.max(1).into(),
        }
    }

    /// Values of a shape, each with one fault in it somewhere; `member` is the name under which it is given.
    fn faults(&self, name: &str, member: &str) -> Vec<Fault> {
        let shape = self.shape(name);
        if shape["document"] == true {
            return Vec::new();
        }
        let fault = |input: Value, error: &'static str| Fault { input, error, member: member.to_owned() };
        let kind = shape["type"].as_str().unwrap();
        let mut faults = vec![fault(if kind == "string" { 5.into() } else { "text".into() }, MALFORMED)];
        let (min, max) = (shape["min"].as_i64(), shape["max"].as_i64());
        let of_length = |length: i64| usize::try_from(length).unwrap();
        match kind {
            "structure" => faults.extend(self.faults_in(name)),
            "list" => {
                let element = shape["member"].as_str().unwrap();
                faults.push(fault(json!([null]), INVALID));
                faults.extend(
                    max.map(|max| fault(vec![self.least(element); of_length(max) + 1].into(), INVALID)),
                );
                let inside = self.faults(element, member).into_iter();
                faults.extend(inside.map(|inner| Fault { input: json!([inner.input]), ..inner }));
            }
            "map" => {
                let inside = self.faults(shape["value"].as_str().unwrap(), "key").into_iter();
                faults.extend(inside.map(|inner| Fault { input: json!({"key": inner.input}), ..inner }));
            }
            "string" => {
                faults.extend(shape["enum"].is_array().then(|| fault("NO-SUCH-WORD".into(), INVALID)));
                faults.extend(shape["pattern"].is_string().then(|| fault("\u{1}".into(), INVALID)));
                faults.extend(min.filter(|min| *min > 0).map(|_| fault("".into(), INVALID)));
                faults.extend(max.map(|max| fault("x".repeat(of_length(max) + 1).into(), INVALID)));
            }
            "integer" | "long" => {
                let is_wide = kind == "long";
                faults.push(fault(json!(1.5), MALFORMED));
                faults.extend((!is_wide).then(|| fault((1_i64 << 40).into(), MALFORMED)));
                faults.extend(min.map(|min| fault((min - 1).into(), INVALID)));
                let most = if is_wide { i64::MAX } else { i32::MAX.into() };
                faults.extend(max.filter(|max| *max < most).map(|max| fault((max + 1).into(), INVALID)));
            }
            _ => {}
        }
        faults
    }

    /// Structures with a fault in one of their members, or without one that they must have.
    fn faults_in(&self, name: &str) -> Vec<Fault> {
        let least = self.least(name);
        let with = |member: &str, input: Value| {
            let mut object: Map<String, Value> = least.as_object().unwrap().clone();
            object.insert(member.to_owned(), input);
            Value::Object(object)
        };
        let mut faults = Vec::new();
        for member in least.as_object().unwrap().keys() {
            faults.push(Fault { input: with(member, Value::Null), error: INVALID, member: member.clone() });
        }
        for (member, shape) in self.members(name) {
            let inside = self.faults(shape, member).into_iter();
            faults.extend(inside.map(|inner| Fault { input: with(member, inner.input), ..inner }));
        }
        faults
    }

    /// A value that wishes for something.
    fn wish(&self, name: &str, other_than: &[&str]) -> Value {
        let shape = self.shape(name);
        match shape["type"].as_str().unwrap() {
            "structure" => {
                let least = self.least(name);
                if least.as_object().is_some_and(|object| !object.is_empty()) {
                    return least;
                }
                let (member, of) = self.members(name).next().unwrap();
                json!({member: self.wish(of, &[])})
            }
            "list" => json!([self.wish(shape["member"].as_str().unwrap(), other_than)]),
            "map" => json!({"key": self.wish(shape["value"].as_str().unwrap(), other_than)}),
            "string" if !other_than.is_empty() => {
                let values = shape["enum"].as_array().into_iter().flatten();
                let mut values = values.filter(|value| !other_than.contains(&value.as_str().unwrap()));
                values.next().cloned().unwrap_or_else(|| "another".into())
            }
            _ => self.least(name),
        }
    }

    /// A value that wishes for the field at a path, through lists and maps.
    fn wish_at(&self, name: &str, path: &[&str], other_than: &[&str]) -> Value {
        let shape = self.shape(name);
        let Some((first, rest)) = path.split_first() else { return self.wish(name, other_than) };
        match shape["type"].as_str().unwrap() {
            "list" => json!([self.wish_at(shape["member"].as_str().unwrap(), path, other_than)]),
            "map" => json!({"key": self.wish_at(shape["value"].as_str().unwrap(), path, other_than)}),
            _ => {
                let (_, of) = self.members(name).find(|(member, _)| member == first).unwrap();
                let mut object = self.least(name);
                object[*first] = self.wish_at(of, rest, other_than);
                object
            }
        }
    }

    /// Inputs of an operation, each with a field that it does not act on.
    fn unsupported(&self, operation: &Operation) -> Vec<Fault> {
        let fault = |field: &&str| {
            let (path, accepted) = field.split_once('=').unwrap_or((field, ""));
            let accepted: Vec<&str> = accepted.split('/').filter(|value| !value.is_empty()).collect();
            let path: Vec<&str> = path.split('.').collect();
            let input = self.wish_at(self.input_of(operation.name), &path, &accepted);
            Fault { input, error: INVALID, member: path.last().unwrap().to_string() }
        };
        operation.refused_fields.iter().map(fault).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_member_of_every_operation_is_checked() {
    let world = World::populated().await;
    let (shapes, state) = (Shapes::read(), world.state().await);
    let mut faults = Vec::new();
    for operation in operations::all() {
        let name = operation.name;
        if operation.is_refused {
            let (input, error) = (json!({}), shapes.refusal_of(name));
            faults.push((name, Fault { input, error, member: name.to_owned() }));
        } else {
            let inside = shapes.faults_in(shapes.input_of(name)).into_iter();
            faults.extend(inside.chain(shapes.unsupported(&operation)).map(|fault| (name, fault)));
        }
    }
    assert!(faults.len() > 2000, "{}", faults.len());
    let calls = faults.iter().map(|(name, fault)| (*name, fault.input.to_string())).collect();
    let answers = world.ask(calls).await;
    let mut wrong = Vec::new();
    for ((name, Fault { input, error, member }), answer) in faults.iter().zip(answers) {
        let message = answer.body["message"].as_str().unwrap_or_default();
        let is_right = (answer.status, answer.error_type()) == (400, *error) && message.contains(member);
        if !is_right || message.len() > 4096 {
            wrong.push(format!("{name} {input:.300}\n  gave {} {}", answer.status, answer.body));
        }
    }
    let shown: Vec<&String> = wrong.iter().take(40).collect();
    assert!(wrong.is_empty(), "{} of {} are wrong: {shown:#?}", wrong.len(), faults.len());
    assert_eq!(world.state().await, state, "nothing was applied");
    world.lives().await;
}
