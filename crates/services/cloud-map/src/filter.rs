//! The filters of the list operations.

use barque_service_kit::Error;

use crate::shapes::FilterCondition;

/// A condition on one property of the listed items.
pub(crate) struct Filter<'a, Name> {
    pub(crate) name: Name,
    condition: FilterCondition,
    values: &'a [String],
}

impl<'a, Name> Filter<'a, Name> {
    /// Checks that the number of values suits the condition.
    pub(crate) fn new(
        name: Name,
        condition: Option<FilterCondition>,
        values: &'a [String],
    ) -> Result<Self, Error> {
        let condition = condition.unwrap_or(FilterCondition::Eq);
        let (is_valid, expected) = match condition {
            FilterCondition::Eq | FilterCondition::BeginsWith => (values.len() == 1, "one value"),
            FilterCondition::In => (!values.is_empty(), "at least one value"),
            FilterCondition::Between => (
                values.len() == 2 && values.iter().all(|value| value.parse::<f64>().is_ok()),
                "two Unix times",
            ),
        };
        if !is_valid {
            let condition = condition.as_str();
            return Err(Error::invalid(format!(
                "The Values of a filter with {condition} must be {expected}."
            )));
        }
        Ok(Self { name, condition, values })
    }

    /// Returns whether a property with this value passes.
    pub(crate) fn matches(&self, actual: &str) -> bool {
        let number = |text: &str| text.parse::<f64>().ok();
        match (self.condition, self.values) {
            (FilterCondition::Between, [first, last]) => {
                number(first) <= number(actual) && number(actual) <= number(last)
            }
            (FilterCondition::BeginsWith, [prefix]) => actual.starts_with(prefix),
            (_, values) => values.iter().any(|value| value == actual),
        }
    }
}
