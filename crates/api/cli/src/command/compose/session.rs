//! The connection to a project's cluster, through which all changes pass.

use crate::command::lb::items;
use crate::error::Error;
use crate::invoke::{Invoker, text};
use crate::output::print;
use barque_client::Channel;
use barque_compose::{Diagnostic, Location, Names, PROJECT_TAG, Severity};
use serde_json::{Value, json};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Display;

/// What happens to a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    /// Nothing. `up` begins with this pass, so that it finds conflicts before it changes anything.
    Check,
    /// It is printed.
    Diff,
    /// It is announced and made.
    Apply,
}

pub(super) struct Session {
    pub(super) channel: Channel,
    pub(super) invoker: Invoker,
    pub(super) names: Names,
    pub(super) pass: Pass,
    has_changes: Cell<bool>,
}

impl Session {
    pub(super) fn new(channel: Channel, names: Names, pass: Pass) -> Self {
        Self { invoker: Invoker::new(channel.clone()), channel, names, pass, has_changes: Cell::new(false) }
    }

    pub(super) fn has_changes(&self) -> bool {
        self.has_changes.get()
    }

    /// Reports a change, which begins with `+`, `~` or `-`. Returns whether to make it.
    pub(super) fn announce(&self, change: impl Display) -> Result<bool, Error> {
        self.has_changes.set(true);
        match self.pass {
            Pass::Check => {}
            Pass::Diff => print(&change.to_string())?,
            Pass::Apply => eprintln!("{change}"),
        }
        Ok(self.pass == Pass::Apply)
    }

    /// Reports a change and makes it. Returns the output, or null if this pass changes nothing.
    pub(super) async fn change(
        &self,
        change: impl Display,
        action: &str,
        input: Value,
    ) -> Result<Value, Error> {
        self.announce(change)?;
        self.write(action, input).await
    }

    /// Makes a part of a change that has been reported.
    pub(super) async fn write(&self, action: &str, input: Value) -> Result<Value, Error> {
        if self.pass == Pass::Apply { self.invoker.call(action, input).await } else { Ok(Value::Null) }
    }

    /// Returns the project's tags, in the form of the services other than ECS.
    pub(super) fn tags(&self) -> Value {
        json!([{"Key": PROJECT_TAG, "Value": self.names.owner()}])
    }

    pub(super) fn owns(&self, tags: &Value) -> bool {
        tag(tags, PROJECT_TAG) == Some(&self.names.owner())
    }

    /// Fails unless the tags are those of this project.
    pub(super) fn require_owned(&self, resource: impl Display, tags: &Value) -> Result<(), Error> {
        if self.owns(tags) { Ok(()) } else { Err(self.foreign(resource)) }
    }

    pub(super) fn foreign(&self, resource: impl Display) -> Error {
        Error::CheckFailed(format!(
            "the {resource} exists, and does not belong to the project {}; delete it, or choose another --project-name",
            self.names.project
        ))
    }

    /// Returns the values of the parameters below `path`, by the rest of their names.
    pub(super) async fn parameters(&self, path: &str) -> Result<BTreeMap<String, String>, Error> {
        let input = json!({"Path": path});
        let all = self.invoker.list("ssm:GetParametersByPath", input, ("Parameters", "NextToken")).await?;
        let name = |it: &Value| text(&it["Name"]).rsplit('/').next().unwrap_or_default().to_owned();
        Ok(all.iter().map(|parameter| (name(parameter), text(&parameter["Value"]))).collect())
    }
}

/// Returns the value of a tag, in the form of ECS or of the other services.
pub(super) fn tag<'a>(tags: &'a Value, key: &str) -> Option<&'a str> {
    let found = items(tags).find(|tag| tag["Key"] == key || tag["key"] == key)?;
    found["Value"].as_str().or(found["value"].as_str())
}

/// Returns an error that a line of the project causes.
pub(super) fn error_at(location: &Location, message: String) -> Error {
    let diagnostic =
        Diagnostic { location: location.clone(), severity: Severity::Error, key: String::new(), message };
    Error::Input(diagnostic.to_string())
}
