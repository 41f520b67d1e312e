//! Checks that the committed files match the generator's output.

#[path = "committed/query.rs"]
mod query;

use std::path::Path;

use barque_shapegen::reduce::Model;
use barque_shapegen::services::{SERVICES, Service, Style};
use barque_shapegen::{reduce, render, render_one};
use expect_test::expect;

fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../.."))
}

#[test]
fn committed_shapes_are_up_to_date() {
    for service in SERVICES {
        let committed = std::fs::read_to_string(root().join(service.rust_path)).unwrap();
        let rendered = render_one(root(), service).unwrap();
        assert!(committed == rendered, "{} is stale: run `cargo xtask shapes`", service.rust_path);
    }
}

#[test]
fn committed_table_is_canonical_and_complete() {
    for service in SERVICES {
        let text = std::fs::read_to_string(root().join(service.table_path)).unwrap();
        let table: barque_shapegen::table::Table = serde_json::from_str(&text).unwrap();
        assert!(table.to_text() == text, "{} is not in canonical form", service.table_path);
        assert!(!text.contains("documentation"), "documentation leaked into {}", service.table_path);
        for name in service.served {
            let operation = &table.operations[*name];
            let is_reduced =
                operation.input.is_some() || operation.output.is_some() || !operation.errors.is_empty();
            assert!(is_reduced, "{name} has no shapes: reduce the model again");
        }
    }
}

static TOY: Service = Service {
    name: "toy",
    table_path: "toy.json",
    rust_path: "toy.rs",
    served: &["PutNode"],
    style: Style::Optional,
};

fn toy() -> Model {
    let model = serde_json::json!({
        "metadata": {"apiVersion": "2020-01-01", "targetPrefix": "Toy", "endpointPrefix": "toy", "protocols": ["json"]},
        "documentation": "<p>Dropped.</p>",
        "operations": {
            "PutNode": {"input": {"shape": "Node"}, "output": {"shape": "Seen"}, "errors": [{"shape": "ServerException"}],
                        "documentation": "<p>Dropped.</p>"},
            "Other": {"input": {"shape": "Unreached"}, "errors": []}
        },
        "shapes": {
            "Node": {"type": "structure", "required": ["URLName"], "members": {
                "URLName": {"shape": "Name", "documentation": "<p>Dropped.</p>"}, "type": {"shape": "Name"},
                "parent": {"shape": "Node"}, "children": {"shape": "Nodes"}, "free": {"shape": "Free"}}},
            "Nodes": {"type": "list", "member": {"shape": "Node"}, "max": 3},
            "Name": {"type": "string", "enum": ["a", "b"], "documentation": "<p>Dropped.</p>"},
            "Free": {"type": "structure", "members": {}, "document": true},
            "Seen": {"type": "structure", "members": {"at": {"shape": "When"}, "counts": {"shape": "Counts"}}},
            "When": {"type": "timestamp"},
            "Counts": {"type": "map", "key": {"shape": "Name"}, "value": {"shape": "Count"}},
            "Count": {"type": "long", "min": 0},
            "Unreached": {"type": "structure", "members": {}},
            "ServerException": {"type": "structure", "members": {}, "exception": true, "fault": true}
        }
    });
    serde_json::from_value(model).expect("the toy model should parse")
}

#[test]
fn reduction_keeps_only_served_shapes() {
    expect![[r#"
        {
        "signingName":"toy",
        "version":"2020-01-01",
        "targetPrefix":"Toy",
        "protocols":["json"],
        "operations":{
        "Other":{},
        "PutNode":{"input":"Node","output":"Seen","errors":["ServerException"]}
        },
        "shapes":{
        "Count":{"type":"long","min":0},
        "Counts":{"type":"map","key":"Name","value":"Count"},
        "Free":{"type":"structure","document":true},
        "Name":{"type":"string","enum":["a","b"]},
        "Node":{"type":"structure","members":{"URLName":"Name","children":"Nodes","free":"Free","parent":"Node","type":"Name"},"required":["URLName"]},
        "Nodes":{"type":"list","member":"Node","max":3},
        "Seen":{"type":"structure","members":{"at":"When","counts":"Counts"}},
        "ServerException":{"type":"structure","exception":true,"fault":true},
        "When":{"type":"timestamp"}
        }
        }
    "#]]
    .assert_eq(&reduce::reduce(&TOY, &toy()).unwrap().to_text());
}

#[test]
fn boxes_recursion_and_preserves_wire_names() {
    let table = reduce::reduce(&TOY, &toy()).unwrap();
    let rust = render::render(&TOY, &table).unwrap();
    let from = rust.find("#[derive(Clone").unwrap();
    expect![[r##"
        #[derive(Clone, Default, Serialize, Deserialize)]
        #[serde(rename_all = "camelCase")]
        pub struct Node {
            #[serde(rename = "URLName", skip_serializing_if = "Option::is_none")]
            pub url_name: Option<String>,
            #[serde(skip_serializing_if = "Option::is_none")]
            pub children: Option<Vec<Node>>,
            #[serde(skip_serializing_if = "Option::is_none")]
            pub free: Option<serde_json::Value>,
            #[serde(skip_serializing_if = "Option::is_none")]
            pub parent: Option<Box<Node>>,
            #[serde(skip_serializing_if = "Option::is_none")]
            pub r#type: Option<String>,
        }

        #[derive(Clone, Default, Serialize, Deserialize)]
        #[serde(rename_all = "camelCase")]
        pub struct Seen {
            #[serde(skip_serializing_if = "Option::is_none")]
            pub at: Option<Timestamp>,
            #[serde(skip_serializing_if = "Option::is_none")]
            pub counts: Option<BTreeMap<String, i64>>,
        }

        /// The errors that the service declares.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum ErrorKind {
            Server,
        }

        impl ErrorKind {
            /// The name on the wire.
            pub fn name(self) -> &'static str {
                match self {
                    Self::Server => "ServerException",
                }
            }

            /// Whether the error is the server's fault (HTTP 500) and not the caller's (400).
            pub fn is_fault(self) -> bool {
                matches!(self, Self::Server)
            }
        }
    "##]]
    .assert_eq(&rust[from..]);
}

#[test]
fn rejects_served_operation_missing_from_model() {
    static WRONG: Service =
        Service { name: "toy", table_path: "", rust_path: "", served: &["Nope"], style: Style::Typed };
    expect!["the model of toy lacks operation Nope"]
        .assert_eq(&reduce::reduce(&WRONG, &toy()).unwrap_err().to_string());
}
