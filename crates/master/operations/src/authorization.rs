//! Every operation authorizes its own typed input, so all surfaces ask the policies the same questions.
//!
//! A surface decodes a request and calls the operation on [`Operations::for_call`]. Without a call, the operations act
//! as the master itself.

pub(crate) mod launch;
mod readable;

pub use readable::Readable;
pub(crate) use readable::{policy_permissions, user_permissions};

use crate::{Consistency, OperationError, Operations};
use barque_context::access::{Decision, Permission};
use barque_context::call::CallHandle;
use barque_state::State;

/// The operations of a call that has been authorized. They check no further permission, so an operation can use
/// others as its steps.
#[derive(Debug)]
pub struct Authorized(Operations);

impl std::ops::Deref for Authorized {
    type Target = Operations;

    fn deref(&self) -> &Operations {
        &self.0
    }
}

impl Operations {
    /// Returns the operations for one call. Each requires its permissions of the call's sender.
    #[must_use]
    pub fn for_call(&self, call: CallHandle) -> Self {
        Self { call: Some(call), ..self.clone() }
    }

    /// Authorizes the call against the committed state.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException`, or an unavailable error if no leader provides a read index.
    pub async fn authorize(&self, permission: Permission) -> Result<Authorized, OperationError> {
        self.authorize_read(Consistency::Linearizable, permission).await
    }

    /// Authorizes a read against the state that it reads, so it returns nothing newer than its permission.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::authorize`].
    pub async fn authorize_read(
        &self,
        consistency: Consistency,
        permission: Permission,
    ) -> Result<Authorized, OperationError> {
        self.authorize_all(consistency, |_| vec![permission]).await
    }

    /// Authorizes a call that has several actions, or whose condition keys depend on the state.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::authorize`].
    pub async fn authorize_all(
        &self,
        consistency: Consistency,
        required: impl FnOnce(&State) -> Vec<Permission> + Send,
    ) -> Result<Authorized, OperationError> {
        if let Some(call) = &self.call {
            // Boxing keeps the futures of all operations small.
            Box::pin(call.authorize(self, consistency, required)).await?;
            Box::pin(self.require_unused_token()).await?;
        }
        Ok(Authorized(Self { call: None, ..self.clone() }))
    }

    /// Decides for each of `objects` whether the caller has the permissions that `required` returns.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the caller's credentials have been revoked.
    pub async fn decide<T: Sync>(
        &self,
        objects: &[T],
        required: impl Fn(&T) -> Vec<Permission> + Send,
    ) -> Result<Vec<Decision>, OperationError> {
        match &self.call {
            Some(call) => Box::pin(call.decide(self, objects, required)).await,
            None => Ok(vec![Decision::Allowed; objects.len()]),
        }
    }

    /// Pairs each object with whether the caller may describe it. A list reveals only the names of the others.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::decide`].
    pub async fn mark_readable<T: Readable>(
        &self,
        objects: Vec<T>,
    ) -> Result<Vec<(T, bool)>, OperationError> {
        let decisions = self.decide(&objects, |object| object.read_permissions(self.scope())).await?;
        Ok(objects
            .into_iter()
            .zip(decisions.into_iter().map(|decision| decision == Decision::Allowed))
            .collect())
    }

    /// Removes the objects that the caller may not describe.
    pub(crate) async fn only_readable<T: Readable>(&self, objects: Vec<T>) -> Result<Vec<T>, OperationError> {
        let marked = self.mark_readable(objects).await?;
        Ok(marked.into_iter().filter_map(|(object, is_readable)| is_readable.then_some(object)).collect())
    }

    /// Waits until the caller loses a permission of this call, and returns the denial.
    pub async fn until_denied(&self) -> OperationError {
        match &self.call {
            Some(call) => call.until_denied(self).await,
            None => std::future::pending().await,
        }
    }
}

/// Returns the permissions of a call that has the `actions` marked `true`. A call that has none of them requires the
/// first.
pub(crate) fn applicable<const N: usize>(
    actions: [(&'static str, bool); N],
    describe: impl Fn(Permission) -> Permission,
) -> Vec<Permission> {
    let has_none = actions.iter().all(|(_, applies)| !applies);
    let applying =
        actions.into_iter().enumerate().filter(|(index, (_, applies))| *applies || has_none && *index == 0);
    applying.map(|(_, (action, _))| describe(Permission::new(action))).collect()
}
