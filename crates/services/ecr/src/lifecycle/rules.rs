//! Parses the rules of a lifecycle policy, and applies them to ages and tags.
//!
//! The syntax and semantics are those of "Lifecycle policy properties" in the Amazon ECR User Guide.

use barque_service_kit::Error;
use serde::Deserialize;
use std::collections::BTreeSet;

use crate::{HOUR_MS, name};

const RULES_MAX: usize = 50;
const WILDCARDS_MAX: usize = 4;

/// The reason why a lifecycle policy is rejected.
#[derive(Debug, thiserror::Error)]
pub enum LifecycleError {
    /// It is not JSON, or has an unknown or unsupported field or value.
    #[error("{0}")]
    Syntax(#[from] serde_json::Error),
    /// It has no rules or too many.
    #[error("it must have 1 to {RULES_MAX} rules")]
    RuleCount,
    /// The rule with this priority violates the stated constraint.
    #[error("in the rule with priority {0}, {1}")]
    Rule(i32, &'static str),
}

impl From<LifecycleError> for Error {
    fn from(error: LifecycleError) -> Self {
        Self::invalid(format!("Lifecycle policy validation failure: {error}."))
    }
}

/// The valid rules of a lifecycle policy, sorted by priority.
#[derive(Debug)]
pub struct LifecycleRules(Vec<Rule>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    rules: Vec<Rule>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Rule {
    rule_priority: i32,
    #[serde(rename = "description")]
    _description: Option<String>,
    selection: Selection,
    #[serde(rename = "action")]
    _action: Action,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", tag = "type", deny_unknown_fields)]
enum Action {
    Expire {},
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Selection {
    tag_status: TagStatus,
    #[serde(default)]
    tag_prefix_list: BTreeSet<String>,
    #[serde(default)]
    tag_pattern_list: BTreeSet<String>,
    storage_class: Option<String>,
    count_type: CountType,
    count_unit: Option<String>,
    count_number: u32,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
enum TagStatus {
    Tagged,
    Untagged,
    Any,
}

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
enum CountType {
    ImageCountMoreThan,
    SinceImagePushed,
}

impl LifecycleRules {
    /// Parses the JSON text of a policy.
    ///
    /// # Errors
    ///
    /// Returns an error if the policy is malformed, or uses the archive storage class or pull times.
    pub fn parse(text: &str) -> Result<Self, LifecycleError> {
        let Document { mut rules } = serde_json::from_str(text)?;
        if !(1..=RULES_MAX).contains(&rules.len()) {
            return Err(LifecycleError::RuleCount);
        }
        rules.sort_by_key(|rule| rule.rule_priority);
        for (index, rule) in rules.iter().enumerate() {
            if let Some(violation) = rule.violation(&rules[index + 1..]) {
                return Err(LifecycleError::Rule(rule.rule_priority, violation));
            }
        }
        Ok(Self(rules))
    }

    /// Returns, for each image, the priority of the rule that expires it. `images` holds the age in milliseconds and
    /// the tags of each image, newest first.
    ///
    /// Only the first rule whose tags match an image can expire it, but the image counts in every rule that matches.
    #[must_use]
    pub fn select(&self, images: &[(u64, &[String])]) -> Vec<Option<i32>> {
        let mut counts = vec![0_u64; self.0.len()];
        let select = |(age_ms, tags): &(u64, &[String])| {
            let mut decision = None;
            for (Rule { rule_priority, selection, .. }, count) in self.0.iter().zip(&mut counts) {
                if selection.matches(tags) {
                    *count += 1;
                    decision.get_or_insert(selection.is_exceeded(*count, *age_ms).then_some(*rule_priority));
                }
            }
            decision.flatten()
        };
        images.iter().map(select).collect()
    }
}

impl Rule {
    /// Returns the first constraint that the rule violates, alone or together with the rules that follow it.
    fn violation(&self, later: &[Self]) -> Option<&'static str> {
        let Selection { tag_status, tag_prefix_list: prefixes, tag_pattern_list: patterns, .. } =
            &self.selection;
        let Selection { storage_class, count_type, count_unit, count_number, .. } = &self.selection;
        let list_count = usize::from(!prefixes.is_empty()) + usize::from(!patterns.is_empty());
        let has_same_tags = |Self { selection: other, .. }: &Self| {
            (&other.tag_status, &other.tag_prefix_list, &other.tag_pattern_list)
                == (tag_status, prefixes, patterns)
        };
        let constraints = [
            (self.rule_priority >= 1, "rulePriority must be at least 1"),
            (
                later.iter().all(|other| other.rule_priority != self.rule_priority),
                "rulePriority must be unique",
            ),
            (
                *tag_status != TagStatus::Any || later.is_empty(),
                "the tagStatus any requires the highest rulePriority",
            ),
            (
                list_count == usize::from(*tag_status == TagStatus::Tagged),
                "the tagStatus tagged requires either tagPrefixList or tagPatternList, and the others allow neither",
            ),
            (
                prefixes.iter().chain(patterns).all(|each| !each.is_empty()),
                "a prefix or pattern must not be empty",
            ),
            (
                patterns.iter().all(|pattern| pattern.matches('*').count() <= WILDCARDS_MAX),
                "a pattern can have at most four wildcards",
            ),
            (
                !later.iter().any(has_same_tags),
                "the selected tags must differ from those of every other rule",
            ),
            (
                storage_class.as_deref().is_none_or(|class| class == "standard"),
                "storageClass must be standard",
            ),
            (
                count_unit.as_deref() == (*count_type == CountType::SinceImagePushed).then_some("days"),
                "countUnit must be days for sinceImagePushed, and must be omitted for imageCountMoreThan",
            ),
            (*count_number >= 1, "countNumber must be at least 1"),
        ];
        constraints.into_iter().find(|(holds, _)| !holds).map(|(_, constraint)| constraint)
    }
}

impl Selection {
    fn matches(&self, tags: &[String]) -> bool {
        let has_prefix = |prefix: &String| tags.iter().any(|tag| tag.starts_with(prefix));
        let has_match = |pattern: &String| tags.iter().any(|tag| name::matches_wildcard(pattern, tag));
        match self.tag_status {
            TagStatus::Tagged => {
                self.tag_prefix_list.iter().all(has_prefix) && self.tag_pattern_list.iter().all(has_match)
            }
            TagStatus::Untagged => tags.is_empty(),
            TagStatus::Any => true,
        }
    }

    /// Returns whether the `count`th newest matching image is beyond the limit.
    fn is_exceeded(&self, count: u64, age_ms: u64) -> bool {
        match self.count_type {
            CountType::ImageCountMoreThan => count > u64::from(self.count_number),
            CountType::SinceImagePushed => age_ms > u64::from(self.count_number) * 24 * HOUR_MS,
        }
    }
}
