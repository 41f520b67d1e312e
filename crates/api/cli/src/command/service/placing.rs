//! Where the tasks of a service go.

use barque_proto::control::v1::{PlacementConstraints, PlacementStrategies};
use barque_proto::types::v1::{PlacementConstraint, PlacementStrategy};
use clap::Args;

/// Rules and preferences.
#[derive(Debug, Args)]
pub struct Placing {
    /// Every task on an instance of its own
    #[arg(long)]
    distinct: bool,
    /// Only on instances that match, in the cluster query language: "attribute:rack == 7"; may be repeated
    #[arg(long, value_name = "EXPRESSION")]
    member_of: Vec<String>,
    /// Strategy as type or type:field, such as binpack:memory; may be repeated
    #[arg(long, value_name = "STRATEGY")]
    strategy: Vec<String>,
}

impl Placing {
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

    /// For a service that exists: nothing said leaves what it has, unless it is to be given `anew`.
    pub(super) fn changes(&self, anew: bool) -> (Option<PlacementConstraints>, Option<PlacementStrategies>) {
        let (constraints, strategies) = (self.constraints(), self.strategies());
        (
            (anew || !constraints.is_empty()).then_some(PlacementConstraints { items: constraints }),
            (anew || !strategies.is_empty()).then_some(PlacementStrategies { items: strategies }),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_said_stays_unless_all_is_given_anew() {
        let placing = Placing { distinct: true, member_of: vec![], strategy: vec![] };
        let (constraints, strategies) = placing.changes(false);
        assert_eq!(constraints.unwrap().items[0].r#type, "distinctInstance");
        assert_eq!(strategies, None);
        assert_eq!(placing.changes(true).1, Some(PlacementStrategies::default()));
    }
}
