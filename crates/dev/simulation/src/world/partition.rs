//! Shapes in which a network falls apart.

use super::World;

/// From one machine to another.
type Link = (u64, u64);

impl World {
    /// Machines fall into two groups for a while, and none sees the other one.
    pub(crate) fn split(&mut self, outage_ms: u64) {
        let machines = self.machines();
        let size = usize::try_from(self.random.within(1..machines.len() as u64)).unwrap_or(1);
        let order = self.random.shuffle(machines);
        let (some, others) = order.split_at(size);
        self.cut(between(some, others), outage_ms);
    }

    /// Masters see only their neighbours in a ring for a while. Three are neighbours all, so then it is a ring of all machines.
    pub(crate) fn make_ring(&mut self, outage_ms: u64) {
        let masters: Vec<u64> = self.masters.keys().copied().collect();
        let members = if masters.len() > 3 { masters } else { self.machines() };
        let order = self.random.shuffle(members);
        self.cut(across(&order), outage_ms);
    }
}

/// All links between two groups, both ways.
fn between(some: &[u64], others: &[u64]) -> Vec<Link> {
    some.iter().flat_map(|one| others.iter().flat_map(|other| [(*one, *other), (*other, *one)])).collect()
}

/// All links between members of a ring that are no neighbours.
fn across(ring: &[u64]) -> Vec<Link> {
    let mut links = Vec::new();
    for (at, from) in ring.iter().enumerate() {
        let is_far = |to: usize| at.abs_diff(to) > 1 && at.abs_diff(to) + 1 < ring.len();
        links.extend(ring.iter().enumerate().filter(|(to, _)| is_far(*to)).map(|(_, to)| (*from, *to)));
    }
    links
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_and_rings_are_cut_where_they_should_be() {
        assert_eq!(between(&[1], &[2, 3]), [(1, 2), (2, 1), (1, 3), (3, 1)]);
        assert_eq!(across(&[1, 2, 3]), []);
        assert_eq!(across(&[4, 1, 3, 2]), [(4, 3), (1, 2), (3, 4), (2, 1)]);
        assert_eq!(across(&[1, 2, 3, 4, 5]).len(), 10, "of twenty links each has two neighbours' left");
    }
}
