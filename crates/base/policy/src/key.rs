//! Condition keys that calls here have a value for, or of which it is known that they have none.

use crate::variable::VariableError;
use iam_rs::{IAMOperator, OperatorType};

/// A condition is invalid for its key.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConditionError {
    #[error("operator {0} does not apply to the type of this key")]
    OperatorMismatch(&'static str),
    #[error("the key is multivalued; use ForAnyValue:{0} or ForAllValues:{0}")]
    Multivalued(&'static str),
    #[error("operator {0} is not supported")]
    UnknownOperator(String),
    #[error("the statement has an equivalent operator for this key; use only one of them")]
    DuplicateOperator,
    #[error("the condition must be an object")]
    NotAnObject,
    #[error("the value must be a string or a list of strings")]
    NotAString,
    #[error("the value of Null must be true or false")]
    NullValue,
    #[error("'{0}' is not a valid value for this key")]
    InvalidValue(String),
    #[error("{text}: {source}")]
    Variable { text: String, source: VariableError },
}

/// What kind of value a key has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Text,
    /// `true` or `false`.
    Flag,
    Number,
    Time,
    Address,
    Arn,
}

/// A known key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Key {
    kind: Kind,
    /// Whether a call has a list of values.
    is_list: bool,
}

/// Keys by name, in small letters. What ends in a slash goes on with the key of a tag.
const KEYS: [(&str, Kind, bool); 39] = [
    ("aws:currenttime", Kind::Time, false),
    ("aws:epochtime", Kind::Time, false),
    // Keys that sign requests here never come with a second factor, as long-term keys of AWS do not.
    ("aws:multifactorauthage", Kind::Number, false),
    ("aws:multifactorauthpresent", Kind::Flag, false),
    ("aws:principalaccount", Kind::Text, false),
    ("aws:principalarn", Kind::Arn, false),
    ("aws:principaltag/", Kind::Text, false),
    ("aws:principaltype", Kind::Text, false),
    ("aws:requestedregion", Kind::Text, false),
    ("aws:requesttag/", Kind::Text, false),
    ("aws:resourceaccount", Kind::Text, false),
    ("aws:resourcetag/", Kind::Text, false),
    ("aws:securetransport", Kind::Flag, false),
    ("aws:sourceip", Kind::Address, false),
    ("aws:tagkeys", Kind::Text, true),
    ("aws:userid", Kind::Text, false),
    ("aws:username", Kind::Text, false),
    ("ecs:account-setting", Kind::Text, false),
    ("ecs:auto-assign-public-ip", Kind::Flag, false),
    ("ecs:capacity-provider", Kind::Arn, true),
    ("ecs:cluster", Kind::Arn, false),
    ("ecs:compute-compatibility", Kind::Text, true),
    ("ecs:container-instances", Kind::Arn, false),
    ("ecs:container-name", Kind::Text, false),
    ("ecs:createaction", Kind::Text, false),
    ("ecs:enable-ecs-managed-tags", Kind::Flag, false),
    ("ecs:enable-execute-command", Kind::Flag, false),
    ("ecs:privileged", Kind::Flag, false),
    ("ecs:propagate-tags", Kind::Text, false),
    ("ecs:resourcetag/", Kind::Text, false),
    ("ecs:service", Kind::Arn, false),
    ("ecs:subnet", Kind::Text, true),
    ("ecs:task", Kind::Arn, false),
    ("ecs:task-cpu", Kind::Number, false),
    ("ecs:task-definition", Kind::Arn, false),
    ("ecs:task-memory", Kind::Number, false),
    ("iam:passedtoservice", Kind::Text, false),
    ("iam:policyarn", Kind::Arn, false),
    ("iam:resourcetag/", Kind::Text, false),
];

/// The key of this name. AWS does not tell capitals from small letters here.
pub(crate) fn find(name: &str) -> Option<Key> {
    let name = name.to_ascii_lowercase();
    let is_it = |known: &str| match known.strip_suffix('/') {
        None => name == known,
        Some(_) => name.len() > known.len() && name.starts_with(known),
    };
    let found = KEYS.iter().find(|(known, ..)| is_it(known));
    found.map(|(_, kind, is_list)| Key { kind: *kind, is_list: *is_list })
}

impl Key {
    /// The operator that judges this key as AWS judges it with the one given.
    ///
    /// # Errors
    /// Why the two do not go together.
    pub(crate) fn operator(self, given: &IAMOperator) -> Result<IAMOperator, ConditionError> {
        let category = given.category();
        if category == OperatorType::Null {
            return Ok(given.clone());
        }
        let fits = match self.kind {
            Kind::Text => category == OperatorType::String,
            Kind::Flag => matches!(category, OperatorType::String | OperatorType::Boolean),
            Kind::Number => matches!(category, OperatorType::String | OperatorType::Numeric),
            Kind::Time => matches!(category, OperatorType::Date | OperatorType::Numeric),
            Kind::Address => category == OperatorType::IpAddress,
            Kind::Arn => matches!(category, OperatorType::String | OperatorType::Arn),
        };
        let name = given.as_str();
        if !fits {
            return Err(ConditionError::OperatorMismatch(name));
        }
        if self.is_list && !given.is_multivalued_operator() {
            return Err(ConditionError::Multivalued(name));
        }
        // AWS takes ArnEquals for ArnLike. Flags are texts here, so that both Bool and StringEquals find them.
        let name = name
            .replace("ArnEquals", "ArnLike")
            .replace("ArnNotEquals", "ArnNotLike")
            .replace("Bool", "StringEquals");
        name.parse().map_err(|_| ConditionError::UnknownOperator(name))
    }

    /// Whether values may have variables in them.
    pub(crate) fn takes_variables(self) -> bool {
        matches!(self.kind, Kind::Text | Kind::Arn)
    }

    /// Whether this can be a value in a condition.
    pub(crate) fn admits(self, value: &str) -> bool {
        match self.kind {
            Kind::Flag => matches!(value, "true" | "false"),
            Kind::Address => {
                value.parse::<ipnet::IpNet>().is_ok() || value.parse::<std::net::IpAddr>().is_ok()
            }
            // What is compared with patterns part by part has all parts.
            Kind::Arn => value == "*" || value.starts_with("arn:") && value.split(':').count() >= 6,
            // The operators say what else there must be.
            Kind::Text | Kind::Number | Kind::Time => true,
        }
    }
}
