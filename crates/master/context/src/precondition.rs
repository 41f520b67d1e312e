//! Makes any operation conditional on a version, or idempotent by a client token.
//!
//! The precondition is a task-local variable, like the [call](crate::call). [`MasterContext::propose`] attaches it to the
//! operation's commands until one is accepted, so the state machine checks it atomically with the first change.

use crate::{Caller, Consistency, MasterContext, OperationError};
use barque_state::command::{ClientToken, Conditional, Precondition};
use barque_state::store::{BASE_LEVEL, Commit};
use barque_state::{Command, Rejection};
use std::cell::{Cell, RefCell};

tokio::task_local! {
    static CURRENT: Scope;
}

struct Scope {
    /// `None` once a command has carried it.
    pending: RefCell<Option<Precondition>>,
    /// Only an authorized caller may learn the result of an earlier call.
    is_authorized: Cell<bool>,
}

impl Scope {
    fn new(pending: Option<Precondition>) -> Self {
        Self { pending: RefCell::new(pending), is_authorized: Cell::new(false) }
    }
}

fn pending() -> Option<Precondition> {
    CURRENT.try_with(|scope| scope.pending.borrow().clone()).ok().flatten()
}

/// Returns a commit that only carries the pending token.
const fn empty_commit() -> Commit {
    Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: Vec::new() }
}

/// Runs `operation`, whose first change is rejected unless its resource has the `expected`
/// [version](barque_state::version).
pub async fn if_version<F: Future>(expected: Option<u64>, operation: F) -> F::Output {
    CURRENT.scope(Scope::new(expected.map(Precondition::Version)), operation).await
}

/// Checks the expected version in an operation that may succeed without proposing a change.
///
/// # Errors
///
/// Returns `ConflictException` if the call expects a version other than `current`.
pub fn require_version(current: u64) -> Result<(), OperationError> {
    if matches!(pending(), Some(Precondition::Version(expected)) if expected != current) {
        return Err(Rejection::VersionConflict(current).into());
    }
    Ok(())
}

/// Records the ID of the resource that the operation creates, by which a repeated call finds it.
pub fn name_created(id: &str) {
    let _ = CURRENT.try_with(|scope| {
        if let Some(Precondition::UnusedToken { resource, .. }) = &mut *scope.pending.borrow_mut() {
            id.clone_into(resource);
        }
    });
}

/// Adds the pending precondition to `command`.
pub(crate) fn attach(command: Command) -> Command {
    match pending() {
        Some(precondition) => Command::Conditional(Conditional { precondition, command: command.into() }),
        None => command,
    }
}

/// Exempts the operation's further commands after one has been accepted, unless that left the version as it was.
pub(crate) fn settle(has_changed: bool) {
    let is_settled =
        |pending: &mut Precondition| has_changed || matches!(pending, Precondition::UnusedToken { .. });
    let _ = CURRENT.try_with(|scope| scope.pending.borrow_mut().take_if(is_settled));
}

impl MasterContext {
    /// Runs `create`, unless a call with the same `token` has succeeded. In that case, it passes the ID from
    /// [`name_created`] to `find`. `create` must call [`Self::require_unused_token`] once it is authorized.
    ///
    /// If `create` proposes no command, the token is recorded afterwards. A concurrent duplicate, or a master that fails
    /// in between, can then create a second resource.
    ///
    /// # Errors
    ///
    /// Returns the error of `create` or `find`, or `ConflictException` if the token was used with other parameters.
    pub async fn once<T, F: Future<Output = Result<T, OperationError>>>(
        &self,
        caller: &Caller,
        token: Option<ClientToken>,
        create: impl Future<Output = Result<T, OperationError>>,
        find: impl FnOnce(String) -> F,
    ) -> Result<T, OperationError> {
        // Boxing keeps the future small.
        let create = Box::pin(create);
        let Some(token) = token else { return create.await };
        let precondition = Precondition::UnusedToken { token: token.clone(), resource: String::new() };

        let work = async {
            let error = match create.await {
                Ok(created) => {
                    self.record_pending_token(caller).await;
                    return Ok(created);
                }
                Err(error) => error,
            };

            // Any error can mean that a concurrent duplicate has created the resource.
            let record = self.replica().with_state(|state| state.token(&token.token).cloned());
            match record.filter(|_| CURRENT.with(|scope| scope.is_authorized.get())) {
                Some(record) if record.parameters_digest == token.parameters_digest => {
                    find(record.resource).await
                }
                Some(_) => Err(Rejection::TokenConflict(Vec::new()).into()),
                None => Err(error),
            }
        };
        CURRENT.scope(Scope::new(Some(precondition)), work).await
    }

    /// Records `position`, such as a log index or a time, with the `token` of an authorized call. If an earlier call has
    /// recorded a position, returns that one. Work outside the replicated state uses it to find what an interrupted
    /// call has left.
    ///
    /// # Errors
    ///
    /// Returns `ConflictException` if the token was used with other parameters, or an unavailable error if there is no
    /// leader.
    pub async fn earlier_position(
        &self,
        caller: &Caller,
        token: Option<ClientToken>,
        position: u64,
    ) -> Result<Option<u64>, OperationError> {
        if token.is_none() {
            return Ok(None);
        }

        let record = async {
            self.require_unused_token().await?;
            name_created(&position.to_string());
            self.commit(caller, empty_commit()).await.map(|()| None)
        };
        self.once(caller, token, record, |recorded| async move { Ok(recorded.parse().ok()) }).await
    }

    /// Ends an authorized operation of [`Self::once`] before it has any effect, if its token has been used.
    ///
    /// # Errors
    ///
    /// Returns `ConflictException` if the token has been used, or an unavailable error if there is no leader.
    pub async fn require_unused_token(&self) -> Result<(), OperationError> {
        let Some(Precondition::UnusedToken { token, .. }) = pending() else { return Ok(()) };
        CURRENT.with(|scope| scope.is_authorized.set(true));

        let is_used =
            self.read(Consistency::Linearizable, |state| Ok(state.token(&token.token).is_some())).await?;
        if is_used { Err(Rejection::TokenConflict(Vec::new()).into()) } else { Ok(()) }
    }

    async fn record_pending_token(&self, caller: &Caller) {
        if pending().is_none() {
            return;
        }

        if let Err(error) = Box::pin(self.commit(caller, empty_commit())).await {
            // The resource exists, and an error would imply that it does not.
            tracing::debug!(%error, "failed to record a client token");
        }
    }
}
