//! Records, describes and lists the updates of clusters and node groups.

use super::{addon, client_token, cluster, is_retry, nodegroup, not_found, page};
use crate::rows::{addon_subject, update_id};
use crate::shapes::{self, ErrorCode, UpdateParamType, UpdateType, op};
use crate::stored::{Update, UpdateStatus};
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Error, Query, Resource, Transaction, View};

/// How many updates a cluster or a node group retains.
const RETAINED_MAX: usize = 100;

/// Returns an update that is in progress and has no ID yet. `nodegroup` is empty for an update of the cluster.
pub(super) fn new(
    cluster: &str,
    nodegroup: &str,
    update_type: UpdateType,
    params: impl IntoIterator<Item = (UpdateParamType, String)>,
) -> Update {
    Update {
        cluster: cluster.to_owned(),
        nodegroup: nodegroup.to_owned(),
        update_type: update_type.as_str().to_owned(),
        params: params.into_iter().map(|(name, value)| (name.as_str().to_owned(), value)).collect(),
        status: UpdateStatus::InProgress.into(),
        ..Update::default()
    }
}

/// Calls `apply` with the ID of a new update and records the update, unless `token` identifies an earlier one.
pub(super) fn record(
    tx: &mut Transaction<'_>,
    update: Update,
    token: Option<&String>,
    apply: impl FnOnce(&mut Transaction<'_>, String) -> Result<(), Error>,
) -> Result<shapes::Update, Error> {
    let client_token = client_token(token, &update, None)?;
    let earlier = tx.list::<Update>(&update.id(), None).collect::<Result<Vec<_>, _>>()?;
    for earlier in &earlier {
        if is_retry(client_token.as_ref(), earlier.client_token.as_ref())? {
            return Ok(describe(earlier.value.clone()));
        }
    }
    let update = Update { update_id: tx.uuid(), created_at_ms: tx.now().0, client_token, ..update };
    apply(tx, update.update_id.clone())?;
    let oldest = earlier.iter().min_by_key(|earlier| earlier.created_at_ms);
    if let Some(oldest) = oldest.filter(|_| earlier.len() >= RETAINED_MAX) {
        tx.delete::<Update>(&oldest.id())?;
    }
    tx.put(&update)?;
    Ok(describe(update))
}

/// Cancels the update with this ID, if there is one.
pub(super) fn cancel(
    tx: &mut Transaction<'_>,
    cluster: &str,
    nodegroup: &str,
    id: &str,
) -> Result<(), Error> {
    let Some(update) = tx.get::<Update>(&update_id(cluster, nodegroup, id))? else { return Ok(()) };
    Ok(tx.put(&Update { status: UpdateStatus::Cancelled.into(), ..update.value })?)
}

fn describe(update: Update) -> shapes::Update {
    let status = match update.status() {
        UpdateStatus::Unspecified | UpdateStatus::InProgress => shapes::UpdateStatus::InProgress,
        UpdateStatus::Successful => shapes::UpdateStatus::Successful,
        UpdateStatus::Failed => shapes::UpdateStatus::Failed,
        UpdateStatus::Cancelled => shapes::UpdateStatus::Cancelled,
    };
    let params = update.params.into_iter();
    let params = params.map(|(name, value)| shapes::UpdateParam {
        r#type: UpdateParamType::parse(&name),
        value: Some(value),
    });
    let errors = update.errors.into_iter().map(|error| shapes::ErrorDetail {
        error_code: Some(ErrorCode::parse(&error.code).unwrap_or(ErrorCode::Unknown)),
        error_message: Some(error.message),
        resource_ids: Some(error.resource_ids),
    });
    shapes::Update {
        id: Some(update.update_id),
        r#type: UpdateType::parse(&update.update_type),
        status: Some(status),
        created_at: Some(Timestamp::from_ms(update.created_at_ms)),
        params: Some(params.collect()),
        errors: Some(errors.collect()),
        cancellation: None,
    }
}

/// The node group or the add-on that a request names. With neither, it concerns the cluster.
type Subject<'a> = (Option<&'a String>, Option<&'a String>);

fn access(view: &View<'_>, cluster: &str, subject: Subject<'_>) -> Result<Vec<Access>, Error> {
    Ok(vec![match subject {
        (Some(name), _) => nodegroup::access(view, cluster, name)?,
        (None, Some(name)) => addon::access(view, cluster, name)?,
        (None, None) => cluster::access(view, cluster)?,
    }])
}

/// Returns the prefix of the IDs of a subject's updates. The subject must exist.
fn prefix(view: &View<'_>, cluster: &str, subject: Subject<'_>) -> Result<String, Error> {
    let subject = match subject {
        (Some(name), _) => nodegroup::find(view, cluster, name)?.value.name,
        (None, Some(name)) => addon_subject(&addon::find(view, cluster, name)?.name),
        (None, None) => cluster::find(view, cluster).map(|_| String::new())?,
    };
    Ok(update_id(cluster, &subject, ""))
}

impl Query for op::DescribeUpdate {
    const FIELDS: &'static [&'static str] = &["addonName", "name", "nodegroupName", "updateId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.name, (input.nodegroup_name.as_ref(), input.addon_name.as_ref()))
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let id = prefix(view, &input.name, (input.nodegroup_name.as_ref(), input.addon_name.as_ref()))?
            + &input.update_id;
        let missing = || not_found(format!("No update found for ID: {}.", shorten(&input.update_id)));
        let update = view.get::<Update>(&id)?.ok_or_else(missing)?;
        Ok(shapes::DescribeUpdateResponse { update: Some(describe(update.value)) })
    }
}

impl Query for op::ListUpdates {
    const FIELDS: &'static [&'static str] =
        &["addonName", "maxResults", "name", "nextToken", "nodegroupName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.name, (input.nodegroup_name.as_ref(), input.addon_name.as_ref()))
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let prefix = prefix(view, &input.name, (input.nodegroup_name.as_ref(), input.addon_name.as_ref()))?;
        let page = page(&format!("updates/{prefix}"), input.next_token.as_ref(), input.max_results)?;
        let (ids, next_token) = page.collect(view.list::<Update>(&prefix, page.after()), |update| {
            Ok(Some(update.update_id.clone()))
        })?;
        Ok(shapes::ListUpdatesResponse { update_ids: Some(ids), next_token })
    }
}
