//! The stored messages and their resource kinds.
#![allow(unreachable_pub, reason = "prost generates public items")]

use barque_service_kit::{Error, IndexEntry, Resource, View};

include!(concat!(env!("OUT_DIR"), "/barque.ec2.v1.rs"));

/// Indexes by the ID of a VPC, an association or an Elastic IP address, and by idempotency token.
pub(crate) const BY_VPC: &str = "vpc";
pub(crate) const BY_ASSOCIATION: &str = "association";
pub(crate) const BY_ALLOCATION: &str = "allocation";
pub(crate) const BY_TOKEN: &str = "token";

/// Implements [`Resource`]. The index entries are pairs of a name and a value; empty values are left out.
macro_rules! resource {
    ($message:ident, $kind:literal, $id:ident, $quota:literal, |$this:pat_param| $indexes:expr) => {
        impl Resource for $message {
            const KIND: &'static str = $kind;
            const QUOTA: u32 = $quota;

            fn id(&self) -> String {
                self.$id.clone()
            }

            fn indexes(&self) -> Vec<IndexEntry> {
                let $this = self;
                entries($indexes)
            }
        }
    };
}

resource!(VpcSettings, "ec2:vpc-settings", vpc, 100_000, |_| []);
resource!(SubnetSettings, "ec2:subnet-settings", subnet, 100_000, |_| []);
resource!(TagSet, "ec2:tag-set", resource, 100_000, |_| []);
resource!(Address, "ec2:address", id, 1000, |_| []);
resource!(InternetGateway, "ec2:internet-gateway", id, 1000, |gateway| [(BY_VPC, &gateway.vpc)]);
resource!(NatGateway, "ec2:nat-gateway", id, 1000, |gateway| [
    (BY_VPC, &gateway.vpc),
    (BY_ALLOCATION, &gateway.allocation),
    (BY_TOKEN, &gateway.client_token)
]);
resource!(RouteTable, "ec2:route-table", id, 10_000, |table| {
    let associations = table.associations.iter().map(|association| (BY_ASSOCIATION, &association.id));
    associations.chain([(BY_VPC, &table.vpc), (BY_TOKEN, &table.client_token)])
});

fn entries<'a>(pairs: impl IntoIterator<Item = (&'static str, &'a String)>) -> Vec<IndexEntry> {
    let pairs = pairs.into_iter().filter(|(_, value)| !value.is_empty());
    pairs.map(|(name, value)| IndexEntry::new(name, value)).collect()
}

/// Returns the message with this ID.
pub(crate) fn get<R: Resource>(view: &View<'_>, id: &str) -> Result<Option<R>, Error> {
    Ok(view.get::<R>(id)?.map(|stored| stored.value))
}

/// Returns all messages of a kind.
pub(crate) fn all<R: Resource>(view: &View<'_>) -> Result<Vec<R>, Error> {
    view.list::<R>("", None).map(|stored| Ok(stored?.value)).collect()
}

/// Returns the messages that have `value` in an index.
pub(crate) fn indexed<R: Resource>(view: &View<'_>, index: &str, value: &str) -> Result<Vec<R>, Error> {
    view.find::<R>(index, value, None).map(|stored| Ok(stored?.value)).collect()
}
