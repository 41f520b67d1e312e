//! Verbatim members of several commands and resources.

use std::sync::Arc;

use barque_codec::{decode_snapshot, encode_snapshot};
use barque_model::Verbatim;
use barque_state::Command;
use barque_state::store::BASE_LEVEL;

use crate::golden::golden_bytes;
use crate::samples;

fn verbatim() -> Verbatim {
    Verbatim(samples::map(&[("/loadBalancers", "[]"), ("/platformVersion", "\"1.4.0\"")]))
}

/// Returns those of the `earlier` samples that can have verbatim members, with such members.
pub(crate) fn commands(earlier: &[(&'static str, Command)]) -> Vec<(&'static str, Command)> {
    let variant = |(name, mut command): (&str, Command)| {
        let (name, field) = match (name, &mut command) {
            ("register_task_definition", Command::RegisterTaskDefinition(register)) => {
                ("register_task_definition-verbatim", &mut register.spec.verbatim)
            }
            ("register_instance", Command::RegisterInstance(register)) => {
                ("register_instance-verbatim", &mut register.verbatim)
            }
            ("update_cluster", Command::UpdateCluster(update)) => {
                ("update_cluster-verbatim", &mut update.verbatim)
            }
            ("start_tasks", Command::StartTasks(start)) => {
                ("start_tasks-verbatim", &mut start.tasks[0].overrides.verbatim)
            }
            ("create_service", Command::CreateService(create)) => {
                ("create_service-verbatim", &mut create.verbatim)
            }
            ("update_service", Command::UpdateService(update)) => {
                ("update_service-verbatim", &mut update.changes.verbatim)
            }
            ("create_task_set", Command::CreateTaskSet(create)) => {
                ("create_task_set-verbatim", &mut create.task_set.verbatim)
            }
            _ => return None,
        };
        *field = verbatim();
        Some((name, command))
    };
    earlier.iter().cloned().filter_map(variant).collect()
}

#[test]
fn snapshot_keeps_verbatim_members() {
    let mut parts = samples::parts();
    parts.feature_level = BASE_LEVEL;
    Arc::make_mut(&mut parts.clusters[0]).settings.verbatim = verbatim();
    Arc::make_mut(&mut parts.task_definitions[0]).spec.verbatim = verbatim();
    Arc::make_mut(&mut parts.instances[0]).verbatim = verbatim();
    Arc::make_mut(&mut parts.tasks[0]).overrides.verbatim = verbatim();
    let service = Arc::make_mut(&mut parts.services[0]);
    service.verbatim = verbatim();
    service.deployments[0].task_set.as_mut().unwrap().verbatim = verbatim();

    let mut encoded = Vec::new();
    encode_snapshot(&parts, &mut encoded).unwrap();
    let golden = golden_bytes("snapshot-verbatim.bin", || encoded.clone());
    assert_eq!(decode_snapshot(&mut golden.as_slice()).unwrap(), parts);
    assert!(encoded == golden, "the encoding has changed");
}
