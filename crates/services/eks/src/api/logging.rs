//! The log types of a cluster.

use crate::shapes::{LogSetup, LogType, Logging};
use crate::stored::Cluster;

const TYPES: [LogType; 5] =
    [LogType::Api, LogType::Audit, LogType::Authenticator, LogType::ControllerManager, LogType::Scheduler];

/// Enables and disables the types that `logging` names.
pub(super) fn apply(cluster: &mut Cluster, logging: Option<&Logging>) {
    for setup in logging.iter().flat_map(|logging| logging.cluster_logging.iter().flatten()) {
        for name in setup.types.iter().flatten().map(|it| it.as_str()) {
            cluster.log_types.retain(|other| other != name);
            cluster.log_types.extend((setup.enabled == Some(true)).then(|| name.to_owned()));
        }
    }
    cluster.log_types.sort_unstable();
}

pub(super) fn describe(cluster: &Cluster) -> Logging {
    let setup = |is_enabled: bool| {
        let types = Vec::from_iter(TYPES.into_iter().filter(|it| cluster.logs(it.as_str()) == is_enabled));
        (!types.is_empty()).then_some(LogSetup { enabled: Some(is_enabled), types: Some(types) })
    };
    Logging { cluster_logging: Some([true, false].into_iter().filter_map(setup).collect()) }
}
