//! The words of the language: subjects, operators, and which go together.

use alloc::format;
use alloc::string::String;

use crate::error::nearest;
use crate::expr::{Comparison, TextField};
use crate::lexer::TokenKind;

/// An attribute's name, in characters, as ECS limits it.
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

/// What a test asks.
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

/// What a test asks about.
pub(crate) enum Subject {
    Text(TextField),
    AgentVersion,
    RegisteredAt,
    RunningTasksCount,
}

impl Subject {
    /// The subject that a word names; `Ok(None)` if none, an error if it is `attribute:` with a bad name.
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

    /// The operators the subject knows, as they are shown to people.
    pub(crate) fn operators(&self) -> &'static str {
        match self {
            Self::Text(TextField::Attribute(_)) => ANY_OPERATOR,
            Self::Text(TextField::TaskGroup) => TEXTUAL_MANY,
            Self::Text(TextField::AgentConnected | TextField::Ec2InstanceId) => TEXTUAL,
            Self::AgentVersion | Self::RegisteredAt | Self::RunningTasksCount => ORDERED,
        }
    }

    /// The subject that was probably meant by a word that names none.
    pub(crate) fn nearest(word: &str) -> Option<String> {
        match word.split_once(':') {
            Some((prefix, name)) if is_attribute_name(name) && nearest(prefix, &["attribute"]).is_some() => {
                Some(format!("`attribute:{name}`"))
            }
            _ => nearest(word, &SUBJECTS),
        }
    }
}

/// What stands after `attribute:` is not a name.
pub(crate) struct BadAttributeName;

impl Operator {
    /// An operator that is one token; those that begin with `!` and go on with a word are two.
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

    /// The operator that was probably meant by a word that names none.
    pub(crate) fn nearest(word: &str) -> Option<String> {
        nearest(word, &OPERATOR_WORDS.map(|(word, _)| word))
    }

    /// Whether the operator is among `operators`, as [`Subject::operators`] shows them.
    pub(crate) fn is_among(self, operators: &str) -> bool {
        let symbol = match self {
            Self::Compare(comparison) => {
                return operators.split(' ').any(|each| each == format!("{comparison}"));
            }
            Self::Exists => "exists",
            Self::Absent => "!exists",
            Self::In => "in",
            Self::NotIn => "!in",
            Self::Matches => "=~",
            Self::NotMatches => "!~",
        };
        operators.split(' ').any(|each| each == symbol)
    }
}

/// ECS's characters, and `:` besides, which the built-in names of plugins hold.
fn is_attribute_name(name: &str) -> bool {
    let is_name_char = |each: char| each.is_ascii_alphanumeric() || "-_./\\:".contains(each);
    (1..=ATTRIBUTE_NAME_CHARS_MAX).contains(&name.len()) && name.chars().all(is_name_char)
}
