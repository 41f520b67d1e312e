//! The language's subjects and operators, and their valid combinations.

use alloc::format;
use alloc::string::String;

use crate::error::nearest;
use crate::expr::{Comparison, TextField};
use crate::lexer::TokenKind;

/// ECS's limit on attribute names, in characters.
const ATTRIBUTE_NAME_CHARS_MAX: usize = 128;

const SUBJECTS: [&str; 8] = [
    "agentConnected",
    "agentVersion",
    "attribute:NAME",
    "ec2InstanceId",
    "registeredAt",
    "runningTasksCount",
    "task:group",
    "not",
];
const ORDERED: &str = "== != > >= < <=";
const TEXTUAL: &str = "== != in !in =~ !~";
const TEXTUAL_MANY: &str = "== != in !in =~ !~ exists !exists";
pub(crate) const ANY_OPERATOR: &str = "== != > >= < <= in !in =~ !~ exists !exists";

/// The operator of a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operator {
    Compare(Comparison),
    Exists,
    Absent,
    In,
    NotIn,
    Matches,
    NotMatches,
}

const OPERATOR_WORDS: [(&str, Operator); 12] = [
    ("equals", Operator::Compare(Comparison::Equal)),
    ("not_equals", Operator::Compare(Comparison::NotEqual)),
    ("greater_than", Operator::Compare(Comparison::Greater)),
    ("greater_than_equal", Operator::Compare(Comparison::GreaterOrEqual)),
    ("less_than", Operator::Compare(Comparison::Less)),
    ("less_than_equal", Operator::Compare(Comparison::LessOrEqual)),
    ("exists", Operator::Exists),
    ("not_exists", Operator::Absent),
    ("in", Operator::In),
    ("not_in", Operator::NotIn),
    ("matches", Operator::Matches),
    ("not_matches", Operator::NotMatches),
];

/// The subject of a test.
pub(crate) enum Subject {
    Text(TextField),
    AgentVersion,
    RegisteredAt,
    RunningTasksCount,
}

impl Subject {
    /// Returns the subject named by `word`, `Ok(None)` if there is none, or an error for `attribute:` with an
    /// invalid name.
    pub(crate) fn find(word: &str) -> Result<Option<Self>, BadAttributeName> {
        if let Some(name) = word.strip_prefix("attribute:") {
            if !is_attribute_name(name) {
                return Err(BadAttributeName);
            }
            return Ok(Some(Self::Text(TextField::Attribute(name.into()))));
        }
        Ok(match word {
            "agentConnected" => Some(Self::Text(TextField::AgentConnected)),
            "agentVersion" => Some(Self::AgentVersion),
            "ec2InstanceId" => Some(Self::Text(TextField::Ec2InstanceId)),
            "registeredAt" => Some(Self::RegisteredAt),
            "runningTasksCount" => Some(Self::RunningTasksCount),
            "task:group" => Some(Self::Text(TextField::TaskGroup)),
            _ => None,
        })
    }

    /// Returns the supported operators, formatted for error messages.
    pub(crate) fn operators(&self) -> &'static str {
        match self {
            Self::Text(TextField::Attribute(_)) => ANY_OPERATOR,
            Self::Text(TextField::TaskGroup) => TEXTUAL_MANY,
            Self::Text(TextField::AgentConnected | TextField::Ec2InstanceId) => TEXTUAL,
            Self::AgentVersion | Self::RegisteredAt | Self::RunningTasksCount => ORDERED,
        }
    }

    /// Suggests a subject for a misspelled word.
    pub(crate) fn nearest(word: &str) -> Option<String> {
        match word.split_once(':') {
            Some((prefix, name)) if is_attribute_name(name) && nearest(prefix, &["attribute"]).is_some() => {
                Some(format!("`attribute:{name}`"))
            }
            _ => nearest(word, &SUBJECTS),
        }
    }
}

/// The text after `attribute:` is not a valid name.
pub(crate) struct BadAttributeName;

impl Operator {
    /// Returns the operator for a single token. `!exists` and `!in` are two tokens and are handled by the
    /// parser.
    pub(crate) fn find(kind: &TokenKind) -> Option<Self> {
        match kind {
            TokenKind::Word(word) => {
                OPERATOR_WORDS.iter().find(|(name, _)| name == word).map(|(_, operator)| *operator)
            }
            TokenKind::Comparison(comparison) => Some(Self::Compare(*comparison)),
            TokenKind::Matches => Some(Self::Matches),
            TokenKind::NotMatches => Some(Self::NotMatches),
            TokenKind::Quoted(_)
            | TokenKind::OpenParen
            | TokenKind::CloseParen
            | TokenKind::OpenBracket
            | TokenKind::CloseBracket
            | TokenKind::Comma
            | TokenKind::Bang
            | TokenKind::And
            | TokenKind::Or
            | TokenKind::End => None,
        }
    }

    /// Suggests an operator for a misspelled word.
    pub(crate) fn nearest(word: &str) -> Option<String> {
        nearest(word, &OPERATOR_WORDS.map(|(word, _)| word))
    }

    /// Returns whether the operator is in `operators`, formatted as by [`Subject::operators`].
    pub(crate) fn is_among(self, operators: &str) -> bool {
        let symbol = match self {
            Self::Compare(comparison) => {
                return operators.split(' ').any(|candidate| candidate == format!("{comparison}"));
            }
            Self::Exists => "exists",
            Self::Absent => "!exists",
            Self::In => "in",
            Self::NotIn => "!in",
            Self::Matches => "=~",
            Self::NotMatches => "!~",
        };
        operators.split(' ').any(|candidate| candidate == symbol)
    }
}

/// Accepts ECS's characters plus `:`, which occurs in built-in plugin attribute names.
fn is_attribute_name(name: &str) -> bool {
    let is_name_char = |character: char| character.is_ascii_alphanumeric() || "-_./\\:".contains(character);
    (1..=ATTRIBUTE_NAME_CHARS_MAX).contains(&name.len()) && name.chars().all(is_name_char)
}
