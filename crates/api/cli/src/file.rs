//! Reads input files.

use crate::error::Error;
use prost_reflect::{DescriptorPool, DynamicMessage};
use serde_json::Value;
use std::io::Read;
use std::path::Path;

/// Reads a file as text, or standard input for `-`.
pub(crate) fn text(file: &Path) -> Result<String, Error> {
    if file.as_os_str() == "-" {
        let mut text = String::new();
        std::io::stdin().read_to_string(&mut text)?;
        return Ok(text);
    }
    std::fs::read_to_string(file)
        .map_err(|error| Error::Input(format!("failed to read {}: {error}", file.display())))
}

/// Reads a JSON document. Of the output of `show -o json`, it returns only the member at the JSON pointer.
pub(crate) fn member(file: &Path, pointer: &str) -> Result<String, Error> {
    let text = text(file)?;
    let shown: Value = serde_json::from_str(&text).unwrap_or_default();

    let member = shown.pointer(pointer);
    Ok(member.map_or(text, |member| member.as_str().map_or_else(|| member.to_string(), str::to_owned)))
}

/// Parses a message in the form that `-o json` prints.
pub(crate) fn message<M: prost::Name + Default>(file: &Path, text: &str) -> Result<M, Error> {
    let invalid = |cause: &dyn std::fmt::Display| Error::Input(format!("{}: {cause}", file.display()));
    let pool = DescriptorPool::decode(barque_proto::DESCRIPTORS).map_err(|error| invalid(&error))?;
    let descriptor = pool.get_message_by_name(&M::full_name()).ok_or_else(|| invalid(&M::full_name()))?;

    let message = DynamicMessage::deserialize(descriptor, &mut serde_json::Deserializer::from_str(text));
    message.map_err(|error| invalid(&error))?.transcode_to().map_err(|error| invalid(&error))
}
