use crate::{check, tell};
use barque_model::AccountSettingName;
use barque_state::Command;
use barque_state::command::SetAccountSetting;
use expect_test::expect;

fn set(principal: &str, value: Option<&str>) -> Command {
    Command::SetAccountSetting(SetAccountSetting {
        name: AccountSettingName::TaskLongArnFormat,
        principal: principal.into(),
        value: value.map(Into::into),
    })
}

#[test]
fn each_principal_has_settings_of_its_own() {
    check(
        |world| {
            let commands = [
                set("ann", Some("enabled")),
                set("ann", Some("enabled")),
                set("root", Some("disabled")),
                set("ann", None),
                set("ann", None),
            ];
            let text = commands.map(|command| tell(world, command)).concat();
            let of =
                |principal| world.state().account_setting(AccountSettingName::TaskLongArnFormat, principal);
            format!("{text}{:?} {:?}", of("ann"), of("root"))
        },
        expect![[r#"
            done
              AccountSettingChanged taskLongArnFormat
            done
            done
              AccountSettingChanged taskLongArnFormat
            done
              AccountSettingChanged taskLongArnFormat
            done
            None Some("disabled")"#]],
    );
}
