//! The addresses that a host offers to load balancers besides its ingress address, and their instance attributes.

use std::collections::BTreeMap;
use std::net::IpAddr;

/// The starts of the attributes' names, which end with a position. A value has room for only one or two addresses.
const EXTRA_PREFIX: &str = "barque.ingress-extra-address.";
const SPARE_PREFIX: &str = "barque.ingress-spare-address.";
const PUBLISHED_PREFIX: &str = "barque.ingress-published-address.";

/// The further addresses of a host. Several hosts list the same address if it floats between them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FurtherAddresses {
    /// The addresses that load balancers share, as they do the ingress address.
    pub extra: Vec<IpAddr>,
    /// The addresses for load balancers that need one of their own.
    pub spare: Vec<IpAddr>,
    /// What DNS publishes in place of an address of the host.
    pub published: BTreeMap<IpAddr, IpAddr>,
}

impl FurtherAddresses {
    /// Returns the names and values of the attributes.
    pub fn to_attributes(&self) -> impl Iterator<Item = (String, String)> {
        let lists: [(_, Vec<String>); 3] = [
            (EXTRA_PREFIX, self.extra.iter().map(IpAddr::to_string).collect()),
            (SPARE_PREFIX, self.spare.iter().map(IpAddr::to_string).collect()),
            (
                PUBLISHED_PREFIX,
                self.published.iter().map(|(local, public)| format!("{local} {public}")).collect(),
            ),
        ];

        lists.into_iter().flat_map(|(prefix, values)| {
            values
                .into_iter()
                .enumerate()
                .map(move |(position, value)| (format!("{prefix}{position:02}"), value))
        })
    }

    /// Reads the result of [`Self::to_attributes`] among other attributes. Malformed values are skipped.
    pub fn from_attributes<'a>(attributes: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let mut addresses = Self::default();

        for (name, value) in attributes {
            let mut parsed = value.split(' ').filter_map(|text| text.parse::<IpAddr>().ok());
            if name.starts_with(EXTRA_PREFIX) {
                addresses.extra.extend(parsed);
            } else if name.starts_with(SPARE_PREFIX) {
                addresses.spare.extend(parsed);
            } else if name.starts_with(PUBLISHED_PREFIX) {
                addresses.published.extend(parsed.next().zip(parsed.next()));
            }
        }
        addresses
    }
}
