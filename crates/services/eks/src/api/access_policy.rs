//! Associates access policies with access entries.

use super::access_entry::{access, find};
use super::nodegroup_settings::is_dns_label;
use super::{invalid, not_found, page};
use crate::auth::policy::{self, POLICIES};
use crate::shapes::{self, AccessScope, AccessScopeType, op};
use crate::stored::PolicyAssociation;
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

const NAMESPACES_MAX: usize = 100;

fn policy_name(arn: &str) -> Result<&'static str, Error> {
    POLICIES.iter().map(|(name, _)| *name).find(|name| policy::arn(name) == arn).ok_or_else(|| {
        not_found(format!("The access policy '{}' was not found. See ListAccessPolicies.", shorten(arn)))
    })
}

/// Returns the namespaces of a scope, which are empty for the whole cluster.
fn namespaces(scope: &AccessScope) -> Result<Vec<String>, Error> {
    let namespaces = scope.namespaces.clone().unwrap_or_default();
    if !matches!(
        (scope.r#type, namespaces.len()),
        (Some(AccessScopeType::Cluster), 0) | (Some(AccessScopeType::Namespace), 1..=NAMESPACES_MAX)
    ) {
        return Err(invalid(format!(
            "The accessScope must have the type 'cluster' and no namespaces, or the type 'namespace' and 1 to \
             {NAMESPACES_MAX} namespaces."
        )));
    }
    let is_valid = |name: &str| {
        name.strip_suffix('*').map_or_else(|| is_dns_label(name), |start| is_dns_label(&format!("{start}a")))
    };
    if let Some(name) = namespaces.iter().find(|name| !is_valid(name)) {
        return Err(invalid(format!(
            "The namespace '{}' is invalid. Specify a Kubernetes namespace, or the beginning of one followed by '*'.",
            shorten(name)
        )));
    }
    Ok(namespaces)
}

const fn scope_type(association: &PolicyAssociation) -> AccessScopeType {
    if association.namespaces.is_empty() { AccessScopeType::Cluster } else { AccessScopeType::Namespace }
}

fn describe(name: &str, association: PolicyAssociation) -> shapes::AssociatedAccessPolicy {
    shapes::AssociatedAccessPolicy {
        policy_arn: Some(policy::arn(name)),
        associated_at: Some(Timestamp::from_ms(association.associated_at_ms)),
        modified_at: Some(Timestamp::from_ms(association.modified_at_ms)),
        access_scope: Some(AccessScope {
            r#type: Some(scope_type(&association)),
            namespaces: Some(association.namespaces),
        }),
    }
}

fn with_scope(access: Access, association: &PolicyAssociation) -> Access {
    access
        .key("eks:accessScope", scope_type(association).as_str())
        .key_values("eks:namespaces", association.namespaces.clone())
}

impl Mutation for op::AssociateAccessPolicy {
    const FIELDS: &'static [&'static str] = &["accessScope", "clusterName", "policyArn", "principalArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let association =
            PolicyAssociation { namespaces: namespaces(&input.access_scope)?, ..Default::default() };
        let access = access(view, &input.cluster_name, &input.principal_arn)?;
        Ok(vec![with_scope(access, &association).key("eks:policyArn", &input.policy_arn)])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut entry = find(tx, &input.cluster_name, &input.principal_arn)?.value;
        let name = policy_name(&input.policy_arn)?;
        let namespaces = namespaces(&input.access_scope)?;
        let now = tx.now().0;
        let associated_at_ms = entry.policies.get(name).map_or(now, |earlier| earlier.associated_at_ms);
        let association = PolicyAssociation { namespaces, associated_at_ms, modified_at_ms: now };
        entry.policies.insert(name.to_owned(), association.clone());
        tx.put(&entry)?;
        Ok(shapes::AssociateAccessPolicyResponse {
            cluster_name: Some(entry.cluster),
            principal_arn: Some(entry.principal_arn),
            associated_access_policy: Some(describe(name, association)),
        })
    }
}

impl Mutation for op::DisassociateAccessPolicy {
    const FIELDS: &'static [&'static str] = &["clusterName", "policyArn", "principalArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let access =
            access(view, &input.cluster_name, &input.principal_arn)?.key("eks:policyArn", &input.policy_arn);
        let found = find(view, &input.cluster_name, &input.principal_arn)
            .ok()
            .zip(policy_name(&input.policy_arn).ok());
        Ok(vec![match found.as_ref().and_then(|(entry, name)| entry.policies.get(*name)) {
            Some(association) => with_scope(access, association),
            None => access,
        }])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut entry = find(tx, &input.cluster_name, &input.principal_arn)?.value;
        let name = policy_name(&input.policy_arn)?;
        if entry.policies.remove(name).is_none() {
            return Err(not_found(format!("{name} is not associated with {}.", entry.principal_arn)));
        }
        tx.put(&entry)?;
        Ok(shapes::DisassociateAccessPolicyResponse {})
    }
}

impl Query for op::ListAssociatedAccessPolicies {
    const FIELDS: &'static [&'static str] = &["clusterName", "maxResults", "nextToken", "principalArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.principal_arn)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let entry = find(view, &input.cluster_name, &input.principal_arn)?.value;
        let page =
            page(&format!("associations/{}", entry.uid), input.next_token.as_ref(), input.max_results)?;
        let policies = entry.policies.into_iter();
        let (policies, next_token) =
            page.fill(policies.map(|(name, association)| Ok((name.clone(), describe(&name, association)))))?;
        Ok(shapes::ListAssociatedAccessPoliciesResponse {
            cluster_name: Some(entry.cluster),
            principal_arn: Some(entry.principal_arn),
            associated_access_policies: Some(policies),
            next_token,
        })
    }
}

impl Query for op::ListAccessPolicies {
    const FIELDS: &'static [&'static str] = &["maxResults", "nextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let describe =
            |name: &str| shapes::AccessPolicy { name: Some(name.to_owned()), arn: Some(policy::arn(name)) };
        let (policies, next_token) = page("policies", input.next_token.as_ref(), input.max_results)?
            .fill(POLICIES.map(|(name, _)| Ok((name.to_owned(), describe(name)))))?;
        Ok(shapes::ListAccessPoliciesResponse { access_policies: Some(policies), next_token })
    }
}
