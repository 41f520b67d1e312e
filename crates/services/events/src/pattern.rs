//! Event patterns.

mod matcher;

use serde_json::{Map, Value};

use matcher::Matcher;

/// Maximum number of values that one pattern may visit and compare in one event.
const STEPS_MAX: usize = 250_000;

/// An invalid pattern, or one that is too expensive for an event.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// The pattern is malformed, for the given reason.
    #[error("Event pattern is not valid. Reason: {0}")]
    Invalid(String),
    /// Matching was abandoned.
    #[error("The event has too many values to be compared with the pattern.")]
    TooComplex,
}

fn invalid(reason: impl Into<String>) -> PatternError {
    PatternError::Invalid(reason.into())
}

/// A parsed pattern. An event matches if all fields and, if there are any, one of the alternatives match.
#[derive(Debug, Clone)]
pub struct Pattern {
    fields: Vec<(String, Field)>,
    alternatives: Vec<Self>,
}

#[derive(Debug, Clone)]
enum Field {
    Object(Pattern),
    Leaf(Vec<Matcher>),
}

impl Pattern {
    /// Parses a pattern in EventBridge's syntax.
    ///
    /// # Errors
    ///
    /// Returns [`PatternError::Invalid`].
    pub fn parse(text: &str) -> Result<Self, PatternError> {
        Self::from_json(&serde_json::from_str(text).map_err(|error| invalid(error.to_string()))?)
    }

    fn from_json(value: &Value) -> Result<Self, PatternError> {
        let members = value.as_object().ok_or_else(|| invalid("Filter is not an object"))?;
        if members.is_empty() {
            return Err(invalid("Empty objects are not allowed"));
        }
        let mut pattern = Self { fields: Vec::new(), alternatives: Vec::new() };
        for (name, member) in members {
            let field = match member.as_array() {
                Some(items) if name == "$or" => {
                    if items.len() < 2 {
                        return Err(invalid("There must have at least 2 Objects in $or relationship."));
                    }
                    pattern.alternatives = items.iter().map(Self::from_json).collect::<Result<_, _>>()?;
                    continue;
                }
                Some(items) if items.is_empty() => return Err(invalid("Empty arrays are not allowed")),
                Some(items) => Field::Leaf(items.iter().map(Matcher::parse).collect::<Result<_, _>>()?),
                None if member.is_object() => Field::Object(Self::from_json(member)?),
                None => return Err(invalid(format!("\"{name}\" must be an object or an array"))),
            };
            pattern.fields.push((name.clone(), field));
        }
        Ok(pattern)
    }

    /// Returns whether an event matches. Fields below an array must match within the same element.
    ///
    /// # Errors
    ///
    /// Returns [`PatternError::TooComplex`] if the comparison exceeds a fixed amount of work.
    pub fn matches(&self, event: &Value) -> Result<bool, PatternError> {
        let mut steps = 0;
        let is_match = event.as_object().is_some_and(|event| self.matches_object(event, "", &mut steps));
        if steps > STEPS_MAX { Err(PatternError::TooComplex) } else { Ok(is_match) }
    }

    /// `prefix` precedes the names of the fields. It is empty or ends with a dot.
    fn matches_object(&self, object: &Map<String, Value>, prefix: &str, steps: &mut usize) -> bool {
        *steps <= STEPS_MAX
            && self.fields.iter().all(|(name, field)| field.matches(object, &[prefix, name].concat(), steps))
            && (self.alternatives.is_empty()
                || self
                    .alternatives
                    .iter()
                    .any(|alternative| alternative.matches_object(object, prefix, steps)))
    }
}

impl Field {
    fn matches(&self, object: &Map<String, Value>, name: &str, steps: &mut usize) -> bool {
        let mut values = Vec::new();
        collect(object, name, &mut values, steps);
        match self {
            Self::Object(pattern) => {
                let objects = Vec::from_iter(values.iter().filter_map(|value| value.as_object()));
                if objects.len() > 1 {
                    return objects.into_iter().any(|element| pattern.matches_object(element, "", steps));
                }
                // The event's own names may contain dots, so the levels below are looked up by their joined names.
                pattern.matches_object(object, &format!("{name}."), steps)
            }
            Self::Leaf(matchers) => {
                values.retain(|value| !value.is_object());
                let size: usize =
                    values.iter().map(|value| 1 + value.as_str().map_or(0, str::len) / 64).sum();
                matchers.iter().any(|matcher| {
                    *steps += size * matcher.cost();
                    *steps <= STEPS_MAX && matcher.matches(&values)
                })
            }
        }
    }
}

/// Collects the values of the member `name`, with arrays flattened. A dot in a name may also separate levels.
fn collect<'a>(object: &'a Map<String, Value>, name: &str, values: &mut Vec<&'a Value>, steps: &mut usize) {
    *steps += 1 + name.len() / 4;
    if *steps > STEPS_MAX {
        return;
    }
    if let Some(value) = object.get(name) {
        flatten(value, values, steps);
    }
    for (dot, _) in name.match_indices('.') {
        let mut parents = Vec::new();
        if let Some(parent) = object.get(&name[..dot]) {
            flatten(parent, &mut parents, steps);
        }
        for parent in parents.into_iter().filter_map(Value::as_object) {
            collect(parent, &name[dot + 1..], values, steps);
        }
    }
}

fn flatten<'a>(value: &'a Value, values: &mut Vec<&'a Value>, steps: &mut usize) {
    *steps += 1;
    match value.as_array() {
        Some(items) => items.iter().for_each(|item| flatten(item, values, steps)),
        None => values.push(value),
    }
}
