//! The resource kinds and their relations.

use barque_model::Scope;
use barque_outbox::stored::{Delivery, Subscription};
use barque_service_kit::{IndexEntry, Key, Reference, Resource, StoreError, View};

use crate::stored::{
    ApiDestination, Connection, Cursor, EventBus, Rule, Schedule, ScheduleGroup, Target, TargetStatus, Timer,
};
use crate::target::definition::TargetKind;

/// The name of the event bus and of the schedule group that always exist.
pub(crate) const DEFAULT: &str = "default";
/// The index of all rules by their bus.
pub(crate) const BUS_INDEX: &str = "bus";
/// The index of the enabled rules with a pattern, by their bus.
pub(crate) const LISTENS_INDEX: &str = "listens";

/// Returns the ARN of a resource in this region and account.
pub(crate) fn arn(scope: &Scope, service: &str, resource: &str) -> String {
    scope.arn(service, resource)
}

/// Returns the resource part of an ARN of `service` in this region and account.
pub(crate) fn parse_arn<'a>(scope: &Scope, service: &str, text: &'a str) -> Option<&'a str> {
    text.strip_prefix(&arn(scope, service, ""))
}

/// Parses `KIND/ID`.
pub(crate) fn parse_key(text: &str) -> Key {
    let (kind, id) = text.split_once('/').unwrap_or_default();
    Key::new(kind, id)
}

/// Returns whether the target, schedule or subscription that owns a queue exists, or `None` for the queue of another service.
pub(crate) fn owner_exists(view: &View<'_>, queue: &str) -> Result<Option<bool>, StoreError> {
    let key = parse_key(queue);
    Ok(match key.kind.as_str() {
        Target::KIND => Some(view.get::<Target>(&key.id)?.is_some()),
        Schedule::KIND => Some(view.get::<Schedule>(&key.id)?.is_some()),
        crate::stored::Subscription::KIND => {
            Some(view.get::<crate::stored::Subscription>(&key.id)?.is_some())
        }
        _ => None,
    })
}

/// The state of a rule or schedule that starts tasks.
pub(crate) struct Activation {
    is_enabled: bool,
    /// Increases whenever the rule or schedule is enabled again.
    pub(crate) generation: u64,
}

/// Returns the state of a queue's owner, or `None` if there is none or the target is not a cluster.
pub(crate) fn activation(
    view: &View<'_>,
    queue: &str,
    target_arn: &str,
) -> Result<Option<Activation>, StoreError> {
    if TargetKind::of(view.scope(), target_arn) != Some(TargetKind::Cluster) {
        return Ok(None);
    }

    let owner = parse_key(queue);
    let state = match owner.id.rsplit_once('/').filter(|_| owner.kind == Target::KIND) {
        Some((rule_id, _)) => view.get::<Rule>(rule_id)?.map(|rule| (rule.is_enabled, rule.generation)),
        None => view.get::<Timer>(queue)?.map(|timer| (timer.is_enabled, timer.generation)),
    };
    Ok(state.map(|(is_enabled, generation)| Activation { is_enabled, generation }))
}

/// Returns whether a delivery would start a task for a rule or schedule that has been disabled since, however briefly.
pub(crate) fn is_withdrawn(view: &View<'_>, delivery: &Delivery) -> Result<bool, StoreError> {
    let owner = activation(view, &delivery.queue, &delivery.target_arn)?;
    Ok(owner.is_some_and(|owner| !owner.is_enabled || owner.generation != delivery.generation))
}

/// Returns `None` for an empty text, which is how an unset member is stored.
pub(crate) fn optional(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// Generates a version 4 UUID.
pub(crate) fn uuid() -> String {
    let hex = format!("{:032x}", rand::random::<u128>() & !(0xf << 76 | 0b11 << 62) | 4 << 76 | 0b10 << 62);
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

impl Resource for EventBus {
    const KIND: &'static str = "events:event-bus";
    const QUOTA: u32 = 100;

    fn id(&self) -> String {
        self.name.clone()
    }
}

impl Resource for Rule {
    const KIND: &'static str = "events:rule";
    const QUOTA: u32 = 2_000;

    fn id(&self) -> String {
        format!("{}/{}", self.bus, self.name)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let listens = (self.is_enabled && !self.event_pattern.is_empty()).then_some(LISTENS_INDEX);
        [BUS_INDEX].into_iter().chain(listens).map(|index| IndexEntry::new(index, &self.bus)).collect()
    }

    fn references(&self) -> Vec<Reference> {
        (self.bus != DEFAULT).then(|| Reference::restrict(EventBus::key(&self.bus))).into_iter().collect()
    }
}

impl Resource for Target {
    const KIND: &'static str = "events:target";

    fn id(&self) -> String {
        format!("{}/{}", self.rule_id, self.target_id)
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::restrict(Rule::key(&self.rule_id))]
    }
}

impl Resource for Connection {
    const KIND: &'static str = "events:connection";
    const QUOTA: u32 = 3_000;

    fn id(&self) -> String {
        self.name.clone()
    }
}

impl Resource for ApiDestination {
    const KIND: &'static str = "events:api-destination";
    const QUOTA: u32 = 3_000;

    fn id(&self) -> String {
        self.name.clone()
    }
}

impl Resource for ScheduleGroup {
    const KIND: &'static str = "scheduler:schedule-group";
    const QUOTA: u32 = 500;

    fn id(&self) -> String {
        self.name.clone()
    }
}

impl Resource for Schedule {
    const KIND: &'static str = "scheduler:schedule";
    const QUOTA: u32 = 10_000;

    fn id(&self) -> String {
        format!("{}/{}", self.group, self.name)
    }

    fn references(&self) -> Vec<Reference> {
        (self.group != DEFAULT)
            .then(|| Reference::cascade(ScheduleGroup::key(&self.group)))
            .into_iter()
            .collect()
    }
}

impl Resource for Timer {
    const KIND: &'static str = "events:timer";

    fn id(&self) -> String {
        self.owner.clone()
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(parse_key(&self.owner))]
    }
}

impl Resource for TargetStatus {
    const KIND: &'static str = "events:target-status";

    fn id(&self) -> String {
        self.owner.clone()
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(parse_key(&self.owner))]
    }
}

impl Resource for Cursor {
    const KIND: &'static str = "events:cursor";

    fn id(&self) -> String {
        DEFAULT.to_owned()
    }

    fn references(&self) -> Vec<Reference> {
        vec![Reference::cascade(Subscription::key(DEFAULT))]
    }
}
