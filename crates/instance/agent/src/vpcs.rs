//! Converts this instance's part of the VPCs for the runtime.

use barque_model::network::AddressRange;
use barque_model::{ManagedInterface, Vpc, VpcId, prefix};
use barque_model_codec::{DecodeError, FromProto, convert::required};
use barque_proto::agent::v1 as wire;
use barque_runtime::{self as runtime, Interface, LocalVpc, SecurityGroups};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

const _: () = assert!(SecurityGroups::PREFIX_LENGTH == prefix::LENGTH);

/// Returns the runtime's description of an interface in the VPC `vpc` with the CIDR block `range`.
pub(crate) fn interface(vpc: VpcId, range: AddressRange, address: Ipv4Addr) -> Interface {
    let vpc = (vpc != VpcId::DEFAULT).then_some(vpc.0);
    Interface { address, network: range.first(), prefix: range.prefix(), vpc }
}

/// Replaces the known VPCs and interfaces. An update that cannot be decoded changes nothing.
pub(crate) fn apply_update(known: &mut SecurityGroups, update: wire::LocalVpcs) -> Result<(), DecodeError> {
    let mut vpcs = BTreeMap::new();
    let mut ranges = BTreeMap::new();
    let mut interfaces = BTreeMap::new();
    for local in update.vpcs {
        let vpc: Vpc = required(local.vpc, "vpc")?;
        ranges.insert(vpc.id, vpc.range);
        if vpc.id != VpcId::DEFAULT {
            let routed = local.routed.into_iter().map(|bits| (Ipv4Addr::from_bits(bits), true));
            let isolated = local.isolated.into_iter().map(|bits| (Ipv4Addr::from_bits(bits), false));
            vpcs.insert(vpc.id.0, LocalVpc { vni: vpc.vni, has_egress: routed.chain(isolated).collect() });
        }
    }
    for managed in Vec::<ManagedInterface>::from_proto(update.interfaces)? {
        let range =
            ranges.get(&managed.vpc).ok_or_else(|| DecodeError::corrupt("vpc", "the VPC is not listed"))?;
        let interface = interface(managed.vpc, *range, managed.address);
        let security_groups = managed.security_groups.iter().map(ToString::to_string).collect();
        interfaces.insert(managed.id.to_string(), runtime::ManagedInterface { interface, security_groups });
    }
    (known.vpcs, known.interfaces) = (vpcs, interfaces);
    Ok(())
}

/// Applies a change to the tasks of a VPC that own a prefix.
pub(crate) fn apply_prefix_owners(
    known: &mut SecurityGroups,
    vpc: VpcId,
    change: &wire::SecurityGroupMembers,
) {
    let prefixes = Arc::make_mut(known.prefixes.entry((vpc != VpcId::DEFAULT).then_some(vpc.0)).or_default());
    if change.complete {
        prefixes.clear();
    }
    for owner in &change.left {
        prefixes.remove(&Ipv4Addr::from_bits(*owner));
    }
    let joined = change.joined.iter().copied().map(Ipv4Addr::from_bits);
    prefixes.extend(joined.map(|owner| (owner, prefix::of(owner).first())));
}
