//! The frozen protocol: `proto/lock.txt` lists every message, field, enumeration and call, one a line, sorted.
//!
//! The log, the snapshots and the wire live longer than a release: what a number once meant, it means for ever. An
//! addition changes the lock by `cargo xtask proto-lock`; a removal, a renumbering or a change of type is refused.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use prost_types::field_descriptor_proto::Label;
use prost_types::source_code_info::Location;
use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use thiserror::Error;

use crate::Finding;

/// Where the lock lies, from the workspace's root.
pub const LOCK_PATH: &str = "proto/lock.txt";

/// Why the protocol could not be read or frozen.
#[derive(Debug, Error)]
pub enum ProtoError {
    /// A `.proto` file does not compile.
    #[error("{0:?}")]
    Compile(#[from] protox::Error),
    /// A file could not be read or written.
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: std::io::Error },
    /// The change would break what is stored or sent already.
    #[error(
        "not frozen, this breaks what is stored or sent already:\n{0}\nadd a new field or message instead"
    )]
    Breaking(String),
}

/// A difference between the lock and the `.proto` files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Something frozen is gone or means something else.
    Breaking(String),
    /// Something is new.
    Addition(String),
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Breaking(what) => write!(f, "breaking: {what}"),
            Self::Addition(what) => write!(f, "new: {what}; run `cargo xtask proto-lock`"),
        }
    }
}

/// Compiles every `.proto` file below `proto/`, with comments, sorted by name.
pub fn compile(root: &Path) -> Result<Vec<FileDescriptorProto>, ProtoError> {
    let folder = root.join("proto");
    let mut paths = Vec::new();
    collect(&folder, &mut paths)?;
    paths.sort();
    let mut compiler = protox::Compiler::new([&folder])?;
    compiler.include_source_info(true).include_imports(false).open_files(&paths)?;
    let mut files = compiler.file_descriptor_set().file;
    files.sort_by(|left, right| left.name().cmp(right.name()));
    Ok(files)
}

fn collect(folder: &Path, paths: &mut Vec<PathBuf>) -> Result<(), ProtoError> {
    let failed = |source| ProtoError::Io { path: folder.into(), source };
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.is_dir() {
            collect(&path, paths)?;
        } else if path.extension().is_some_and(|extension| extension == "proto") {
            paths.push(path);
        }
    }
    Ok(())
}

/// Writes the lock; returns what changed. Refuses a breaking change unless told otherwise.
pub fn lock(root: &Path, accept_breaking: bool) -> Result<String, ProtoError> {
    let path = root.join(LOCK_PATH);
    let failed = |source| ProtoError::Io { path: path.clone(), source };
    let current = dump(&compile(root)?);
    let locked = if path.exists() { std::fs::read_to_string(&path).map_err(failed)? } else { String::new() };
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
        std::fs::write(&path, &current).map_err(failed)?;
    }
    Ok(format!(
        "{} lines, {} changes, {} of them breaking",
        current.lines().count(),
        changes.len(),
        breaking.len()
    ))
}

/// What the `.proto` files define, one thing a line, sorted. A line's key is what stands before ` = `.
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
                    short(method.input_type()),
                    stream(method.server_streaming()),
                    short(method.output_type()),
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

fn short(type_name: &str) -> &str {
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

/// `name: label type`, with the `oneof` it belongs to.
fn describe(message: &DescriptorProto, field: &FieldDescriptorProto) -> String {
    // Scalars have no type name.
    let kind = match field.type_name() {
        "" => field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase(),
        name => short(name).to_owned(),
    };
    let label = match field.label() {
        Label::Repeated => "repeated ",
        Label::Required => "required ",
        Label::Optional if field.proto3_optional() => "optional ",
        Label::Optional => "",
    };
    // An `optional` field has a synthetic `oneof` that nobody wrote.
    let oneof = field
        .oneof_index
        .filter(|_| !field.proto3_optional())
        .and_then(|index| message.oneof_decl.get(usize::try_from(index).ok()?))
        .map_or(String::new(), |oneof| format!(" in oneof {}", oneof.name()));
    format!("{}: {label}{kind}{oneof}", field.name())
}

/// The differences between two dumps.
#[must_use]
pub fn compare(locked: &str, current: &str) -> Vec<Change> {
    let (locked, current) = (statements(locked), statements(current));
    let mut changes = Vec::new();
    for line in locked.difference(&current) {
        let successor = current.iter().find(|other| key(other) == key(line));
        changes.push(Change::Breaking(match successor {
            Some(other) => format!("`{line}` became `{other}`"),
            None => format!("`{line}` is gone"),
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

/// Everything that has no comment above it: the comments are the manual of the API.
#[must_use]
pub fn check_comments(file: &FileDescriptorProto) -> Vec<Finding> {
    let locations = file.source_code_info.as_ref().map_or(&[][..], |info| &info.location);
    let mut checker = CommentChecker { file: file.name(), locations, findings: Vec::new() };
    // The numbers are those of `descriptor.proto`: a location is addressed by field numbers and indexes.
    for (index, message) in (0..).zip(&file.message_type) {
        checker.message(&[4, index], message);
    }
    for (index, enumeration) in (0..).zip(&file.enum_type) {
        checker.enumeration(&[5, index], enumeration);
    }
    for (index, service) in (0..).zip(&file.service) {
        checker.expect(&[6, index], &format!("service {}", service.name()));
        for (method_index, method) in (0..).zip(&service.method) {
            checker
                .expect(&[6, index, 2, method_index], &format!("rpc {}/{}", service.name(), method.name()));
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
    fn expect(&mut self, path: &[i32], what: &str) {
        let location = self.locations.iter().find(|location| location.path == path);
        if location.is_some_and(|location| !location.leading_comments().trim().is_empty()) {
            return;
        }
        let line = location.and_then(|location| location.span.first()).map_or(0, |line| line + 1);
        let message =
            format!("{what} has no comment: say above it what it means, with its unit and its limits");
        let path = format!("proto/{}", self.file);
        self.findings.push(Finding::new(&path, usize::try_from(line).unwrap_or_default(), message));
    }

    fn message(&mut self, path: &[i32], message: &DescriptorProto) {
        if is_map_entry(message) {
            return;
        }
        self.expect(path, &format!("message {}", message.name()));
        for (index, field) in (0..).zip(&message.field) {
            self.expect(&extend(path, 2, index), &format!("field {}.{}", message.name(), field.name()));
        }
        for (index, nested) in (0..).zip(&message.nested_type) {
            self.message(&extend(path, 3, index), nested);
        }
        for (index, enumeration) in (0..).zip(&message.enum_type) {
            self.enumeration(&extend(path, 4, index), enumeration);
        }
    }

    fn enumeration(&mut self, path: &[i32], enumeration: &EnumDescriptorProto) {
        self.expect(path, &format!("enum {}", enumeration.name()));
        for (index, value) in (0..).zip(&enumeration.value) {
            self.expect(&extend(path, 2, index), &format!("value {}.{}", enumeration.name(), value.name()));
        }
    }
}

fn extend(path: &[i32], field: i32, index: i32) -> Vec<i32> {
    path.iter().copied().chain([field, index]).collect()
}
