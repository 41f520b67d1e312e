//! Caches which instances of an indexed view match an expression, so that decisions need not re-evaluate it.
//!
//! Most `memberOf` expressions depend on an instance's properties rather than its tasks, so their result is
//! valid until the instance changes.

use crate::candidate::Candidate;
use alloc::vec::Vec;
use barque_query::Expr;

/// Maximum number of cached expressions. Each costs one evaluation per instance change, and a fleet uses few
/// distinct ones.
const EXPRESSIONS_MAX: usize = 16;

/// Expressions with their results, in most-recently-used order.
#[derive(Debug, Clone, Default)]
pub(crate) struct Memberships(Vec<Membership>);

#[derive(Debug, Clone)]
struct Membership {
    expression: Expr,
    /// Whether the instance at each position of the view matches.
    members: Vec<bool>,
}

impl Memberships {
    /// Caches the results of those expressions that do not depend on tasks.
    pub(crate) fn ensure_cached(&mut self, expressions: &[Expr], candidates: &[Candidate]) {
        for expression in expressions.iter().filter(|expression| !expression.depends_on_tasks()) {
            match self.0.iter().position(|cached| cached.expression == *expression) {
                Some(position) => self.0[..=position].rotate_right(1),
                None => {
                    let members = candidates.iter().map(|candidate| expression.matches(candidate)).collect();
                    self.0.insert(0, Membership { expression: expression.clone(), members });
                    self.0.truncate(EXPRESSIONS_MAX);
                }
            }
        }
    }

    /// Returns the results of those expressions that are cached.
    pub(crate) fn lookup(&self, expressions: &[Expr]) -> Vec<&[bool]> {
        let cached = |expression: &Expr| self.0.iter().find(|cached| cached.expression == *expression);
        expressions.iter().filter_map(cached).map(|cached| cached.members.as_slice()).collect()
    }

    /// Re-evaluates the expressions for a new or changed instance at this position.
    pub(crate) fn put(&mut self, position: usize, candidate: &Candidate) {
        for Membership { expression, members } in &mut self.0 {
            if members.len() <= position {
                members.resize(position + 1, false);
            }
            members[position] = expression.matches(candidate);
        }
    }
}
