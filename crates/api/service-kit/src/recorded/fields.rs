//! The recorded members of resources that otherwise take effect.

use super::{RecordedKind, Setting};
use crate::transaction::Transaction;
use crate::view::View;
use barque_aws_protocol::Error;
use barque_store::Key;
use barque_store::limits::ID_BYTES_MAX;
use serde_json::{Value, json};

/// A recorded member.
#[derive(Debug, Clone, Copy)]
pub struct Field {
    pub(crate) path: &'static str,
    returned_as: &'static str,
    default_json: &'static str,
    consequence: &'static str,
    pub(crate) is_immutable: bool,
}

impl Field {
    /// Describes the member at a dotted path of structures. `consequence` says what does not happen as a result.
    #[must_use]
    pub const fn new(path: &'static str, consequence: &'static str) -> Self {
        Self { path, returned_as: path, default_json: "null", consequence, is_immutable: false }
    }

    /// Sets the value that Barque does implement, and therefore does not record. `false` and `""` are never recorded.
    #[must_use]
    pub const fn default_json(self, default_json: &'static str) -> Self {
        Self { default_json, ..self }
    }

    /// Sets the path in responses, if it differs from that in requests.
    #[must_use]
    pub const fn returned_as(self, returned_as: &'static str) -> Self {
        Self { returned_as, ..self }
    }

    /// Marks a member that only the first of the operations accepts, which creates the resource.
    #[must_use]
    pub const fn immutable(self) -> Self {
        Self { is_immutable: true, ..self }
    }

    fn is_default(&self, value: &Value) -> bool {
        [Value::Null, json!(false), json!(""), json!({})].contains(value)
            || serde_json::from_str::<Value>(self.default_json).is_ok_and(|default| default == *value)
    }
}

/// The recorded members of one kind of resource.
#[derive(Debug, Clone, Copy)]
pub struct RecordedFields {
    /// The [`Resource::KIND`](crate::Resource::KIND) of the resource. Its record is deleted with it.
    pub kind: &'static str,
    /// Returns the ID of the resource, given the string members of a request or of its description in a response.
    pub id: fn(&View<'_>, &Value) -> Option<String>,
    /// The members.
    pub fields: &'static [Field],
    /// The operations that accept the members. An [`Action`](crate::Action) stores them with
    /// [`Context::record`](crate::Context::record).
    pub written_by: &'static [&'static str],
    /// The operations that return the members, each with the member of its output that describes one or more
    /// resources. An empty name stands for the output itself.
    pub returned_by: &'static [(&'static str, &'static str)],
}

/// The recorded members of one request.
#[derive(Debug)]
pub(crate) struct Captured {
    table: &'static RecordedFields,
    names: Value,
    /// The new value of each field that the request replaces.
    values: Vec<(Field, Value)>,
}

impl RecordedFields {
    /// Returns the recorded value at `path` of a resource, or null.
    ///
    /// # Errors
    ///
    /// Returns an error if the record cannot be decoded.
    pub fn value(&self, view: &View<'_>, id: &str, path: &str) -> Result<Value, Error> {
        Ok(self.records().get(view, id)?.map(|record| record[path].clone()).unwrap_or_default())
    }

    /// Gives the existing resource `target_id` of `target` the recorded members of the resource `id`.
    ///
    /// # Errors
    ///
    /// Returns an error if the record cannot be decoded or stored.
    pub fn copy(
        &self,
        tx: &mut Transaction<'_>,
        id: &str,
        target: &Self,
        target_id: &str,
    ) -> Result<(), Error> {
        let Some(record) = self.records().get(tx, id)? else { return Ok(()) };
        target.records().put(tx, target_id, &record, Some(Key::new(target.kind, target_id)))
    }

    /// Takes the recorded members from a request. A structure that it has replaces all members below it.
    pub(crate) fn capture(&'static self, input: &Value) -> Captured {
        let is_name = |value: &Value| value.as_str().is_some_and(|text| text.len() <= ID_BYTES_MAX);
        let names = input.as_object().into_iter().flatten().filter(|(_, value)| is_name(value));
        let names = names.map(|(member, value)| (member.clone(), value.clone())).collect();

        let is_replaced = |field: &&Field| field.path.split('.').take(1).any(|top| !input[top].is_null());
        let value_of = |field: &Field| field.path.split('.').fold(input, |value, name| &value[name]).clone();
        let values = self.fields.iter().filter(is_replaced).map(|field| (*field, value_of(field))).collect();
        Captured { table: self, names, values }
    }

    /// Adds the recorded members to the output of `operation`.
    pub(crate) fn restore(&self, view: &View<'_>, operation: &str, output: &mut Value) -> Result<(), Error> {
        let Some((_, member)) = self.returned_by.iter().find(|(name, _)| *name == operation) else {
            return Ok(());
        };
        let described = if member.is_empty() { Some(output) } else { output.get_mut(member) };
        let descriptions = match described {
            Some(Value::Array(elements)) => elements.as_mut_slice(),
            Some(description) => std::slice::from_mut(description),
            None => &mut [],
        };

        for description in descriptions {
            let Some(id) = (self.id)(view, description) else { continue };
            let record = self.records().get(view, &id)?.unwrap_or_default();
            for field in self.fields.iter().filter(|field| !record[field.path].is_null()) {
                let place =
                    field.returned_as.split('.').fold(&mut *description, |value, name| &mut value[name]);
                *place = record[field.path].clone();
            }
        }
        Ok(())
    }

    pub(crate) fn settings(&self, view: &View<'_>) -> Result<Vec<Setting>, Error> {
        let mut settings = Vec::new();
        for (id, record) in self.records().list(view, "")? {
            let used = self.fields.iter().filter(|field| !record[field.path].is_null());
            settings.extend(used.map(|field| Setting {
                kind: self.kind,
                id: id.clone(),
                name: field.returned_as,
                consequence: field.consequence,
            }));
        }
        Ok(settings)
    }

    /// A record maps the path of each field to its value.
    const fn records(&self) -> RecordedKind {
        RecordedKind { name: self.kind, consequence: "" }
    }
}

impl Captured {
    /// Stores the members, after the operation has written their resource.
    pub(crate) fn store(&self, tx: &mut Transaction<'_>) -> Result<(), Error> {
        let Some(id) = (self.table.id)(tx, &self.names).filter(|_| !self.values.is_empty()) else {
            return Ok(());
        };
        let records = self.table.records();

        let mut record = records.get(tx, &id)?.unwrap_or_default();
        for (field, value) in &self.values {
            record[field.path] = if field.is_default(value) { Value::Null } else { value.clone() };
        }

        if self.table.fields.iter().all(|field| record[field.path].is_null()) {
            return records.delete(tx, &id).map(drop);
        }
        records.put(tx, &id, &record, Some(Key::new(self.table.kind, id.as_str())))
    }
}
