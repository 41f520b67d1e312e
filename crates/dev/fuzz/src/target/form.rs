//! The awsQuery decoder, validation and encoder, on a model that has every kind of shape.

use barque_aws_protocol::protocol::Protocol;
use barque_aws_protocol::schema::Schema;
use barque_aws_protocol::{Code, validate};
use std::sync::LazyLock;

const TABLE: &str = r#"{
    "signingName": "toy", "version": "2020-01-01", "protocols": ["query"],
    "operations": {"Put": {"input": "Node", "output": "Node"}},
    "shapes": {
        "Node": {"type": "structure", "flattened": ["Items"], "members": {
            "Name": "Text", "Size": "Number", "On": "Flag", "Ratio": "Ratio", "Data": "Data", "At": "Time",
            "Names": "Texts", "Labels": "Labels", "Items": "Items", "Next": "Node"}},
        "Text": {"type": "string", "max": 20}, "Number": {"type": "integer", "min": 0}, "Flag": {"type": "boolean"},
        "Ratio": {"type": "double"}, "Data": {"type": "blob", "max": 8}, "Time": {"type": "timestamp"},
        "Texts": {"type": "list", "member": "Text"}, "Labels": {"type": "map", "key": "Text", "value": "Node"},
        "Items": {"type": "list", "member": "Node", "xmlNames": {"member": "Item"}}
    }
}"#;
const FIELDS: &[&str] = &["Name", "Size", "On", "Ratio", "Data", "At", "Names", "Labels", "Items", "Next"];

static SCHEMA: LazyLock<Schema> = LazyLock::new(|| Schema::from_table(TABLE).expect("the table should load"));

/// Checks that a form is echoed as XML or rejected with a short client error.
pub fn form(data: &[u8]) {
    let operation = SCHEMA.operation("Put").expect("the table should have the operation");
    let input = Protocol::Query.decode(&http::HeaderMap::new(), data).and_then(|call| {
        let input = call.input.into_document(&SCHEMA, "Put")?;
        validate::input(&SCHEMA, operation, FIELDS, &input, Code::Validation).map(|()| input)
    });
    let response = match input {
        Ok(input) => Protocol::Query.success(&SCHEMA, "Put", &input, "id"),
        Err(error) => {
            assert!(!error.code.is_fault() && error.message.len() < 32 << 10, "{error}");
            Protocol::Query.failure(&error, "id")
        }
    };
    let xml = std::str::from_utf8(response.body()).expect("responses should be UTF-8");
    assert!(!xml.contains(|c: char| c < ' ' && c != '\t' && c != '\n'), "{xml:?}");
    assert_eq!(xml.matches('<').count(), 2 * xml.matches("</").count(), "{xml}");
}
