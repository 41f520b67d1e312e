//! Detects statements that grant access to an unbounded set of principals.

use crate::document::{Document, Malformed, Statement, strings};
use crate::principal::Grantee;

/// The issuer of GitHub Actions' tokens, which every repository on GitHub can obtain for any audience.
const GITHUB: &str = "token.actions.githubusercontent.com";

/// Operators that hold only if the key is present and has one of the listed values.
const POSITIVE_OPERATORS: [&str; 5] =
    ["StringEquals", "StringEqualsIgnoreCase", "StringLike", "ArnLike", "IpAddress"];

impl Document {
    /// Returns whether a resource policy allows every principal without a condition that fixes the caller's account,
    /// organization, identity or network.
    #[must_use]
    pub fn is_public(&self) -> bool {
        let is_literal = |value: &str| !value.contains(['*', '?', '$']);
        let has_account = |arn: &str| arn.split(':').nth(4).is_some_and(is_literal);
        let is_narrow = |range: &str| match range.parse::<ipnet::IpNet>() {
            Ok(ipnet::IpNet::V4(range)) => range.prefix_len() >= 8,
            Ok(ipnet::IpNet::V6(range)) => range.prefix_len() >= 32,
            Err(_) => true,
        };
        let literal_keys = [
            "aws:PrincipalAccount",
            "aws:PrincipalOrgID",
            "aws:SourceAccount",
            "aws:SourceOwner",
            "aws:SourceVpc",
            "aws:SourceVpce",
            "aws:userid",
        ];
        self.statements().iter().any(|statement| {
            statement.is_allow()
                && statement.grantees.contains(&Grantee::Anyone)
                && !literal_keys.iter().any(|key| statement.limits(key, is_literal))
                && !["aws:PrincipalArn", "aws:SourceArn"].iter().any(|key| statement.limits(key, has_account))
                && !statement.limits("aws:SourceIp", is_narrow)
        })
    }
}

impl Statement {
    /// Returns whether a condition requires `key` to have one of a list of values that all satisfy `is_specific`.
    fn limits(&self, key: &str, is_specific: impl Fn(&str) -> bool) -> bool {
        self.conditions().any(|(operator, name, values)| {
            POSITIVE_OPERATORS.contains(&operator.trim_start_matches("ForAnyValue:"))
                && name.eq_ignore_ascii_case(key)
                && strings(values).into_iter().all(&is_specific)
        })
    }

    /// Rejects a trust statement that would let any repository on GitHub assume the role.
    pub(crate) fn check_shared_issuer(&self) -> Result<(), Malformed> {
        let is_github = |grantee: &Grantee| matches!(grantee, Grantee::Federated(arn) if arn.ends_with(&format!(":oidc-provider/{GITHUB}")));
        let is_specific = |value: &str| !value.chars().all(|character| matches!(character, '*' | '?'));
        let is_limited = |claim: &str| self.limits(&format!("{GITHUB}:{claim}"), is_specific);
        if !self.is_allow()
            || !self.grantees.iter().any(is_github)
            || is_limited("sub")
            || is_limited("job_workflow_ref")
        {
            return Ok(());
        }
        Err(Malformed::new(format!(
            "a trust policy for {GITHUB} must test {GITHUB}:sub or {GITHUB}:job_workflow_ref with StringEquals or \
             StringLike, against a value that is not only a wildcard"
        )))
    }
}
