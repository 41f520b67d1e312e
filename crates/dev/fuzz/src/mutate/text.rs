//! Mutates text, one token at a time.

use rand::Rng;
use rand::rngs::StdRng;

/// Dictionary of keywords and troublesome tokens.
const DICTIONARY: &[&str] = &[
    "and",
    "or",
    "not",
    "in",
    "exists",
    "==",
    "!=",
    ">=",
    "<",
    "=~",
    "!~",
    "!",
    "(",
    ")",
    "[",
    "]",
    ",",
    "'",
    "\"",
    "\\",
    "/",
    ":",
    "-",
    ".",
    "..",
    "*",
    "?",
    "@",
    "=",
    "%",
    " ",
    "\n",
    "\t",
    "\0",
    "\u{202e}",
    "\u{1f6a2}",
    "0",
    "-1",
    "65536",
    "4294967296",
    "18446744073709551616",
    "1e999",
    "attribute:a",
    "task:group",
    "agentVersion",
    "registeredAt",
    "runningTasksCount",
    "agentConnected",
    "ec2InstanceId",
    "2018-06-18T22:28:28Z",
    "arn:aws:ecs:us-east-1:000000000000:",
    "cluster/",
    "task/",
    "service/",
    "task-definition/",
    "ecs-svc/",
    "0123456789abcdef0123456789abcdef",
    "a{3}",
    "(a|b)*",
    "10.0.0.0/8",
    "fd00::/8",
    "Credential=",
    "SignedHeaders=",
    "Signature=",
];

pub(super) fn mutate(rng: &mut StdRng, base: &[u8], other: &[u8]) -> Vec<u8> {
    let base = String::from_utf8_lossy(base);
    let other = String::from_utf8_lossy(other);
    let others = words(&other);
    let mut words = words(&base);
    let word = match others.len() {
        0 => DICTIONARY[rng.random_range(0..DICTIONARY.len())],
        count if rng.random() => others[rng.random_range(0..count)],
        _ => DICTIONARY[rng.random_range(0..DICTIONARY.len())],
    };
    let index = rng.random_range(0..=words.len());
    if index == words.len() || rng.random_ratio(1, 3) {
        words.insert(index, word);
    } else {
        match rng.random_range(0..4) {
            0 => words[index] = word,
            1 => drop(words.remove(index)),
            2 => {
                let first = rng.random_range(0..words.len());
                words.swap(first, index);
            }
            _ => {
                let times = rng.random_range(2..80);
                words.splice(index..index, std::iter::repeat_n(words[index], times).collect::<Vec<_>>());
            }
        }
    }
    words.concat().into_bytes()
}

/// Splits text into alphanumeric runs and single other characters.
fn words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let end = if first.is_alphanumeric() {
            rest.find(|character: char| !character.is_alphanumeric()).unwrap_or(rest.len())
        } else {
            first.len_utf8()
        };
        let (word, after) = rest.split_at(end);
        words.push(word);
        rest = after;
    }
    words
}
