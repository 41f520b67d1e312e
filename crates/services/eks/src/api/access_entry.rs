//! Access entries, which map IAM principals to Kubernetes users.

use super::{arn, client_token, cluster, in_use, invalid, is_retry, not_found, page, tags};
use crate::auth::policy::{self, CLUSTER_ADMIN};
use crate::auth::principal::{self, Identity};
use crate::rows::child_id;
use crate::shapes::{self, code, op};
use crate::stored::{AccessEntry, PolicyAssociation};
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_model::Arn;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Stored, Transaction, View};

/// The only supported type of entry.
const STANDARD: &str = "STANDARD";
/// Maximum number of entries of a cluster. They are deleted together with it, in one transaction.
const ENTRIES_MAX: usize = 1000;

/// Returns `.../access-entry/CLUSTER/TYPE/ACCOUNT/NAME/UID`.
pub(super) fn entry_arn(view: &View<'_>, cluster: &str, principal_arn: &str, uid: &str) -> String {
    let resource = Arn::parse(principal_arn).map_or(principal_arn, |parsed| parsed.resource);
    let kind = resource.split('/').next().unwrap_or_default();
    let name = principal::name(resource);
    arn(view, &format!("access-entry/{cluster}/{kind}/{}/{name}/{uid}", view.scope().account))
}

pub(super) fn with_keys(access: Access, entry: &AccessEntry) -> Access {
    let access = access
        .key("eks:accessEntryType", STANDARD)
        .key("eks:clusterName", &entry.cluster)
        .key("eks:principalArn", &entry.principal_arn)
        .key_values("eks:kubernetesGroups", entry.groups.clone());
    if entry.username.is_empty() { access } else { access.key("eks:username", &entry.username) }
}

/// Returns the permission for an operation on an entry. A denial does not reveal whether it exists.
pub(super) fn access(view: &View<'_>, cluster: &str, principal_arn: &str) -> Result<Access, Error> {
    let any = entry_arn(view, cluster, principal_arn, "*");
    let Some(entry) = view.get::<AccessEntry>(&child_id(cluster, principal_arn))? else {
        return Ok(with_keys(Access::on(any), &new(cluster, principal_arn)));
    };
    let access = Access::on(entry_arn(view, cluster, principal_arn, &entry.uid)).shown_as(any);
    Ok(with_keys(access, &entry).resource_tags(entry.tags))
}

pub(super) fn find(
    view: &View<'_>,
    cluster: &str,
    principal_arn: &str,
) -> Result<Stored<AccessEntry>, Error> {
    cluster::find(view, cluster)?;
    let missing =
        || not_found(format!("Cluster {cluster} has no access entry for '{}'.", shorten(principal_arn)));
    view.get(&child_id(cluster, principal_arn))?.ok_or_else(missing)
}

fn new(cluster: &str, principal_arn: &str) -> AccessEntry {
    AccessEntry {
        cluster: cluster.to_owned(),
        principal_arn: principal_arn.to_owned(),
        ..AccessEntry::default()
    }
}

/// Returns the entry with the user name and the groups that a request has.
fn with_names(entry: AccessEntry, username: Option<&String>, groups: Option<&Vec<String>>) -> AccessEntry {
    let username = username.cloned().unwrap_or(entry.username);
    AccessEntry { username, groups: groups.cloned().unwrap_or(entry.groups), ..entry }
}

/// Validates an entry, replaces an empty user name by the default, and stores the entry.
fn put(tx: &mut Transaction<'_>, mut entry: AccessEntry) -> Result<(), Error> {
    if entry.username.is_empty() {
        entry.username = principal::default_username(tx.scope(), &entry.principal_arn);
    }
    principal::check_names(&entry).map_err(|error| invalid(error.to_string()))?;
    Ok(tx.put(&AccessEntry { modified_at_ms: tx.now().0, ..entry })?)
}

/// Makes the creator of a cluster its administrator. An operator who has no IAM user gets no entry, because it
/// has no access keys either.
pub(super) fn create_for_creator(
    tx: &mut Transaction<'_>,
    cluster: &str,
    caller: &Caller,
) -> Result<(), Error> {
    let Some(Identity { arn, id }) = principal::of_caller(tx, caller)? else { return Ok(()) };
    let uid = tx.uuid();
    let now = tx.now().0;
    let association =
        PolicyAssociation { namespaces: Vec::new(), associated_at_ms: now, modified_at_ms: now };
    let policies = [(CLUSTER_ADMIN.to_owned(), association)].into();
    put(tx, AccessEntry { principal_id: id, uid, created_at_ms: now, policies, ..new(cluster, &arn) })
}

fn describe(view: &View<'_>, cluster: &str, principal_arn: &str) -> Result<shapes::AccessEntry, Error> {
    let Stored { value: entry, tags, .. } = find(view, cluster, principal_arn)?;
    Ok(shapes::AccessEntry {
        access_entry_arn: Some(entry_arn(view, cluster, principal_arn, &entry.uid)),
        cluster_name: Some(entry.cluster),
        principal_arn: Some(entry.principal_arn),
        r#type: Some(STANDARD.to_owned()),
        username: Some(entry.username),
        kubernetes_groups: Some(entry.groups),
        created_at: Some(Timestamp::from_ms(entry.created_at_ms)),
        modified_at: Some(Timestamp::from_ms(entry.modified_at_ms)),
        tags: Some(tags::to_map(tags)),
    })
}

fn requested(input: &shapes::CreateAccessEntryRequest) -> AccessEntry {
    let entry = new(&input.cluster_name, &input.principal_arn);
    with_names(entry, input.username.as_ref(), input.kubernetes_groups.as_ref())
}

impl Mutation for op::CreateAccessEntry {
    const FIELDS: &'static [&'static str] = &[
        "clientRequestToken",
        "clusterName",
        "kubernetesGroups",
        "principalArn",
        "tags",
        "type=STANDARD",
        "username",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let create = with_keys(cluster::access(view, &input.cluster_name)?, &requested(input));
        let arn = entry_arn(view, &input.cluster_name, &input.principal_arn, "*");
        Ok(tags::on_create(create, arn, input.tags.as_ref()))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let cluster = cluster::find(tx, &input.cluster_name)?.value.name;
        let entry = requested(input);
        let client_token = client_token(input.client_request_token.as_ref(), &entry, input.tags.as_ref())?;
        let id = entry.id();
        let principal_arn = shorten(&input.principal_arn);
        if let Some(existing) = tx.get::<AccessEntry>(&id)? {
            if !is_retry(client_token.as_ref(), existing.client_token.as_ref())? {
                return Err(in_use(format!(
                    "Cluster {cluster} already has an access entry for '{principal_arn}'."
                )));
            }
        } else {
            let principal = principal::find(tx, &entry.principal_arn)?.ok_or_else(|| {
                invalid(format!(
                    "The principalArn '{principal_arn}' is not the ARN of an existing user or role of this account."
                ))
            })?;
            if tx.list::<AccessEntry>(&child_id(&cluster, ""), None).count() >= ENTRIES_MAX {
                let message =
                    format!("Cluster {cluster} already has the maximum of {ENTRIES_MAX} access entries.");
                return Err(Error::new(code::RESOURCE_LIMIT_EXCEEDED, message));
            }
            let uid = tx.uuid();
            let created_at_ms = tx.now().0;
            put(tx, AccessEntry { principal_id: principal.id, uid, created_at_ms, client_token, ..entry })?;
            tags::add::<AccessEntry>(tx, &id, input.tags.as_ref())?;
        }
        Ok(shapes::CreateAccessEntryResponse {
            access_entry: Some(describe(tx, &cluster, &input.principal_arn)?),
        })
    }
}

impl Query for op::DescribeAccessEntry {
    const FIELDS: &'static [&'static str] = &["clusterName", "principalArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.principal_arn)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let access_entry = Some(describe(view, &input.cluster_name, &input.principal_arn)?);
        Ok(shapes::DescribeAccessEntryResponse { access_entry })
    }
}

impl Mutation for op::UpdateAccessEntry {
    // The operation is idempotent, so it needs no record of the token.
    const FIELDS: &'static [&'static str] =
        &["clientRequestToken", "clusterName", "kubernetesGroups", "principalArn", "username"];

    /// The conditions must hold before and after the update, or it could bypass those on `CreateAccessEntry`.
    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let before = access(view, &input.cluster_name, &input.principal_arn)?;
        let entry = new(&input.cluster_name, &input.principal_arn);
        let entry = with_names(entry, input.username.as_ref(), input.kubernetes_groups.as_ref());
        Ok(vec![before.clone(), with_keys(before, &entry)])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let entry = find(tx, &input.cluster_name, &input.principal_arn)?.value;
        put(tx, with_names(entry, input.username.as_ref(), input.kubernetes_groups.as_ref()))?;
        let access_entry = Some(describe(tx, &input.cluster_name, &input.principal_arn)?);
        Ok(shapes::UpdateAccessEntryResponse { access_entry })
    }
}

impl Mutation for op::DeleteAccessEntry {
    const FIELDS: &'static [&'static str] = &["clusterName", "principalArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.principal_arn)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let entry = find(tx, &input.cluster_name, &input.principal_arn)?;
        tx.delete::<AccessEntry>(&entry.id())?;
        Ok(shapes::DeleteAccessEntryResponse {})
    }
}

impl Query for op::ListAccessEntries {
    const FIELDS: &'static [&'static str] =
        &["associatedPolicyArn", "clusterName", "maxResults", "nextToken"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![cluster::access(view, &input.cluster_name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let prefix = child_id(&cluster::find(view, &input.cluster_name)?.name, "");
        let page = page(&format!("access-entries/{prefix}"), input.next_token.as_ref(), input.max_results)?;
        let has_policy =
            |entry: &AccessEntry, arn: &String| entry.policies.keys().any(|name| policy::arn(name) == *arn);
        let (arns, next_token) = page.collect(view.list::<AccessEntry>(&prefix, page.after()), |entry| {
            let is_selected = input.associated_policy_arn.as_ref().is_none_or(|arn| has_policy(entry, arn));
            Ok(is_selected.then(|| entry.principal_arn.clone()))
        })?;
        Ok(shapes::ListAccessEntriesResponse { access_entries: Some(arns), next_token })
    }
}
