//! Decodes task definition files for `barque taskdef register`, with the decoder of `RegisterTaskDefinition`.

use barque_aws_protocol::schema::{Kind, Schema, ShapeId};
use barque_aws_protocol::validate::supported::unknown_members;
use barque_model::task_definition::{TaskDefinitionSpec, validate};
use serde_json::Value;

use super::TABLE;
use super::decode::task_definition::spec;
use super::dispatch::validate_input;
use super::operation::table;

const OPERATION: &str = "RegisterTaskDefinition";

/// A task definition file is invalid.
#[derive(Debug, thiserror::Error)]
pub enum DefinitionFileError {
    /// The text is not JSON.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// `RegisterTaskDefinition` rejects the document with this message.
    #[error("{0}")]
    Rejected(String),
}

/// Decodes the input of `RegisterTaskDefinition`, or the output of `DescribeTaskDefinition` with or without
/// its `taskDefinition` wrapper.
///
/// Also returns the paths of the members that neither operation has. The endpoint ignores them, as ECS does,
/// but they are usually misspellings.
///
/// # Errors
///
/// Returns an error if the text is not JSON or if the endpoint would reject it.
pub fn decode_definition_file(text: &str) -> Result<(TaskDefinitionSpec, Vec<String>), DefinitionFileError> {
    let rejected = |message: &str| DefinitionFileError::Rejected(message.to_owned());
    let document = unwrap_description(serde_json::from_str(text)?);
    let schema = Schema::from_table(TABLE).expect("the embedded table is valid, as a test verifies");
    let (operation, handler) =
        schema.operation(OPERATION).zip(table::find(OPERATION)).expect("the operation is implemented");
    validate_input(&schema, operation, handler.supported, &document)
        .map_err(|error| rejected(&error.message))?;
    let mut unknown =
        operation.input.map(|input| unknown_members(&schema, input, &document)).unwrap_or_default();
    let described = operation.output.and_then(|output| member(&schema, output, "taskDefinition"));
    unknown.retain(|path| described.is_none_or(|described| member(&schema, described, path).is_none()));
    let spec = spec(serde_json::from_value(document)?).map_err(|invalid| rejected(invalid.message()))?;
    // The native API would replace some invalid zeros with defaults.
    validate(&spec).map_err(|invalid| rejected(invalid.message()))?;
    Ok((spec, unknown))
}

/// Turns `{"taskDefinition": {...}, "tags": [...]}` into one request. Any other document is returned as it is.
fn unwrap_description(mut document: Value) -> Value {
    let is_wrapped = document["family"].is_null() && document["taskDefinition"].is_object();
    if !is_wrapped {
        return document;
    }
    let mut definition = document["taskDefinition"].take();
    if !document["tags"].is_null() {
        definition["tags"] = document["tags"].take();
    }
    definition
}

fn member(schema: &Schema, shape: ShapeId, name: &str) -> Option<ShapeId> {
    let Kind::Structure { members } = &schema.shape(shape).kind else { return None };
    members.get(name).map(|member| member.shape)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn definition(extra: &Value) -> Value {
        let mut document =
            json!({"family": "web", "containerDefinitions": [{"name": "a", "image": "i", "memory": 64}]});
        document.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        document
    }

    fn decode(document: &Value) -> (TaskDefinitionSpec, Vec<String>) {
        decode_definition_file(&document.to_string()).unwrap()
    }

    #[test]
    fn accepts_nulls_and_described_definitions() {
        let tags = json!([{"key": "team", "value": "a"}]);
        let plain = decode(&definition(&json!({"tags": tags})));
        assert_eq!((plain.0.tags.len(), plain.1.len()), (1, 0));
        let mut described = definition(&json!({
            "ipcMode": null, "taskDefinitionArn": "arn:aws:ecs:us-east-1:000000000000:task-definition/web:3",
            "revision": 3, "status": "ACTIVE", "compatibilities": ["EC2"], "requiresAttributes": [{"name": "x"}],
            "registeredAt": "2026-01-02T03:04:05.678000+00:00", "registeredBy": "arn:aws:iam::000000000000:root",
        }));
        assert_eq!(decode(&json!({"taskDefinition": described, "tags": tags})), plain);
        described["tags"] = tags;
        assert_eq!(decode(&described), plain);
    }

    #[test]
    fn reports_unknown_members() {
        let mut document = definition(&json!({"netwrokMode": "host"}));
        document["containerDefinitions"][0]["portMapings"] = json!([]);
        let mut unknown = decode(&document).1;
        unknown.sort();
        assert_eq!(unknown, ["containerDefinitions.1.member.portMapings", "netwrokMode"]);
    }

    #[test]
    fn rejects_what_the_endpoint_rejects() {
        for (text, expected) in [
            ("{\n\"family\": }".to_owned(), "line 2"),
            ("[]".to_owned(), "cannot be converted to Structure"),
            (definition(&json!({"cpu": 256})).to_string(), "cannot be converted to String (at 'cpu')"),
            (definition(&json!({"pidMode": "mine"})).to_string(), "pidMode"),
            (definition(&json!({"containerDefinitions": []})).to_string(), "ontainer"),
        ] {
            let error = decode_definition_file(&text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
