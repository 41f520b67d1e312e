//! The counters of an agent's proxy.

use barque_proxy_api::ProxyStatus;
use barque_telemetry::metrics::Catalog;
use std::collections::BTreeMap;

/// The proxy's counters of responses, each with the origin and the class of the status.
const RESPONSES: [(&str, &str, &str); 7] = [
    ("HTTPCode_ELB_3XX_Count", "load_balancer", "3xx"),
    ("HTTPCode_ELB_4XX_Count", "load_balancer", "4xx"),
    ("HTTPCode_ELB_5XX_Count", "load_balancer", "5xx"),
    ("HTTPCode_Target_2XX_Count", "target", "2xx"),
    ("HTTPCode_Target_3XX_Count", "target", "3xx"),
    ("HTTPCode_Target_4XX_Count", "target", "4xx"),
    ("HTTPCode_Target_5XX_Count", "target", "5xx"),
];

/// Adds the counters of the load balancer nodes. Service Connect is left out, because it has a node for each task.
pub(crate) fn add(catalog: &mut Catalog, status: &ProxyStatus) {
    let nodes = || status.nodes.iter().filter(|(id, _)| !id.starts_with("task/"));
    let value =
        |counters: &BTreeMap<String, u64>, name: &str| counters.get(name).copied().unwrap_or_default();
    let mut add = |name, help, sources: &[&str]| {
        let sum = |counters| sources.iter().map(|source| value(counters, source)).sum();
        catalog.counters(
            name,
            help,
            ["load_balancer"],
            nodes().map(|(id, node)| ([&**id], sum(&node.counters))),
        );
    };
    add(
        "barque_proxy_connections",
        "Client connections and UDP flows",
        &["NewConnectionCount", "NewFlowCount"],
    );
    add(
        "barque_proxy_rejected_connections",
        "Client connections that were refused",
        &["RejectedConnectionCount"],
    );
    add("barque_proxy_processed_bytes", "Bytes received from and sent to clients", &["ProcessedBytes"]);
    add(
        "barque_proxy_target_connection_errors",
        "Failed connections to targets",
        &["TargetConnectionErrorCount"],
    );
    let responses = nodes().flat_map(|(id, node)| {
        RESPONSES.map(|(name, origin, class)| ([&**id, origin, class], value(&node.counters, name)))
    });
    catalog.counters(
        "barque_proxy_responses",
        "HTTP responses by `origin`, which is `target` or `load_balancer`, and by the `class` of their status",
        ["load_balancer", "origin", "class"],
        responses,
    );
}
