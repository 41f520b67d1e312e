//! Maintains `proto/lock.txt`, a sorted list of every message, field, enum and RPC, one per line.
//!
//! The log, snapshots and wire format outlive a release, so the meaning of a number must never change.
//! `cargo xtask proto-lock` records additions and rejects removals, renumbering and type changes.

pub mod reference;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use prost_types::field_descriptor_proto::Label;
use prost_types::source_code_info::Location;
use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use thiserror::Error;

use crate::Finding;

/// Path of the lock file, relative to the workspace root.
pub const LOCK_PATH: &str = "proto/lock.txt";

/// Other directories whose `.proto` files are part of the protocol, relative to the workspace root.
const CRATE_DIRS: [&str; 1] = ["crates/base/proxy-api/proto"];

/// An error compiling the protocol or updating its lock file.
#[derive(Debug, Error)]
pub enum ProtoError {
    /// A `.proto` file does not compile.
    #[error("{0:?}")]
    Compile(#[from] protox::Error),
    /// A file could not be read or written.
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: std::io::Error },
    /// The change is incompatible with data that has already been stored or sent.
    #[error(
        "lock file not updated, because these changes break compatibility with stored or sent \
         data:\n{0}\nadd a new field or message instead"
    )]
    Breaking(String),
}

/// A difference between the lock and the `.proto` files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// A locked definition was removed or changed.
    Breaking(String),
    /// A definition was added.
    Addition(String),
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Breaking(definition) => write!(f, "breaking: {definition}"),
            Self::Addition(definition) => write!(f, "new: {definition}; run `cargo xtask proto-lock`"),
        }
    }
}

/// Compiles every `.proto` file below `proto/` and the proxy's, and returns the descriptors, with comments,
/// sorted by name.
///
/// # Errors
///
/// Returns an error if a directory cannot be read or a file does not compile.
pub fn compile(root: &Path) -> Result<Vec<FileDescriptorProto>, ProtoError> {
    let mut dirs = vec![root.join("proto")];
    dirs.extend(CRATE_DIRS.iter().map(|dir| root.join(dir)).filter(|dir| dir.exists()));
    let mut paths = Vec::new();
    dirs.iter().try_for_each(|dir| collect(dir, &mut paths))?;
    paths.sort();
    let mut compiler = protox::Compiler::new(&dirs)?;
    compiler.include_source_info(true).include_imports(false).open_files(&paths)?;
    let mut files = compiler.file_descriptor_set().file;
    files.sort_by(|left, right| left.name().cmp(right.name()));
    Ok(files)
}

fn collect(dir: &Path, paths: &mut Vec<PathBuf>) -> Result<(), ProtoError> {
    let io_error = |source| ProtoError::Io { path: dir.into(), source };
    for entry in std::fs::read_dir(dir).map_err(io_error)? {
        let path = entry.map_err(io_error)?.path();
        if path.is_dir() {
            collect(&path, paths)?;
        } else if path.extension().is_some_and(|extension| extension == "proto") {
            paths.push(path);
        }
    }
    Ok(())
}

/// Updates the lock file and returns a summary of the changes.
///
/// # Errors
///
/// Returns [`ProtoError::Breaking`] for a breaking change unless `accept_breaking` is set, and another error
/// if compilation or a file operation fails.
pub fn lock(root: &Path, accept_breaking: bool) -> Result<String, ProtoError> {
    let path = root.join(LOCK_PATH);
    let io_error = |source| ProtoError::Io { path: path.clone(), source };
    let current = dump(&compile(root)?);
    let locked =
        if path.exists() { std::fs::read_to_string(&path).map_err(io_error)? } else { String::new() };
    let changes = compare(&locked, &current);
    let breaking: Vec<String> = changes
        .iter()
        .filter(|change| matches!(change, Change::Breaking(_)))
        .map(ToString::to_string)
        .collect();
    if !breaking.is_empty() && !accept_breaking {
        return Err(ProtoError::Breaking(breaking.join("\n")));
    }
    if locked != current {
        std::fs::write(&path, &current).map_err(io_error)?;
    }
    Ok(format!(
        "{} lines, {} changes, {} of them breaking",
        current.lines().count(),
        changes.len(),
        breaking.len()
    ))
}

/// Returns the definitions of the `.proto` files, sorted, one per line. The text before ` = ` is the line's
/// key.
#[must_use]
pub fn dump(files: &[FileDescriptorProto]) -> String {
    let mut lines = BTreeSet::new();
    for file in files {
        let package = file.package();
        for message in &file.message_type {
            dump_message(package, message, &mut lines);
        }
        for enumeration in &file.enum_type {
            dump_enum(package, enumeration, &mut lines);
        }
        for service in &file.service {
            for method in &service.method {
                let stream = |is_stream: bool| if is_stream { "stream " } else { "" };
                lines.insert(format!(
                    "rpc {package}.{}/{} = ({}{}) returns ({}{})",
                    service.name(),
                    method.name(),
                    stream(method.client_streaming()),
                    strip_leading_dot(method.input_type()),
                    stream(method.server_streaming()),
                    strip_leading_dot(method.output_type()),
                ));
            }
        }
    }
    let mut text = String::from("# @generated by `cargo xtask proto-lock`: what numbers mean, for ever.\n");
    for line in lines {
        let _infallible = writeln!(text, "{line}");
    }
    text
}

fn strip_leading_dot(type_name: &str) -> &str {
    type_name.trim_start_matches('.')
}

fn is_map_entry(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(prost_types::MessageOptions::map_entry)
}

fn dump_message(scope: &str, message: &DescriptorProto, lines: &mut BTreeSet<String>) {
    let name = format!("{scope}.{}", message.name());
    lines.insert(format!("message {name}"));
    for field in &message.field {
        lines.insert(format!("field {name} #{:05} = {}", field.number(), describe(message, field)));
    }
    for range in &message.reserved_range {
        // The end of a message's reserved range is exclusive.
        for number in range.start()..range.end() {
            lines.insert(format!("reserved {name} #{number:05}"));
        }
    }
    for nested in &message.nested_type {
        dump_message(&name, nested, lines);
    }
    for enumeration in &message.enum_type {
        dump_enum(&name, enumeration, lines);
    }
}

fn dump_enum(scope: &str, enumeration: &EnumDescriptorProto, lines: &mut BTreeSet<String>) {
    let name = format!("{scope}.{}", enumeration.name());
    lines.insert(format!("enum {name}"));
    for value in &enumeration.value {
        lines.insert(format!("value {name} #{:05} = {}", value.number(), value.name()));
    }
}

/// Formats a field as `name: label type`, followed by its `oneof`, if any.
fn describe(message: &DescriptorProto, field: &FieldDescriptorProto) -> String {
    // Scalars have no type name.
    let kind = match field.type_name() {
        "" => field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase(),
        name => strip_leading_dot(name).to_owned(),
    };
    let label = match field.label() {
        Label::Repeated => "repeated ",
        Label::Required => "required ",
        Label::Optional if field.proto3_optional() => "optional ",
        Label::Optional => "",
    };
    // Ignore the synthetic `oneof` that the compiler generates for an `optional` field.
    let oneof = field
        .oneof_index
        .filter(|_| !field.proto3_optional())
        .and_then(|index| message.oneof_decl.get(usize::try_from(index).ok()?))
        .map_or(String::new(), |oneof| format!(" in oneof {}", oneof.name()));
    format!("{}: {label}{kind}{oneof}", field.name())
}

/// Returns the differences between two dumps.
#[must_use]
pub fn compare(locked: &str, current: &str) -> Vec<Change> {
    let locked = statements(locked);
    let current = statements(current);
    let mut changes = Vec::new();
    for line in locked.difference(&current) {
        let successor = current.iter().find(|other| key(other) == key(line));
        changes.push(Change::Breaking(match successor {
            Some(other) => format!("`{line}` became `{other}`"),
            None => format!("`{line}` was removed"),
        }));
    }
    for line in current.difference(&locked) {
        if !locked.iter().any(|other| key(other) == key(line)) {
            changes.push(Change::Addition((*line).into()));
        }
    }
    changes
}

fn statements(text: &str) -> BTreeSet<&str> {
    text.lines().filter(|line| !line.starts_with('#')).collect()
}

fn key(line: &str) -> &str {
    line.split_once(" = ").map_or(line, |(key, _)| key)
}

/// Reports every definition without a leading comment. The comments are the API reference.
#[must_use]
pub fn check_comments(file: &FileDescriptorProto) -> Vec<Finding> {
    let locations = file.source_code_info.as_ref().map_or(&[][..], |info| &info.location);
    let mut checker = CommentChecker { file: file.name(), locations, findings: Vec::new() };
    // A location is a path of `descriptor.proto` field numbers and indexes.
    for (index, message) in (0..).zip(&file.message_type) {
        checker.message(&[4, index], message);
    }
    for (index, enumeration) in (0..).zip(&file.enum_type) {
        checker.enumeration(&[5, index], enumeration);
    }
    for (index, service) in (0..).zip(&file.service) {
        checker.require_comment(&[6, index], &format!("service {}", service.name()));
        for (method_index, method) in (0..).zip(&service.method) {
            checker.require_comment(
                &[6, index, 2, method_index],
                &format!("rpc {}/{}", service.name(), method.name()),
            );
        }
    }
    checker.findings
}

struct CommentChecker<'a> {
    file: &'a str,
    locations: &'a [Location],
    findings: Vec<Finding>,
}

impl CommentChecker<'_> {
    fn require_comment(&mut self, path: &[i32], definition: &str) {
        let location = self.locations.iter().find(|location| location.path == path);
        if location.is_some_and(|location| !location.leading_comments().trim().is_empty()) {
            return;
        }
        let line = location.and_then(|location| location.span.first()).map_or(0, |line| line + 1);
        let message = format!("{definition} has no comment: document its meaning, unit and limits");
        let path = format!("proto/{}", self.file);
        self.findings.push(Finding::new(&path, usize::try_from(line).unwrap_or_default(), message));
    }

    fn message(&mut self, path: &[i32], message: &DescriptorProto) {
        if is_map_entry(message) {
            return;
        }
        self.require_comment(path, &format!("message {}", message.name()));
        for (index, field) in (0..).zip(&message.field) {
            self.require_comment(
                &extend(path, 2, index),
                &format!("field {}.{}", message.name(), field.name()),
            );
        }
        for (index, nested) in (0..).zip(&message.nested_type) {
            self.message(&extend(path, 3, index), nested);
        }
        for (index, enumeration) in (0..).zip(&message.enum_type) {
            self.enumeration(&extend(path, 4, index), enumeration);
        }
    }

    fn enumeration(&mut self, path: &[i32], enumeration: &EnumDescriptorProto) {
        self.require_comment(path, &format!("enum {}", enumeration.name()));
        for (index, value) in (0..).zip(&enumeration.value) {
            self.require_comment(
                &extend(path, 2, index),
                &format!("value {}.{}", enumeration.name(), value.name()),
            );
        }
    }
}

fn extend(path: &[i32], field: i32, index: i32) -> Vec<i32> {
    path.iter().copied().chain([field, index]).collect()
}
