//! Compares the awsQuery implementation with botocore's serializer and parser, on every operation of several
//! published models. `query.py` generates the values.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

use barque_aws_protocol::protocol::Protocol;
use barque_aws_protocol::schema::Schema;
use barque_aws_protocol::validate::{constraints, supported, types};
use barque_aws_protocol::{Code, Error};
use barque_shapegen::reduce::{Model, reduce};
use barque_shapegen::render::render;
use barque_shapegen::services::{Service, Style};
use barque_test_support::need::{self, Need, require};
use http::HeaderMap;
use serde_json::{Value, json};

/// Reduces a model with all of its operations.
fn schema(model: Value) -> Schema {
    let names = model["operations"].as_object().expect("the model has operations").keys();
    let served = names.map(|name| &*name.clone().leak()).collect::<Vec<&str>>().leak();
    let service = Box::leak(Box::new(Service {
        name: "test",
        table_path: "",
        rust_path: "",
        served,
        style: Style::Typed,
    }));
    let model: Model = serde_json::from_value(model).expect("the model parses");
    let table = reduce(service, &model).expect("the model is complete");
    render(service, &table).expect("the table is complete");
    Schema::from_table(&table.to_text()).expect("the table loads")
}

fn decode(schema: &Schema, form: &str) -> Result<Value, Error> {
    let call = Protocol::Query.decode(&HeaderMap::new(), form.as_bytes())?;
    call.input.into_document(schema, &call.operation)
}

#[test]
#[ignore = "ci: needs the AWS clients"]
fn query_protocol_agrees_with_botocore() {
    require(&[Need::AwsClients]);

    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/committed/query.py");
    let mut child = Command::new(need::python())
        .arg(script)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut replies = child.stdin.take().unwrap();
    let mut operations = 0;
    // The script sends one service per line, and parses the responses in the reply.
    for line in BufReader::new(child.stdout.take().unwrap()).lines() {
        let mut service: Value = serde_json::from_str(&line.unwrap()).unwrap();
        let schema = schema(service["model"].take());
        let mut responses = Vec::new();
        for case in service["cases"].as_array().unwrap() {
            let name = case["operation"].as_str().unwrap();
            let form = case["form"].as_str().unwrap();
            let input = decode(&schema, form).unwrap_or_else(|error| panic!("{form}: {error}"));
            assert_eq!(input, case["input"], "{form}");
            if let Some(shape) = schema.operation(name).unwrap().input {
                types::check(&schema, shape, &input).unwrap();
            }
            let response = Protocol::Query.success(&schema, name, &case["output"], "id-1");
            responses.push(String::from_utf8(response.into_body().to_vec()).unwrap());
            operations += 1;
        }
        writeln!(replies, "{}", json!(responses)).unwrap();
    }
    assert!(child.wait().unwrap().success(), "botocore parsed a response differently");
    assert!(operations > 400, "only {operations} operations were compared");
}

fn toy() -> Schema {
    schema(json!({
        "metadata": {"apiVersion": "2020-01-01", "endpointPrefix": "toy", "protocols": ["query"]},
        "operations": {"Put": {"input": {"shape": "Node"}}},
        "shapes": {
            "Node": {"type": "structure", "members": {
                "Name": {"shape": "Text"}, "Size": {"shape": "Number"}, "On": {"shape": "Flag"}, "At": {"shape": "Time"},
                "Ratio": {"shape": "Ratio"}, "Names": {"shape": "Texts"}, "Labels": {"shape": "Labels"},
                "Next": {"shape": "Node"}, "Alias": {"shape": "Text", "locationName": "Other"}}},
            "Text": {"type": "string"}, "Number": {"type": "integer"}, "Flag": {"type": "boolean"},
            "Time": {"type": "timestamp"}, "Ratio": {"type": "float"},
            "Texts": {"type": "list", "member": {"shape": "Text"}},
            "Labels": {"type": "map", "key": {"shape": "Text"}, "value": {"shape": "Text"}}
        }
    }))
}

#[test]
fn rejects_malformed_forms() {
    let schema = toy();
    let deep = format!("{}Name=a", "Next.".repeat(10_000));
    let wide: Vec<String> = (1..60_000).map(|number| format!("Names.member.{number}=")).collect();
    for parameters in [
        "Name=%4",
        "Name=%zz",
        "Name=%ff",
        "Name=a&Name=b",
        "Name.x=a",
        "Size=",
        "Size=1.5",
        "On=yes",
        "At=noon",
        "Ratio=NaN",
        "Names=a",
        "Names.1=a",
        "Names.member=a",
        "Names.member.0=a",
        "Names.member.x=a",
        "Names.member.1=a&Names.member.01=b",
        "Labels.entry.1.value=a",
        "Labels.entry.1.key=a&Labels.entry.1.x=b",
        "Labels.entry.1.key=a&Labels.entry.2.key=a",
        "Next=a",
        "Alias=a",
        &deep,
        &wide.join("&"),
    ] {
        let code = decode(&schema, &format!("Action=Put&{parameters}")).map_err(|error| error.code);
        assert_eq!(code, Err(Code::Serialization), "{parameters:.80}");
    }
    assert_eq!(decode(&schema, "").map_err(|error| error.code), Err(Code::UnknownOperation));
}

#[test]
fn orders_elements_numerically_and_keeps_unknown_parameters() {
    let schema = toy();
    let input = decode(&schema, "Action=Put&Names.member.10=%C3%A4+b&Names.member.9&Next.Nope.x=1").unwrap();
    assert_eq!(input["Names"], json!(["", "\u{e4} b"]));
    let shape = schema.operation("Put").unwrap().input.unwrap();
    assert_eq!(supported::unknown_members(&schema, shape, &input), ["Next.Nope"]);
}

#[test]
fn patterns_match_as_in_java() {
    for (pattern, accepted, rejected) in [
        (r"[\w+=,.@-]+", "a_1@-", "\u{e9}"),
        (r"[\w-_]*", "a-_", "^"),
        (r"\d\S\s\\w", "1\u{a0}\n\\w", "\u{661}x \\w"),
        (r"[\u0020-\uD7FF\uD800\uDC00-\uDBFF\uDFFF]*", "a\u{1f600}", "\u{1}"),
    ] {
        let schema = schema(json!({
            "metadata": {"apiVersion": "2020-01-01", "endpointPrefix": "toy", "protocol": "query"},
            "operations": {"Put": {"input": {"shape": "Text"}}},
            "shapes": {"Text": {"type": "string", "pattern": pattern}}
        }));
        let shape = schema.operation("Put").unwrap().input.unwrap();
        let is_valid = |text: &str| constraints::check(&schema, shape, &text.into()).is_none();
        assert_eq!((is_valid(accepted), is_valid(rejected)), (true, false), "{pattern}");
    }
}
