//! The four kinds of operations. A service implements one of these traits for each type in its generated
//! `shapes::op`.
//!
//! The pipeline has validated the input against the model before it calls any of these functions. `access`
//! runs before authorization, so its errors must depend only on the input, never on what exists.

use crate::access::Access;
use crate::recorded::Captured;
use crate::services::Services;
use crate::transaction::Transaction;
use crate::view::View;
use barque_aws_protocol::Error;
use barque_aws_protocol::shape::Operation;
use barque_context::MasterContext;
use barque_context::access::{Principal, Requester};
use std::sync::Arc;

/// The authenticated sender of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// The 12-digit account ID.
    pub account: String,
    /// `arn:aws:iam::ACCOUNT:user/NAME`.
    pub arn: String,
    /// The unique ID of the user or role session.
    pub user_id: String,
    /// The principal whose permissions apply.
    pub principal: Principal,
}

impl Caller {
    /// Describes a principal, from the local state.
    #[must_use]
    pub fn new(master: &MasterContext, principal: Principal) -> Self {
        let (arn, user_id) = master.identify(&principal);
        Self { account: master.scope().account.clone(), arn, user_id, principal }
    }
}

/// The environment of an [`Action`].
#[derive(Debug, Clone)]
pub struct Context {
    /// The master that serves the call, for [`read`](crate::read) and [`transact`](crate::transact).
    pub master: MasterContext,
    /// The services of that master.
    pub services: Services,
    /// The sender.
    pub caller: Caller,
    /// The sender's credentials and connection.
    pub requester: Requester,
    pub(crate) recorded: Option<Arc<Captured>>,
}

impl Context {
    /// Stores the request's [recorded members](crate::recorded::RecordedFields) in the transaction that has written
    /// their resource.
    ///
    /// # Errors
    ///
    /// Returns an error if the store rejects the write.
    pub fn record(&self, tx: &mut Transaction<'_>) -> Result<(), Error> {
        self.recorded.iter().try_for_each(|recorded| recorded.store(tx))
    }
}

/// An operation that reads a linearizable snapshot.
pub trait Query: Operation {
    /// The supported input fields, in the notation of [`barque_aws_protocol::validate::supported`]. A request
    /// that sets any other field is rejected.
    const FIELDS: &'static [&'static str];

    /// Whether calls are recorded in the audit trail, as reads of secret values are.
    const IS_AUDITED: bool = false;

    /// Returns the permissions that the call requires.
    ///
    /// # Errors
    ///
    /// Returns an error if the input does not name a resource.
    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error>;

    /// Runs the operation on the snapshot that it was authorized against.
    ///
    /// # Errors
    ///
    /// Returns the error for the caller.
    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error>;
}

/// An operation that changes resources in one audited transaction.
pub trait Mutation: Operation {
    /// See [`Query::FIELDS`].
    const FIELDS: &'static [&'static str];

    /// Whether the input is only stored and returned, which the table of operations reports. This is not
    /// acceptable for anything that affects security or traffic.
    const IS_RECORDED_ONLY: bool = false;

    /// Returns the permissions that the call requires. Their ARNs are the resources of the audit record.
    ///
    /// # Errors
    ///
    /// Returns an error if the input does not name a resource.
    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error>;

    /// Runs the operation, possibly several times.
    ///
    /// # Errors
    ///
    /// Returns the error for the caller. The transaction then changes nothing.
    fn run(tx: &mut Transaction<'_>, caller: &Caller, input: &Self::Input) -> Result<Self::Output, Error>;
}

/// An operation that performs I/O or needs state outside the store, which `self` holds.
pub trait Action<O: Operation>: Send + Sync + 'static {
    /// See [`Query::FIELDS`].
    const FIELDS: &'static [&'static str];

    /// Whether calls are recorded in the audit trail.
    const IS_AUDITED: bool = true;

    /// Whether policies apply. If not, every authenticated caller may call the operation.
    const REQUIRES_PERMISSION: bool = true;

    /// Whether requests need a signature. If not, the operation authenticates the sender by its input, and the
    /// principal of an unsigned request is [`Principal::Anonymous`].
    const REQUIRES_SIGNATURE: bool = true;

    /// Returns the permissions that the call requires. The default is the operation's action on `*`.
    ///
    /// # Errors
    ///
    /// Returns an error if the input does not name a resource.
    fn access(_view: &View<'_>, _input: &O::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    /// Runs the operation.
    fn run(
        &self,
        context: &Context,
        input: &O::Input,
    ) -> impl Future<Output = Result<O::Output, Error>> + Send;
}

/// The events of a [`Streaming`] operation. An error is the last item that the caller receives.
pub type Events<T> = futures::stream::BoxStream<'static, Result<T, Error>>;

/// An audited operation whose response is a stream of events. Its `Output` is one event: a union of which exactly
/// one member is set.
pub trait Streaming<O: Operation>: Send + Sync + 'static {
    /// See [`Query::FIELDS`].
    const FIELDS: &'static [&'static str];

    /// Returns the permissions that the call requires. They are checked once, before the stream opens.
    ///
    /// # Errors
    ///
    /// Returns an error if the input does not name a resource.
    fn access(view: &View<'_>, input: &O::Input) -> Result<Vec<Access>, Error>;

    /// Opens the stream. It is polled only as fast as the client reads, and is dropped when the client leaves.
    fn open(
        &self,
        context: &Context,
        input: &O::Input,
    ) -> impl Future<Output = Result<Events<O::Output>, Error>> + Send;
}
