//! Operations on account settings.

use crate::{Caller, Consistency, OperationError, Operations, Page, Paged};
use barque_context::access::{Permission, ResourceType};
use barque_model::{AccountSetting, AccountSettingName, Invalid, limits};
use barque_state::Command;
use barque_state::command::SetAccountSetting;

/// Filter for listing account settings.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccountSettingFilter {
    /// The principal's ARN. Defaults to the caller.
    pub principal: Option<String>,
    /// Only the setting with this name.
    pub name: Option<AccountSettingName>,
    /// Only settings with this value. Requires `name`.
    pub value: Option<String>,
    /// Whether to include effective values that the principal has not set explicitly.
    pub effective: bool,
}

impl Operations {
    /// Lists account settings, ordered by name.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a principal of another account, a value without a name, or an
    /// invalid token.
    pub async fn list_account_settings(
        &self,
        caller: &Caller,
        filter: &AccountSettingFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<AccountSetting>, OperationError> {
        self.authorize_read(consistency, Permission::new("ecs:ListAccountSettings")).await?;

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
                let value = set
                    .or_else(|| filter.effective.then(|| self.effective_setting(state, name, &principal)))?;
                Some(AccountSetting { name, principal: principal.clone(), value })
            };
            let names = AccountSettingName::ALL.iter().copied();
            let matching = names
                .filter(|name| after.is_none_or(|after| *name > after))
                .filter(|name| filter.name.is_none_or(|matching| matching == *name))
                .filter_map(setting)
                .filter(|setting| filter.value.as_ref().is_none_or(|value| setting.value == *value));
            Ok(Paged::take_page(matching, page, |setting| setting.name.to_string()))
        })
        .await
    }

    /// Sets or deletes an account setting of a principal (by default the caller) and returns the effective
    /// setting.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` for a principal of another account, or an invalid or unsupported
    /// value.
    pub async fn set_account_setting(
        &self,
        caller: &Caller,
        principal: Option<&str>,
        name: AccountSettingName,
        value: Option<String>,
    ) -> Result<AccountSetting, OperationError> {
        let action = match (&value, principal) {
            (None, _) => "ecs:DeleteAccountSetting",
            (Some(_), Some(principal)) if principal == self.root_principal() => {
                "ecs:PutAccountSettingDefault"
            }
            (Some(_), _) => "ecs:PutAccountSetting",
        };
        let permission = Permission::new(action).key("ecs:account-setting", Some(name.as_str()));
        self.authorize(permission.affects(ResourceType::Named, [name.as_str()].into_iter().chain(principal)))
            .await?;

        if let Some(value) = &value {
            name.check(value)?;
        }
        let principal = self.principal(caller, principal)?;
        let command = SetAccountSetting { name, principal: principal.clone(), value };
        self.propose(caller, Command::SetAccountSetting(command)).await?;
        let value = self.replica().with_state(|state| self.effective_setting(state, name, &principal));
        Ok(AccountSetting { name, principal, value })
    }

    fn principal(&self, caller: &Caller, named: Option<&str>) -> Result<String, OperationError> {
        let Some(arn) = named.filter(|arn| !arn.is_empty()) else { return Ok(caller.principal.clone()) };
        let resource = arn.strip_prefix(&self.scope().global_arn("iam", ""));
        let is_valid = resource.is_some_and(|resource| {
            resource == "root" || resource.starts_with("user/") || resource.starts_with("role/")
        }) && arn.len() <= limits::PRINCIPAL_LENGTH_MAX;
        if is_valid {
            return Ok(arn.to_owned());
        }
        let message =
            format!("Invalid principalArn: {arn} is not a user, role or root user of this account.");
        Err(Invalid::parameter(message).into())
    }
}
