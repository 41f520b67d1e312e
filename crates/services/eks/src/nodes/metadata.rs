//! The labels and taints that a group gives to its nodes. Those of others are left alone.

use crate::stored::{Nodegroup, Taint};
use serde_json::{Map, Value, json};

/// Returns the labels with which a node registers, as the kubelet's flag takes them.
pub(super) fn initial_labels(group: &Nodegroup, region: &str) -> String {
    // The kubelet exits if it is to set other labels of these domains, so they are added after the registration.
    let is_restricted = |key: &str| {
        key.split_once('/')
            .is_some_and(|(domain, _)| domain.ends_with("kubernetes.io") || domain.ends_with("k8s.io"))
    };
    let own = group.labels.iter().filter(|(key, _)| !is_restricted(key));
    let standard = [
        // The name of a group may end with characters that a label's value cannot.
        ("eks.amazonaws.com/nodegroup", group.name.trim_end_matches(['-', '_'])),
        ("eks.amazonaws.com/capacityType", "ON_DEMAND"),
        ("node.kubernetes.io/instance-type", &group.instance_type),
        ("topology.kubernetes.io/region", region),
    ];
    let all = standard.into_iter().chain(own.map(|(key, value)| (key.as_str(), value.as_str())));
    Vec::from_iter(all.map(|(key, value)| format!("{key}={value}"))).join(",")
}

pub(super) fn taints(group: &Nodegroup) -> Vec<Value> {
    let object = |taint: &Taint| match taint.value.as_str() {
        "" => json!({"key": taint.key, "effect": taint.effect}),
        value => json!({"key": taint.key, "value": value, "effect": taint.effect}),
    };
    group.taints.iter().map(object).collect()
}

/// Returns the entry of `applied_taints` for a taint.
pub(super) fn taint_id(taint: &Value) -> String {
    ["key", "effect"].map(|field| taint[field].as_str().unwrap_or_default()).join(":")
}

/// Returns the merge patch that a Node needs, if any. Taints change only `with_taints`, because programs remove
/// the taints that hold back pods until a node is prepared.
pub(super) fn patch(group: &Nodegroup, object: &Value, with_taints: bool) -> Option<Value> {
    let current = &object["metadata"]["labels"];
    let removed = group.applied_labels.iter().map(|key| (key.clone(), Value::Null));
    let mut labels: Map<_, _> = removed.collect();
    labels.extend(group.labels.iter().map(|(key, value)| (key.clone(), json!(value))));
    labels.retain(|key, value| current[key] != *value);

    let own = taints(group);
    let current = object["spec"]["taints"].as_array().map_or(&[][..], Vec::as_slice);
    let is_own = |taint: &Value| {
        let id = taint_id(taint);
        group.applied_taints.contains(&id) || own.iter().any(|other| taint_id(other) == id)
    };
    let (applied, foreign): (Vec<_>, Vec<_>) = current.iter().cloned().partition(is_own);
    let pair = |taint: &Value| (taint_id(taint), taint["value"].clone());
    let is_current = applied.len() == own.len()
        && own.iter().all(|taint| applied.iter().any(|other| pair(other) == pair(taint)));
    if is_current || !with_taints {
        return (!labels.is_empty()).then(|| json!({"metadata": {"labels": labels}}));
    }
    // The list is replaced as a whole, so the patch must fail if the object has changed.
    let metadata = json!({"labels": labels, "resourceVersion": object["metadata"]["resourceVersion"]});
    let taints = [foreign, own].concat();
    Some(json!({"metadata": metadata, "spec": {"taints": taints}}))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group() -> Nodegroup {
        Nodegroup {
            name: "web".into(),
            labels: [("tier".into(), "front".into()), ("node-role.kubernetes.io/web".into(), String::new())]
                .into(),
            taints: vec![Taint { key: "new".into(), value: String::new(), effect: "NoSchedule".into() }],
            applied_labels: vec!["old".into(), "tier".into()],
            applied_taints: vec!["old:NoSchedule".into()],
            ..Nodegroup::default()
        }
    }

    #[test]
    fn nodes_register_without_restricted_labels() {
        let labels = initial_labels(&group(), "us-east-1");
        assert!(labels.contains("tier=front") && !labels.contains("node-role"), "{labels}");
    }

    #[test]
    fn patch_changes_only_what_the_group_owns() {
        let taint = |key: &str| json!({"key": key, "effect": "NoSchedule"});
        let mut node = json!({
            "metadata": {"resourceVersion": "7", "labels": {"old": "1", "foreign": "1", "tier": "front"}},
            "spec": {"taints": [taint("old"), taint("foreign")]},
        });
        let expected = json!({
            "metadata": {"resourceVersion": "7", "labels": {"old": null, "node-role.kubernetes.io/web": ""}},
            "spec": {"taints": [taint("foreign"), taint("new")]},
        });
        assert_eq!(patch(&group(), &node, true), Some(expected));
        node["metadata"]["labels"] = json!(group().labels);
        assert_eq!(patch(&group(), &node, false), None);
        node["spec"]["taints"] = json!([taint("new"), taint("foreign")]);
        assert_eq!(patch(&group(), &node, true), None);
    }
}
