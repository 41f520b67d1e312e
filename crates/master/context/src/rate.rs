//! Per-caller rate limiting, using the token buckets that ECS documents for its API.
//!
//! Actions in the same ECS category share a bucket with a fixed burst size and refill rate. On AWS, buckets
//! are per account. Here each user, role (with all its sessions), operator and source of unsigned requests has
//! its own set on each master.

use crate::MasterContext;
use crate::access::Principal;
use crate::error::{ErrorKind, OperationError};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Rate limits as multiples of ECS's rates. 0 means unlimited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RateLimits {
    /// The multiple for users, roles and operators that policies restrict.
    pub users: u32,
    /// The multiple for principals that are unrestricted or can grant themselves any permission.
    pub administrators: u32,
}

impl Default for RateLimits {
    /// Well above the load that users, pipelines and Terraform generate, and well below the masters'
    /// capacity.
    fn default() -> Self {
        Self { users: 10, administrators: 1000 }
    }
}

/// The token bucket parameters of one ECS action category.
#[derive(Debug, Clone, Copy)]
struct Bucket {
    /// Bucket capacity, in calls.
    burst: u32,
    /// Refill rate, in calls per second.
    per_second: u32,
    /// IAM action names without the `ecs:` prefix.
    actions: &'static [&'static str],
}

/// The categories of "Request throttling for the Amazon ECS API", in the same order, and then other services.
const BUCKETS: [Bucket; 20] = [
    bucket(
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
    bucket(50, 20, &["DescribeClusters", "ListClusters"]),
    bucket(20, 1, &["DeregisterTaskDefinition", "RegisterTaskDefinition"]),
    bucket(50, 20, &["DescribeTaskDefinition", "ListTaskDefinitions", "ListTaskDefinitionFamilies"]),
    bucket(5, 1, &["DeleteTaskDefinitions"]),
    bucket(10, 1, &["CreateCapacityProvider", "DeleteCapacityProvider", "UpdateCapacityProvider"]),
    bucket(50, 20, &["DescribeCapacityProviders"]),
    bucket(20, 10, &["TagResource", "UntagResource"]),
    bucket(50, 20, &["ListTagsForResource"]),
    bucket(10, 1, &["DeleteAccountSetting", "PutAccountSetting", "PutAccountSettingDefault"]),
    bucket(50, 20, &["ListAccountSettings"]),
    bucket(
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
    bucket(
        200,
        120,
        &[
            "RegisterContainerInstance",
            "SubmitAttachmentStateChanges",
            "SubmitContainerStateChange",
            "SubmitTaskStateChange",
        ],
    ),
    bucket(50, 5, &["CreateService", "DeleteService", "UpdateService"]),
    bucket(100, 20, &["DescribeServices", "ListServices"]),
    bucket(50, 20, &["DescribeServiceDeployments", "ListServiceDeployments"]),
    bucket(50, 20, &["DescribeServiceRevisions"]),
    bucket(200, 80, &["UpdateTaskProtection", "GetTaskProtection"]),
    bucket(10, 1, &["ListServicesByNamespace"]),
    bucket(1000, 500, &["logs:PutLogEvents"]),
];

/// The bucket of `RunTask`, `StopTask`, `ExecuteCommand` and similar actions. Also used for actions that ECS
/// does not list or does not have.
const DEFAULT_BUCKET: Bucket = bucket(100, 40, &[]);

/// Number of tracked buckets at which full ones are evicted.
const TRACKED_BUCKETS_MAX: usize = 10_000;

const fn bucket(burst: u32, per_second: u32, actions: &'static [&'static str]) -> Bucket {
    Bucket { burst, per_second, actions }
}

/// The [payer](Principal::payer), whether this is the additional administrator bucket, the service, and the index in `BUCKETS`.
type Key = (String, bool, String, usize);

/// The fill state of all buckets.
#[derive(Debug, Default)]
pub(crate) struct RateLimiter {
    limits: Mutex<RateLimits>,
    /// When each bucket is full again. A bucket without an entry is full.
    full_at: Mutex<BTreeMap<Key, Instant>>,
}

impl RateLimiter {
    pub(crate) fn new(limits: RateLimits) -> Self {
        Self { limits: Mutex::new(limits), full_at: Mutex::default() }
    }

    /// Takes a token from the action's bucket. Returns false if the bucket is empty.
    fn take(&self, principal: &Principal, action: &str, is_administrator: bool, now: Instant) -> bool {
        let limits = *self.limits.lock();
        let multiple = if is_administrator { limits.administrators } else { limits.users };
        if multiple == 0 {
            return true;
        }
        // Other AWS services have buckets of their own. The native API shares those of ECS.
        let service = action.split_once(':').map(|(service, _)| service);
        let service = service.filter(|service| !matches!(*service, "ecs" | "barque")).unwrap_or_default();
        let action = action.strip_prefix("ecs:").unwrap_or(action);
        let index = BUCKETS.iter().position(|params| params.actions.contains(&action));
        let params = index.map_or(DEFAULT_BUCKET, |index| BUCKETS[index]);
        let refill = Duration::from_secs(1) / params.per_second.saturating_mul(multiple);
        let burst_window = refill.saturating_mul(params.burst.saturating_mul(multiple));
        let key = (principal.payer(), is_administrator, service.to_owned(), index.unwrap_or(BUCKETS.len()));
        let mut full_at = self.full_at.lock();
        if full_at.len() >= TRACKED_BUCKETS_MAX {
            full_at.retain(|_, at| *at > now);
        }
        let new_full_at = full_at.get(&key).map_or(now, |at| *at.max(&now)) + refill;
        let has_token = new_full_at <= now + burst_window;
        if has_token {
            full_at.insert(key, new_full_at);
        }
        has_token
    }
}

impl MasterContext {
    /// Changes the rate limits of this value and of all its clones.
    pub fn set_rate_limits(&self, limits: RateLimits) {
        *self.rates.limits.lock() = limits;
    }

    /// Gives this value rate limits of its own.
    #[must_use]
    pub fn with_rate_limits(self, limits: RateLimits) -> Self {
        Self { rates: RateLimiter::new(limits).into(), ..self }
    }

    /// Charges one call of the IAM action `action` to the principal. Surfaces call this before doing any work
    /// for a caller.
    ///
    /// # Errors
    ///
    /// Returns `ThrottlingException` if the limit is exceeded. The call can be retried later.
    pub fn check_rate_limit(&self, principal: &Principal, action: &str) -> Result<(), OperationError> {
        let now = Instant::now();
        // The administrator check runs only after the ordinary bucket is empty.
        let is_allowed = self.rates.take(principal, action, false, now)
            || self.is_administrator(principal) && self.rates.take(principal, action, true, now);
        if is_allowed { Ok(()) } else { Err(OperationError::new(ErrorKind::Throttled, "Rate exceeded")) }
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
        let claims = serde_json::json!({"role": "arn:aws:iam::000000000000:role/worker", "session": session});
        Principal::Role(std::sync::Arc::new(serde_json::from_value(claims).unwrap()))
    }

    fn aws_rates() -> RateLimiter {
        RateLimiter::new(RateLimits { users: 1, administrators: 1 })
    }

    /// Attempts 1000 calls at one instant and returns how many are allowed.
    fn count_allowed(rates: &RateLimiter, principal: &Principal, action: &str, now: Instant) -> usize {
        (0..1000).filter(|_| rates.take(principal, action, false, now)).count()
    }

    #[test]
    fn bucket_allows_burst_then_refills() {
        let rates = aws_rates();
        let now = Instant::now();
        assert_eq!(count_allowed(&rates, &user("ann"), "ecs:CreateCluster", now), 20);
        assert_eq!(
            count_allowed(&rates, &user("ann"), "ecs:CreateCluster", now + Duration::from_millis(999)),
            0
        );
        assert_eq!(count_allowed(&rates, &user("ann"), "ecs:CreateCluster", now + Duration::from_secs(3)), 3);
        assert_eq!(
            count_allowed(&rates, &user("ann"), "ecs:CreateCluster", now + Duration::from_secs(3600)),
            20
        );
    }

    #[test]
    fn buckets_are_per_category_and_principal() {
        let rates = aws_rates();
        let now = Instant::now();
        assert_eq!(count_allowed(&rates, &user("ann"), "ecs:ListClusters", now), 50);
        assert_eq!(count_allowed(&rates, &user("ann"), "ecs:DescribeClusters", now), 0);
        assert_eq!(count_allowed(&rates, &user("ann"), "ecs:RunTask", now), 100);
        assert_eq!(count_allowed(&rates, &user("ann"), "barque:PullImage", now), 0);
        assert_eq!(count_allowed(&rates, &user("bob"), "ecs:DescribeClusters", now), 50);
    }

    #[test]
    fn tasks_share_role_buckets() {
        let rates = aws_rates();
        let now = Instant::now();
        assert_eq!(count_allowed(&rates, &task("1"), "ecs:DescribeTasks", now), 100);
        assert_eq!(count_allowed(&rates, &task("2"), "ecs:DescribeTasks", now), 0);
    }

    #[test]
    fn multiple_scales_limit_and_zero_disables_it() {
        let now = Instant::now();
        let rates = |users| RateLimiter::new(RateLimits { users, administrators: 1 });
        assert_eq!(count_allowed(&rates(3), &user("ann"), "ecs:CreateCluster", now), 60);
        assert_eq!(count_allowed(&rates(0), &user("ann"), "ecs:CreateCluster", now), 1000);
        assert_eq!(count_allowed(&rates(u32::MAX), &user("ann"), "ecs:CreateCluster", now), 1000);
    }

    #[test]
    fn evicts_full_buckets() {
        let rates = aws_rates();
        let now = Instant::now();
        for number in 0..TRACKED_BUCKETS_MAX {
            rates.take(&user(&format!("u{number}")), "ecs:RunTask", false, now);
        }
        rates.take(&user("ann"), "ecs:RunTask", false, now + Duration::from_secs(60));
        assert_eq!(rates.full_at.lock().len(), 1);
    }
}
