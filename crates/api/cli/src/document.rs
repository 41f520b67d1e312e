//! Reads the output of `show -o json` for `create --file` and `update --file`.
//!
//! `create` takes the settings and ignores the identity and the state. `update` accepts only a document of the
//! object's current version in which nothing but editable fields has changed.

use crate::error::Error;
use clap::Args;
use serde_json::Value;
use std::fmt::Display;
use std::path::{Path, PathBuf};

/// The arguments of every `update` that only takes a file.
#[derive(Debug, Args)]
pub struct Edit {
    /// The edited output of `show -o json`, or - for standard input; refused if the object has changed since
    #[arg(long)]
    pub(crate) file: PathBuf,
}

/// Describes what is wrong with a file.
pub(crate) fn invalid(file: &Path, cause: impl Display) -> Error {
    Error::Input(format!("{}: {cause}", file.display()))
}

/// Reads a JSON document, which must have a member at the JSON pointer.
pub(crate) fn read_json(file: &Path, pointer: &str) -> Result<Value, Error> {
    let shown: Value =
        serde_json::from_str(&crate::file::text(file)?).map_err(|error| invalid(file, error))?;

    if shown.pointer(pointer).is_none() {
        return Err(invalid(
            file,
            format!("{pointer} is missing; pass the output of this noun's `show -o json`"),
        ));
    }
    Ok(shown)
}

/// Reads the message at the JSON pointer.
pub(crate) fn read<M: prost::Name + Default>(file: &Path, pointer: &str) -> Result<M, Error> {
    let member = read_json(file, pointer)?.pointer(pointer).map(Value::to_string);
    crate::file::message(file, &member.unwrap_or_default())
}

/// Reads the message at the JSON pointer as an edit of `current`. See [`check_edit`].
pub(crate) fn read_edit<M: prost::Name + Default>(
    file: &Path,
    pointer: &str,
    current: &M,
    editable: &[&str],
) -> Result<M, Error> {
    let edited = read(file, pointer)?;

    check_edit(file, &to_value(&edited)?, &to_value(current)?, editable)?;
    Ok(edited)
}

/// Returns a message in the form that `-o json` prints.
pub(crate) fn to_value<M: prost::Name>(message: &M) -> Result<Value, Error> {
    Ok(serde_json::from_str(&crate::output::json(message)?).unwrap_or_default())
}

/// Fails unless the documents have the same `version` and differ only in `editable`, which are paths such as `a/b`.
pub(crate) fn check_edit(
    file: &Path,
    edited: &Value,
    current: &Value,
    editable: &[&str],
) -> Result<(), Error> {
    if edited["version"] != current["version"] {
        let difference = |path: &&str| {
            let [edited, current] = [edited, current]
                .map(|document| path.split('/').fold(document, |parent, name| &parent[name]));
            (edited != current).then(|| format!("\n  {path}: {edited} in the file, {current} now"))
        };
        let message = format!(
            "the file has version {} of the object, which is now at version {}; edit the output of `show -o json` again{}",
            edited["version"],
            current["version"],
            String::from_iter(editable.iter().filter_map(difference))
        );
        return Err(invalid(file, message));
    }

    if without(edited, editable) != without(current, editable) {
        return Err(invalid(file, format!("only these fields can be changed: {}", editable.join(", "))));
    }
    Ok(())
}

fn without(document: &Value, paths: &[&str]) -> Value {
    let mut rest = document.clone();

    for pointer in paths.iter().map(|path| format!("/{path}")) {
        if let Some((parent, name)) = pointer.rsplit_once('/')
            && let Some(Value::Object(members)) = rest.pointer_mut(parent)
        {
            members.remove(name);
        }
    }
    rest
}

/// Describes a failure to give a new object the settings of its file.
pub(crate) fn incomplete(noun: &str, name: &str, cause: &Error) -> Error {
    Error::CheckFailed(format!(
        "created the {noun} {name}, but failed to apply the file: {cause}\n  `barque {noun} rm {name}` deletes it."
    ))
}

/// Describes the failure of an update that takes several calls.
pub(crate) fn interrupted(noun: &str, name: &str, cause: &Error) -> Error {
    Error::CheckFailed(format!(
        "failed to update the {noun} {name}: {cause}\n  Some changes may have been applied; `barque {noun} show {name}` shows the result."
    ))
}

/// Returns `new` if it differs from `old`.
pub(crate) fn changed<T: PartialEq>(new: T, old: &T) -> Option<T> {
    (new != *old).then_some(new)
}

/// Returns the items that `others` lacks.
pub(crate) fn difference<T: PartialEq + Clone>(items: &[T], others: &[T]) -> Vec<T> {
    items.iter().filter(|item| !others.contains(item)).cloned().collect()
}
