//! Evaluation of an expression against a subject.

use alloc::string::String;
use core::cmp::Ordering;

use crate::expr::{Comparison, Expr, Test, TextField, TextTest};
use crate::subject::Subject;
use crate::version::Version;

impl Expr {
    /// Returns whether `subject` satisfies the expression. Never fails; the cost is linear in the expression
    /// and the values.
    #[must_use]
    pub fn matches(&self, subject: &dyn Subject) -> bool {
        match self {
            Self::Test(test) => test.matches(subject),
            Self::Not(inner) => !inner.matches(subject),
            Self::And(parts) => parts.iter().all(|part| part.matches(subject)),
            Self::Or(parts) => parts.iter().any(|part| part.matches(subject)),
        }
    }
}

impl Test {
    fn matches(&self, subject: &dyn Subject) -> bool {
        match self {
            Self::Text(TextField::TaskGroup, test) => task_group_matches(test, subject),
            Self::Text(field, test) => test.matches(text_of(field, subject)),
            Self::AgentVersion(comparison, argument) => subject
                .agent_version()
                .and_then(Version::parse)
                .is_some_and(|version| comparison.holds(version.compare(argument))),
            Self::RegisteredAt(comparison, date) => {
                comparison.holds(date.compare_ms(subject.registered_at_ms()).reverse())
            }
            Self::RunningTasksCount(comparison, count) => {
                comparison.holds(subject.running_tasks_count().cmp(count))
            }
        }
    }
}

fn text_of<'a>(field: &TextField, subject: &'a dyn Subject) -> Option<&'a str> {
    match field {
        TextField::AgentConnected => Some(if subject.agent_connected() { "true" } else { "false" }),
        TextField::Ec2InstanceId => subject.ec2_instance_id(),
        TextField::Attribute(name) => subject.attribute(name),
        // Multi-valued; handled by `task_group_matches`.
        TextField::TaskGroup => None,
    }
}

impl TextTest {
    /// Returns whether a single value passes the test. An absent value passes only [`TextTest::Absent`].
    fn matches(&self, value: Option<&str>) -> bool {
        let Some(value) = value else { return matches!(self, Self::Absent) };
        match self {
            Self::Compare(comparison, argument) => {
                comparison.holds(compare_text(*comparison, value, argument))
            }
            Self::Exists => true,
            Self::Absent => false,
            Self::In(argument) => is_one_of(value, argument),
            Self::NotIn(argument) => !is_one_of(value, argument),
            Self::Matches(pattern) => pattern.matches(value),
            Self::NotMatches(pattern) => !pattern.matches(value),
        }
    }
}

/// A positive test requires one matching task; a negative test requires that no task matches its opposite.
fn task_group_matches(test: &TextTest, subject: &dyn Subject) -> bool {
    match test {
        TextTest::Compare(Comparison::Equal, name) => subject.has_task_group(name),
        TextTest::Compare(Comparison::NotEqual, name) => !subject.has_task_group(name),
        TextTest::Compare(..) => subject.any_task_group(&mut |group| test.matches(Some(group))),
        TextTest::Exists => subject.any_task_group(&mut |_| true),
        TextTest::Absent => !subject.any_task_group(&mut |_| true),
        TextTest::In(names) => names.iter().any(|name| subject.has_task_group(name)),
        TextTest::NotIn(names) => !names.iter().any(|name| subject.has_task_group(name)),
        TextTest::Matches(pattern) => subject.any_task_group(&mut |group| pattern.matches(group)),
        TextTest::NotMatches(pattern) => !subject.any_task_group(&mut |group| pattern.matches(group)),
    }
}

fn is_one_of(value: &str, argument: &[String]) -> bool {
    argument.iter().any(|candidate| candidate == value)
}

/// Compares as text for equality (`01` is not `1`), and numerically for ordering if both sides are integers.
fn compare_text(comparison: Comparison, value: &str, argument: &str) -> Ordering {
    if !matches!(comparison, Comparison::Equal | Comparison::NotEqual)
        && let (Ok(value), Ok(argument)) = (value.parse::<i128>(), argument.parse::<i128>())
    {
        return value.cmp(&argument);
    }
    value.cmp(argument)
}

impl Comparison {
    /// Returns whether the comparison holds, given the ordering of the value relative to the argument.
    #[must_use]
    pub fn holds(self, value_to_argument: Ordering) -> bool {
        match self {
            Self::Equal => value_to_argument.is_eq(),
            Self::NotEqual => value_to_argument.is_ne(),
            Self::Greater => value_to_argument.is_gt(),
            Self::GreaterOrEqual => value_to_argument.is_ge(),
            Self::Less => value_to_argument.is_lt(),
            Self::LessOrEqual => value_to_argument.is_le(),
        }
    }
}
