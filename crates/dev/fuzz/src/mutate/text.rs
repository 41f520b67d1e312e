//! Texts, word by word.

use rand::Rng;
use rand::rngs::StdRng;

/// What readers of texts look for, and what they rather would not find.
const WORDS: &[&str] = &[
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

pub(super) fn mutate(random: &mut StdRng, own: &[u8], other: &[u8]) -> Vec<u8> {
    let (own, other) = (String::from_utf8_lossy(own), String::from_utf8_lossy(other));
    let (mut words, others) = (words(&own), words(&other));
    let word = match others.len() {
        0 => WORDS[random.random_range(0..WORDS.len())],
        count if random.random() => others[random.random_range(0..count)],
        _ => WORDS[random.random_range(0..WORDS.len())],
    };
    let at = random.random_range(0..=words.len());
    if at == words.len() || random.random_ratio(1, 3) {
        words.insert(at, word);
    } else {
        match random.random_range(0..4) {
            0 => words[at] = word,
            1 => drop(words.remove(at)),
            2 => {
                let first = random.random_range(0..words.len());
                words.swap(first, at);
            }
            _ => {
                let times = random.random_range(2..80);
                words.splice(at..at, std::iter::repeat_n(words[at], times).collect::<Vec<_>>());
            }
        }
    }
    words.concat().into_bytes()
}

/// Letters and digits stand together, everything else alone.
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
