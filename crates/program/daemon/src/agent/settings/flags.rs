//! Generates a `barque agent` flag for each setting.

use super::table::{SETTINGS, Setting};
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use std::sync::LazyLock;
use toml::Value;

/// Flag names, in the order of `SETTINGS`.
static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| SETTINGS.iter().map(Setting::flag).collect());

/// Settings given on the command line.
#[derive(Debug, Clone, Default)]
pub(crate) struct Flags(Vec<(&'static Setting, Value)>);

impl Flags {
    pub(super) fn all(&self) -> &[(&'static Setting, Value)] {
        &self.0
    }
}

fn help(setting: &Setting) -> String {
    match setting.default {
        "" => setting.about.to_owned(),
        default => format!("{} [default: {default}]", setting.about),
    }
}

impl FromArgMatches for Flags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        let flag_value =
            |setting: &'static Setting| Some((setting, matches.get_one::<Value>(setting.key)?.clone()));
        self.0 = SETTINGS.iter().filter(|setting| setting.has_flag()).filter_map(flag_value).collect();
        Ok(())
    }
}

impl Args for Flags {
    fn augment_args(command: Command) -> Command {
        let settings = SETTINGS.iter().zip(NAMES.iter()).filter(|(setting, _)| setting.has_flag());
        command.args(settings.map(|(setting, name)| {
            Arg::new(setting.key)
                .long(name.as_str())
                .value_name(setting.kind.name())
                .value_parser(move |text: &str| setting.kind.read(text))
                .help(help(setting))
                .help_heading("Settings (override the configuration file)")
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}
