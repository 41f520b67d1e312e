//! Tasks that have stopped, also those that have left the state: the answering master has them in its archive.

use crate::error::{ErrorKind, OperationError};
use crate::page::{Page, Paged};
use crate::task::TaskView;
use crate::{Consistency, Operations, resolve};
use barque_model::id::{ClusterName, Family, TaskId};
use barque_model::{Task, Timestamp};
use barque_replica::ArchiveSearch;
use barque_state::Rejection;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Which stopped tasks to list.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StoppedFilter {
    /// Only of this service: name or ARN. It may be gone.
    pub service: Option<String>,
    /// Only of this family.
    pub family: Option<String>,
    /// Only those that stopped then or later.
    pub since: Timestamp,
}

impl Operations {
    /// Stopped tasks of a cluster, those that stopped last first. A page may be short though there are more.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, `InvalidParameterException` for a malformed filter or token; unavailable if the archive
    /// of this master cannot be read.
    pub async fn list_stopped_tasks(
        &self,
        cluster: Option<&str>,
        filter: &StoppedFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<TaskView>, OperationError> {
        let cluster = self.scope().parse_cluster(cluster.filter(|text| !text.is_empty()))?;
        let service = filter.service.as_deref().map(|text| self.scope().parse_service(&cluster, text));
        let service = service.transpose()?;
        let family = filter.family.as_deref().map(Family::new).transpose()?;
        let wanted = move |task: &Task| {
            service
                .as_ref()
                .is_none_or(|wanted| task.service.as_ref().is_some_and(|(name, _)| name == wanted))
                && family.as_ref().is_none_or(|family| task.definition.family == *family)
        };
        let (before, limit, since) = (page.after(read_place)?, page.limit.max(1), filter.since);
        let mut tasks = self
            .read(consistency, |state| {
                if state.cluster(&cluster).is_none() {
                    return Err(Rejection::ClusterNotFound(cluster.clone()).into());
                }
                let young = state.stopped_tasks_before(before).take_while(|task| place(task).0 >= since);
                let found = young.filter(|task| task.cluster == cluster && wanted(task));
                Ok(found.take(limit).cloned().collect::<Vec<Arc<Task>>>())
            })
            .await?;
        let mut next = tasks.last().map(|task| place(task));
        if tasks.len() < limit {
            let count_max = limit - tasks.len();
            let search = ArchiveSearch { cluster, since, before, count_max, wanted: Box::new(wanted) };
            let archived = self.replica().archive().search(search).await?;
            next = archived.next;
            // One that left the state between the two is in both.
            let known: BTreeSet<TaskId> = tasks.iter().map(|task| task.id).collect();
            tasks.extend(archived.tasks.into_iter().filter(|task| !known.contains(&task.id)));
        }
        let items =
            self.replica().with_state(|state| tasks.iter().map(|task| self.task_view(state, task)).collect());
        let next = next.map(|(at, id)| hex::encode(format!("{}/{id}", at.0)));
        Ok(Paged { items, next })
    }

    /// One task by id, ARN or a unique beginning of its id, also if it has left the state.
    ///
    /// # Errors
    /// As [`Operations::get_task`]; unavailable if only the archive can know and cannot be read.
    pub async fn find_task(
        &self,
        cluster: Option<&str>,
        text: &str,
        consistency: Consistency,
    ) -> Result<TaskView, OperationError> {
        let missing = match self.get_task(cluster, text, consistency).await {
            Err(error) if error.kind == ErrorKind::InvalidParameter => error,
            answer => return answer,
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

fn place(task: &Task) -> (Timestamp, TaskId) {
    (task.times.stopped_at.unwrap_or_default(), task.id)
}

fn read_place(text: &str) -> Option<(Timestamp, TaskId)> {
    let (at, id) = text.split_once('/')?;
    Some((Timestamp(at.parse().ok()?), id.parse().ok()?))
}
