//! The instances that should run a daemon task.

use crate::{start, view};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use barque_model::{InstanceId, Resources, Service, Task};
use barque_placement::{Candidate, Devices, FilterFailure, PlacementFailure, Request, View, check};
use barque_state::State;

/// The instances of a cluster, from the perspective of one DAEMON service.
pub(super) struct Fleet {
    /// The placement request for one task of the service.
    pub(super) request: Request,
    view: View,
    eligible: BTreeSet<InstanceId>,
    failures: Vec<(InstanceId, FilterFailure)>,
}

impl Fleet {
    /// Evaluates all instances of the cluster. Returns `None` if the definition is missing or a constraint
    /// cannot be parsed.
    pub(super) fn survey(state: &State, service: &Service) -> Option<Self> {
        let mut request = start::request(state, service, service.primary()?, 1)?;
        request.distinct_instance = true;
        let view = view::for_daemons(state, &service.key.cluster, &request);
        let eligibility = Eligibility::of(&request);
        let eligible = view.candidates().iter().filter(|candidate| eligibility.is_met_by(candidate));
        let eligible = eligible.map(|candidate| candidate.instance.id).collect();
        Some(Self { request, view, eligible, failures: Vec::new() })
    }

    /// Returns the number of instances that should run a task.
    pub(super) fn size(&self) -> u32 {
        crate::service_tasks::count(self.eligible.iter())
    }

    /// Returns whether the instance should run a task.
    pub(super) fn is_eligible(&self, instance: InstanceId) -> bool {
        self.eligible.contains(&instance)
    }

    /// Returns the eligible instances that have no task, not even a stopping one.
    pub(super) fn vacant(&self) -> impl Iterator<Item = &Candidate> {
        let is_vacant = |candidate: &&Candidate| {
            self.is_eligible(candidate.instance.id) && candidate.group(&self.request.group).present == 0
        };
        self.view.candidates().iter().filter(is_vacant)
    }

    /// Returns whether a new task would fit once `task` has stopped, and records the reason if not.
    pub(super) fn fits_in_place_of(&mut self, state: &State, task: &Task) -> bool {
        let Some(instance) = task.instance else { return false };
        let Some(candidate) = view::candidate_without(state, instance, &[task]) else { return false };
        match check(&self.request, &candidate) {
            Ok(()) => true,
            Err(failure) => {
                self.failures.push((instance, failure));
                false
            }
        }
    }

    /// Combines the recorded replacement failures with the failures on `vacancies`.
    pub(super) fn placement_failure(
        &mut self,
        vacancies: Vec<(InstanceId, FilterFailure)>,
    ) -> Option<PlacementFailure> {
        let mut failures = core::mem::take(&mut self.failures);
        failures.extend(vacancies);
        failures.sort_unstable_by_key(|(instance, _)| *instance);
        (!failures.is_empty()).then(|| PlacementFailure {
            count: crate::service_tasks::count(failures.iter()),
            reasons: failures,
            new_machine: None,
            is_on_pool: false,
        })
    }
}

/// The conditions under which an instance should run a daemon, ignoring its current free capacity.
#[derive(Debug)]
pub(super) struct Eligibility(Request);

impl Eligibility {
    pub(super) fn of(daemon: &Request) -> Self {
        Self(Request {
            resources: Resources::default(),
            devices: Devices::default(),
            ports: Vec::new(),
            interfaces: 0,
            distinct_instance: false,
            ..daemon.clone()
        })
    }

    pub(super) fn is_met_by(&self, candidate: &Candidate) -> bool {
        check(&self.0, candidate).is_ok()
    }
}
