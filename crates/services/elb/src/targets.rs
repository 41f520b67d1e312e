//! The registration of targets, for both APIs.

use barque_routing::elb::{Member, Target, TargetGroup, find_instance};
use barque_service_kit::{Code, Error, Key, Resource, Transaction, View};

use crate::balancer::TARGETS_MAX;
use crate::code;

/// Returns the registered and draining targets of a group, including the tasks of ECS services.
pub(crate) fn members(view: &View<'_>, group: &TargetGroup) -> Result<Vec<Member>, Error> {
    let members = view.with_state(|state| group.members(view, state));
    Ok(members.ok_or_else(|| Error::new(Code::Internal, "The state of the cluster is not available."))??)
}

/// Returns whether `id` denotes exactly one container instance.
pub(crate) fn is_instance(view: &View<'_>, id: &str) -> bool {
    view.with_state(|state| find_instance(state, id).is_some()).unwrap_or(false)
}

/// Registers targets with `owner`, a target group or Classic load balancer. A draining target returns to service.
pub(crate) fn register(tx: &mut Transaction<'_>, owner: &Key, targets: Vec<Target>) -> Result<(), Error> {
    for target in targets {
        if tx.get::<Target>(&target.id())?.is_none_or(|old| old.drain_ends_at_ms != 0) {
            tx.put(&Target { registered_at_ms: tx.now().0, ..target })?;
        }
    }
    if tx.referrers::<Target>(owner, None).count() > TARGETS_MAX {
        return Err(Error::new(
            code::TOO_MANY_TARGETS,
            format!("At most {TARGETS_MAX} targets can be registered"),
        ));
    }
    Ok(())
}

/// Starts to drain the target with the row ID `id`. Returns whether it has a row.
pub(crate) fn deregister(tx: &mut Transaction<'_>, id: &str, delay_s: u32) -> Result<bool, Error> {
    let Some(target) = tx.get::<Target>(id)? else { return Ok(false) };
    if delay_s == 0 {
        tx.delete::<Target>(id)?;
    } else if target.drain_ends_at_ms == 0 {
        tx.put(&Target { drain_ends_at_ms: tx.now().0 + u64::from(delay_s) * 1000, ..target.value })?;
    }
    Ok(true)
}
