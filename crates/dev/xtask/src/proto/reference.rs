//! Renders the reference of the gRPC API from the comments in the `.proto` files.

use std::collections::BTreeMap;

use prost_reflect::{
    DescriptorError, DescriptorPool, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, MethodDescriptor,
};
use prost_types::method_options::IdempotencyLevel;
use prost_types::{FileDescriptorProto, FileDescriptorSet};

/// Path of the reference, relative to the workspace root.
pub const PATH: &str = "deploy/docs/reference/grpc-api.md";

const PACKAGE: &str = "barque.control.v1";
const INTRODUCTION: &str = "\
<!-- @generated from the .proto files by `UPDATE_EXPECT=1 cargo test -p xtask reference` -->
# gRPC API

These are the services of the package `barque.control.v1`, which every master serves on port 7010.
[Write a gRPC client](../../../proto/examples/README.md) explains authentication, errors, retries and watches.

";

/// The types that the RPCs refer to, directly or not, each with its section.
type Types = BTreeMap<String, String>;

/// Returns the reference as Markdown.
///
/// # Errors
///
/// Returns an error if the files refer to a type that they do not define.
pub fn render(files: Vec<FileDescriptorProto>) -> Result<String, DescriptorError> {
    // The global pool has the well-known types.
    let mut pool = DescriptorPool::global();
    pool.add_file_descriptor_set(FileDescriptorSet { file: files })?;
    let mut services = Vec::from_iter(pool.services().filter(|service| service.package_name() == PACKAGE));
    services.sort_by_key(|service| service.name().to_owned());

    let mut text = INTRODUCTION.to_owned();
    for service in &services {
        text += &format!("- {}\n", link(service.name()));
    }

    let mut types = Types::new();
    for service in &services {
        text += &format!("\n## {}\n\n{}\n", service.name(), comment(&service.parent_file(), service.path()));
        service.methods().for_each(|method| text += &rpc(&method, &mut types));
    }

    text += "\n## Types\n";
    text.extend(types.into_values());
    Ok(text)
}

fn rpc(method: &MethodDescriptor, types: &mut Types) -> String {
    let level = method.method_descriptor_proto().options.as_ref().map(|options| options.idempotency_level());
    let idempotency = match level.unwrap_or_default() {
        IdempotencyLevel::NoSideEffects => " Read-only.",
        IdempotencyLevel::Idempotent => " Idempotent.",
        IdempotencyLevel::IdempotencyUnknown => "",
    };
    let mut text = format!(
        "\n### {}\n\n{}{idempotency}\n",
        method.name(),
        comment(&method.parent_file(), method.path())
    );

    for (role, message, is_stream) in [
        ("Request", method.input(), method.is_client_streaming()),
        ("Response", method.output(), method.is_server_streaming()),
    ] {
        // The comment of such a message starts with a reference to its RPC.
        let remark = comment(&message.parent_file(), message.path());
        let remark = remark.split_once(". ").map(|(_, rest)| format!(" {rest}")).unwrap_or_default();
        let stream = if is_stream { "a stream of " } else { "" };
        text += &format!("\n{role}: {stream}`{}`.{remark}\n{}", message.name(), fields(&message, types));
    }
    text
}

fn fields(message: &MessageDescriptor, types: &mut Types) -> String {
    let row = |field: FieldDescriptor| {
        let oneof = field.containing_oneof().filter(|oneof| !oneof.is_synthetic());
        let oneof = oneof.map(|oneof| format!(" (one of `{}`)", oneof.name())).unwrap_or_default();
        let description = comment(&field.parent_file(), field.path()).replace('|', r"\|");
        format!("| `{}`{oneof} | {} | {description} |\n", field.name(), field_type(&field, types))
    };

    let rows: String = message.fields().map(row).collect();
    if rows.is_empty() { rows } else { format!("\n| Field | Type | Description |\n|---|---|---|\n{rows}") }
}

fn field_type(field: &FieldDescriptor, types: &mut Types) -> String {
    let kind = field.kind();
    if let Some(entry) = kind.as_message().filter(|_| field.is_map()) {
        let [key, value] = [entry.map_entry_key_field(), entry.map_entry_value_field()]
            .map(|part| type_name(&part.kind(), types));
        return format!("map from {key} to {value}");
    }

    let label = if field.is_list() {
        "repeated "
    } else if field.field_descriptor_proto().proto3_optional() {
        "optional "
    } else {
        ""
    };
    format!("{label}{}", type_name(&kind, types))
}

/// Returns the name of a scalar, or a link to the section of another type, which it adds to `types`.
fn type_name(kind: &Kind, types: &mut Types) -> String {
    let full_name =
        kind.as_message().map(MessageDescriptor::full_name).or(kind.as_enum().map(EnumDescriptor::full_name));
    let Some(full_name) = full_name else { return format!("{kind:?}") };
    let Some(name) = full_name.strip_prefix("barque.") else { return format!("`{full_name}`") };
    let name = name.replace(".v1.", ".");

    if !types.contains_key(&name) {
        // A type can contain itself.
        types.insert(name.clone(), String::new());
        let body = kind.as_message().map(|message| {
            format!("{}\n{}", comment(&message.parent_file(), message.path()), fields(message, types))
        });
        let body = body.or_else(|| kind.as_enum().map(values)).unwrap_or_default();
        types.insert(name.clone(), format!("\n### {name}\n\n{body}"));
    }
    link(&name)
}

fn values(enumeration: &EnumDescriptor) -> String {
    let file = enumeration.parent_file();
    let values =
        enumeration.values().map(|value| format!("- `{}`: {}\n", value.name(), comment(&file, value.path())));
    format!("{}\n\n{}", comment(&file, enumeration.path()), String::from_iter(values))
}

fn link(heading: &str) -> String {
    format!("[{heading}](#{})", heading.to_lowercase().replace('.', ""))
}

/// Returns the comment above a definition, on one line.
fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let mut locations = file.file_descriptor_proto().source_code_info.iter().flat_map(|info| &info.location);
    let text =
        locations.find(|location| location.path == path).map_or("", |location| location.leading_comments());
    Vec::from_iter(text.split_whitespace()).join(" ")
}
