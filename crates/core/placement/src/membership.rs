//! Which instances of a kept view meet an expression, so that a decision need not ask each of them again.
//!
//! Most `memberOf` expressions look at what an instance is and not at its tasks: their answer holds until the instance
//! describes itself anew.

use crate::candidate::Candidate;
use alloc::vec::Vec;
use barque_query::Expr;

/// Most expressions that are kept. Each costs an evaluation when an instance changes; a fleet is cut in a few ways.
const EXPRESSIONS_MAX: usize = 16;

/// Expressions with their answers, the one asked for last in front.
#[derive(Debug, Clone, Default)]
pub(crate) struct Memberships(Vec<Membership>);

#[derive(Debug, Clone)]
struct Membership {
    expression: Expr,
    /// For each place of the view, whether its instance meets the expression.
    members: Vec<bool>,
}

impl Memberships {
    /// Sees to it that the answers to these expressions are known, as far as they can be kept.
    pub(crate) fn learn(&mut self, expressions: &[Expr], candidates: &[Candidate]) {
        for expression in expressions.iter().filter(|expression| !expression.looks_at_tasks()) {
            match self.0.iter().position(|known| known.expression == *expression) {
                Some(at) => self.0[..=at].rotate_right(1),
                None => {
                    let members = candidates.iter().map(|candidate| expression.matches(candidate)).collect();
                    self.0.insert(0, Membership { expression: expression.clone(), members });
                    self.0.truncate(EXPRESSIONS_MAX);
                }
            }
        }
    }

    /// The answers to those of the expressions that are known.
    pub(crate) fn of(&self, expressions: &[Expr]) -> Vec<&[bool]> {
        let known = |expression: &Expr| self.0.iter().find(|known| known.expression == *expression);
        expressions.iter().filter_map(known).map(|known| known.members.as_slice()).collect()
    }

    /// Another instance, or one that has changed, is at this place.
    pub(crate) fn put(&mut self, at: usize, candidate: &Candidate) {
        for Membership { expression, members } in &mut self.0 {
            if members.len() <= at {
                members.resize(at + 1, false);
            }
            members[at] = expression.matches(candidate);
        }
    }
}
