//! Interprets the Raft membership for a master that joins or leaves.

use barque_daemon::error::Error;
use barque_daemon::server::MasterConfig;
use barque_proto::control::v1::Master;

/// The fewest voters that tolerate a failure.
const FAULT_TOLERANT_VOTERS: usize = 3;

pub(super) fn is_voter(master: &Master) -> bool {
    master.role != "LEARNER"
}

fn voters(masters: &[Master]) -> usize {
    masters.iter().filter(|master| is_voter(master)).count()
}

/// Returns the member that `own` describes, if there is one.
///
/// # Errors
///
/// Returns an error if another member has the name or the address.
pub(super) fn find<'a>(masters: &'a [Master], own: &MasterConfig) -> Result<Option<&'a Master>, Error> {
    let Some(member) = masters.iter().find(|member| member.name == own.name || member.raft == own.raft_addr)
    else {
        return Ok(None);
    };
    let Master { name, raft, .. } = member;
    if *raft != own.raft_addr {
        return Err(format!(
            "the master at {raft} is already named {name}: choose another name with --name, or run `barque \
             master rm {name}` on a master if this host replaces it"
        )
        .into());
    }
    if *name != own.name {
        return Err(format!(
            "the master {name} already has the address {raft}: pass --name {name} to take its place, or run \
             `barque master rm {name}` on a master"
        )
        .into());
    }
    Ok(Some(member))
}

/// Returns whether the leader is expected to promote a learner. Mirrors the autopilot, which keeps the number
/// of voters odd and, beyond three voters, promotes only one master per zone.
pub(super) fn is_promotion_pending(masters: &[Master]) -> bool {
    let voters = voters(masters);
    let has_one_zone = masters.windows(2).all(|pair| pair[0].zone == pair[1].zone);
    let is_needed = |learner: &Master| {
        let has_voter = masters.iter().any(|voter| is_voter(voter) && voter.zone == learner.zone);
        voters < FAULT_TOLERANT_VOTERS || has_one_zone || !has_voter
    };
    let candidates =
        masters.iter().filter(|master| !is_voter(master) && !master.non_voter && is_needed(master));
    voters < 7 && candidates.count() > voters % 2
}

/// Describes how many failures the masters tolerate, and what reduces that number.
pub(super) fn describe_tolerance(masters: &[Master]) -> String {
    let mut text = describe_voters(masters);
    for master in masters.iter().filter(|master| is_voter(master) && !master.reachable) {
        text += &format!("\nMaster {} is currently unreachable.", master.name);
    }
    let has_majority = |zone: &&String| {
        2 * masters.iter().filter(|master| is_voter(master) && master.zone == **zone).count()
            > voters(masters)
    };
    if let Some(zone) = masters.iter().map(|master| &master.zone).find(has_majority)
        && voters(masters) >= FAULT_TOLERANT_VOTERS
        && masters.iter().any(|master| master.zone != *zone)
    {
        text += &format!("\nZone {zone} has a majority of the voters, so its loss is not tolerated.");
    }
    text
}

fn describe_voters(masters: &[Master]) -> String {
    let voters = voters(masters);
    let missing = FAULT_TOLERANT_VOTERS.saturating_sub(masters.len());
    match voters.saturating_sub(1) / 2 {
        0 if missing > 0 => {
            format!("The installation tolerates no master failure: add {missing} more for that.")
        }
        0 => "The installation tolerates no master failure: see `barque status`.".to_owned(),
        failures => {
            format!("The installation has {voters} voting masters and tolerates the failure of {failures}.")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds members from zone letters. `+` marks a learner.
    fn members(text: &str) -> Vec<Master> {
        let member = |(number, word): (usize, &str)| Master {
            name: format!("m{number}"),
            raft: format!("10.0.0.{number}:7020"),
            zone: word.trim_end_matches('+').into(),
            role: if word.ends_with('+') { "LEARNER" } else { "FOLLOWER" }.into(),
            ..Master::default()
        };
        text.split(' ').enumerate().map(member).collect()
    }

    #[test]
    fn waits_only_for_promotions_that_the_autopilot_makes() {
        for pending in ["a a+ a+", "a a+ b+", "a b a+", "a a a a+ a+", "a b c d+ e+"] {
            assert!(is_promotion_pending(&members(pending)), "{pending}");
        }
        for settled in ["a", "a b+", "a b c", "a b c d+", "a b c a+ b+"] {
            assert!(!is_promotion_pending(&members(settled)), "{settled}");
        }
    }

    #[test]
    fn reports_a_zone_with_a_majority() {
        assert!(describe_tolerance(&members("a a b c+")).contains("Zone a has a majority"));
        for balanced in ["a b c", "a a a", "a b+"] {
            assert!(!describe_tolerance(&members(balanced)).contains("Zone"), "{balanced}");
        }
    }

    #[test]
    fn rejects_the_name_or_address_of_another_member() {
        let masters = members("a b");
        let find = |name: &str, raft_addr: &str| {
            let (zone, control_addr, aws_addr) = Default::default();
            let own =
                MasterConfig { name: name.into(), raft_addr: raft_addr.into(), zone, control_addr, aws_addr };
            find(&masters, &own).map(|member| member.is_some()).map_err(|error| error.to_string())
        };
        assert_eq!(find("m1", "10.0.0.1:7020"), Ok(true));
        assert_eq!(find("m2", "10.0.0.2:7020"), Ok(false));
        assert!(find("m1", "10.0.0.2:7020").unwrap_err().contains("already named m1"));
        assert!(find("m2", "10.0.0.1:7020").unwrap_err().contains("already has the address"));
    }
}
