//! Network partition shapes.

use super::World;

/// A directed link between two machines.
type Link = (u64, u64);

impl World {
    /// Splits the machines into two isolated groups for `outage_ms`.
    pub(crate) fn split(&mut self, outage_ms: u64) {
        let machines = self.machines();
        let size = usize::try_from(self.random.within(1..machines.len() as u64)).unwrap_or(1);
        let order = self.random.shuffle(machines);
        let (group, others) = order.split_at(size);
        self.cut(between(group, others), outage_ms);
    }

    /// Lets masters reach only their ring neighbours for `outage_ms`. Three masters are all neighbours, so
    /// then the ring includes all machines.
    pub(crate) fn make_ring(&mut self, outage_ms: u64) {
        let masters: Vec<u64> = self.masters.keys().copied().collect();
        let members = if masters.len() > 3 { masters } else { self.machines() };
        let order = self.random.shuffle(members);
        self.cut(across(&order), outage_ms);
    }
}

/// Returns all links between two groups, in both directions.
fn between(group: &[u64], others: &[u64]) -> Vec<Link> {
    group
        .iter()
        .flat_map(|member| others.iter().flat_map(|other| [(*member, *other), (*other, *member)]))
        .collect()
}

/// Returns all links between ring members that are not neighbours.
fn across(ring: &[u64]) -> Vec<Link> {
    let mut links = Vec::new();
    for (index, from) in ring.iter().enumerate() {
        let is_far = |to: usize| index.abs_diff(to) > 1 && index.abs_diff(to) + 1 < ring.len();
        links.extend(ring.iter().enumerate().filter(|(to, _)| is_far(*to)).map(|(_, to)| (*from, *to)));
    }
    links
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn computes_links_for_splits_and_rings() {
        assert_eq!(between(&[1], &[2, 3]), [(1, 2), (2, 1), (1, 3), (3, 1)]);
        assert_eq!(across(&[1, 2, 3]), []);
        assert_eq!(across(&[4, 1, 3, 2]), [(4, 3), (1, 2), (3, 4), (2, 1)]);
        assert_eq!(across(&[1, 2, 3, 4, 5]).len(), 10, "half of the twenty links connect neighbours");
    }
}
