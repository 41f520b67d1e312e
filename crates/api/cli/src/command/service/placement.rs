//! Placement options of services.

use barque_proto::control::v1::{PlacementConstraints, PlacementStrategies};
use barque_proto::types::v1::{PlacementConstraint, PlacementStrategy};
use clap::Args;

/// Placement constraints and strategies.
#[derive(Debug, Args)]
pub(super) struct PlacementArgs {
    /// Place each task on a different instance
    #[arg(long)]
    distinct: bool,
    /// Only instances that match this cluster query expression, such as "attribute:rack == 7"; may be
    /// repeated
    #[arg(long, value_name = "EXPRESSION")]
    member_of: Vec<String>,
    /// Placement strategy, as type or type:field, such as binpack:memory; may be repeated
    #[arg(long, value_name = "STRATEGY")]
    strategy: Vec<String>,
}

impl PlacementArgs {
    pub(super) fn constraints(&self) -> Vec<PlacementConstraint> {
        let constraint = |kind: &str, expression: &str| PlacementConstraint {
            r#type: kind.into(),
            expression: expression.into(),
        };
        let distinct = self.distinct.then(|| constraint("distinctInstance", ""));
        let member_of = self.member_of.iter().map(|expression| constraint("memberOf", expression));
        distinct.into_iter().chain(member_of).collect()
    }

    pub(super) fn strategies(&self) -> Vec<PlacementStrategy> {
        let strategy = |text: &String| {
            let (kind, field) = text.split_once(':').unwrap_or((text, ""));
            PlacementStrategy { r#type: kind.into(), field: field.into() }
        };
        self.strategy.iter().map(strategy).collect()
    }

    /// Returns the changes for an existing service. Omitted options stay unchanged unless `replace_all` is
    /// set.
    pub(super) fn changes(
        &self,
        replace_all: bool,
    ) -> (Option<PlacementConstraints>, Option<PlacementStrategies>) {
        let constraints = self.constraints();
        let strategies = self.strategies();
        (
            (replace_all || !constraints.is_empty()).then_some(PlacementConstraints { items: constraints }),
            (replace_all || !strategies.is_empty()).then_some(PlacementStrategies { items: strategies }),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_options_are_unchanged_unless_replacing_all() {
        let args = PlacementArgs { distinct: true, member_of: vec![], strategy: vec![] };
        let (constraints, strategies) = args.changes(false);
        assert_eq!(constraints.unwrap().items[0].r#type, "distinctInstance");
        assert_eq!(strategies, None);
        assert_eq!(args.changes(true).1, Some(PlacementStrategies::default()));
    }
}
