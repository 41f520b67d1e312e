//! The DNS zones that masters compile and agents answer from.

#[allow(
    clippy::all,
    clippy::too_many_lines,
    clippy::wildcard_enum_match_arm,
    unused_qualifications,
    reason = "generated code"
)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/barque.dns.v1.rs"));
}

pub use generated::*;
use std::collections::BTreeMap;
use std::mem;

/// The ID of the zone with the addresses at which clients outside a VPC reach load balancers.
pub const PUBLIC_ZONE: &str = "public";

impl Zone {
    /// Returns the delta that turns this zone into `new`, or `None` if they are equal.
    #[must_use]
    pub fn diff(&self, new: &Self) -> Option<Self> {
        let changed = new.names.iter().filter_map(|(name, records)| {
            let change = match self.names.get(name) {
                None => records.clone(),
                Some(old) if old == records => return None,
                Some(old) => old.diff(records),
            };
            Some((name.clone(), change))
        });
        let delta = Self {
            names: changed.collect(),
            is_delta: true,
            removed_names: removed(&self.names, &new.names),
        };
        (!delta.names.is_empty() || !delta.removed_names.is_empty()).then_some(delta)
    }

    /// Applies a delta, or replaces this zone with a complete one.
    pub fn apply(&mut self, update: Self) {
        if !update.is_delta {
            self.names.clear();
        }
        for name in &update.removed_names {
            self.names.remove(name);
        }
        for (name, mut records) in update.names {
            let mut endpoints = self.names.remove(&name).map(|old| old.endpoints).unwrap_or_default();
            for id in mem::take(&mut records.removed_endpoints) {
                endpoints.remove(&id);
            }
            endpoints.extend(mem::take(&mut records.endpoints));
            self.names.insert(name, RecordSet { endpoints, ..records });
        }
    }
}

impl RecordSet {
    fn diff(&self, new: &Self) -> Self {
        let changed = new.endpoints.iter().filter(|(id, endpoint)| self.endpoints.get(*id) != Some(endpoint));
        Self {
            endpoints: changed.map(|(id, endpoint)| (id.clone(), endpoint.clone())).collect(),
            removed_endpoints: removed(&self.endpoints, &new.endpoints),
            texts: new.texts.clone(),
            ..*new
        }
    }
}

fn removed<T>(old: &BTreeMap<String, T>, new: &BTreeMap<String, T>) -> Vec<String> {
    old.keys().filter(|key| !new.contains_key(*key)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zone(names: &[(&str, u32, &[u32])]) -> Zone {
        let records = |ttl_s: u32, addresses: &[u32]| {
            let endpoint =
                |&address: &u32| ((address % 10).to_string(), Endpoint { address, ..Endpoint::default() });
            let endpoints = addresses.iter().map(endpoint).collect();
            RecordSet { address_ttl_s: Some(ttl_s), endpoints, ..RecordSet::default() }
        };
        let names =
            names.iter().map(|(name, ttl_s, addresses)| ((*name).to_owned(), records(*ttl_s, addresses)));
        Zone { names: names.collect(), ..Zone::default() }
    }

    #[test]
    fn applying_difference_yields_new_zone() {
        let zones = [
            zone(&[]),
            zone(&[("a", 5, &[1, 2]), ("b", 5, &[3])]),
            zone(&[("a", 5, &[12, 4]), ("c", 5, &[])]),
            zone(&[("a", 9, &[1, 2]), ("b", 5, &[])]),
        ];
        for (old, new) in zones.iter().flat_map(|old| zones.iter().map(move |new| (old, new))) {
            assert_eq!(old.diff(new).is_none(), old == new);
            for update in old.diff(new).into_iter().chain([new.clone()]) {
                let mut applied = old.clone();
                applied.apply(update);
                assert_eq!(applied, *new);
            }
        }
    }

    #[test]
    fn difference_omits_unchanged_endpoints() {
        let old = zone(&[("a", 5, &[1, 2]), ("b", 5, &[3])]);
        let delta = old.diff(&zone(&[("a", 5, &[1, 2, 4]), ("b", 5, &[3])]));
        assert_eq!(delta, Some(Zone { is_delta: true, ..zone(&[("a", 5, &[4])]) }));
    }
}
