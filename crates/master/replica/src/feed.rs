//! The states that tasks, instances and services passed through, from which ECS's events are derived.
//!
//! Every master fills its own feed while it applies entries, so a new leader continues at the position that its
//! predecessor committed. The feed is not part of the state: a snapshot installation leaves a gap, which is
//! reported to readers.

use barque_model::id::ServiceKey;
use barque_model::{ContainerInstance, Service, Task, Timestamp};
use barque_state::{Event, State, Subject};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// The feed is filled only while the store has a row of this kind.
pub const FEED_SUBSCRIPTION_KIND: &str = "events:subscription";

/// Maximum number of items. An item keeps a superseded value of a few kilobytes alive.
const ITEMS_MAX: usize = 32_768;

/// The log index of an item's entry, and the item's ordinal within that entry.
pub type FeedPosition = (u64, u32);

/// A resource as of the end of the entry that changed it.
#[derive(Debug, Clone)]
pub enum FeedSubject {
    /// A task.
    Task(Arc<Task>),
    /// A container instance whose status, connectivity or remaining resources changed.
    Instance(Arc<ContainerInstance>),
    /// A service.
    Service {
        /// The service before the entry; `None` if it is new.
        before: Option<Arc<Service>>,
        /// The service after the entry.
        after: Arc<Service>,
    },
}

impl FeedSubject {
    /// Returns whether this is the task of a Lambda function. Such a task causes no events, not even of its instance,
    /// because a function that reacts to them would otherwise be invoked by its own tasks, forever.
    #[must_use]
    pub fn is_function_task(&self, state: &State) -> bool {
        matches!(self, Self::Task(task) if is_function_task(state, task))
    }
}

fn is_function_task(state: &State, task: &Task) -> bool {
    match state.task_definition(&task.definition) {
        Some(definition) => barque_model::function::is_function_task(task, definition),
        // The definition of an outdated revision is purged once its tasks have stopped.
        None => task.started_by == "lambda" && task.group.starts_with("function:"),
    }
}

/// One change.
#[derive(Debug, Clone)]
pub struct FeedItem {
    /// The position, which is the same on every master.
    pub position: FeedPosition,
    /// The time of the entry.
    pub at: Timestamp,
    /// The resource.
    pub subject: FeedSubject,
}

/// The items between the reader's position and this one are missing from this master's feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeedGap(pub FeedPosition);

/// A bounded queue of changes.
#[derive(Debug, Default)]
pub(crate) struct Feed {
    items: VecDeque<FeedItem>,
    complete_after: FeedPosition,
    /// The latest value of each service; `None` without a subscription.
    services: Option<BTreeMap<ServiceKey, Arc<Service>>>,
}

impl Feed {
    /// Appends the changes of the entry that `state` applied last.
    pub(crate) fn record(&mut self, events: &[Event], state: &State) {
        if state.store().count(FEED_SUBSCRIPTION_KIND) == 0 {
            (self.items, self.services) = (VecDeque::new(), None);
            return;
        }
        let services = self.services.get_or_insert_with(|| {
            state.services().map(|service| (service.key.clone(), Arc::clone(service))).collect()
        });
        let mut subjects = Vec::new();
        let mut tasks = BTreeSet::new();
        let mut instances = BTreeSet::new();
        for event in events.iter().filter(|event| !matches!(event, Event::TagsChanged(_))) {
            if let Event::TaskStarted(task) | Event::TaskStopped(task) = event
                && !state.task(task.task).is_some_and(|task| is_function_task(state, task))
            {
                instances.extend(task.instance);
            }
            let subject = Subject::of(event, state);
            if let Event::ServiceDeleted(key) = event {
                services.remove(key);
            } else if let Subject::Service(after) = subject {
                let before = services.insert(after.key.clone(), Arc::clone(&after));
                subjects.push(FeedSubject::Service { before, after });
            } else if let Subject::Instance(instance) = subject {
                instances.insert(instance.id);
            } else if let Subject::Task(task) = subject
                && tasks.insert(task.id)
            {
                subjects.push(FeedSubject::Task(task));
            }
        }
        let instances = instances.into_iter().filter_map(|id| state.instance(id).cloned());
        for (subject, ordinal) in subjects.into_iter().chain(instances.map(FeedSubject::Instance)).zip(0..) {
            self.items.push_back(FeedItem {
                position: (state.last_applied(), ordinal),
                at: state.now(),
                subject,
            });
        }
        if let Some(evicted) = self.items.len().checked_sub(ITEMS_MAX + 1) {
            self.trim(self.items[evicted].position);
        }
    }

    /// Starts again from a snapshot.
    pub(crate) fn reset(&mut self, state: &State) {
        *self = Self { complete_after: (state.last_applied(), u32::MAX), ..Self::default() };
        self.record(&[], state);
    }

    pub(crate) fn after(&self, after: FeedPosition, count_max: usize) -> Result<Vec<FeedItem>, FeedGap> {
        if after < self.complete_after {
            return Err(FeedGap(self.complete_after));
        }
        let start = self.items.partition_point(|item| item.position <= after);
        Ok(self.items.range(start..).take(count_max).cloned().collect())
    }

    pub(crate) fn trim(&mut self, through: FeedPosition) {
        while let Some(item) = self.items.pop_front_if(|item| item.position <= through) {
            self.complete_after = item.position;
        }
    }
}
