//! Operations on alarms. Whoever watches metrics says how they are; deployments ask.

use crate::{Caller, Consistency, OperationError, Operations};
use barque_model::{Alarm, AlarmState};
use barque_state::Command;
use barque_state::command::SetAlarmState;
use std::sync::Arc;

impl Operations {
    /// Says how an alarm is; `None` forgets it.
    ///
    /// # Errors
    /// `InvalidParameterException` for a bad name, `ClientException` if there are too many.
    pub async fn set_alarm_state(
        &self,
        caller: &Caller,
        name: &str,
        state: Option<AlarmState>,
        reason: &str,
    ) -> Result<Option<Arc<Alarm>>, OperationError> {
        let command = SetAlarmState { name: name.to_owned(), state, reason: reason.to_owned(), since: None };
        self.propose(caller, Command::SetAlarmState(command)).await?;
        Ok(self.replica().with_state(|state| state.alarm(name).cloned()))
    }

    /// All alarms in order of their names.
    ///
    /// # Errors
    /// If the masters cannot answer now.
    pub async fn list_alarms(&self, consistency: Consistency) -> Result<Vec<Arc<Alarm>>, OperationError> {
        self.read(consistency, |state| Ok(state.alarms().cloned().collect())).await
    }
}
