//! Supported condition keys: those that requests have a value for, or are known never to have.
//!
//! AWS might supply an unlisted key that is global or belongs to a served service where Barque does not, which would
//! make a `Deny` ineffective. The keys of other services occur only in calls of those services, so they are always
//! absent. The keys of an identity provider, `ISSUER:CLAIM`, are supported because every claim of a token is supplied.

use crate::action::{Actions, is_served_prefix};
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

/// The value type of a condition key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Text,
    /// `true` or `false`.
    Flag,
    Number,
    Time,
    Address,
    Arn,
    /// The type is unknown.
    Any,
}

/// A supported condition key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Key {
    kind: Kind,
    /// Whether the key is multivalued.
    is_list: bool,
}

/// A key whose type is not known.
const UNTYPED: Key = Key { kind: Kind::Any, is_list: false };

/// Keys by lower-case name, with their type and whether they are multivalued. A name that ends in a slash is
/// followed by a tag key.
const KEYS: &[(&str, Kind, bool)] = &[
    // No request has these: there are no organizations or VPC endpoints, and no service forwards a caller's request.
    ("aws:calledvia", Kind::Text, true),
    ("aws:calledviafirst", Kind::Text, false),
    ("aws:calledvialast", Kind::Text, false),
    ("aws:currenttime", Kind::Time, false),
    ("aws:epochtime", Kind::Time, false),
    ("aws:federatedprovider", Kind::Arn, false),
    // Access keys never carry MFA context, like long-term AWS credentials.
    ("aws:multifactorauthage", Kind::Number, false),
    ("aws:multifactorauthpresent", Kind::Flag, false),
    ("aws:principalaccount", Kind::Text, false),
    ("aws:principalarn", Kind::Arn, false),
    ("aws:principalisawsservice", Kind::Flag, false),
    ("aws:principalorgid", Kind::Text, false),
    ("aws:principalorgpaths", Kind::Text, true),
    ("aws:principalservicename", Kind::Text, false),
    ("aws:principaltag/", Kind::Text, false),
    ("aws:principaltype", Kind::Text, false),
    ("aws:requestedregion", Kind::Text, false),
    ("aws:requesttag/", Kind::Text, false),
    ("aws:resourceaccount", Kind::Text, false),
    ("aws:resourceorgid", Kind::Text, false),
    ("aws:resourceorgpaths", Kind::Text, true),
    ("aws:resourcetag/", Kind::Text, false),
    ("aws:securetransport", Kind::Flag, false),
    ("aws:sourceaccount", Kind::Text, false),
    ("aws:sourcearn", Kind::Arn, false),
    ("aws:sourceidentity", Kind::Text, false),
    ("aws:sourceip", Kind::Address, false),
    ("aws:sourceorgid", Kind::Text, false),
    ("aws:sourceorgpaths", Kind::Text, true),
    ("aws:sourceowner", Kind::Text, false),
    ("aws:sourcevpc", Kind::Text, false),
    ("aws:sourcevpce", Kind::Text, false),
    ("aws:tagkeys", Kind::Text, true),
    ("aws:tokenissuetime", Kind::Time, false),
    ("aws:userid", Kind::Text, false),
    ("aws:username", Kind::Text, false),
    ("aws:viaawsservice", Kind::Flag, false),
    ("aws:vpcsourceip", Kind::Address, false),
    ("acm:domainnames", Kind::Text, true),
    ("acm:keyalgorithm", Kind::Text, false),
    ("acm:validationmethod", Kind::Text, false),
    ("ecr:resourcetag/", Kind::Text, false),
    ("ecs:account-setting", Kind::Text, false),
    ("ecs:auto-assign-public-ip", Kind::Flag, false),
    ("ecs:capacity-provider", Kind::Arn, true),
    ("ecs:cluster", Kind::Arn, false),
    ("ecs:compute-compatibility", Kind::Text, true),
    ("ecs:container-instances", Kind::Arn, false),
    ("ecs:container-name", Kind::Text, false),
    ("ecs:createaction", Kind::Text, false),
    ("ecs:enable-ebs-volumes", Kind::Flag, false),
    ("ecs:enable-ecs-managed-tags", Kind::Flag, false),
    ("ecs:enable-execute-command", Kind::Flag, false),
    ("ecs:enable-service-connect", Kind::Flag, false),
    ("ecs:namespace", Kind::Arn, false),
    ("ecs:privileged", Kind::Flag, false),
    ("ecs:propagate-tags", Kind::Text, false),
    ("ecs:resourcetag/", Kind::Text, false),
    ("ecs:service", Kind::Arn, false),
    ("ecs:subnet", Kind::Text, true),
    ("ecs:task", Kind::Arn, false),
    ("ecs:task-cpu", Kind::Number, false),
    ("ecs:task-definition", Kind::Arn, false),
    ("ecs:task-memory", Kind::Number, false),
    ("iam:awsservicename", Kind::Text, false),
    ("iam:passedtoservice", Kind::Text, false),
    ("iam:permissionsboundary", Kind::Arn, false),
    ("iam:policyarn", Kind::Arn, false),
    ("iam:resourcetag/", Kind::Text, false),
    // The features that these describe are rejected.
    ("secretsmanager:addreplicaregions", Kind::Text, true),
    ("secretsmanager:blockpublicpolicy", Kind::Flag, false),
    ("secretsmanager:description", Kind::Text, false),
    ("secretsmanager:forcedeletewithoutrecovery", Kind::Flag, false),
    ("secretsmanager:kmskeyid", Kind::Text, false),
    ("secretsmanager:name", Kind::Text, false),
    ("secretsmanager:recoverywindowindays", Kind::Number, false),
    ("secretsmanager:resource/allowrotationlambdaarn", Kind::Arn, false),
    ("secretsmanager:resourcetag/", Kind::Text, false),
    ("secretsmanager:rotationlambdaarn", Kind::Arn, false),
    ("secretsmanager:secretid", Kind::Any, false),
    ("secretsmanager:versionid", Kind::Text, false),
    ("secretsmanager:versionstage", Kind::Text, false),
    ("sns:endpoint", Kind::Text, false),
    ("sns:protocol", Kind::Text, false),
    ("ssm:overwrite", Kind::Flag, false),
    ("ssm:recursive", Kind::Flag, false),
    ("ssm:resourcetag/", Kind::Text, false),
    ("sts:awsservicename", Kind::Text, false),
    ("sts:durationseconds", Kind::Number, false),
    ("sts:externalid", Kind::Text, false),
    ("sts:rolesessionname", Kind::Text, false),
    ("sts:sourceidentity", Kind::Text, false),
    ("sts:transitivetagkeys", Kind::Text, true),
];

/// The supplied keys of the other served services, in lower case. Their types are not checked.
const UNTYPED_KEYS: &str = "application-autoscaling:scalable-dimension application-autoscaling:service-namespace \
    autoscaling:imageid autoscaling:instancetype autoscaling:maxsize autoscaling:minsize autoscaling:resourcetag/ \
    cloudwatch:alarmactions cloudwatch:namespace \
    ec2:createaction ec2:region ec2:resourcetag/ ec2:securitygroupid ec2:subnetid ec2:vpc ec2:vpcid \
    eks:accessentrytype eks:accessscope eks:authenticationmode eks:bootstrapclustercreatoradminpermissions \
    eks:bootstrapselfmanagedaddons eks:clustername eks:deletionprotection eks:endpointprivateaccess \
    eks:endpointpublicaccess eks:kubernetesgroups eks:kubernetesversion eks:namespaces eks:policyarn \
    eks:principalarn eks:supporttype eks:username \
    elasticfilesystem:accessedviamounttarget elasticfilesystem:accesspointarn elasticfilesystem:createaction \
    elasticfilesystem:encrypted elasticfilesystem:resourcetag/ \
    elasticloadbalancing:createaction elasticloadbalancing:listenerprotocol elasticloadbalancing:resourcetag/ \
    elasticloadbalancing:scheme elasticloadbalancing:securitygroup elasticloadbalancing:securitypolicy \
    elasticloadbalancing:subnet \
    events:creatoraccount events:detail-type events:detail.eventtypecode events:detail.service \
    events:detail.useridentity.principalid events:eventbusinvocation events:source events:targetarn \
    lambda:principal \
    servicediscovery:namespacearn servicediscovery:namespacename servicediscovery:servicearn \
    servicediscovery:servicename";

/// The actions for which AWS supplies a listed key and Barque does not.
const GAPS: &[(&str, &str)] = &[
    ("autoscaling:imageid", "autoscaling:CreateAutoScalingGroup"),
    ("autoscaling:imageid", "autoscaling:UpdateAutoScalingGroup"),
    ("lambda:principal", "lambda:RemovePermission"),
];

/// Looks up a key by name, ignoring case as AWS does. Returns `None` if Barque does not supply it.
fn find(name: &str) -> Option<Key> {
    let (prefix, _) = name.split_once(':')?;
    let prefix = prefix.trim();
    if !prefix.eq_ignore_ascii_case("aws") && !is_served_prefix(prefix) {
        return Some(UNTYPED);
    }

    let name = name.to_ascii_lowercase();
    let matches_name = |known: &str| match known.strip_suffix('/') {
        None => name == known,
        Some(_) => name.len() > known.len() && name.starts_with(known),
    };
    let typed = KEYS.iter().find(|(known, ..)| matches_name(known));
    let typed = typed.map(|(_, kind, is_list)| Key { kind: *kind, is_list: *is_list });
    typed.or_else(|| UNTYPED_KEYS.split_whitespace().any(matches_name).then_some(UNTYPED))
}

/// Returns whether a key describes the input of a call, as opposed to its principal, connection or resource.
pub(crate) fn describes_request(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    match name.strip_prefix("aws:") {
        Some(global) => global.starts_with("requesttag/") || global == "tagkeys",
        None => !name.contains(":resourcetag/") && name.split(':').next().is_some_and(is_served_prefix),
    }
}

/// Returns the key `name` for a statement. `denied` are its actions, if it is a `Deny`.
///
/// # Errors
///
/// Returns an error if the name is malformed, or if the `Deny` would not match where it does on AWS.
pub(crate) fn require(name: &str, denied: Option<&Actions>) -> Result<Key, KeyError> {
    let is_well_formed =
        name.split_once(':').is_some_and(|(prefix, rest)| !prefix.is_empty() && !rest.is_empty());
    if !is_well_formed || name.contains("${") {
        return Err(KeyError::Malformed(name.to_owned()));
    }

    let Some(denied) = denied else { return Ok(find(name).unwrap_or(UNTYPED)) };
    let gap = GAPS.iter().find(|(key, action)| key.eq_ignore_ascii_case(name) && denied.covers(action));
    if let Some((_, action)) = gap {
        return Err(KeyError::NotSuppliedFor { name: name.to_owned(), action });
    }
    find(name).ok_or_else(|| KeyError::NotSupplied(name.to_owned()))
}

/// A statement cannot use a condition key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum KeyError {
    #[error("'{0}' is not a condition key")]
    Malformed(String),
    #[error("the condition key {0} is not supported, so a Deny that depends on it would not take effect")]
    NotSupplied(String),
    #[error("the condition key {name} is not supported for {action}: remove that action from the Deny")]
    NotSuppliedFor { name: String, action: &'static str },
}

impl Key {
    /// Returns the operator with which `iam-rs` evaluates this key as AWS would with `given`.
    ///
    /// # Errors
    ///
    /// Returns an error if the operator does not apply to the key's type. With `needs_set`, a multivalued key
    /// requires a set operator.
    pub(crate) fn operator(
        self,
        given: &IAMOperator,
        needs_set: bool,
    ) -> Result<IAMOperator, ConditionError> {
        let category = given.category();
        if category == OperatorType::Null {
            return Ok(given.clone());
        }
        let is_compatible = match self.kind {
            Kind::Text => matches!(category, OperatorType::String | OperatorType::Arn),
            Kind::Flag => matches!(category, OperatorType::String | OperatorType::Boolean),
            Kind::Number => matches!(category, OperatorType::String | OperatorType::Numeric),
            Kind::Time => matches!(category, OperatorType::Date | OperatorType::Numeric),
            Kind::Address => category == OperatorType::IpAddress,
            Kind::Arn => matches!(category, OperatorType::String | OperatorType::Arn),
            Kind::Any => true,
        };
        let name = given.as_str();
        if !is_compatible {
            return Err(ConditionError::OperatorMismatch(name));
        }
        if needs_set && self.is_list && !given.is_multivalued_operator() {
            return Err(ConditionError::Multivalued(name));
        }
        // AWS treats ArnEquals as ArnLike. Booleans are stored as strings, so that both Bool and StringEquals
        // match them.
        let name = name
            .replace("ArnEquals", "ArnLike")
            .replace("ArnNotEquals", "ArnNotLike")
            .replace("Bool", "StringEquals");
        name.parse().map_err(|_| ConditionError::UnknownOperator(name))
    }

    /// Returns whether values for this key may contain variables.
    pub(crate) fn takes_variables(self) -> bool {
        matches!(self.kind, Kind::Text | Kind::Arn | Kind::Any)
    }

    /// Returns whether `value` is valid for this key in a condition with `operator`.
    pub(crate) fn accepts(self, operator: &IAMOperator, value: &str) -> bool {
        match self.kind {
            Kind::Arn if operator.category() == OperatorType::String => true,
            Kind::Flag => matches!(value, "true" | "false"),
            Kind::Address => {
                value.parse::<ipnet::IpNet>().is_ok() || value.parse::<std::net::IpAddr>().is_ok()
            }
            // ARNs are matched component by component, so all six must be present.
            Kind::Arn => value == "*" || value.starts_with("arn:") && value.split(':').count() >= 6,
            // The operator validates these.
            Kind::Text | Kind::Number | Kind::Time | Kind::Any => true,
        }
    }
}
