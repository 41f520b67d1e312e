//! Streams state changes to watchers.

use crate::{Consistency, OperationError, Operations, Readable};
use barque_context::access::{Decision, Permission, ResourceType};
use barque_model::ClusterName;
use barque_replica::{Change, CursorExpired};
use barque_state::{Event, State, Subject};
use tokio::sync::watch;

const ACTION: &str = "barque:Watch";
/// Maximum number of changes returned at once.
const BATCH_MAX: usize = 256;

/// A cursor over state changes, in log order and without gaps.
#[derive(Debug)]
pub struct Watch {
    operations: Operations,
    applied: watch::Receiver<u64>,
    after: u64,
}

impl Operations {
    /// Watches the changes after a log index, for a caller that wants those of `cluster` or of all clusters. `None`
    /// starts at the current index. The caller passes each change through [`Operations::visible_changes`].
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException`, or an unavailable error if this master lags and has no leader.
    pub async fn watch(&self, cluster: Option<&str>, after: Option<u64>) -> Result<Watch, OperationError> {
        self.authorize(permission(ACTION, cluster)).await?;

        let applied = self.replica().applied();
        let after = after.unwrap_or_else(|| *applied.borrow());

        // A cursor that is ahead of the log counts as expired, so a lagging master must catch up first.
        let is_ahead = after > *applied.borrow();
        if is_ahead {
            self.ready(Consistency::Linearizable).await?;
        }
        Ok(Watch { operations: self.clone(), applied, after })
    }

    /// Removes the changes that the caller may not watch, or whose object a policy denies it. A change whose object
    /// the caller merely lacks the permission to describe loses its value.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the caller's credentials have been revoked.
    pub async fn visible_changes<'e>(
        &self,
        changes: Vec<(&'e Event, Subject)>,
    ) -> Result<Vec<(&'e Event, Subject)>, OperationError> {
        let watchable = |(event, value): &(&Event, Subject)| {
            // The ID of a row is the name of a resource of another service.
            if matches!(event, Event::ResourceChanged(_)) {
                return vec![permission(ACTION, None), Permission::new("barque:InspectResources")];
            }
            if let Event::InstanceDeregistered(id) = event {
                return self.replica().with_state(|state| {
                    let instance = state.deregistered_instance(*id).or_else(|| state.instance(*id));
                    event_permissions(ACTION, instance.map(|instance| &instance.cluster), &[])
                });
            }
            event_permissions(ACTION, event.cluster().or(value.cluster()), &[])
        };
        let watchable = self.decide(&changes, watchable).await?;
        let readable = self.decide(&changes, |(_, value)| value.read_permissions(self.scope())).await?;

        let visible = |((event, value), decisions)| match decisions {
            (Decision::Allowed, Decision::Allowed) => Some((event, value)),
            (Decision::Allowed, Decision::NotAllowed) => Some((event, Subject::Absent)),
            (Decision::Allowed, Decision::Denied) | (Decision::NotAllowed | Decision::Denied, _) => None,
        };
        Ok(changes.into_iter().zip(watchable.into_iter().zip(readable)).filter_map(visible).collect())
    }
}

/// Returns the permission to follow the events of `cluster`, or those of the whole installation.
pub(crate) fn permission(action: &'static str, cluster: Option<&str>) -> Permission {
    let permission = Permission::new(action);
    if cluster.is_some() { permission.on_cluster(cluster).in_cluster(cluster) } else { permission }
}

/// Returns the permissions to see an event of `cluster` about `subjects`, which are named as in past events.
pub(crate) fn event_permissions(
    action: &'static str,
    cluster: Option<&ClusterName>,
    subjects: &[String],
) -> Vec<Permission> {
    let own = permission(action, cluster.map(ClusterName::as_str));
    let Some(cluster) = cluster.map(ClusterName::as_str) else { return vec![own] };

    let describe = |subject: &String| match subject.split_once('/') {
        Some((_, service)) => Permission::new("ecs:DescribeServices").on(ResourceType::Service, [service]),
        None => Permission::new("ecs:DescribeTasks").on(ResourceType::Task, [subject]),
    };
    let described = subjects.iter().map(|subject| describe(subject).in_cluster(Some(cluster)));
    let described = described.chain([permission("ecs:DescribeClusters", Some(cluster))]);
    [own].into_iter().chain(described.map(Permission::unless_denied)).collect()
}

impl Watch {
    /// Returns the log index up to which all changes have been delivered.
    #[must_use]
    pub fn cursor(&self) -> u64 {
        self.after
    }

    /// Waits until the cursor advances, and returns the changes that it has passed, which may be none. Returns `None`
    /// when this master stops.
    ///
    /// # Errors
    ///
    /// Returns [`CursorExpired`] if the changes after the cursor are no longer retained, or if the cursor is ahead of
    /// the log, as after the restore of a backup.
    pub async fn next(&mut self) -> Result<Option<Vec<Change>>, CursorExpired> {
        loop {
            let applied = *self.applied.borrow_and_update();

            // The history has an entry shortly before its index is published.
            let is_ahead = self.after > applied
                && self.after > self.operations.replica().with_state(State::last_applied);
            if is_ahead {
                return Err(CursorExpired { oldest: applied, after: self.after });
            }

            let changes = self.operations.replica().changes_after(self.after, BATCH_MAX)?;
            if let Some(last) = changes.last() {
                self.after = last.index;
                return Ok(Some(changes));
            }
            // Entries without events produce no change, but the cursor can still advance past them.
            if applied > self.after {
                self.after = applied;
                return Ok(Some(Vec::new()));
            }
            tokio::select! {
                changed = self.applied.changed() => if changed.is_err() { return Ok(None) },
                _ = self.operations.replica().halted() => return Ok(None),
            }
        }
    }
}
