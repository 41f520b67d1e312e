//! The instances that should have a daemon.

use crate::start;
use crate::view;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use barque_model::{InstanceId, Resources, Service, Task};
use barque_placement::{Candidate, Devices, Refusal, Request, Verdict, View, check};
use barque_state::State;

/// The instances of a cluster as a DAEMON service sees them.
pub(super) struct Fleet {
    /// One task of the service.
    pub(super) request: Request,
    view: View,
    homes: BTreeSet<InstanceId>,
    verdicts: Vec<(InstanceId, Verdict)>,
}

impl Fleet {
    /// Looks at all of them. `None` if the definition is gone or one of its constraints cannot be read.
    pub(super) fn muster(state: &State, service: &Service) -> Option<Self> {
        let mut request = start::request(state, service, service.primary()?, 1)?;
        request.distinct_instance = true;
        let view = view::counted(state, &service.key.cluster, &request);
        let demand = Demand::of(&request);
        let homes = view.candidates().iter().filter(|candidate| demand.is_met_by(candidate));
        let homes = homes.map(|candidate| candidate.instance.id).collect();
        Some(Self { request, view, homes, verdicts: Vec::new() })
    }

    /// How many instances should have a task.
    pub(super) fn size(&self) -> u32 {
        crate::census::count(self.homes.iter())
    }

    /// Whether an instance should have one.
    pub(super) fn is_home(&self, instance: InstanceId) -> bool {
        self.homes.contains(&instance)
    }

    /// Instances that should have one and have none, not even one that is on its way out.
    pub(super) fn vacant(&self) -> impl Iterator<Item = &Candidate> {
        let is_vacant = |candidate: &&Candidate| {
            self.is_home(candidate.instance.id) && candidate.group(&self.request.group).present == 0
        };
        self.view.candidates().iter().filter(is_vacant)
    }

    /// Whether a new task would fit once this one is gone. If not, it is remembered why.
    pub(super) fn fits_in_place_of(&mut self, state: &State, task: &Task) -> bool {
        let Some(instance) = task.instance else { return false };
        let Some(candidate) = view::without(state, instance, &[task]) else { return false };
        match check(&self.request, &candidate) {
            Ok(()) => true,
            Err(verdict) => {
                self.verdicts.push((instance, verdict));
                false
            }
        }
    }

    /// Why no new task fits in place of the old ones that were asked about, and on the `vacancies`.
    pub(super) fn refusal(&mut self, vacancies: Vec<(InstanceId, Verdict)>) -> Option<Refusal> {
        let mut verdicts = core::mem::take(&mut self.verdicts);
        verdicts.extend(vacancies);
        verdicts.sort_unstable_by_key(|(instance, _)| *instance);
        (!verdicts.is_empty()).then(|| Refusal { count: crate::census::count(verdicts.iter()), verdicts })
    }
}

/// What an instance must be for a daemon to belong there, whether or not there is room at the moment.
#[derive(Debug)]
pub(super) struct Demand(Request);

impl Demand {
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
