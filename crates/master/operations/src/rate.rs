//! How often somebody may call, so that nobody takes the masters' time from others: the token buckets that ECS documents for
//! its API.
//!
//! Calls that ECS counts together share a bucket, which holds some and is filled again at a steady rate. On AWS they belong to
//! an account; here each user, each role (with all its tasks) and each operator has his own, at each master that he asks.

use crate::Operations;
use crate::access::Principal;
use crate::error::{ErrorKind, OperationError};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How much of ECS's rates callers get, in multiples of them. 0 is without limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RateLimits {
    /// Users, roles and operators whom policies bind.
    pub users: u32,
    /// Whoever may do everything, or could give himself the right to.
    pub administrators: u32,
}

impl Default for RateLimits {
    /// Far above what people, pipelines and Terraform do with a whole installation, far below what masters can bear.
    fn default() -> Self {
        Self { users: 10, administrators: 1000 }
    }
}

/// A bucket of ECS.
#[derive(Debug, Clone, Copy)]
struct Bucket {
    /// Calls that it holds when it is full.
    burst: u32,
    /// Calls that come in again.
    per_second: u32,
    /// As policies name them, without `ecs:`.
    actions: &'static [&'static str],
}

/// "Request throttling for the Amazon ECS API", in its order.
const BUCKETS: [Bucket; 19] = [
    of(
        20,
        1,
        &[
            "CreateCluster",
            "DeleteCluster",
            "PutClusterCapacityProviders",
            "UpdateCluster",
            "UpdateClusterSettings",
        ],
    ),
    of(50, 20, &["DescribeClusters", "ListClusters"]),
    of(20, 1, &["DeregisterTaskDefinition", "RegisterTaskDefinition"]),
    of(50, 20, &["DescribeTaskDefinition", "ListTaskDefinitions", "ListTaskDefinitionFamilies"]),
    of(5, 1, &["DeleteTaskDefinitions"]),
    of(10, 1, &["CreateCapacityProvider", "DeleteCapacityProvider", "UpdateCapacityProvider"]),
    of(50, 20, &["DescribeCapacityProviders"]),
    of(20, 10, &["TagResource", "UntagResource"]),
    of(50, 20, &["ListTagsForResource"]),
    of(10, 1, &["DeleteAccountSetting", "PutAccountSetting", "PutAccountSettingDefault"]),
    of(50, 20, &["ListAccountSettings"]),
    of(
        100,
        20,
        &[
            "DescribeContainerInstances",
            "DescribeTasks",
            "ListAttributes",
            "ListContainerInstances",
            "ListTasks",
        ],
    ),
    of(
        200,
        120,
        &[
            "RegisterContainerInstance",
            "SubmitAttachmentStateChanges",
            "SubmitContainerStateChange",
            "SubmitTaskStateChange",
        ],
    ),
    of(50, 5, &["CreateService", "DeleteService", "UpdateService"]),
    of(100, 20, &["DescribeServices", "ListServices"]),
    of(50, 20, &["DescribeServiceDeployments", "ListServiceDeployments"]),
    of(50, 20, &["DescribeServiceRevisions"]),
    of(200, 80, &["UpdateTaskProtection", "GetTaskProtection"]),
    of(10, 1, &["ListServicesByNamespace"]),
];

/// That of `RunTask`, `StopTask`, `ExecuteCommand` and the like. What that page does not speak of, and what ECS does not have, counts
/// with them.
const OTHERS: Bucket = of(100, 40, &[]);

/// Buckets that are kept at most before those that are full again are forgotten.
const KEPT_MAX: usize = 10_000;

const fn of(burst: u32, per_second: u32, actions: &'static [&'static str]) -> Bucket {
    Bucket { burst, per_second, actions }
}

/// Whose bucket, whether it is the one that only administrators have, and its place in the table.
type Key = (Principal, bool, usize);

/// What was taken out of the buckets.
#[derive(Debug, Default)]
pub(crate) struct Rates {
    limits: RateLimits,
    /// When each is full again. One that is not here is full.
    full_at: Mutex<BTreeMap<Key, Instant>>,
}

impl Rates {
    pub(crate) fn new(limits: RateLimits) -> Self {
        Self { limits, full_at: Mutex::default() }
    }

    /// Takes a call out of a bucket, if there is one in it.
    fn take(&self, principal: &Principal, action: &str, is_administrator: bool, now: Instant) -> bool {
        let multiple = if is_administrator { self.limits.administrators } else { self.limits.users };
        if multiple == 0 {
            return true;
        }
        let action = action.strip_prefix("ecs:").unwrap_or(action);
        let place = BUCKETS.iter().position(|bucket| bucket.actions.contains(&action));
        let bucket = place.map_or(OTHERS, |place| BUCKETS[place]);
        let refill = Duration::from_secs(1) / bucket.per_second.saturating_mul(multiple);
        let whole = refill.saturating_mul(bucket.burst.saturating_mul(multiple));
        let key = (counted(principal), is_administrator, place.unwrap_or(BUCKETS.len()));
        let mut full_at = self.full_at.lock();
        if full_at.len() >= KEPT_MAX {
            full_at.retain(|_, at| *at > now);
        }
        let is_full_at = full_at.get(&key).map_or(now, |at| *at.max(&now)) + refill;
        let is_in_it = is_full_at <= now + whole;
        if is_in_it {
            full_at.insert(key, is_full_at);
        }
        is_in_it
    }
}

/// Tasks share what their role has: else whoever runs many has many.
fn counted(principal: &Principal) -> Principal {
    match principal {
        Principal::Role { name, .. } => Principal::Role { name: name.clone(), session: String::new() },
        Principal::Root | Principal::User(_) | Principal::Operator(_) => principal.clone(),
    }
}

impl Operations {
    /// The same with other rates.
    #[must_use]
    pub fn with_rate_limits(self, limits: RateLimits) -> Self {
        Self { rates: Rates::new(limits).into(), ..self }
    }

    /// Counts a call, `action` being what policies call it. Surfaces ask here before they do anything for a caller.
    ///
    /// # Errors
    /// `ThrottlingException` for one too many; it may be made again a little later.
    pub fn count_call(&self, principal: &Principal, action: &str) -> Result<(), OperationError> {
        let now = Instant::now();
        // Who is an administrator is asked only of those who call that often.
        let is_in_time = self.rates.take(principal, action, false, now)
            || self.is_administrator(principal) && self.rates.take(principal, action, true, now);
        if is_in_time { Ok(()) } else { Err(OperationError::new(ErrorKind::Throttled, "Rate exceeded")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_model::UserName;

    fn user(name: &str) -> Principal {
        Principal::User(UserName::new(name).unwrap())
    }

    fn task(session: &str) -> Principal {
        Principal::Role { name: UserName::new("worker").unwrap(), session: session.into() }
    }

    fn as_on_aws() -> Rates {
        Rates::new(RateLimits { users: 1, administrators: 1 })
    }

    /// How many of many calls at one moment are let through.
    fn taken(rates: &Rates, principal: &Principal, action: &str, now: Instant) -> usize {
        (0..1000).filter(|_| rates.take(principal, action, false, now)).count()
    }

    #[test]
    fn a_bucket_is_emptied_at_once_and_filled_slowly() {
        let (rates, now) = (as_on_aws(), Instant::now());
        assert_eq!(taken(&rates, &user("ann"), "ecs:CreateCluster", now), 20);
        assert_eq!(taken(&rates, &user("ann"), "ecs:CreateCluster", now + Duration::from_millis(999)), 0);
        assert_eq!(taken(&rates, &user("ann"), "ecs:CreateCluster", now + Duration::from_secs(3)), 3);
        assert_eq!(taken(&rates, &user("ann"), "ecs:CreateCluster", now + Duration::from_secs(3600)), 20);
    }

    #[test]
    fn calls_of_one_kind_share_a_bucket_and_others_do_not() {
        let (rates, now) = (as_on_aws(), Instant::now());
        assert_eq!(taken(&rates, &user("ann"), "ecs:ListClusters", now), 50);
        assert_eq!(taken(&rates, &user("ann"), "ecs:DescribeClusters", now), 0);
        assert_eq!(taken(&rates, &user("ann"), "ecs:RunTask", now), 100);
        assert_eq!(taken(&rates, &user("ann"), "barque:PullImage", now), 0);
        assert_eq!(taken(&rates, &user("bob"), "ecs:DescribeClusters", now), 50);
    }

    #[test]
    fn the_tasks_of_a_role_share_what_it_has() {
        let (rates, now) = (as_on_aws(), Instant::now());
        assert_eq!(taken(&rates, &task("1"), "ecs:DescribeTasks", now), 100);
        assert_eq!(taken(&rates, &task("2"), "ecs:DescribeTasks", now), 0);
    }

    #[test]
    fn rates_are_multiples_and_none_is_none() {
        let now = Instant::now();
        let rates = |users| Rates::new(RateLimits { users, administrators: 1 });
        assert_eq!(taken(&rates(3), &user("ann"), "ecs:CreateCluster", now), 60);
        assert_eq!(taken(&rates(0), &user("ann"), "ecs:CreateCluster", now), 1000);
        assert_eq!(taken(&rates(u32::MAX), &user("ann"), "ecs:CreateCluster", now), 1000);
    }

    #[test]
    fn what_is_full_again_is_forgotten() {
        let (rates, now) = (as_on_aws(), Instant::now());
        for number in 0..KEPT_MAX {
            rates.take(&user(&format!("u{number}")), "ecs:RunTask", false, now);
        }
        rates.take(&user("ann"), "ecs:RunTask", false, now + Duration::from_secs(60));
        assert_eq!(rates.full_at.lock().len(), 1);
    }
}
