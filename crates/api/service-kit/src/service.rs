//! An AWS service: its model and its implemented operations.

use crate::catalog::Kind;
use crate::control::{Loop, Periodic, Reconciler, drive, repeat};
use crate::handler::Handler;
use crate::operation::{Action, Caller, Mutation, Query, Streaming};
use crate::recorded::{RecordedFields, RecordedKind, Setting};
use crate::services::Services;
use crate::view::View;
use barque_aws_protocol::reference::Support;
use barque_aws_protocol::schema::Schema;
use barque_aws_protocol::shape::Operation;
use barque_aws_protocol::validate::supported::unknown_paths;
use barque_aws_protocol::{Code, Error};
use barque_context::MasterContext;
use serde_json::Value;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

type Worker = Box<dyn Fn(MasterContext, &Services) -> Loop + Send + Sync>;

type CompleteInput = fn(&str, &Caller, &mut Value) -> Result<(), Error>;

type SettingSource = Box<dyn Fn(&View<'_>) -> Result<Vec<Setting>, Error> + Send + Sync>;

/// The limits of one operation that differ from those of the endpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OperationLimits {
    /// Maximum size of the request body.
    pub body_bytes_max: Option<usize>,
    /// Timeout from the request's headers to its response.
    pub timeout: Option<Duration>,
}

/// An AWS service, or a part of one. [`Service::call`] runs its operations.
pub struct Service {
    pub(crate) schema: Schema,
    pub(crate) handlers: BTreeMap<&'static str, Handler>,
    /// Pairs of a generic error code and the service's own.
    pub(crate) codes: Vec<(Code, Code)>,
    kinds: Vec<Kind>,
    workers: Vec<Worker>,
    pub(crate) complete_input: CompleteInput,
    pub(crate) has_resource_policies: bool,
    pub(crate) recorded_fields: Vec<&'static RecordedFields>,
    pub(crate) recorded_settings: Vec<SettingSource>,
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
    /// Panics if the table is malformed. In debug builds, the methods that add operations panic if the operation or
    /// one of its supported fields is not in the table. Both are build defects that any test of the service reveals.
    #[must_use]
    pub fn new(table: &'static str) -> Self {
        Self {
            schema: Schema::embedded(table),
            handlers: BTreeMap::new(),
            codes: Vec::new(),
            kinds: Vec::new(),
            workers: Vec::new(),
            complete_input: |_, _, _| Ok(()),
            has_resource_policies: false,
            recorded_fields: Vec::new(),
            recorded_settings: Vec::new(),
        }
    }

    /// Declares that the service's resources have policies, which can allow a caller whose own policies do not.
    #[must_use]
    pub fn with_resource_policies(self) -> Self {
        Self { has_resource_policies: true, ..self }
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

    /// Adds an operation whose events `source` produces.
    #[must_use]
    pub fn streaming<O: Operation>(self, source: impl Streaming<O>) -> Self {
        self.add(O::NAME, Handler::streaming(source))
    }

    /// Raises the endpoint's limit on the request body for an operation that has been added. It has no effect
    /// on awsQuery requests, which name their operation in the body.
    #[must_use]
    pub fn body_limit<O: Operation>(mut self, bytes_max: usize) -> Self {
        self.limits_mut(O::NAME).body_bytes_max = Some(bytes_max);
        self
    }

    /// Raises the endpoint's timeout for an operation that has been added. Calls of such operations have a
    /// concurrency limit of their own, so that they cannot crowd out others.
    #[must_use]
    pub fn timeout<O: Operation>(mut self, timeout: Duration) -> Self {
        self.limits_mut(O::NAME).timeout = Some(timeout);
        self
    }

    /// Lets operations that have been added accept and return recorded members.
    #[must_use]
    pub fn recorded_fields(mut self, table: &'static RecordedFields) -> Self {
        for (index, name) in table.written_by.iter().enumerate() {
            let accepted = table.fields.iter().filter(|field| index == 0 || !field.is_immutable);
            let mut handler = self.handlers.remove(name).expect("the operation has been added");
            handler.fields.extend(accepted.map(|field| field.path));
            handler.recorded = Some(table);
            self = self.add(name, handler);
        }

        self.recorded_fields.push(table);
        self.recorded_settings(|view| table.settings(view))
    }

    /// Adds a kind of resource that is only recorded.
    #[must_use]
    pub fn recorded_kind(self, kind: RecordedKind) -> Self {
        self.recorded_settings(move |view| kind.settings(view))
    }

    /// Adds a function that finds the recorded settings which are part of the service's own rows.
    #[must_use]
    pub fn recorded_settings(
        mut self,
        find: impl Fn(&View<'_>) -> Result<Vec<Setting>, Error> + Send + Sync + 'static,
    ) -> Self {
        self.recorded_settings.push(Box::new(find));
        self
    }

    /// Adds a control loop, which the leader runs.
    #[must_use]
    pub fn reconciler<R: Reconciler>(self, new: impl Fn(MasterContext) -> R + Send + Sync + 'static) -> Self {
        self.worker(move |master| drive(master.replica(), new(master.clone())))
    }

    /// Adds a control loop that calls other services.
    #[must_use]
    pub fn reconciler_with_services<R: Reconciler>(
        mut self,
        new: impl Fn(MasterContext, Services) -> R + Send + Sync + 'static,
    ) -> Self {
        self.workers.push(Box::new(move |master, services| {
            drive(master.replica(), new(master.clone(), services.clone()))
        }));
        self
    }

    /// Adds work that the leader repeats.
    #[must_use]
    pub fn periodic<P: Periodic>(self, new: impl Fn(MasterContext) -> P + Send + Sync + 'static) -> Self {
        self.worker(move |master| repeat(master.replica(), new(master.clone())))
    }

    /// Adds a background loop that every master runs, such as one that ingests or exports data.
    ///
    /// While the service is unused, the loop must neither arm a timer nor wake for unrelated entries; see
    /// `Replica::wait_for_rows`. A test in `barque-services` checks this.
    #[must_use]
    pub fn worker<F: Future<Output = Infallible> + Send + 'static>(
        mut self,
        run: impl Fn(MasterContext) -> F + Send + Sync + 'static,
    ) -> Self {
        self.workers.push(Box::new(move |master, _| Box::pin(run(master))));
        self
    }

    /// Sets a function that fills in the input members whose defaults depend on the caller. It receives the
    /// operation's name and the validated input, before authorization.
    #[must_use]
    pub fn complete_input(self, complete_input: CompleteInput) -> Self {
        Self { complete_input, ..self }
    }

    /// Reports the error `generic`, from [`Code`] or [`crate::code`], as the service's error `own`.
    #[must_use]
    pub fn rename(mut self, generic: Code, own: Code) -> Self {
        self.codes.push((generic, own));
        self
    }

    /// Returns the service's loops, for the caller to run. They can call `services`.
    #[must_use]
    pub fn loops(&self, master: &MasterContext, services: &Services) -> Vec<Loop> {
        self.workers.iter().map(|start| start(master.clone(), services)).collect()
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
    pub fn support(&self, operation: &str) -> Option<Support<'_>> {
        let handler = self.handlers.get(operation)?;
        let recorded = handler.recorded.iter().flat_map(|table| table.fields);
        let recorded_count = recorded.filter(|field| handler.fields.contains(&field.path)).count();

        Some(Support {
            fields: &handler.fields,
            recorded: &handler.fields[handler.fields.len() - recorded_count..],
            is_recorded_only: handler.is_recorded_only,
        })
    }

    /// Returns whether this service has the given name and implements the operation. The name is the signing name
    /// or the prefix of its IAM actions. `NAME@VERSION` selects one of several APIs that share it.
    #[must_use]
    pub fn implements(&self, name: &str, operation: &str) -> bool {
        let (name, version) = name.split_once('@').unwrap_or((name, self.schema.version()));
        [self.schema.signing_name(), self.schema.action_prefix()].contains(&name)
            && version == self.schema.version()
            && self.support(operation).is_some()
    }

    /// Returns whether calls of an operation are recorded in the audit trail.
    #[must_use]
    pub fn is_audited(&self, operation: &str) -> bool {
        self.handlers.get(operation).is_some_and(|handler| handler.is_audited)
    }

    /// Returns whether an operation accepts unsigned requests.
    #[must_use]
    pub fn accepts_unsigned(&self, operation: &str) -> bool {
        self.handlers.get(operation).is_some_and(|handler| !handler.requires_signature)
    }

    /// Returns the limits of an operation.
    #[must_use]
    pub fn limits(&self, operation: &str) -> OperationLimits {
        self.handlers.get(operation).map(|handler| handler.limits).unwrap_or_default()
    }

    fn limits_mut(&mut self, operation: &str) -> &mut OperationLimits {
        &mut self.handlers.get_mut(operation).expect("the operation has been added").limits
    }

    fn add(mut self, name: &'static str, handler: Handler) -> Self {
        // The check loads the whole table, which a master otherwise does only when the service is called.
        if cfg!(debug_assertions) {
            let input = self.schema.operation(name).expect("the operation is in the table").input;
            let unknown = input.map(|input| unknown_paths(&self.schema, input, &handler.fields));
            assert!(unknown.as_ref().is_none_or(Vec::is_empty), "{name} has no fields {unknown:?}");
        }
        self.handlers.insert(name, handler);
        self
    }
}
