//! Decodes placement constraints and strategies.

use barque_model::{Invalid, PlacementConstraint, PlacementStrategy};

use crate::shapes;

/// Decodes `placementConstraints` of a call.
pub(crate) fn constraints(
    constraints: Vec<shapes::PlacementConstraint>,
) -> Result<Vec<PlacementConstraint>, Invalid> {
    constraints.into_iter().map(|c| constraint(c.r#type.as_deref(), c.expression)).collect()
}

/// Decodes `placementConstraints` of a task definition.
pub(crate) fn definition_constraints(
    constraints: Vec<shapes::TaskDefinitionPlacementConstraint>,
) -> Result<Vec<PlacementConstraint>, Invalid> {
    constraints.into_iter().map(|c| constraint(c.r#type.as_deref(), c.expression)).collect()
}

/// Decodes `placementStrategy` of a call.
pub(crate) fn strategies(
    strategies: Vec<shapes::PlacementStrategy>,
) -> Result<Vec<PlacementStrategy>, Invalid> {
    let parse = |strategy: shapes::PlacementStrategy| {
        PlacementStrategy::parse(&strategy.r#type.unwrap_or_default(), strategy.field.as_deref())
    };
    strategies.into_iter().map(parse).collect()
}

fn constraint(kind: Option<&str>, expression: Option<String>) -> Result<PlacementConstraint, Invalid> {
    let expression = expression.filter(|expression| !expression.is_empty());
    match (kind, expression) {
        (Some("distinctInstance"), None) => Ok(PlacementConstraint::DistinctInstance),
        (Some("distinctInstance"), Some(_)) => Err(Invalid::parameter(
            "An expression must not be given for placement constraint of type 'distinctInstance'.",
        )),
        (Some("memberOf"), Some(expression)) => Ok(PlacementConstraint::MemberOf(expression)),
        (Some("memberOf"), None) => Err(Invalid::parameter(
            "An expression must be given for placement constraint of type 'memberOf'.",
        )),
        (kind, _) => Err(Invalid::parameter(format!(
            "Unknown placement constraint type: '{}'.",
            kind.unwrap_or_default()
        ))),
    }
}
