//! A model of ECS and etcd on which plans are executed, one round per second. It checks the invariants of each step.

use super::super::*;
use crate::control_plane::execute::{add_member, apply_upgrade, set_stage};
use crate::control_plane::{ETCD_PEER_PORT, restore};
use crate::stored::{Member, SnapshotReason, Zone};
use std::collections::BTreeSet;

/// The version and the etcd member of an API server.
type Revision = (String, u32);

pub(super) struct World {
    pub(super) cluster: Cluster,
    pub(super) row: ControlPlane,
    pub(super) settings: Settings,
    pub(super) timers: Timers,
    pub(super) now: Timestamp,
    /// The state of the two instances of each zone, by name.
    pub(super) hosts: BTreeMap<String, HostState>,
    /// Whether the instances can take further members.
    pub(super) has_room: bool,
    /// The members that exit when they start.
    pub(super) broken: BTreeSet<u32>,
    pub(super) missing_version: &'static str,
    /// The images whose absence is known without a pull.
    pub(super) missing_images: BTreeSet<String>,
    pub(super) issues: Vec<Issue>,
    pub(super) history: Vec<Step>,
    pub(super) peers: Vec<Peer>,
    pub(super) started: BTreeMap<u32, Timestamp>,
    /// The revisions of each zone's tasks with their start times, oldest first.
    pub(super) servers: [Vec<(Revision, Timestamp)>; ZONES],
}

impl World {
    pub(super) fn new() -> Self {
        let zones =
            ["a", "b", "c"].map(|name| Zone { name: name.into(), version: "1.33".into(), ..Zone::default() });
        Self {
            cluster: Cluster {
                status: Status::Creating.into(),
                version: "1.33".into(),
                ..Cluster::default()
            },
            row: ControlPlane {
                zones: zones.into(),
                target_group_arn: "api".into(),
                ..ControlPlane::default()
            },
            settings: Settings::default(),
            timers: Timers::new(Timestamp(0)),
            now: Timestamp(0),
            hosts: ["a1", "a2", "b1", "b2", "c1", "c2"]
                .map(|name| (name.to_owned(), HostState::Active))
                .into(),
            has_room: true,
            broken: BTreeSet::new(),
            missing_version: "",
            missing_images: BTreeSet::new(),
            issues: Vec::new(),
            history: Vec::new(),
            peers: Vec::new(),
            started: BTreeMap::new(),
            servers: Default::default(),
        }
    }

    pub(super) fn active() -> Self {
        let mut world = Self::new();
        world.run(25);
        assert_eq!((world.cluster.status(), world.numbers()), (Status::Active, vec![1, 2, 3]));
        world.history.clear();
        world
    }

    pub(super) fn numbers(&self) -> Vec<u32> {
        self.row.members_in(Stage::Active).map(|member| member.number).collect()
    }

    pub(super) fn set_host_of(&mut self, number: u32, state: HostState) {
        self.hosts.insert(self.member(number).instance.clone(), state);
    }

    fn member(&self, number: u32) -> &Member {
        self.row.members.iter().find(|member| member.number == number).unwrap()
    }

    fn is_up(&self, number: u32) -> bool {
        self.started.contains_key(&number)
            && !self.broken.contains(&number)
            && matches!(self.hosts[&self.member(number).instance], HostState::Active | HostState::Draining)
    }

    /// A member's ID in this model is its number.
    fn is_voting(&self, peer: &Peer) -> bool {
        let number = peer.id.try_into().unwrap();
        let lifetime_ms = u64::from(self.settings.certificate_lifetime_s) * 1000;
        !peer.is_learner && self.is_up(number) && self.now.since_ms(self.started[&number]) <= lifetime_ms
    }

    fn has_quorum(&self) -> bool {
        let voters = self.peers.iter().filter(|peer| !peer.is_learner).count();
        self.peers.iter().filter(|peer| self.is_voting(peer)).count() * 2 > voters
    }

    fn is_healthy(&self, number: u32) -> bool {
        self.has_quorum()
            && self.peers.iter().any(|peer| peer.id == u64::from(number) && self.is_voting(peer))
    }

    fn is_ready(&self, ((version, etcd), started_at): &(Revision, Timestamp)) -> bool {
        version != self.missing_version && self.is_healthy(*etcd) && self.now.since_ms(*started_at) > 5000
    }

    pub(super) fn ready_zones(&self) -> usize {
        self.servers.iter().filter(|servers| servers.iter().any(|server| self.is_ready(server))).count()
    }

    fn revision(&self, zone: usize) -> Option<Revision> {
        Some((self.row.zones[zone].version.clone(), self.row.serving_member(zone)?.number))
    }

    fn observe_zone(&self, zone: usize) -> ZoneState {
        let hosts = self.hosts.iter().filter(|(name, state)| {
            self.has_room && name.starts_with(self.row.zone_name(zone)) && **state == HostState::Active
        });
        let latest = self.servers[zone].last();
        ZoneState {
            hosts: hosts
                .map(|(name, _)| Host { id: name.clone(), name: name.clone(), is_roomy: true })
                .collect(),
            image: self.row.zones[zone].version.clone(),
            service: latest.map(|((version, _), deployed_at)| ServiceState {
                failure: (version == self.missing_version)
                    .then(|| Failure::Image { image: version.clone(), cause: "not found".into() }),
                is_starting: false,
                deployed_at: *deployed_at,
            }),
            is_outdated: latest.is_some_and(|(revision, _)| Some(revision) != self.revision(zone).as_ref()),
            servers: Vec::from_iter(self.servers[zone].iter().map(|server| ApiServer {
                is_current: Some(server) == latest,
                is_running: server.0.0 != self.missing_version,
                is_ready: self.is_ready(server),
                is_complete: true,
                started_at: server.1,
            })),
        }
    }

    fn observe(&self) -> Observation {
        let member = |member: &Member| MemberState {
            host: self.hosts[&member.instance],
            service: self.started.get(&member.number).map(|at| ServiceState {
                failure: self.broken.contains(&member.number).then(|| Failure::Stopped("exit 1".into())),
                is_starting: false,
                deployed_at: *at,
            }),
            task: None,
            started_at: self.started.get(&member.number).copied().filter(|_| self.is_up(member.number)),
            is_healthy: self.is_healthy(member.number),
        };
        Observation {
            now: self.now,
            is_endpoint_ready: true,
            etcd_image: "etcd".into(),
            missing_images: self.missing_images.clone(),
            members: self.row.members.iter().map(|it| (it.number, member(it))).collect(),
            peers: self.has_quorum().then(|| self.peers.clone()),
            zones: (0..ZONES).map(|zone| self.observe_zone(zone)).collect(),
        }
    }

    pub(super) fn run(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.now = self.now.plus_ms(1000);
            for zone in 0..ZONES {
                if let Some(latest) = self.servers[zone].last().filter(|it| self.is_ready(it)).cloned() {
                    self.servers[zone] = vec![latest];
                }
            }
            let seen = self.observe();
            self.timers.update(&self.row, &seen);
            let Self { cluster, row, timers, settings, .. } = &*self;
            let plan = Input { cluster, row, seen: &seen, timers, settings }.plan();
            self.issues = plan.issues;
            if self.has_quorum() {
                self.row.set_requested_snapshot(SnapshotReason::Unspecified);
            }
            for step in plan.steps {
                let had_quorum = self.has_quorum() && !matches!(step, Step::Restore(_));
                self.execute(&step);
                assert!(self.has_quorum() || !had_quorum, "{step:?} has lost the quorum");
                self.history.push(step);
            }
            let is_explained = self.cluster.status() != Status::Creating || !self.issues.is_empty();
            assert!(is_explained, "the cluster does not say what it waits for");
        }
    }

    fn add_peer(&mut self, number: u32, is_learner: bool) {
        let url = self.row.member_url(self.member(number), ETCD_PEER_PORT);
        self.peers.push(Peer { id: number.into(), url, is_learner });
    }

    fn execute(&mut self, step: &Step) {
        let now_ms = self.now.0;
        match step {
            Step::AddMember { zone, host, stage, predecessor } => {
                add_member(&mut self.row, *zone, host, "etcd");
                let number = self.row.last_member;
                set_stage(&mut self.row, number, *stage, now_ms);
                predecessor.iter().for_each(|it| set_stage(&mut self.row, *it, Stage::Leaving, now_ms));
            }
            Step::SetStage(number, stage) => set_stage(&mut self.row, *number, *stage, now_ms),
            Step::StartMember(number) => {
                let is_new = self.started.insert(*number, self.now).is_none();
                if is_new && self.member(*number).stage() == Stage::Founding {
                    self.peers.clear();
                    self.add_peer(*number, false);
                }
            }
            // Like etcd, the model refuses a member while a voter is down.
            Step::AddLearner(_) if self.peers.iter().any(|it| !it.is_learner && !self.is_voting(it)) => {}
            Step::AddLearner(number) => self.add_peer(*number, true),
            Step::Promote(id) => {
                self.peers.iter_mut().filter(|it| it.id == *id).for_each(|it| it.is_learner = false)
            }
            Step::RemovePeer(id) => self.peers.retain(|peer| peer.id != *id),
            Step::Dispose(number) => {
                self.started.remove(number);
                self.row.members.retain(|member| member.number != *number);
            }
            Step::Restore(number) => {
                restore::conclude(&mut self.row, *number, None, now_ms);
                self.started.clear();
                self.peers.clear();
            }
            Step::FinishRestore => self.row.restore.as_mut().unwrap().set_status(RestoreStatus::Successful),
            Step::Deploy(zone) => self.servers[*zone].push((self.revision(*zone).unwrap(), self.now)),
            Step::Activate => self.cluster.set_status(Status::Active),
            Step::BeginUpgrade | Step::UpgradeZone(_) => {
                apply_upgrade(&mut self.row, &self.cluster, step, now_ms)
            }
            Step::FinishUpgrade { .. } => {
                apply_upgrade(&mut self.row, &self.cluster, step, now_ms);
                self.cluster.set_status(Status::Active);
            }
        }
    }
}
