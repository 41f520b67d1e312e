//! The stored messages and their resource kinds.
#![allow(unreachable_pub, reason = "prost generates public items")]

use barque_reconcile::capacity::SCALING_GROUP_KIND;
use barque_service_kit::{Error, Reference, Resource, View};

include!(concat!(env!("OUT_DIR"), "/barque.autoscaling.v1.rs"));

/// Implements [`Resource`]. A kind with an expression for its ID belongs to a group and is deleted with it.
macro_rules! resource {
    ($message:ident, $kind:expr, $quota:expr $(, |$this:ident| $id:expr)?) => {
        impl Resource for $message {
            const KIND: &'static str = $kind;
            const QUOTA: u32 = $quota;

            resource!(@id $($this $id)?);
        }
    };
    (@id) => {
        fn id(&self) -> String {
            self.name.clone()
        }
    };
    (@id $this:ident $id:expr) => {
        fn id(&self) -> String {
            let $this = self;
            $id
        }

        fn references(&self) -> Vec<Reference> {
            vec![Reference::cascade(Group::key(&self.group))]
        }
    };
}

/// The number of activities that a group keeps.
pub(crate) const ACTIVITIES_KEPT: u32 = 200;

resource!(Group, SCALING_GROUP_KIND, 500);
resource!(LaunchConfiguration, "autoscaling:launch-configuration", 1000);
resource!(Hook, "autoscaling:lifecycle-hook", 10_000, |hook| child_id(&hook.group, &hook.name));
resource!(Policy, "autoscaling:policy", 10_000, |policy| child_id(&policy.group, &policy.name));
resource!(ScheduledAction, "autoscaling:scheduled-action", 10_000, |it| child_id(&it.group, &it.name));
resource!(Refresh, "autoscaling:instance-refresh", 100_000, |it| history_id(&it.group, it.number));
resource!(Activity, "autoscaling:activity", Group::QUOTA * ACTIVITIES_KEPT, |it| history_id(
    &it.group, it.number
));

/// Returns the ID of a named resource of a group. Group names contain no colon.
pub(crate) fn child_id(group: &str, name: &str) -> String {
    format!("{group}:{name}")
}

/// Returns an ID that sorts the newest entry first.
pub(crate) fn history_id(group: &str, number: u64) -> String {
    format!("{group}:{:020}", u64::MAX - number)
}

/// Returns the prefix of the IDs that belong to a group, or to any group.
pub(crate) fn prefix(group: Option<&str>) -> String {
    group.map(|group| child_id(group, "")).unwrap_or_default()
}

/// Returns the message with this ID.
pub(crate) fn get<R: Resource>(view: &View<'_>, id: &str) -> Result<Option<R>, Error> {
    Ok(view.get::<R>(id)?.map(|stored| stored.value))
}

/// Returns the resources of a kind that belong to a group.
pub(crate) fn of_group<R: Resource>(view: &View<'_>, group: &str) -> Result<Vec<R>, Error> {
    view.list::<R>(&prefix(Some(group)), None).map(|stored| Ok(stored?.value)).collect()
}
