//! The syntax tree of an expression and its canonical text.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Display, Formatter, Write as _};

use crate::date::Date;
use crate::lexer::is_word_char;
use crate::pattern::Pattern;
use crate::version::Version;

/// An expression over container instances.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Expr {
    /// A single test.
    Test(Test),
    /// Negation.
    Not(Box<Expr>),
    /// Conjunction of two or more expressions.
    And(Vec<Expr>),
    /// Disjunction of two or more expressions.
    Or(Vec<Expr>),
}

/// A subject, an operator that it supports and the operator's argument.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Test {
    /// A test of a text-valued subject.
    Text(TextField, TextTest),
    /// `agentVersion`.
    AgentVersion(Comparison, Version),
    /// `registeredAt`.
    RegisteredAt(Comparison, Date),
    /// `runningTasksCount`.
    RunningTasksCount(Comparison, u64),
}

/// A text-valued subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TextField {
    /// `agentConnected`: the text `true` or `false`.
    AgentConnected,
    /// `ec2InstanceId`.
    Ec2InstanceId,
    /// `attribute:NAME`.
    Attribute(String),
    /// `task:group`: one value for each group of the instance's tasks.
    TaskGroup,
}

/// A test of a text value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TextTest {
    /// A comparison, such as `==` or `<`.
    Compare(Comparison, String),
    /// `exists`.
    Exists,
    /// `!exists`.
    Absent,
    /// `in`; one value or more.
    In(Vec<String>),
    /// `!in`; one value or more.
    NotIn(Vec<String>),
    /// `=~`.
    Matches(Pattern),
    /// `!~`.
    NotMatches(Pattern),
}

/// A comparison operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    /// `==`
    Equal,
    /// `!=`
    NotEqual,
    /// `>`
    Greater,
    /// `>=`
    GreaterOrEqual,
    /// `<`
    Less,
    /// `<=`
    LessOrEqual,
}

impl Expr {
    /// Returns whether the result can depend on an instance's tasks, not only on the instance itself.
    #[must_use]
    pub fn depends_on_tasks(&self) -> bool {
        match self {
            Self::Test(test) => {
                matches!(test, Test::RunningTasksCount(..) | Test::Text(TextField::TaskGroup, _))
            }
            Self::Not(inner) => inner.depends_on_tasks(),
            Self::And(parts) | Self::Or(parts) => parts.iter().any(Self::depends_on_tasks),
        }
    }
}

impl Display for Expr {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Test(test) => test.fmt(f),
            Self::Not(inner) => write!(f, "not({inner})"),
            Self::And(parts) => join(f, parts, " and ", |part| matches!(part, Self::And(_) | Self::Or(_))),
            Self::Or(parts) => join(f, parts, " or ", |part| matches!(part, Self::Or(_))),
        }
    }
}

fn join(
    f: &mut Formatter<'_>,
    parts: &[Expr],
    separator: &str,
    needs_group: fn(&Expr) -> bool,
) -> fmt::Result {
    for (position, part) in parts.iter().enumerate() {
        if position > 0 {
            f.write_str(separator)?;
        }
        if needs_group(part) { write!(f, "({part})")? } else { part.fmt(f)? }
    }
    Ok(())
}

impl Display for Test {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(field, test) => write!(f, "{field} {test}"),
            Self::AgentVersion(comparison, version) => write!(f, "agentVersion {comparison} {version}"),
            Self::RegisteredAt(comparison, date) => write!(f, "registeredAt {comparison} {date}"),
            Self::RunningTasksCount(comparison, count) => write!(f, "runningTasksCount {comparison} {count}"),
        }
    }
}

impl Display for TextField {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::AgentConnected => f.write_str("agentConnected"),
            Self::Ec2InstanceId => f.write_str("ec2InstanceId"),
            Self::Attribute(name) => write!(f, "attribute:{name}"),
            Self::TaskGroup => f.write_str("task:group"),
        }
    }
}

impl Display for TextTest {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Compare(comparison, value) => {
                write!(f, "{comparison} ")?;
                write_value(f, value)
            }
            Self::Exists => f.write_str("exists"),
            Self::Absent => f.write_str("!exists"),
            Self::In(values) => write_list(f, "in", values),
            Self::NotIn(values) => write_list(f, "!in", values),
            Self::Matches(pattern) => {
                f.write_str("=~ ")?;
                write_value(f, pattern.source())
            }
            Self::NotMatches(pattern) => {
                f.write_str("!~ ")?;
                write_value(f, pattern.source())
            }
        }
    }
}

impl Display for Comparison {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Equal => "==",
            Self::NotEqual => "!=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
        })
    }
}

fn write_list(f: &mut Formatter<'_>, operator: &str, values: &[String]) -> fmt::Result {
    write!(f, "{operator} [")?;
    for (position, value) in values.iter().enumerate() {
        if position > 0 {
            f.write_str(", ")?;
        }
        write_value(f, value)?;
    }
    f.write_char(']')
}

/// Writes the value unquoted if it lexes as one word, otherwise in single quotes.
fn write_value(f: &mut Formatter<'_>, value: &str) -> fmt::Result {
    if !value.is_empty() && value.chars().all(is_word_char) {
        return f.write_str(value);
    }
    f.write_char('\'')?;
    for character in value.chars() {
        if character == '\'' {
            f.write_char('\'')?;
        }
        f.write_char(character)?;
    }
    f.write_char('\'')
}
