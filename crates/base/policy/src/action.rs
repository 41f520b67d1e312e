//! The actions that Barque serves, and those that a statement covers.

use crate::document::strings;
use iam_rs::Arn;
use serde_json::{Map, Value};
use std::sync::LazyLock;

/// One action per line. Tests of the APIs check that none is missing.
const SERVED: &str = include_str!("served_actions.txt");

/// Returns every action for which some request is authorized, such as `ecs:RunTask`.
pub fn served_actions() -> impl Iterator<Item = &'static str> {
    SERVED.lines()
}

/// Returns whether Barque serves the service with this action prefix.
pub(crate) fn is_served_prefix(prefix: &str) -> bool {
    static PREFIXES: LazyLock<Vec<&str>> = LazyLock::new(|| {
        let mut prefixes: Vec<_> = served_actions().filter_map(|action| action.split(':').next()).collect();
        prefixes.dedup();
        prefixes
    });
    PREFIXES.iter().any(|served| served.eq_ignore_ascii_case(prefix))
}

/// The `Action` or `NotAction` element of a statement.
#[derive(Debug)]
pub(crate) struct Actions {
    /// The patterns, in lower case.
    patterns: Vec<String>,
    is_negated: bool,
}

impl Actions {
    pub(crate) fn of(statement: &Map<String, Value>) -> Self {
        let negated = statement.get("NotAction");
        let element = statement.get("Action").or(negated);
        let patterns = element.into_iter().flat_map(strings).map(str::to_ascii_lowercase).collect();
        Self { patterns, is_negated: negated.is_some() }
    }

    pub(crate) fn covers(&self, action: &str) -> bool {
        let matches = |pattern: &String| {
            let Some(wildcard) = pattern.find(['*', '?']) else {
                return pattern.eq_ignore_ascii_case(action);
            };
            let (prefix, rest) = pattern.split_at(wildcard);

            // The comparison of prefixes settles nearly all cases, and unlike the match it does not allocate.
            action.get(..wildcard).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
                && (rest == "*" || Arn::wildcard_match(&action.to_ascii_lowercase(), pattern))
        };
        self.patterns.iter().any(matches) != self.is_negated
    }

    /// Returns whether some request to Barque has one of these actions.
    pub(crate) fn are_served(&self) -> bool {
        served_actions().any(|action| self.covers(action))
    }

    /// Returns whether these are all actions.
    pub(crate) fn are_all(&self) -> bool {
        !self.is_negated && self.patterns.iter().any(|pattern| pattern == "*")
    }
}
