//! Suggests the command that was probably meant by an unknown one.

use super::verbs::SYNONYMS;
use clap::Command;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};
use std::ffi::OsString;

/// Commands of Docker and similar tools, each with its equivalent.
const EQUIVALENTS: [(&str, &str); 22] = [
    ("ps", "task ls"),
    ("images", "image ls"),
    ("load", "image load FILE"),
    ("pull", "image pull IMAGE"),
    ("push", "image push IMAGE"),
    ("rmi", "image rm IMAGE"),
    ("inspect", "task show TASK"),
    ("stop", "task stop TASK"),
    ("kill", "task stop TASK"),
    ("stats", "top"),
    ("info", "status"),
    ("up", "compose up"),
    ("node", "instance ls"),
    ("service logs", "logs SERVICE"),
    ("service ps", "task ls --service SERVICE"),
    ("service scale", "service update SERVICE --count 3"),
    ("service restart", "service update SERVICE --force"),
    ("task logs", "logs TASK"),
    ("task rm", "task stop TASK"),
    ("instance rm", "instance deregister INSTANCE"),
    ("secret create", "secret put NAME"),
    ("master ls", "status"),
];

/// Replaces clap's guess, which compares only the spelling, if a better one is known.
pub(super) fn add(mut error: Error, root: &Command, arguments: &[OsString]) -> Error {
    let words = Vec::from_iter(arguments.iter().skip(1).map_while(|argument| argument.to_str()));

    if error.kind() == ErrorKind::InvalidSubcommand
        && let Some(line) = suggest(root, &words)
    {
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![format!("try `barque {line}`").into()]),
        );
    }
    error
}

fn suggest(root: &Command, words: &[&str]) -> Option<String> {
    let equivalent =
        |line: &str| EQUIVALENTS.iter().find(|(known, _)| *known == line).map(|(_, it)| (*it).to_owned());
    let first = *words.first()?;
    let second = words.get(1).copied().unwrap_or_default();

    let Some(noun) = root.find_subcommand(first) else {
        // The verb may come first, as with kubectl, and the noun may be a plural.
        let find =
            |word: &str| root.find_subcommand(word).or_else(|| root.find_subcommand(word.strip_suffix('s')?));
        let has_verb = |verb| move |noun: &&Command| noun.find_subcommand(verb).is_some();
        let swapped = find(second).filter(has_verb(first)).map(|noun| format!("{noun} {first}"));
        return swapped
            .or_else(|| equivalent(first))
            .or_else(|| Some(format!("{} ls", find(first).filter(has_verb("ls"))?)));
    };

    let verb =
        SYNONYMS.iter().find(|synonyms| synonyms.contains(&second)).map_or(second, |synonyms| synonyms[0]);
    let listing = || (verb == "show" && noun.find_subcommand("ls").is_some()).then(|| format!("{noun} ls"));
    equivalent(&format!("{noun} {verb}")).or_else(listing)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::help;

    #[test]
    fn every_equivalent_replaces_an_unknown_command_with_a_valid_one() {
        let mut root = help::command();
        let mut parse = |line: &str| root.try_get_matches_from_mut(format!("barque {line}").split(' '));

        for (unknown, equivalent) in EQUIVALENTS {
            assert_eq!(parse(unknown).unwrap_err().kind(), ErrorKind::InvalidSubcommand, "{unknown}");
            assert!(parse(equivalent).is_ok(), "{equivalent}");
        }
    }
}
