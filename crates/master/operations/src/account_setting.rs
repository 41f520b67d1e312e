//! Operations on account settings.

use crate::{Caller, Consistency, OperationError, Operations, Page, Paged};
use barque_model::{AccountSetting, AccountSettingName, Invalid, limits};
use barque_state::command::SetAccountSetting;
use barque_state::{Command, State};

/// Which settings to list.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccountSettingFilter {
    /// Whose: an ARN; `None` means the caller's.
    pub principal: Option<String>,
    /// Only this one.
    pub name: Option<AccountSettingName>,
    /// Only with this value; needs a name.
    pub value: Option<String>,
    /// Also what is in force without having been set by the principal.
    pub effective: bool,
}

impl Operations {
    /// The ARN whose settings are the defaults of the account.
    #[must_use]
    pub fn root_principal(&self) -> String {
        format!("arn:aws:iam::{}:root", self.scope().account)
    }

    /// Settings in the order of their names.
    ///
    /// # Errors
    /// `InvalidParameterException` for a foreign principal, a value without a name or a bad token.
    pub async fn list_account_settings(
        &self,
        caller: &Caller,
        filter: &AccountSettingFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<AccountSetting>, OperationError> {
        if filter.value.is_some() && filter.name.is_none() {
            return Err(OperationError::invalid(
                "You must also specify a setting name to filter by its value.",
            ));
        }
        let principal = self.principal(caller, filter.principal.as_deref())?;
        let after = page.after(AccountSettingName::parse)?;
        self.read(consistency, |state| {
            let setting = |name: AccountSettingName| {
                let set = state.account_setting(name, &principal).map(ToOwned::to_owned);
                let value =
                    set.or_else(|| filter.effective.then(|| self.in_force(state, name, &principal)))?;
                Some(AccountSetting { name, principal: principal.clone(), value })
            };
            let names = AccountSettingName::ALL.iter().copied();
            let wanted = names
                .filter(|name| after.is_none_or(|after| *name > after))
                .filter(|name| filter.name.is_none_or(|wanted| wanted == *name))
                .filter_map(setting)
                .filter(|setting| filter.value.as_ref().is_none_or(|value| setting.value == *value));
            Ok(Paged::cut(wanted, page, |setting| setting.name.to_string()))
        })
        .await
    }

    /// Sets an account setting of a principal (`None` means the caller), or takes it away; answers with what is in force then.
    ///
    /// # Errors
    /// `InvalidParameterException` for a foreign principal or a value that the setting has not, or has not here.
    pub async fn set_account_setting(
        &self,
        caller: &Caller,
        principal: Option<&str>,
        name: AccountSettingName,
        value: Option<String>,
    ) -> Result<AccountSetting, OperationError> {
        if let Some(value) = &value {
            name.check(value)?;
        }
        let principal = self.principal(caller, principal)?;
        let command = SetAccountSetting { name, principal: principal.clone(), value };
        self.propose(caller, Command::SetAccountSetting(command)).await?;
        let value = self.replica().with_state(|state| self.in_force(state, name, &principal));
        Ok(AccountSetting { name, principal, value })
    }

    /// What counts for a principal: its own setting, else the account's, else ECS's default.
    pub(crate) fn in_force(&self, state: &State, name: AccountSettingName, principal: &str) -> String {
        let set = state
            .account_setting(name, principal)
            .or_else(|| state.account_setting(name, &self.root_principal()));
        set.unwrap_or(name.default_value()).to_owned()
    }

    fn principal(&self, caller: &Caller, named: Option<&str>) -> Result<String, OperationError> {
        let Some(arn) = named.filter(|arn| !arn.is_empty()) else { return Ok(caller.principal.clone()) };
        let ours = arn.strip_prefix(&format!("arn:aws:iam::{}:", self.scope().account));
        let is_known = ours
            .is_some_and(|who| who == "root" || who.starts_with("user/") || who.starts_with("role/"))
            && arn.len() <= limits::PRINCIPAL_LENGTH_MAX;
        if is_known {
            return Ok(arn.to_owned());
        }
        let message = format!("Invalid principalArn: {arn} is no user, role or root user of this account.");
        Err(Invalid::parameter(message).into())
    }
}
