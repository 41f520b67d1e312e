//! Plans the membership of etcd: its foundation, its growth to three members, replacements and restores.

use super::timers::Part;
use super::{HostState, Input, START_RETRY_MS, Step};
use crate::control_plane::etcd::Peer;
use crate::control_plane::{ETCD_PEER_PORT, ZONES};
use crate::stored::{Member, RestoreStatus, Stage};
use barque_model::Timestamp;

/// How long a zone may have two voters while its API server moves to the new one. Losing that zone would lose the
/// quorum.
const HANDOVER_MS_MAX: u64 = 120_000;
/// A member that is being replaced leaves early after this long, but not because of a single slow probe.
const DOWN_AFTER_MS: u64 = 10_000;
/// A running learner gets this many times the member timeout, because it has to copy the database.
const CATCH_UP_TIMEOUTS: u64 = 5;

impl Input<'_> {
    pub(super) fn member_steps(&self) -> Vec<Step> {
        let mut steps = Vec::from_iter(self.row.members.iter().filter_map(|member| self.advance(member)));
        if self.restore_status() == RestoreStatus::Copying {
            if self.row.members_in(Stage::Restoring).next().is_none() {
                steps.extend(self.found(Stage::Restoring));
            }
        } else if !steps.iter().any(|step| matches!(step, Step::SetStage(..))) {
            steps.extend(self.remove_unwanted_peer().or_else(|| self.add_member()));
        }
        steps
    }

    fn peer(&self, member: &Member) -> Option<&Peer> {
        let url = self.row.member_url(member, ETCD_PEER_PORT);
        self.seen.peers.iter().flatten().find(|peer| peer.url == url)
    }

    /// Returns the next step in the life of a member.
    fn advance(&self, member: &Member) -> Option<Step> {
        let state = self.state(member);
        let number = member.number;
        let peer = self.peer(member);
        let needs_start = state.service.as_ref().is_none_or(|service| self.should_retry(service));
        let start = needs_start.then_some(Step::StartMember(number));
        let enter = |it| Some(Step::SetStage(number, it));
        let is_hopeless = self.is_lost(member) || member.image != self.seen.etcd_image;
        match member.stage() {
            Stage::Restoring if self.restore_status() != RestoreStatus::Copying => enter(Stage::Removed),
            // The previous leader may have begun to fill the volume, and etcdutl requires an empty one.
            Stage::Restoring if Timestamp(member.staged_at_ms) < self.timers.started_at => {
                enter(Stage::Removed)
            }
            Stage::Restoring if state.started_at.is_some() => Some(Step::Restore(number)),
            Stage::Restoring if is_hopeless => enter(Stage::Removed),
            Stage::Founding | Stage::Joining if state.is_healthy => enter(Stage::Active),
            // A restored member has the only copy of the data outside the blob store.
            Stage::Founding if is_hopeless && !member.is_restored => enter(Stage::Removed),
            Stage::Restoring | Stage::Founding => start,
            Stage::Joining => match peer {
                Some(peer) if !peer.is_learner => enter(Stage::Active),
                _ if self.seen.peers.is_none() => None,
                _ if is_hopeless => enter(Stage::Leaving),
                None => (!self.has_unwanted_peers()).then_some(Step::AddLearner(number)),
                Some(peer) if state.started_at.is_some() => Some(Step::Promote(peer.id)),
                Some(_) => start,
            },
            Stage::Active if self.is_superseded(member) => enter(Stage::Leaving),
            Stage::Active if self.has_expired(member) => Some(Step::StartMember(number)),
            Stage::Active => start,
            Stage::Leaving if self.seen.peers.is_some() && peer.is_none() => enter(Stage::Removed),
            Stage::Removed => Some(Step::Dispose(number)),
            Stage::Leaving | Stage::Unspecified => None,
        }
    }

    /// Returns whether a member is not expected to become healthy again.
    pub(super) fn is_lost(&self, member: &Member) -> bool {
        let state = self.state(member);
        let is_catching_up = member.stage() == Stage::Joining && state.started_at.is_some();
        let timeouts = if is_catching_up { CATCH_UP_TIMEOUTS } else { 1 };
        let failing_for_ms = self.timers.failing_for_ms(Part::Member(member.number), self.seen.now);
        !state.is_healthy
            && (state.host == HostState::Deregistered
                || failing_for_ms > u64::from(self.settings.member_timeout_s) * 1000 * timeouts)
    }

    /// Returns whether a member has outlived its certificate. A new task renews it, which unlike a new member needs
    /// neither a quorum nor capacity.
    fn has_expired(&self, member: &Member) -> bool {
        let state = self.state(member);
        let now = self.seen.now;
        let lifetime_ms = u64::from(self.settings.certificate_lifetime_s) * 1000;
        !state.is_healthy
            && state.started_at.is_some_and(|at| now.since_ms(at) > lifetime_ms)
            && state.service.as_ref().is_some_and(|it| now.since_ms(it.deployed_at) > START_RETRY_MS)
    }

    /// Returns whether a healthy member has a reason to be replaced.
    pub(super) fn is_outdated(&self, member: &Member) -> bool {
        let state = self.state(member);
        state.host == HostState::Draining
            || member.image != self.seen.etcd_image
            || state.started_at.is_some_and(|at| self.is_expiring(at))
    }

    /// Returns whether a member's successor has taken over.
    fn is_superseded(&self, member: &Member) -> bool {
        let zone = member.zone_index();
        let Some(successor) = self.row.serving_member(zone).filter(|it| it.number != member.number) else {
            return false;
        };
        let is_unused =
            self.seen.zones.get(zone).is_some_and(|zone| zone.is_settled() || zone.service.is_none());
        let is_overdue = self.seen.now.since_ms(Timestamp(successor.staged_at_ms)) > HANDOVER_MS_MAX;
        let is_down = self.timers.failing_for_ms(Part::Member(member.number), self.seen.now) > DOWN_AFTER_MS;
        self.state(successor).is_healthy && (is_unused || is_overdue || is_down)
    }

    fn member_of(&self, peer: &Peer) -> Option<&Member> {
        self.row.members.iter().find(|member| self.row.member_url(member, ETCD_PEER_PORT) == peer.url)
    }

    fn unwanted_peers(&self) -> impl Iterator<Item = &Peer> {
        self.seen.peers.iter().flatten().filter(|peer| !self.member_of(peer).is_some_and(Member::is_wanted))
    }

    fn has_unwanted_peers(&self) -> bool {
        self.unwanted_peers().next().is_some()
    }

    /// Removes a member from etcd, if a majority of the other voters is healthy.
    fn remove_unwanted_peer(&self) -> Option<Step> {
        let keeps_quorum = |leaving: &&Peer| {
            let voters =
                || self.seen.peers.iter().flatten().filter(|peer| !peer.is_learner && peer.id != leaving.id);
            let is_healthy =
                |peer: &&Peer| self.member_of(peer).is_some_and(|member| self.state(member).is_healthy);
            voters().filter(is_healthy).count() * 2 > voters().count()
        };
        self.unwanted_peers().find(keeps_quorum).map(|peer| Step::RemovePeer(peer.id))
    }

    /// Adds at most one member: in place of a lost one, in an empty zone, or beside an outdated one, in that order.
    fn add_member(&self) -> Option<Step> {
        let mut staying =
            self.row.members.iter().filter(|member| member.stage() != Stage::Removed).peekable();
        if staying.peek().is_none() {
            return self.found(Stage::Founding);
        }
        if self.seen.peers.is_none() || staying.any(|member| member.stage() != Stage::Active) {
            return None;
        }
        let active = || self.row.members_in(Stage::Active);
        if let Some(lost) = active().find(|member| self.is_lost(member)) {
            let has_sibling = active().any(|other| other.zone == lost.zone && other.number != lost.number);
            if has_sibling {
                return Some(Step::SetStage(lost.number, Stage::Leaving));
            }
            return self.new_member(lost.zone_index(), Stage::Joining, Some(lost.number));
        }
        // etcd accepts no member while a voter is unreachable.
        if !active().all(|member| self.state(member).is_healthy) {
            return None;
        }
        let mut empty = (0..ZONES).filter(|zone| self.row.serving_member(*zone).is_none());
        empty.find_map(|zone| self.new_member(zone, Stage::Joining, None)).or_else(|| {
            let is_deploying = self.seen.zones.iter().any(|zone| zone.is_ready() && !zone.is_settled());
            let is_handing_over = active().any(|it| self.row.serving_member(it.zone_index()) != Some(it));
            let mut outdated =
                active().filter(|it| !is_deploying && !is_handing_over && self.is_outdated(it));
            outdated.find_map(|member| self.new_member(member.zone_index(), Stage::Joining, None))
        })
    }

    /// Adds the first member of a new etcd cluster, in any zone.
    fn found(&self, stage: Stage) -> Option<Step> {
        (0..ZONES).find_map(|zone| self.new_member(zone, stage, None))
    }

    fn new_member(&self, zone: usize, stage: Stage, predecessor: Option<u32>) -> Option<Step> {
        let hosts = &self.seen.zones.get(zone)?.hosts;
        let has_room = hosts.iter().any(|host| host.is_roomy);
        let hosts = Vec::from_iter(hosts.iter().filter(|host| host.is_roomy || !has_room));
        // Each attempt takes another instance, so a broken one blocks nothing for long.
        let host = hosts.get((self.row.last_member as usize).checked_rem(hosts.len())?)?;
        Some(Step::AddMember { zone, host: (*host).clone(), stage, predecessor })
    }
}
