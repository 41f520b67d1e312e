//! Tests of the compact lists.

use barque_proto::control::v1::summary_service_client::SummaryServiceClient;
use barque_proto::control::v1::{
    CreateClusterRequest, ListInstanceSummariesRequest, ListTaskSummariesRequest,
};
use tonic::Code;

use crate::world::World;

#[tokio::test]
async fn summaries_show_reservations_only_within_the_cluster() {
    let world = World::start().await;
    let task = world.task().await.task.unwrap();
    let other = CreateClusterRequest { name: "other".into(), tags: Vec::new(), ..Default::default() };
    world.clusters().create_cluster(other).await.unwrap();
    let client = || SummaryServiceClient::new(world.channel.clone());
    let instances = async |service: &str| {
        let request = ListInstanceSummariesRequest { service: service.into(), ..Default::default() };
        client().list_instance_summaries(request).await.unwrap().into_inner().instances
    };
    let all = instances("").await;
    assert_eq!((all.len(), &all[0].id, all[0].reserved), (1, &task.instance, task.reserved));
    assert_eq!(instances("absent").await, []);

    let tasks = async |cluster: &str, instances| {
        let request = ListTaskSummariesRequest { cluster: cluster.into(), instances, stale: false };
        let response = client().list_task_summaries(request).await.map_err(|status| status.code())?;
        Ok::<Vec<_>, _>(response.into_inner().tasks.into_iter().map(|task| task.id).collect())
    };
    let host = || vec![task.instance.clone()];
    assert_eq!(tasks("default", host()).await, Ok(vec![task.id.clone()]));
    assert_eq!(tasks("other", host()).await, Ok(Vec::new()));
    assert_eq!(tasks("absent", host()).await, Err(Code::NotFound));
    for invalid in [Vec::new(), vec!["node-1".into()], vec![task.instance.clone(); 201]] {
        assert_eq!(tasks("default", invalid).await, Err(Code::InvalidArgument));
    }
}
