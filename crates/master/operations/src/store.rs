//! Commits to the resource store.

use crate::error::OperationError;
use crate::{Caller, Operations};
use barque_state::Command;
use barque_state::store::Commit;

impl Operations {
    /// Proposes a commit together with the audit record of the current call. Services use the transactions
    /// of `barque-service-kit`, which call this method.
    ///
    /// # Errors
    ///
    /// Returns an error that carries the store's rejection, or the reason why the proposal failed.
    pub async fn commit(&self, caller: &Caller, commit: Commit) -> Result<(), OperationError> {
        self.propose(caller, Command::Commit(commit)).await.map(drop)
    }

    /// Like [`Operations::commit`], for the command of a transaction, which may also change the network.
    ///
    /// # Errors
    ///
    /// Returns an error that carries the state machine's rejection, or the reason why the proposal failed.
    pub async fn commit_transaction(&self, caller: &Caller, command: Command) -> Result<(), OperationError> {
        self.propose(caller, command).await.map(drop)
    }
}
