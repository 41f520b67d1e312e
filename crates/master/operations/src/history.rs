//! Queries for stopped tasks, including those that have moved from the state to this master's archive.

use crate::Readable;
use crate::error::{ErrorKind, OperationError};
use crate::page::{Page, Paged};
use crate::task::TaskView;
use crate::{Consistency, Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::id::{ClusterName, Family, TaskId};
use barque_model::{Task, Timestamp};
use barque_replica::ArchiveSearch;
use barque_state::Rejection;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Filter for listing stopped tasks.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StoppedFilter {
    /// Only tasks of this service, by name or ARN. The service need not exist anymore.
    pub service: Option<String>,
    /// Only tasks of this family.
    pub family: Option<String>,
    /// Only tasks that stopped at or after this time.
    pub since: Timestamp,
}

impl Operations {
    /// Lists a cluster's stopped tasks, most recently stopped first. A page may be short even if more results
    /// follow.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, `InvalidParameterException` for a malformed filter or token, or an
    /// unavailable error if this master's archive cannot be read.
    pub async fn list_stopped_tasks(
        &self,
        cluster: Option<&str>,
        filter: &StoppedFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<TaskView>, OperationError> {
        let permission =
            Permission::new("ecs:ListTasks").in_cluster(cluster).on(ResourceType::Instance, [""]);
        self.authorize_read(consistency, permission).await?;

        let cluster = self.scope().parse_cluster(cluster.filter(|text| !text.is_empty()))?;
        let service = filter.service.as_deref().map(|text| self.scope().parse_service(&cluster, text));
        let service = service.transpose()?;
        let family = filter.family.as_deref().map(Family::new).transpose()?;
        let matches_filter = move |task: &Task| {
            service.as_ref().is_none_or(|matches_filter| {
                task.service.as_ref().is_some_and(|(name, _)| name == matches_filter)
            }) && family.as_ref().is_none_or(|family| task.definition.family == *family)
        };
        let before = page.after(parse_sort_key)?;
        let limit = page.limit.max(1);
        let since = filter.since;
        let mut tasks = self
            .read(consistency, |state| {
                if state.cluster(&cluster).is_none() {
                    return Err(Rejection::ClusterNotFound(cluster.clone()).into());
                }
                let recent = state.stopped_tasks_before(before).take_while(|task| sort_key(task).0 >= since);
                let found = recent.filter(|task| task.cluster == cluster && matches_filter(task));
                Ok(found.take(limit).cloned().collect::<Vec<Arc<Task>>>())
            })
            .await?;
        let mut next = tasks.last().map(|task| sort_key(task));
        if tasks.len() < limit {
            let count_max = limit - tasks.len();
            let search =
                ArchiveSearch { cluster, since, before, count_max, filter: Box::new(matches_filter) };
            let archived = self.replica().archive().search(search).await?;
            next = archived.next;
            // A task archived between the two reads appears in both.
            let seen: BTreeSet<TaskId> = tasks.iter().map(|task| task.id).collect();
            tasks.extend(archived.tasks.into_iter().filter(|task| !seen.contains(&task.id)));
        }
        let items =
            self.replica().with_state(|state| tasks.iter().map(|task| self.task_view(state, task)).collect());
        let next = next.map(|(at, id)| hex::encode(format!("{}/{id}", at.0)));
        Ok(Paged { items, next })
    }

    /// Finds a task in the state or the archive by ID, ARN or unique ID prefix.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::get_task`], or an unavailable error if the archive is needed and cannot be read.
    pub async fn find_task(
        &self,
        cluster: Option<&str>,
        text: &str,
        consistency: Consistency,
    ) -> Result<TaskView, OperationError> {
        let permission =
            Permission::new("ecs:DescribeTasks").in_cluster(cluster).on(ResourceType::Task, [text]);
        let authorized = self.authorize_read(consistency, permission).await?;

        // The ID and the tags of an archived task are known only now.
        let view = authorized.find_current_or_archived_task(cluster, text, consistency).await?;
        self.authorize_all(Consistency::Stale, |_| view.read_permissions(self.scope())).await?;
        Ok(view)
    }

    async fn find_current_or_archived_task(
        &self,
        cluster: Option<&str>,
        text: &str,
        consistency: Consistency,
    ) -> Result<TaskView, OperationError> {
        let missing = match self.get_task(cluster, text, consistency).await {
            Err(error) if error.kind == ErrorKind::InvalidParameter => error,
            result => return result,
        };
        let cluster: ClusterName = self.scope().parse_cluster(cluster.filter(|text| !text.is_empty()))?;
        let Some(ids) = resolve::task_ids(self.scope(), &cluster, text) else { return Err(missing) };
        match self.replica().archive().find(cluster, ids).await?.as_slice() {
            [task] => Ok(self.replica().with_state(|state| self.task_view(state, task))),
            [] => Err(missing),
            _ => Err(resolve::ambiguous(text, "task")),
        }
    }
}

fn sort_key(task: &Task) -> (Timestamp, TaskId) {
    (task.times.stopped_at.unwrap_or_default(), task.id)
}

fn parse_sort_key(text: &str) -> Option<(Timestamp, TaskId)> {
    let (at, id) = text.split_once('/')?;
    Some((Timestamp(at.parse().ok()?), id.parse().ok()?))
}
