//! Resolves an argument that names either a service or a task.

use super::{get, list_service_tasks};
use crate::error::Error;
use barque_client::Channel;
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{GetServiceRequest, ListServicesRequest};

fn is_task_id(name: &str) -> bool {
    name.starts_with(crate::container::ARN)
        || name.len() >= 8 && name.bytes().all(|it| it.is_ascii_hexdigit())
}

/// Returns whether an argument that could be a task names a service. A name such as `db` is also a prefix of task IDs.
pub(crate) async fn names_service(channel: &Channel, cluster: &str, name: &str) -> bool {
    let request = GetServiceRequest { cluster: cluster.into(), service: name.into(), stale: false };

    !is_task_id(name) && ServiceServiceClient::new(channel.clone()).get_service(request).await.is_ok()
}

/// Returns the ID of the oldest running task if `name` is a service, and otherwise `name`.
pub(crate) async fn resolve(channel: &Channel, cluster: &str, name: String) -> Result<String, Error> {
    if is_task_id(&name) {
        return Ok(name);
    }
    if !names_service(channel, cluster, &name).await {
        // Other errors are left to the command's own call, which may need other permissions.
        return match get(&mut TaskServiceClient::new(channel.clone()), cluster, &name).await {
            Err(error) if is_unknown(&error) => Err(explain_unknown(channel, cluster, &name, error).await),
            Ok(_) | Err(_) => Ok(name),
        };
    }

    let views = list_service_tasks(channel, cluster, &name).await?;
    let tasks = views.into_iter().filter(|view| view.connected).filter_map(|view| view.task);
    let running = tasks.filter(|task| task.last_status == "RUNNING" && task.desired_status == "RUNNING");

    running.min_by_key(|task| task.created_at_ms).map(|task| task.id).ok_or_else(|| {
        Error::NotReached(format!(
            "the service {name} has no running task; `barque service show {name}` says why"
        ))
    })
}

/// Returns whether the masters do not know a task. They forget one an hour after it has stopped.
pub(crate) fn is_unknown(error: &Error) -> bool {
    // A prefix that matches no task is reported as a malformed ID.
    let is_unknown = |message: &str| {
        message == "The referenced task was not found." || message.starts_with("task longArn, shortId or id")
    };
    matches!(error, Error::Rpc { status } if is_unknown(status.message()))
}

/// Adds the most similar service to the error that there is no task `name`. Other errors are returned unchanged.
pub(crate) async fn explain_unknown(channel: &Channel, cluster: &str, name: &str, error: Error) -> Error {
    if !is_unknown(&error) {
        return error;
    }

    let request = ListServicesRequest { cluster: cluster.into(), ..Default::default() };
    let Ok(listed) = channel.list(request).await else { return error };
    let names = Vec::from_iter(listed.services.into_iter().filter_map(|view| Some(view.service?.name)));

    Error::Input(format!(
        "there is no service or task '{name}'{}\n  `barque service ls` lists the services, and `barque task ls --all` the tasks.",
        crate::lookup::suggest(name, &names)
    ))
}
