//! Suggests the command that was probably meant by one that cannot be parsed.

use super::verbs::SYNONYMS;
use clap::Command;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};
use std::ffi::OsString;

/// Commands of Docker and similar tools, each with its equivalent.
const EQUIVALENTS: &[(&str, &str)] = &[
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
    ("task exec", "exec TASK -- COMMAND"),
    ("task kill", "task stop TASK"),
    ("task create", "run --image IMAGE"),
    ("container", "task ls"),
    ("rm", "task rm TASK"),
    ("attach", "logs --follow TASK"),
    ("port", "task ls"),
    ("start", "service update SERVICE --count 1"),
    ("restart", "service update SERVICE --force"),
    ("build", "image push IMAGE"),
    ("image build", "image push IMAGE"),
    ("down", "compose down"),
    ("stack", "compose up"),
    ("system", "status"),
    ("version", "status"),
    ("service exec", "exec SERVICE -- COMMAND"),
    ("service stop", "service update SERVICE --count 0"),
    ("service start", "service update SERVICE --count 1"),
    ("network create", "security-group create NAME"),
    ("compose config", "compose convert"),
    ("compose ls", "compose ps"),
];

/// Advice for command lines that start with the first text and fail at, or for lack of, the second.
const ADVICE: [(&str, &str, &str); 6] = [
    (
        "run",
        "--name",
        "a task has no name, but a service does: try `barque service create NAME --image IMAGE`",
    ),
    ("run", "--restart", "a service restarts its tasks: try `barque service create NAME --image IMAGE`"),
    ("service create", "--name", "try `barque service create NAME --image IMAGE`"),
    ("service create", "--mount", "try `--volume NAME:PATH`"),
    (
        "volume create",
        "<VOLUME>",
        "try `barque volume create INSTANCE VOLUME --persistent`; `-v VOLUME:PATH` also creates it",
    ),
    ("volume rm", "<VOLUME>", "try `barque volume rm --persistent VOLUME`"),
];

/// Replaces clap's guess, which compares only the spelling, if a better one is known.
pub(super) fn add(mut error: Error, root: &mut Command, arguments: &[OsString]) -> Error {
    let words = Vec::from_iter(arguments.iter().skip(1).map_while(|argument| argument.to_str()));
    let to_tip = |line| format!("try `barque {line}`");

    let tip = if error.kind() == ErrorKind::InvalidSubcommand {
        suggest(root, &words).map(to_tip)
    } else if error.use_stderr() {
        advise(&error, &words).or_else(|| rewrite(root, &words).map(to_tip))
    } else {
        None
    };

    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedSubcommand);
        error.remove(ContextKind::SuggestedArg);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn advise(error: &Error, words: &[&str]) -> Option<String> {
    let line = words.join(" ");
    let invalid = error.get(ContextKind::InvalidArg)?.to_string();

    let found =
        ADVICE.iter().find(|(start, argument, _)| line.starts_with(start) && invalid.contains(argument));
    found.map(|(_, _, advice)| (*advice).to_owned())
}

/// Rewrites Docker's `IMAGE COMMAND` as `--image IMAGE -- COMMAND`, at the first place where the result is valid.
fn rewrite(root: &mut Command, words: &[&str]) -> Option<String> {
    if !["run", "service"].contains(words.first()?) {
        return None;
    }

    let is_value = |word: &&str| !word.starts_with('-');
    let places = (1..words.len()).take_while(|at| words[*at] != "--").filter(|at| is_value(&words[*at]));
    let as_image = places.clone().map(|at| {
        let separator: &[&str] = if words.get(at + 1).is_some_and(is_value) { &["--"] } else { &[] };
        [&words[..at], &["--image", words[at]], separator, &words[at + 1..]].concat()
    });
    let as_command = places.map(|at| [&words[..at], &["--"], &words[at..]].concat());

    // After `--`, any mistake would pass as a part of the command.
    let is_valid = |line: &Vec<&str>| {
        line.iter().take_while(|word| **word != "--").any(|word| *word == "--image")
            && root.try_get_matches_from_mut(["barque"].iter().chain(line)).is_ok()
    };
    let line = as_image.chain(as_command).find(is_valid)?;
    Some(Vec::from_iter(line.into_iter().map(quote)).join(" "))
}

/// Quotes a word for a POSIX shell, if necessary.
fn quote(word: &str) -> String {
    let is_plain =
        !word.is_empty() && word.chars().all(|it| it.is_alphanumeric() || "-_=:/.,@+%".contains(it));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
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
    equivalent(&format!("{noun} {verb}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::help;

    #[test]
    fn every_equivalent_replaces_an_unknown_command_with_a_valid_one() {
        let mut root = help::command();
        let mut parse = |line: &str| root.try_get_matches_from_mut(format!("barque {line}").split(' '));

        for (unknown, equivalent) in EQUIVALENTS.iter().copied() {
            assert_eq!(parse(unknown).unwrap_err().kind(), ErrorKind::InvalidSubcommand, "{unknown}");
            assert!(parse(equivalent).is_ok(), "{equivalent}");
        }
    }

    #[test]
    fn image_and_command_are_rewritten() {
        for (line, expected) in [
            ("run alpine echo hi", Some("run --image alpine -- echo hi")),
            (
                "run --rm -it -e A=b alpine sh -c a;b",
                Some("run --rm -it -e A=b --image alpine -- sh -c 'a;b'"),
            ),
            ("run --image alpine echo hi", Some("run --image alpine -- echo hi")),
            ("service create web nginx", Some("service create web --image nginx")),
            ("service create web nginx --count 2", Some("service create web --image nginx --count 2")),
            ("service update web nginx:2", Some("service update web --image nginx:2")),
            ("service create web", None),
            ("service show web db", None),
            ("run --count many web", None),
        ] {
            let words = Vec::from_iter(line.split(' '));
            assert_eq!(rewrite(&mut help::command(), &words).as_deref(), expected, "{line}");
        }
    }
}
