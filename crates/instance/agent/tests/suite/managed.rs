//! Tests of the rules that the agent itself applies to the tasks and volumes of EKS.

use crate::fixture::{Fixture, assignment};
use barque_model::TaskId;
use barque_model::managed::{NODE_LABEL, PRINCIPAL};

const TASK: TaskId = TaskId(1);

#[tokio::test]
async fn node_runs_only_where_the_operator_allows_it() {
    for is_allowed in [false, true] {
        let mut fixture = Fixture::new(1);
        (fixture.config.tasks.kubernetes_nodes, fixture.config.tasks.privileged) = (is_allowed, false);
        let _agent = fixture.start();
        let mut node = assignment(TASK, "serve");
        let definition = node.definition.as_mut().unwrap();
        definition.registered_by = PRINCIPAL.into();
        definition.spec.as_mut().unwrap().containers[0]
            .docker_labels
            .insert(NODE_LABEL.into(), String::new());
        fixture.control.assign(node);
        if is_allowed {
            fixture.running(TASK).await;
        } else {
            fixture.stopped(TASK).await;
            let report = fixture.control.read(|state| state.report(TASK).cloned());
            assert!(format!("{report:?}").contains("tasks.kubernetes_nodes"), "{report:?}");
            assert_eq!(fixture.created(), []);
        }
    }
}
