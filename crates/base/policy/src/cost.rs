//! Estimates the work of an evaluation before it starts.
//!
//! The unit is one step of a wildcard match. Matching a pattern backtracks, so it takes the length of the text times
//! the length of the longest part of the pattern that follows an asterisk.

use crate::document::Statement;
use crate::permissions::{ConditionValue, RequestContext};
use crate::variable::VALUE_BYTES_MAX;

/// The allocations and the parsing for one pattern or one condition key.
const ITEM_COST: u64 = 500;
/// Compiling one byte of a statement, which is repeated for each request if the statement has variables.
const COMPILE_COST: u64 = 50;
/// The assumed length of a key that describes the principal.
const PRINCIPAL_KEY_BYTES: usize = 256;

/// The cost of matching a text against a list of patterns.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Patterns {
    fixed: u64,
    per_byte: u64,
}

impl Patterns {
    pub(crate) fn of<'a>(patterns: impl IntoIterator<Item = &'a str>) -> Self {
        let mut cost = Self::default();
        for pattern in patterns {
            let length = |part: &str| part.len() + part.matches("${").count() * VALUE_BYTES_MAX;
            let backtracking = pattern.split('*').skip(1).map(length).max().unwrap_or_default();
            cost.fixed += ITEM_COST + pattern.len() as u64;
            cost.per_byte += 1 + backtracking as u64;
        }
        cost
    }

    const fn matching(self, text_bytes: usize) -> u64 {
        self.fixed + self.per_byte * text_bytes as u64
    }
}

/// Returns the cost of converting a request's condition keys.
pub(crate) fn of_context(context: &RequestContext) -> u64 {
    let text = |text: &String| ITEM_COST + 4 * text.len() as u64;
    context.iter().map(|(key, value)| key.len() as u64 + value.texts().iter().map(text).sum::<u64>()).sum()
}

/// Returns the cost of evaluating `statement` for one ARN.
pub(crate) fn of_statement(statement: &Statement, arn: &str, context: &RequestContext) -> u64 {
    let condition = |(name, patterns): &(String, Patterns)| {
        let found = context.iter().filter(|(key, _)| key.eq_ignore_ascii_case(name));
        let texts = found.flat_map(|(_, value)| ConditionValue::texts(value));
        let cost: u64 = texts.map(|text| patterns.matching(text.len())).sum();
        cost.max(patterns.matching(PRINCIPAL_KEY_BYTES)) + context.len() as u64
    };
    let compilation = if statement.compiled.is_some() { 0 } else { COMPILE_COST };

    (1 + compilation) * statement.text.len() as u64
        + statement.resource_cost.matching(arn.len())
        + statement.condition_costs.iter().map(condition).sum::<u64>()
}
