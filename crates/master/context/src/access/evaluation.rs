//! Runs policy evaluations so that none holds up the threads that serve health checks and Raft.
//!
//! Cheap evaluations run in place. The others run one at a time on the blocking pool, where principals take turns.

use super::Principal;
use super::access_request::{AccessRequest, Requirement};
use crate::MasterContext;
use crate::error::{ErrorKind, OperationError};
use barque_policy::{Denial, Document, Permissions, Request, ResourcePolicy};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use tokio::sync::Mutex;

/// The [cost](Permissions::cost) up to which a call's evaluations run in place: about a millisecond.
pub(super) const INLINE_COST_MAX: u64 = 1_000_000;
/// The cost above which a call is refused: about a tenth of a second. A request for 100 resources under policies that
/// list 1,000 ARNs for its action stays below it.
const COST_MAX: u64 = 100_000_000;
/// Number of queues. Principals that share one wait for each other.
const LANES: usize = 32;

/// An access request with its parsed resource policy.
pub(crate) struct Evaluation {
    pub(crate) request: AccessRequest,
    pub(crate) document: Option<Document>,
    /// Set if `document` is a trust policy; see [`ResourcePolicy::trusted_ids`].
    pub(crate) trusted_ids: Option<BTreeMap<String, String>>,
}

impl Evaluation {
    fn request(&self) -> Request<'_> {
        let AccessRequest { action, resource, alias, keys, .. } = &self.request;
        let trusted_ids = self.trusted_ids.as_ref();
        let resource_policy = self.document.as_ref().map(|document| ResourcePolicy { document, trusted_ids });
        Request {
            action,
            resource: resource.as_deref(),
            alias: alias.as_deref(),
            context: keys,
            resource_policy,
        }
    }

    pub(super) fn cost(&self, permissions: &Permissions) -> u64 {
        let cost = permissions.cost(self.request());
        let Requirement::NoNamedDeny(own) = &self.request.requirement else { return cost };
        cost + permissions.cost(Request { resource: Some(own), alias: None, ..self.request() })
    }

    pub(super) fn run(&self, permissions: &Permissions) -> Result<(), Denial> {
        match &self.request.requirement {
            Requirement::Allow => permissions.evaluate(self.request()),
            Requirement::NoDeny => permissions.find_deny(self.request(), None),
            Requirement::NoNamedDeny(own) => permissions.find_deny(self.request(), Some(own)),
        }
    }
}

/// The queues for the blocking pool. Only the head of each lane waits for the worker, and tokio's locks are fair.
#[derive(Default)]
pub(super) struct Lanes {
    hasher: RandomState,
    lanes: [Mutex<()>; LANES],
    worker: Arc<Mutex<()>>,
}

impl MasterContext {
    /// Runs `evaluations` for `principal`, and returns each with its result.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if they would take too long.
    pub(crate) async fn evaluate(
        &self,
        principal: &Principal,
        permissions: &Arc<Permissions>,
        evaluations: Vec<Evaluation>,
    ) -> Result<Vec<(AccessRequest, Result<(), Denial>)>, OperationError> {
        let mut cost = 0;
        for evaluation in &evaluations {
            cost += evaluation.cost(permissions);
            if cost > COST_MAX {
                return Err(too_costly(&evaluation.request.action));
            }
        }

        let permissions = Arc::clone(permissions);
        let run_all = move || {
            let run = |evaluation: Evaluation| {
                let result = evaluation.run(&permissions);
                (evaluation.request, result)
            };
            evaluations.into_iter().map(run).collect()
        };
        if cost <= INLINE_COST_MAX {
            return Ok(run_all());
        }

        let Lanes { hasher, lanes, worker } = &*self.access.lanes;
        let lane = usize::try_from(hasher.hash_one(principal.payer()) % LANES as u64).unwrap_or_default();
        let _turn = lanes[lane].lock().await;
        // The job owns the lock, because it continues if the caller disconnects.
        let worker = Arc::clone(worker).lock_owned().await;
        let job = tokio::task::spawn_blocking(move || {
            let _worker = worker;
            run_all()
        });
        job.await.map_err(|error| OperationError::new(ErrorKind::Server, error.to_string()))
    }
}

fn too_costly(action: &str) -> OperationError {
    OperationError::invalid(format!(
        "Evaluating the policies for {action} would take too long. Name fewer resources, or shorten the values and \
         the wildcard patterns that the policies compare."
    ))
}
