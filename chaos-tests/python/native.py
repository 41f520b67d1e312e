"""Calls the native API with a Python client generated only from the .proto files.

Arguments: the address of a master, and the directory of the .proto files.
"""

import sys

import grpc

address, proto_dir = sys.argv[1:]
sys.path.insert(0, proto_dir)
messages, services = grpc.protos_and_services("barque/control/v1/control.proto")
types = grpc.protos("barque/types/v1/types.proto")
channel = grpc.insecure_channel(address)
definitions, tasks = services.TaskDefinitionServiceStub(channel), services.TaskServiceStub(channel)
watches, clusters = services.WatchServiceStub(channel), services.ClusterServiceStub(channel)


def index_of(call):
    """Returns the log index that the response reflects."""
    return int(dict(call.initial_metadata())["barque-index"])


container = types.ContainerDefinition(name="main", image="story", memory_mib=32, essential=True, command=["serve"])
spec = types.TaskDefinitionSpec(family="native", containers=[container])
registered = definitions.RegisterTaskDefinition(messages.RegisterTaskDefinitionRequest(spec=spec))
assert registered.task_definition.revision == 1, registered

_, listed = tasks.ListTasks.with_call(messages.ListTasksRequest())
changes = watches.Watch(messages.WatchRequest(after_index=index_of(listed), cluster="default"), timeout=60)
started = tasks.RunTask(messages.RunTaskRequest(task_definition="native", count=1))
task = started.tasks[0].task.id
seen = []
for response in changes:
    seen += [change.task.last_status for change in response.changes if change.id == task]
    if "RUNNING" in seen:
        break
changes.cancel()
assert seen == sorted(seen, key=["PENDING", "RUNNING"].index), seen

stopped = tasks.StopTask(messages.StopTaskRequest(task=task, reason="test finished"))
assert stopped.task.task.desired_status == "STOPPED", stopped
try:
    clusters.GetCluster(messages.GetClusterRequest(cluster="none"))
    raise AssertionError("GetCluster should fail for a missing cluster")
except grpc.RpcError as error:
    assert error.code() == grpc.StatusCode.NOT_FOUND, error
    assert dict(error.trailing_metadata())["barque-error"] == "ClusterNotFoundException", error.trailing_metadata()
