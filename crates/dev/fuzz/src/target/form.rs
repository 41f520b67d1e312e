//! The awsQuery and ec2Query decoders, validation and encoders, on a model that has every kind of shape.

use barque_aws_protocol::protocol::Protocol;
use barque_aws_protocol::schema::Schema;
use barque_aws_protocol::{Code, validate};
use std::sync::LazyLock;

const TABLE: &str = r#"{
    "signingName": "toy", "version": "2020-01-01", "protocols": ["query"],
    "operations": {"Put": {"input": "Node", "output": "Node"}},
    "shapes": {
        "Node": {"type": "structure", "flattened": ["Items"], "xmlNames": {"Ratio": "ratio"},
            "queryNames": {"Size": "Count"}, "members": {
            "Name": "Text", "Size": "Number", "On": "Flag", "Ratio": "Ratio", "Data": "Data", "At": "Time",
            "Names": "Texts", "Labels": "Labels", "Items": "Items", "Next": "Node"}},
        "Text": {"type": "string", "max": 20}, "Number": {"type": "integer", "min": 0}, "Flag": {"type": "boolean"},
        "Ratio": {"type": "double"}, "Data": {"type": "blob", "max": 8}, "Time": {"type": "timestamp"},
        "Texts": {"type": "list", "member": "Text"}, "Labels": {"type": "map", "key": "Text", "value": "Node"},
        "Items": {"type": "list", "member": "Node", "xmlNames": {"member": "Item"}}
    }
}"#;
const FIELDS: &[&str] = &["Name", "Size", "On", "Ratio", "Data", "At", "Names", "Labels", "Items", "Next"];

static SCHEMAS: LazyLock<[(Protocol, Schema); 2]> = LazyLock::new(|| {
    let load = |table: &str| Schema::from_table(table).expect("the table should load");
    [(Protocol::Query, load(TABLE)), (Protocol::Ec2Query, load(&TABLE.replace(r#"["query"]"#, r#"["ec2"]"#)))]
});

/// Checks that a form is echoed as XML or rejected with a short client error.
pub fn form(data: &[u8]) {
    SCHEMAS.iter().for_each(|(protocol, schema)| echo(*protocol, schema, data));
}

fn echo(protocol: Protocol, schema: &Schema, data: &[u8]) {
    let operation = schema.operation("Put").expect("the table should have the operation");
    let input = protocol.decode(&http::HeaderMap::new(), data).and_then(|call| {
        let input = call.input.into_document(schema, "Put")?;
        validate::input(schema, operation, FIELDS, &input, Code::Validation).map(|()| input)
    });
    let response = match input {
        Ok(input) => protocol.success(schema, "Put", &input, "id"),
        Err(error) => {
            assert!(!error.code.is_fault() && error.message.len() < 32 << 10, "{error}");
            protocol.failure(&error, "id")
        }
    };
    let xml = std::str::from_utf8(response.body()).expect("responses should be UTF-8");
    assert!(!xml.contains(|c: char| c < ' ' && c != '\t' && c != '\n'), "{xml:?}");
    assert_eq!(xml.matches('<').count(), 2 * xml.matches("</").count(), "{xml}");
}
