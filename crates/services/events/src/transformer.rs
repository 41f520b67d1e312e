//! JSON paths and input transformers.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde_json::Value;

/// Maximum size of a transformed input.
const OUTPUT_BYTES_MAX: usize = 1 << 20;
/// The variables that every template has.
const RESERVED: [&str; 5] = [
    "aws.events.rule-arn",
    "aws.events.rule-name",
    "aws.events.event.ingestion-time",
    "aws.events.event",
    "aws.events.event.json",
];

/// An invalid path or template, or an input that cannot be built.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransformError {
    /// A JSON path is malformed.
    #[error("The JSON path '{0}' is not valid. Use dot notation, such as $.detail.containers[0].name.")]
    Path(String),
    /// The template does not yield JSON.
    #[error("The input template is not valid JSON.")]
    Template,
    /// The template uses a variable that has no path.
    #[error("InputTemplate contains the invalid placeholder <{0}>. Define it in InputPathsMap.")]
    Placeholder(String),
    /// The output exceeds the limit.
    #[error("The transformed input exceeds {OUTPUT_BYTES_MAX} bytes.")]
    TooLarge,
}

/// A JSON path of member names, array indexes and wildcards.
#[derive(Debug, Clone)]
pub(crate) struct Path(Vec<String>);

impl Path {
    pub(crate) fn parse(text: &str) -> Result<Self, TransformError> {
        let invalid = || TransformError::Path(text.to_owned());
        let mut rest = text.strip_prefix('$').ok_or_else(invalid)?;
        let mut steps = Vec::new();
        while !rest.is_empty() {
            let step;
            (step, rest) = if let Some(member) = rest.strip_prefix('.') {
                member.split_at(member.find(['.', '[', ']']).unwrap_or(member.len()))
            } else {
                let index = rest.strip_prefix('[').and_then(|index| index.split_once(']'));
                index
                    .filter(|(index, _)| *index == "*" || index.parse::<usize>().is_ok())
                    .ok_or_else(invalid)?
            };
            if step.is_empty() {
                return Err(invalid());
            }
            steps.push(step.to_owned());
        }
        Ok(Self(steps))
    }

    /// Returns the value at the path. A path with a wildcard yields an array.
    pub(crate) fn select(&self, event: &Value) -> Option<Value> {
        let mut values = vec![event];
        for step in &self.0 {
            values = values.into_iter().flat_map(|value| children(value, step)).collect();
        }
        let has_wildcard = self.0.iter().any(|step| step == "*");
        if has_wildcard { Some(values.into_iter().cloned().collect()) } else { values.pop().cloned() }
    }
}

fn children<'a>(value: &'a Value, step: &str) -> Vec<&'a Value> {
    match (value, step) {
        (Value::Array(items), "*") => items.iter().collect(),
        (Value::Object(members), "*") => members.values().collect(),
        (Value::Array(items), _) => {
            step.parse().ok().and_then(|index: usize| items.get(index)).into_iter().collect()
        }
        _ => value.get(step).into_iter().collect(),
    }
}

/// A template with variables that are filled from an event.
#[derive(Debug, Clone)]
pub struct Transformer {
    paths: BTreeMap<String, Path>,
    template: String,
}

impl Transformer {
    /// Parses the `InputTransformer` shape of the API.
    ///
    /// # Errors
    ///
    /// Returns an error if a path is malformed or the template cannot yield JSON.
    pub fn parse(shape: &Value) -> Result<Self, TransformError> {
        let parse = |(name, path): (&String, &Value)| {
            Ok((name.clone(), Path::parse(path.as_str().unwrap_or_default())?))
        };
        let paths = shape["InputPathsMap"].as_object().into_iter().flatten().map(parse);
        let template = shape["InputTemplate"].as_str().unwrap_or_default().to_owned();
        let transformer = Self { paths: paths.collect::<Result<_, TransformError>>()?, template };
        if let Some(name) = transformer.placeholders().find(|name| !transformer.defines(name)) {
            return Err(TransformError::Placeholder(name.to_owned()));
        }

        // A template may also be one string per line.
        let sample = transformer.substitute(|_| Value::from(""))?;
        let is_json =
            serde_json::Deserializer::from_str(&sample).into_iter::<IgnoredAny>().all(|item| item.is_ok());
        if is_json { Ok(transformer) } else { Err(TransformError::Template) }
    }

    /// Builds the input for an event that the rule `rule_arn` matched at `now_ms`. A missing value is an empty string.
    /// Values are escaped, so an event cannot change the structure of the input.
    ///
    /// # Errors
    ///
    /// Returns [`TransformError::TooLarge`].
    pub fn render(&self, event: &Value, rule_arn: &str, now_ms: u64) -> Result<String, TransformError> {
        self.substitute(|name| match name {
            "aws.events.rule-arn" => rule_arn.into(),
            "aws.events.rule-name" => rule_arn.rsplit('/').next().into(),
            "aws.events.event.ingestion-time" => barque_outbox::format_time(now_ms).into(),
            "aws.events.event.json" => event.clone(),
            "aws.events.event" => {
                let members = event.as_object().into_iter().flatten().filter(|(name, _)| *name != "detail");
                members.map(|(name, value)| (name.clone(), value.clone())).collect()
            }
            _ => self.paths.get(name).and_then(|path| path.select(event)).unwrap_or_else(|| "".into()),
        })
    }

    /// Returns the words of the template that are in angle brackets.
    fn placeholders(&self) -> impl Iterator<Item = &str> {
        let is_name = |text: &&str| {
            !text.is_empty()
                && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte))
        };
        self.template.split('<').skip(1).filter_map(|rest| Some(rest.split_once('>')?.0)).filter(is_name)
    }

    fn defines(&self, name: &str) -> bool {
        self.paths.contains_key(name) || RESERVED.contains(&name)
    }

    fn substitute(&self, value_of: impl Fn(&str) -> Value) -> Result<String, TransformError> {
        let mut output = String::new();
        let mut rest = self.template.chars();
        let mut is_in_string = false;
        let mut values = BTreeMap::new();
        while let Some(character) = rest.next() {
            let variable = (character == '<').then(|| rest.as_str().split_once('>')).flatten();
            match variable.filter(|(name, _)| self.defines(name)) {
                Some((name, after)) => {
                    let value = values.entry(name).or_insert_with(|| value_of(name));
                    output.push_str(&if is_in_string { within_string(value) } else { value.to_string() });
                    rest = after.chars();
                }
                None => {
                    output.push(character);
                    is_in_string ^= character == '"';
                    if character == '\\' {
                        output.extend(rest.next());
                    }
                }
            }
            if output.len() > OUTPUT_BYTES_MAX {
                return Err(TransformError::TooLarge);
            }
        }
        Ok(output)
    }
}

/// Formats a value as part of a JSON string. As on AWS, objects and arrays lose their quotes.
fn within_string(value: &Value) -> String {
    let text = value.as_str().map_or_else(|| value.to_string().replace('"', ""), str::to_owned);
    let quoted = Value::from(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}
