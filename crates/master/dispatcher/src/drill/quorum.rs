//! Decides whether the masters keep a quorum during a drill. Pure.

use barque_proto::peer::v1::ReserveDrillResponse;
use barque_streams::DrillError;
use std::collections::{BTreeMap, BTreeSet};

/// The responses of the masters that responded, by node ID.
pub(super) type Reports = BTreeMap<u64, ReserveDrillResponse>;

/// Returns the size of the largest group of healthy, unaffected voters that one of them could lead, if that
/// group is a quorum.
pub(super) fn check(
    voters: &BTreeSet<u64>,
    affected: &BTreeSet<u64>,
    reports: &Reports,
) -> Result<usize, DrillError> {
    if reports.values().any(|report| report.is_busy) {
        return Err(DrillError::InProgress);
    }
    let unaffected = voters.difference(affected).filter_map(|id| reports.get(id));
    let survivors: Vec<&ReserveDrillResponse> = unaffected.filter(|report| report.is_healthy).collect();
    let reaches = |from: &ReserveDrillResponse, to: &ReserveDrillResponse| {
        from.node_id == to.node_id || from.connected_node_ids.contains(&to.node_id)
    };
    let group_size = |leader: &ReserveDrillResponse| {
        survivors.iter().filter(|other| reaches(leader, other) && reaches(other, leader)).count()
    };
    let remaining = survivors.iter().copied().map(group_size).max().unwrap_or(0);
    if remaining > voters.len() / 2 {
        Ok(remaining)
    } else {
        Err(DrillError::BreaksQuorum { voters: voters.len(), remaining })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn healthy(count: u64) -> Reports {
        let report = |node_id| ReserveDrillResponse {
            node_id,
            is_busy: false,
            is_healthy: true,
            connected_node_ids: (1..=count).collect(),
        };
        (1..=count).map(|id| (id, report(id))).collect()
    }

    fn remaining(voters: u64, affected: &[u64], reports: &Reports) -> Option<usize> {
        check(&(1..=voters).collect(), &affected.iter().copied().collect(), reports).ok()
    }

    #[test]
    fn majority_of_voters_must_remain() {
        assert_eq!(remaining(3, &[1], &healthy(3)), Some(2));
        assert_eq!(remaining(5, &[1, 2], &healthy(5)), Some(3));
        assert_eq!(remaining(1, &[], &healthy(1)), Some(1));
        assert_eq!(remaining(1, &[1], &healthy(1)), None);
        assert_eq!(remaining(4, &[1, 2], &healthy(4)), None);
        assert_eq!(remaining(3, &[1, 2], &healthy(5)), None, "learners do not count");
        assert_eq!(remaining(3, &[1], &healthy(2)), None, "one master is already down");
    }

    #[test]
    fn remaining_voters_must_be_healthy_connected_and_free() {
        let changes: [fn(&mut ReserveDrillResponse); 3] = [
            |report| report.is_healthy = false,
            |report| report.connected_node_ids = vec![1],
            |report| report.is_busy = true,
        ];
        for change in changes {
            let mut reports = healthy(3);
            change(reports.get_mut(&3).unwrap());
            assert_eq!(remaining(3, &[1], &reports), None, "{reports:?}");
        }
    }
}
