//! Gives the verbs of all nouns the same aliases, and makes those that delete something ask first.

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};
use std::io::{IsTerminal, stderr, stdin};

/// The spellings of each common verb. A noun that has one of them accepts all.
pub(super) const SYNONYMS: [&[&str]; 4] =
    [&["ls", "list"], &["show", "inspect", "describe"], &["create", "add"], &["rm", "delete", "remove"]];

/// The commands that also serve as a common verb of their noun, as (noun, command, verb).
const STAND_INS: [(&str, &str, &str); 8] = [
    ("taskdef", "register", "create"),
    ("secret", "put", "create"),
    ("policy", "put", "create"),
    ("context", "set", "create"),
    ("instance", "deregister", "rm"),
    // These listings describe one object: a resource's tags, the network and the installation's settings.
    ("tag", "ls", "show"),
    ("network", "ls", "show"),
    ("config", "ls", "show"),
];

/// The commands that delete something. `compose down` does so only with `--volumes`.
const DESTRUCTIVE: [&str; 5] = ["rm", "rm-backup", "deregister", "discard", "down"];
/// The options that do not say what is deleted.
const UNRELATED_OPTIONS: [&str; 5] = ["endpoint", "identity", "output", "timeout", "wait"];

const YES: &str = "yes";

/// Adds the aliases and `--yes` to the subcommands of `parent`, recursively.
pub(super) fn unify(parent: Command) -> Command {
    let noun = parent.get_name().to_owned();

    parent.mut_subcommands(|mut command| {
        let name = command.get_name().to_owned();

        let stand_in = STAND_INS.iter().find(|it| it.0 == noun && it.1 == name);
        let verbs = [name.as_str(), stand_in.map_or("", |it| it.2)];
        for synonyms in SYNONYMS.iter().filter(|synonyms| verbs.iter().any(|verb| synonyms.contains(verb))) {
            command = command.visible_aliases(synonyms.iter().copied().filter(|alias| *alias != name));
        }

        if DESTRUCTIVE.contains(&name.as_str()) {
            let yes = Arg::new(YES).long(YES).short('y').action(ArgAction::SetTrue);
            command = command.arg(yes.help("Do not ask for confirmation on a terminal"));
        }
        unify(command)
    })
}

/// Returns whether the command may run. It asks only a person at a terminal, so scripts are not affected.
pub(super) fn confirm(root: &Command, matches: &ArgMatches) -> bool {
    let is_attended = stdin().is_terminal() && stderr().is_terminal();
    let Some(question) = question(root, matches).filter(|_| is_attended) else { return true };

    eprint!("{question}Continue? [y/N] ");
    let mut answer = String::new();
    stdin().read_line(&mut answer).is_ok() && ["y", "yes"].contains(&answer.trim().to_lowercase().as_str())
}

/// Describes a destructive command with the arguments that it was given, or returns `None` if it needs no consent.
fn question(mut command: &Command, mut matches: &ArgMatches) -> Option<String> {
    let mut objects = String::new();
    while let Some((name, inner)) = matches.subcommand() {
        command = command.find_subcommand(name)?;
        matches = inner;
        objects.extend(command.get_arguments().filter_map(|argument| describe(argument, inner)));
    }

    let name = command.get_name();
    if !DESTRUCTIVE.contains(&name) || matches.get_flag(YES) || name == "down" && !matches.get_flag("volumes")
    {
        return None;
    }
    Some(format!("{}:\n{objects}", command.get_about()?))
}

fn describe(argument: &Arg, matches: &ArgMatches) -> Option<String> {
    let id = argument.get_id().as_str();
    let is_unrelated = argument.get_long().is_some_and(|long| UNRELATED_OPTIONS.contains(&long));
    if is_unrelated
        || !matches.ids().any(|given| given == id)
        || matches.value_source(id)? == ValueSource::DefaultValue
    {
        return None;
    }

    let label = match argument.get_long() {
        Some(long) => format!("--{long}"),
        None => format!("{}:", argument.get_value_names()?.first()?.to_lowercase()),
    };
    if !argument.get_action().takes_values() {
        return Some(format!("  {label} ({})\n", argument.get_help()?));
    }

    let values = Vec::from_iter(matches.get_raw(id)?.map(|value| value.to_string_lossy()));
    Some(format!("  {label} {}\n", values.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::help;

    fn check_verbs(noun: &Command) {
        for synonyms in SYNONYMS {
            let found =
                Vec::from_iter(synonyms.iter().map(|verb| noun.find_subcommand(verb).map(Command::get_name)));
            assert!(found.iter().all(|name| *name == found[0]), "{noun}: {found:?}");
        }
        for verb in ["list", "inspect", "describe", "delete", "remove"] {
            assert!(
                noun.get_subcommands().all(|command| command.get_name() != verb),
                "{noun} {verb} is an alias"
            );
        }

        if let Some(remove) = noun.find_subcommand("rm") {
            assert!(remove.get_arguments().any(|argument| argument.get_id() == YES), "{noun} rm must ask");
        }
        noun.get_subcommands().for_each(check_verbs);
    }

    #[test]
    fn every_noun_spells_its_verbs_alike() {
        check_verbs(&help::command());
    }

    /// The verbs that a noun with `ls` lacks, each with the reason.
    const MISSING: [(&str, &str, &str); 9] = [
        ("alarm certificate group schedule", "create rm", "the AWS API manages them"),
        ("config setting", "create rm", "the keys are fixed; `set` changes a value"),
        ("network", "create rm", "there is exactly one"),
        ("tag", "create", "`set` adds and changes tags"),
        ("task", "create", "`barque run` starts tasks"),
        ("lb", "create", "`service create --publish` creates load balancers"),
        ("image", "create", "images are pushed, pulled or loaded"),
        ("instance", "create", "an agent registers its host"),
        ("backup", "rm", "the retention policy deletes backups"),
    ];

    /// The nouns whose `create` cannot take the output of `show -o json`, each with the reason.
    const NOT_PASSED_BACK: [(&str, &str); 3] = [
        ("key", "the masters generate keys"),
        ("backup", "a backup has no settings"),
        ("master", "a master's name and addresses are never reused"),
    ];

    #[test]
    fn every_noun_has_the_common_verbs() {
        let root = help::command();

        for noun in root.get_subcommands().filter(|noun| noun.find_subcommand("ls").is_some()) {
            let has = |list: &str, word: &str| list.split(' ').any(|it| it == word);
            for verb in ["show", "create", "rm"] {
                let is_excused =
                    MISSING.iter().any(|(nouns, verbs, _)| has(nouns, noun.get_name()) && has(verbs, verb));
                assert_eq!(noun.find_subcommand(verb).is_none(), is_excused, "{noun} {verb}");
            }

            let is_excused = NOT_PASSED_BACK.iter().any(|(name, _)| *name == noun.get_name());
            for verb in ["create", "update"].into_iter().filter_map(|verb| noun.find_subcommand(verb)) {
                let takes_file = verb.get_arguments().any(|argument| argument.get_id() == "file");
                assert_eq!(takes_file, !is_excused, "{noun} {verb} --file");
            }
        }
        assert!(root.find_subcommand("master").unwrap().find_subcommand("ls").is_some());
    }

    #[test]
    fn question_names_what_is_deleted() {
        let ask = |line: &str| {
            let mut root = help::command();
            let matches = root.try_get_matches_from_mut(line.split(' ')).unwrap();
            question(&root, &matches)
        };

        let asked = ask("barque volume delete agent-1 db cache --cluster blue").unwrap();
        assert!(asked.contains("  instance: agent-1\n  volume: db, cache\n  --cluster blue\n"), "{asked}");
        assert!(ask("barque compose -p shop down -v").unwrap().contains("shop"));
        for line in ["barque service rm web -y", "barque service ls", "barque compose down"] {
            assert_eq!(ask(line), None, "{line}");
        }
    }
}
