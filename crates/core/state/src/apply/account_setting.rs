//! Account settings.

use super::change::Change;
use crate::command::SetAccountSetting;
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::Rejection;
use barque_model::{Invalid, limits};

/// Sets or resets a setting. Setting the current value, or resetting an unset one, is a no-op.
pub(super) fn set(change: &mut Change<'_>, command: &SetAccountSetting) -> Result<Output, Rejection> {
    let settings = &mut change.state.account_settings;
    let key = (command.name, command.principal.clone());
    if settings.get(&key) == command.value.as_ref() {
        return Ok(Output::Done);
    }
    match &command.value {
        None => {
            settings.remove(&key);
        }
        Some(_) if !settings.contains_key(&key) && settings.len() >= limits::ACCOUNT_SETTINGS_MAX => {
            return Err(Invalid::client(
                "The maximum number of principals with account settings has been reached.",
            )
            .into());
        }
        Some(value) => {
            settings.insert(key, value.clone());
        }
    }
    change.emit(Event::AccountSettingChanged(command.name));
    Ok(Output::Done)
}
