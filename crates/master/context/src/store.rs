//! Commits to the resource store.

use crate::error::OperationError;
use crate::{Caller, MasterContext};
use barque_state::Command;
use barque_state::command::CommitWith;
use barque_state::store::Commit;

impl MasterContext {
    /// Returns a context for one operation that proposes one command. It applies `commit` atomically with that
    /// command. If the commit changes a row that it has a condition on, the operation takes effect at most once,
    /// however often and on whichever master it is repeated.
    #[must_use]
    pub fn with_commit(self, commit: Commit) -> Self {
        Self { pending_commit: Some(commit.into()), ..self }
    }

    /// Combines a command with the commit of [`MasterContext::with_commit`], if there is one.
    pub(crate) fn attach_pending_commit(&self, command: Command) -> Command {
        match self.pending_commit.as_deref().cloned() {
            Some(commit) => Command::CommitWith(CommitWith { commit, command: command.into() }),
            None => command,
        }
    }

    /// Proposes a commit together with the audit record of the current call. Services use the transactions
    /// of `barque-service-kit`, which call this method.
    ///
    /// # Errors
    ///
    /// Returns an error that carries the store's rejection, or the reason why the proposal failed.
    pub async fn commit(&self, caller: &Caller, commit: Commit) -> Result<(), OperationError> {
        self.propose(caller, Command::Commit(commit)).await.map(drop)
    }

    /// Like [`MasterContext::commit`], for the command of a transaction, which may also change the network.
    ///
    /// # Errors
    ///
    /// Returns an error that carries the state machine's rejection, or the reason why the proposal failed.
    pub async fn commit_transaction(&self, caller: &Caller, command: Command) -> Result<(), OperationError> {
        let output = self.propose(caller, command).await?;
        output.batch_rejection().map_or(Ok(()), |rejection| Err(rejection.clone().into()))
    }
}
