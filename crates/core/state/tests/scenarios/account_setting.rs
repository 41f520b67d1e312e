use crate::{apply_and_show, check};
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
fn settings_are_per_principal() {
    check(
        |world| {
            let commands = [
                set("ann", Some("enabled")),
                set("ann", Some("enabled")),
                set("root", Some("disabled")),
                set("ann", None),
                set("ann", None),
            ];
            let text = commands.map(|command| apply_and_show(world, command)).concat();
            let setting_of =
                |principal| world.state().account_setting(AccountSettingName::TaskLongArnFormat, principal);
            format!("{text}{:?} {:?}", setting_of("ann"), setting_of("root"))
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
