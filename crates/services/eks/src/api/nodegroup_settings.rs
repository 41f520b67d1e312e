//! Validates the settings of node groups, and applies them to a row.

use super::invalid;
use super::versions::{self, SKEW_MAX};
use crate::shapes::{self, NodegroupScalingConfig, NodegroupUpdateConfig, TaintEffect};
use crate::stored::{Cluster, Nodegroup, Taint};
use crate::version::minor;
use barque_aws_protocol::protocol::shorten;
use barque_service_kit::Error;
use std::collections::BTreeMap;

const NODES_MAX: u32 = 450;
const UNAVAILABLE_MAX: u32 = 100;
/// Maximum number of labels, and of taints.
const ITEMS_MAX: usize = 50;
/// Kubernetes and EKS set the labels in these domains and their subdomains.
const RESERVED_DOMAINS: [&str; 3] = ["kubernetes.io", "k8s.io", "eks.amazonaws.com"];
/// The effects of taints, with their names in Kubernetes.
const EFFECTS: [(TaintEffect, &str); 3] = [
    (TaintEffect::NoSchedule, "NoSchedule"),
    (TaintEffect::NoExecute, "NoExecute"),
    (TaintEffect::PreferNoSchedule, "PreferNoSchedule"),
];

/// Checks that the nodes of a cluster may run `version`.
pub(super) fn check_version(cluster: &Cluster, version: &str) -> Result<(), Error> {
    let nodes = versions::check(version)?;
    if minor(&cluster.version).and_then(|own| own.checked_sub(nodes)).is_none_or(|skew| skew > SKEW_MAX) {
        return Err(invalid(format!(
            "The node group's Kubernetes version {version} must be that of the cluster, {}, or at most {SKEW_MAX} \
             minor versions older.",
            cluster.version
        )));
    }
    Ok(())
}

/// Changes the sizes that `config` has.
pub(super) fn scale(group: &mut Nodegroup, config: &NodegroupScalingConfig) -> Result<(), Error> {
    let min = config.min_size.map_or(group.min_size, i32::unsigned_abs);
    let max = config.max_size.map_or(group.max_size, i32::unsigned_abs);
    let desired = config.desired_size.map_or(group.desired_size, i32::unsigned_abs);
    if !(min..=max).contains(&desired) || max > NODES_MAX {
        return Err(invalid(format!(
            "The scalingConfig must satisfy minSize ({min}) <= desiredSize ({desired}) <= maxSize ({max}) <= \
             {NODES_MAX}."
        )));
    }
    (group.min_size, group.max_size, group.desired_size) = (min, max, desired);
    Ok(())
}

pub(super) fn set_update_config(group: &mut Nodegroup, config: &NodegroupUpdateConfig) -> Result<(), Error> {
    let count = config.max_unavailable.map(i32::unsigned_abs);
    (group.max_unavailable, group.max_unavailable_percentage) = match (
        count,
        config.max_unavailable_percentage,
    ) {
        (None, None) => (group.max_unavailable, group.max_unavailable_percentage),
        (Some(count @ ..=UNAVAILABLE_MAX), None) => (count, 0),
        (None, Some(percentage)) => (0, percentage.unsigned_abs()),
        (Some(_), _) => {
            return Err(invalid(format!(
                "The updateConfig can have either maxUnavailablePercentage, or a maxUnavailable of at most \
                 {UNAVAILABLE_MAX}."
            )));
        }
    };
    if let Some(strategy) = config.update_strategy {
        strategy.as_str().clone_into(&mut group.update_strategy);
    }
    Ok(())
}

/// Returns whether `text` has 1 to 63 characters that are alphanumeric or, except at the ends, in `punctuation`.
fn is_word(text: &str, punctuation: &[char]) -> bool {
    (1..=63).contains(&text.len())
        && text.chars().all(|each| each.is_ascii_alphanumeric() || punctuation.contains(&each))
        && text.trim_matches(punctuation) == text
}

/// Returns whether `text` is a lower-case DNS label, as the name of a namespace is.
pub(super) fn is_dns_label(text: &str) -> bool {
    is_word(text, &['-']) && !text.contains(|each: char| each.is_ascii_uppercase())
}

/// Checks the syntax that Kubernetes requires of a label or a taint.
fn check_pair(noun: &str, key: &str, value: &str) -> Result<(), Error> {
    let is_name = |text: &str| is_word(text, &['-', '_', '.']);
    let is_key = key
        .split_once('/')
        .map_or_else(|| is_name(key), |(domain, name)| domain.split('.').all(is_dns_label) && is_name(name));
    (is_key && (value.is_empty() || is_name(value))).then_some(()).ok_or_else(|| {
        invalid(format!(
            "The {noun} '{}={}' is invalid. A key may begin with a DNS name and a slash. The rest of it, and the \
             value, consist of letters and digits, with '-', '_' or '.' between them.",
            shorten(key),
            shorten(value)
        ))
    })
}

pub(super) fn add_labels(
    group: &mut Nodegroup,
    labels: Option<&BTreeMap<String, String>>,
) -> Result<(), Error> {
    for (key, value) in labels.into_iter().flatten() {
        check_pair("label", key, value)?;
        let domain = format!(".{}", key.split_once('/').unwrap_or_default().0);
        if let Some(reserved) = RESERVED_DOMAINS.iter().find(|each| domain.ends_with(&format!(".{each}"))) {
            return Err(invalid(format!("The label '{key}' is invalid: the domain {reserved} is reserved.")));
        }
        group.labels.insert(key.clone(), value.clone());
    }
    check_count("labels", group.labels.len())
}

pub(super) fn parse_taint(taint: &shapes::Taint) -> Result<Taint, Error> {
    let effect = EFFECTS.iter().find(|(effect, _)| Some(*effect) == taint.effect);
    let (Some(key), Some((_, effect))) = (taint.key.clone(), effect) else {
        return Err(invalid("A taint must have a key and an effect."));
    };
    let value = taint.value.clone().unwrap_or_default();
    check_pair("taint", &key, &value)?;
    Ok(Taint { key, value, effect: (*effect).to_owned() })
}

pub(super) fn describe_taint(taint: Taint) -> shapes::Taint {
    shapes::Taint {
        effect: EFFECTS.iter().find(|(_, name)| *name == taint.effect).map(|(effect, _)| *effect),
        key: Some(taint.key),
        value: Some(taint.value).filter(|value| !value.is_empty()),
    }
}

/// Removes the taint that has the key and the effect of `taint`, which identify it in Kubernetes.
pub(super) fn remove_taint(group: &mut Nodegroup, taint: &Taint) {
    group.taints.retain(|other| (&other.key, &other.effect) != (&taint.key, &taint.effect));
}

pub(super) fn add_taints(group: &mut Nodegroup, taints: Option<&[shapes::Taint]>) -> Result<(), Error> {
    for taint in taints.unwrap_or_default() {
        let taint = parse_taint(taint)?;
        remove_taint(group, &taint);
        group.taints.push(taint);
        check_count("taints", group.taints.len())?;
    }
    Ok(())
}

fn check_count(noun: &str, count: usize) -> Result<(), Error> {
    if count > ITEMS_MAX {
        return Err(invalid(format!("A node group can have at most {ITEMS_MAX} {noun}.")));
    }
    Ok(())
}
