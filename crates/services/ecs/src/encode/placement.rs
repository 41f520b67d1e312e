//! Encodes placement constraints and strategies.

use barque_model::{PlacementConstraint, PlacementStrategy};

use crate::shapes;

pub(super) fn constraints(constraints: &[PlacementConstraint]) -> Vec<shapes::PlacementConstraint> {
    let shape = |constraint: &PlacementConstraint| {
        let (kind, expression) = parts(constraint);
        shapes::PlacementConstraint { r#type: Some(kind), expression }
    };
    constraints.iter().map(shape).collect()
}

pub(super) fn definition_constraints(
    constraints: &[PlacementConstraint],
) -> Vec<shapes::TaskDefinitionPlacementConstraint> {
    let shape = |constraint: &PlacementConstraint| {
        let (kind, expression) = parts(constraint);
        shapes::TaskDefinitionPlacementConstraint { r#type: Some(kind), expression }
    };
    constraints.iter().map(shape).collect()
}

pub(super) fn strategies(strategies: &[PlacementStrategy]) -> Vec<shapes::PlacementStrategy> {
    let shape = |strategy: &PlacementStrategy| {
        let (kind, field) = strategy.to_wire();
        shapes::PlacementStrategy { r#type: Some(kind.to_owned()), field }
    };
    strategies.iter().map(shape).collect()
}

fn parts(constraint: &PlacementConstraint) -> (String, Option<String>) {
    match constraint {
        PlacementConstraint::DistinctInstance => ("distinctInstance".to_owned(), None),
        PlacementConstraint::MemberOf(expression) => ("memberOf".to_owned(), Some(expression.clone())),
    }
}
