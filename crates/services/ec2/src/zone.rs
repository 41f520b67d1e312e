//! Availability zones, the region and the account's attributes, which are all derived from the installation.

use std::collections::BTreeSet;

use barque_model::VpcId;
use barque_service_kit::{Access, Error, Query, View};

use crate::describe::{self, Items, Selection};
use crate::error::invalid_value;
use crate::filter::Table;
use crate::shapes::{self, AccountAttributeName, op};

/// Templates for AWS assume that a region has at least this many zones, as load balancers there require.
const ZONES_MIN: usize = 2;

/// Returns the zones that have container instances.
fn populated<'v>(view: &'v View<'_>) -> BTreeSet<&'v str> {
    view.instances().iter().map(|instance| instance.zone()).filter(|zone| !zone.is_empty()).collect()
}

/// Returns the names that AWS would give to the zones of the region.
fn conventional(view: &View<'_>) -> impl Iterator<Item = String> {
    ('a'..='z').map(|letter| format!("{}{letter}", view.scope().region))
}

/// Returns the zones that have container instances or subnets, and conventional ones up to [`ZONES_MIN`].
fn all(view: &View<'_>) -> BTreeSet<String> {
    let of_subnets = view.network().all_subnets().map(|subnet| subnet.zone.as_str());
    let mut zones: BTreeSet<String> =
        of_subnets.chain(populated(view)).filter(|zone| !zone.is_empty()).map(str::to_owned).collect();
    for zone in conventional(view) {
        if zones.len() < ZONES_MIN {
            zones.insert(zone);
        }
    }
    zones
}

/// Returns the ID of a zone in AWS's form, such as `use1-az2` for `us-east-1b`. Any other name is its own ID.
pub(crate) fn id_of(name: &str) -> String {
    let conventional = || {
        let [area, .., direction, last] = name.split('-').collect::<Vec<_>>()[..] else { return None };
        let [number @ b'0'..=b'9', letter @ b'a'..=b'z'] = *last.as_bytes() else { return None };

        let second = direction.strip_prefix("north").or_else(|| direction.strip_prefix("south"));
        let initials =
            [direction, second.unwrap_or_default()].into_iter().filter_map(|word| word.chars().next());
        Some(format!("{area}{}{}-az{}", String::from_iter(initials), char::from(number), letter - b'a' + 1))
    };
    conventional().unwrap_or_else(|| name.to_owned())
}

/// Returns the name of the zone with this ID, or else the ID.
pub(crate) fn name_of(view: &View<'_>, id: &str) -> String {
    all(view)
        .into_iter()
        .chain(conventional(view))
        .find(|name| id_of(name) == id)
        .unwrap_or_else(|| id.to_owned())
}

/// Validates the zone of a new subnet, or selects one. A conventional name is always accepted, so that a network
/// can be created before its container instances.
pub(crate) fn select(view: &View<'_>, requested: Option<&str>) -> Result<String, Error> {
    let zones = all(view);
    let default = populated(view).first().copied().or(zones.first().map(String::as_str));
    let zone = requested.or(default).unwrap_or_default();
    if zones.contains(zone) || conventional(view).any(|name| name == zone) {
        return Ok(zone.to_owned());
    }
    let names = Vec::from_iter(zones.iter().map(String::as_str)).join(", ");
    let reason =
        format!("Subnets can currently only be created in the following availability zones: {names}.");
    Err(invalid_value("availabilityZone", zone, &reason))
}

const ZONE_FILTERS: Table = &[
    ("group-name", "GroupName"),
    ("message", "Messages.Message"),
    ("network-border-group", "NetworkBorderGroup"),
    ("opt-in-status", "OptInStatus"),
    ("region-name", "RegionName"),
    ("state", "State"),
    ("zone-id", "ZoneId"),
    ("zone-name", "ZoneName"),
    ("zone-type", "ZoneType"),
];

impl Query for op::DescribeAvailabilityZones {
    const FIELDS: &'static [&'static str] =
        &["AllAvailabilityZones", "DryRun", "Filters", "ZoneIds", "ZoneNames"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let region = &view.scope().region;
        let populated = populated(view);
        let describe_one = |name: String| {
            let message = Some("This zone has no container instances.".to_owned());
            let message =
                (!populated.contains(name.as_str())).then_some(shapes::AvailabilityZoneMessage { message });
            let zone = shapes::AvailabilityZone {
                group_name: Some(region.clone()),
                messages: Some(message.into_iter().collect()),
                network_border_group: Some(region.clone()),
                opt_in_status: Some(shapes::AvailabilityZoneOptInStatus::OptInNotRequired),
                region_name: Some(region.clone()),
                state: Some(shapes::AvailabilityZoneState::Available),
                zone_id: Some(id_of(&name)),
                zone_name: Some(name.clone()),
                zone_type: Some("availability-zone".to_owned()),
                ..Default::default()
            };
            (name, zone)
        };
        let mut zones: Items<_> = all(view).into_iter().map(describe_one).collect();
        let by_id = input.zone_ids.as_ref().map(|ids| ids.iter().map(|id| name_of(view, id)).collect());
        for names in [&input.zone_names, &by_id] {
            let unknown = |name: &str| invalid_value("availabilityZone", name, "The zone does not exist.");
            zones = describe::select(zones, names.as_deref(), unknown)?;
        }
        let selection = Selection { filters: input.filters.as_deref(), ..Selection::default() };
        let (zones, _) = selection.page("zone", ZONE_FILTERS, zones)?;
        Ok(shapes::DescribeAvailabilityZonesResult { availability_zones: Some(zones) })
    }
}

impl Query for op::DescribeRegions {
    const FIELDS: &'static [&'static str] = &["AllRegions", "DryRun", "Filters", "RegionNames"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let name = &view.scope().region;
        let opt_in_status = Some("opt-in-not-required".to_owned());
        let region = shapes::Region { region_name: Some(name.clone()), opt_in_status, ..Default::default() };
        let unknown =
            |other: &str| invalid_value("regionName", other, &format!("The only region is {name}."));
        let regions =
            describe::select([(name.clone(), region)].into(), input.region_names.as_deref(), unknown)?;
        let selection = Selection { filters: input.filters.as_deref(), ..Selection::default() };
        let table = &[("opt-in-status", "OptInStatus"), ("region-name", "RegionName")];
        Ok(shapes::DescribeRegionsResult { regions: Some(selection.page("region", table, regions)?.0) })
    }
}

impl Query for op::DescribeAccountAttributes {
    const FIELDS: &'static [&'static str] = &["AttributeNames", "DryRun"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let requested = input.attribute_names.as_deref().unwrap_or_default();
        let attributes = [
            (AccountAttributeName::SupportedPlatforms, "VPC".to_owned()),
            (AccountAttributeName::DefaultVpc, VpcId::DEFAULT.to_string()),
        ];
        let attributes =
            attributes.into_iter().filter(|(name, _)| requested.is_empty() || requested.contains(name));
        let attributes = attributes.map(|(name, value)| shapes::AccountAttribute {
            attribute_name: Some(name.as_str().to_owned()),
            attribute_values: Some(vec![shapes::AccountAttributeValue { attribute_value: Some(value) }]),
        });
        Ok(shapes::DescribeAccountAttributesResult { account_attributes: Some(attributes.collect()) })
    }
}
