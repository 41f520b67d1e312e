//! Operations on the table of alarm states that deployments read.

use crate::{Caller, Consistency, OperationError, Operations};
use barque_context::access::{Permission, ResourceType};
use barque_model::{Alarm, AlarmState};
use barque_state::Command;
use barque_state::command::SetAlarmState;
use std::sync::Arc;

impl Operations {
    /// Writes or deletes a probe, which is an entry with which a drill detects lost writes.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for an invalid name, or `ClientException` if the table is full.
    pub async fn write_drill_probe(
        &self,
        caller: &Caller,
        name: &str,
        delete: bool,
    ) -> Result<Option<Arc<Alarm>>, OperationError> {
        let permission = Permission::new("barque:WriteDrillProbe").affects(ResourceType::Named, [name]);
        self.authorize(permission).await?;

        // Any other entry may decide whether a deployment rolls back.
        if !name.starts_with(Alarm::DRILL_PREFIX) {
            return Err(OperationError::invalid(format!(
                "A probe's name must begin with {}.",
                Alarm::DRILL_PREFIX
            )));
        }

        let state = (!delete).then_some(AlarmState::Ok);
        let command = SetAlarmState { name: name.to_owned(), state, reason: String::new(), since: None };
        self.propose(caller, Command::SetAlarmState(command)).await?;
        Ok(self.replica().with_state(|state| state.alarm(name).cloned()))
    }

    /// Lists all alarms, ordered by name.
    ///
    /// # Errors
    ///
    /// Returns an unavailable error if `consistency` cannot be satisfied.
    pub async fn list_alarms(&self, consistency: Consistency) -> Result<Vec<Arc<Alarm>>, OperationError> {
        self.authorize_read(consistency, Permission::new("barque:ListAlarms")).await?;

        self.read(consistency, |state| Ok(state.alarms().cloned().collect())).await
    }
}
