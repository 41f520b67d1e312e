//! An AWS service: its model and its implemented operations.

use crate::catalog::Kind;
use crate::handler::Handler;
use crate::operation::{Action, Mutation, Query};
use barque_aws_protocol::Code;
use barque_aws_protocol::reference::Support;
use barque_aws_protocol::schema::Schema;
use barque_aws_protocol::shape::Operation;
use barque_aws_protocol::validate::supported::unknown_paths;
use std::collections::BTreeMap;

/// An AWS service, or a part of one. [`Service::call`] runs its operations.
pub struct Service {
    pub(crate) schema: Schema,
    pub(crate) handlers: BTreeMap<&'static str, Handler>,
    /// Pairs of a generic error code and the service's own.
    pub(crate) codes: Vec<(Code, Code)>,
    kinds: Vec<Kind>,
}

impl std::fmt::Debug for Service {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Service").field("name", &self.schema.signing_name()).finish_non_exhaustive()
    }
}

impl Service {
    /// Creates a service without operations from a table that `barque-shapegen` reduced.
    ///
    /// # Panics
    ///
    /// Panics if the table is malformed. The methods that add operations panic if the operation or one of its
    /// supported fields is not in the table. Both are build defects that any test of the service reveals.
    #[must_use]
    pub fn new(table: &'static str) -> Self {
        let schema = Schema::from_table(table).expect("the embedded table is valid");
        Self { schema, handlers: BTreeMap::new(), codes: Vec::new(), kinds: Vec::new() }
    }

    /// Adds a resource kind that the service stores.
    #[must_use]
    pub fn kind(mut self, kind: Kind) -> Self {
        self.kinds.push(kind);
        self
    }

    /// Adds a read-only operation.
    #[must_use]
    pub fn query<O: Query>(self) -> Self {
        self.add(O::NAME, Handler::query::<O>())
    }

    /// Adds a transactional operation.
    #[must_use]
    pub fn mutation<O: Mutation>(self) -> Self {
        self.add(O::NAME, Handler::mutation::<O>())
    }

    /// Adds an operation that `action` performs.
    #[must_use]
    pub fn action<O: Operation>(self, action: impl Action<O>) -> Self {
        self.add(O::NAME, Handler::action(action))
    }

    /// Reports the error `generic`, from [`Code`] or [`crate::code`], as the service's error `own`.
    #[must_use]
    pub fn rename(mut self, generic: Code, own: Code) -> Self {
        self.codes.push((generic, own));
        self
    }

    /// Returns the service's model.
    #[must_use]
    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    /// Returns the resource kinds that the service stores.
    #[must_use]
    pub fn kinds(&self) -> &[Kind] {
        &self.kinds
    }

    /// Returns how an operation is implemented, or `None` if it is not.
    #[must_use]
    pub fn support(&self, operation: &str) -> Option<Support> {
        self.handlers.get(operation).map(|handler| handler.support)
    }

    /// Returns whether calls of an operation are recorded in the audit trail.
    #[must_use]
    pub fn is_audited(&self, operation: &str) -> bool {
        self.handlers.get(operation).is_some_and(|handler| handler.is_audited)
    }

    fn add(mut self, name: &'static str, handler: Handler) -> Self {
        let input = self.schema.operation(name).expect("the operation is in the table").input;
        let unknown = input.map(|input| unknown_paths(&self.schema, input, handler.support.fields));
        assert!(unknown.as_ref().is_none_or(Vec::is_empty), "{name} has no fields {unknown:?}");
        self.handlers.insert(name, handler);
        self
    }
}
