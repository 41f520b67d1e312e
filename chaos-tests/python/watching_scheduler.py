"""An event-driven custom scheduler that lists once, then watches, and places tasks only with StartTask.

Arguments: the address of a master, and the directory of the .proto files.
"""

import collections
import sys

import grpc

address, proto_dir = sys.argv[1:]
sys.path.insert(0, proto_dir)
messages, services = grpc.protos_and_services("barque/control/v1/control.proto")
types = grpc.protos("barque/types/v1/types.proto")
channel = grpc.insecure_channel(address)
tasks, instances = services.TasksStub(channel), services.InstancesStub(channel)

DESIRED = 7
NAME = "watching-scheduler"

container = types.ContainerDefinition(name="main", image="story", memory_mib=32, essential=True, command=["serve"])
spec = types.TaskDefinitionSpec(family="watched", containers=[container])
services.TaskDefinitionsStub(channel).RegisterTaskDefinition(messages.RegisterTaskDefinitionRequest(spec=spec))

available, owned = {}, {}


def update_cache(resource):
    """Caches an available instance or an active task of this scheduler, and evicts it once it no longer qualifies."""
    if isinstance(resource, types.ContainerInstance):
        cache, is_active = available, resource.status == "ACTIVE" and resource.connected
    else:
        cache, is_active = owned, resource.desired_status == "RUNNING" and resource.last_status != "STOPPED"
        if resource.started_by != NAME:
            return
    if is_active:
        cache[resource.id] = resource
    else:
        cache.pop(resource.id, None)


def schedule():
    """Starts each missing task on the instance with the fewest tasks."""
    while len(owned) < DESIRED:
        counts = collections.Counter(task.instance for task in owned.values())
        emptiest = min(available, key=lambda instance_id: (counts[instance_id], instance_id))
        started = tasks.StartTask(
            messages.StartTaskRequest(task_definition="watched", instances=[emptiest], started_by=NAME)
        )
        assert not started.failures, started
        update_cache(started.tasks[0].task)


# The watch starts at the index of the first list. The second list is at least as recent, so no change is missed.
listed, call = instances.ListInstances.with_call(messages.ListInstancesRequest())
index = int(dict(call.initial_metadata())["barque-index"])
for view in listed.instances:
    update_cache(view.instance)
for view in tasks.ListTasks(messages.ListTasksRequest(started_by=NAME)).tasks:
    update_cache(view.task)
schedule()
watch = services.WatchesStub(channel).Watch(messages.WatchRequest(after_index=index, cluster="default"), timeout=60)
stopped = None
for response in watch:
    for change in response.changes:
        if change.WhichOneof("value") in ("task", "instance"):
            update_cache(getattr(change, change.WhichOneof("value")))
    schedule()
    if any(task.last_status != "RUNNING" for task in owned.values()):
        continue
    assert sorted(collections.Counter(task.instance for task in owned.values()).values()) == [2, 2, 3], owned
    if stopped is None:
        # Stop a task externally. The scheduler can learn of it only through the watch.
        stopped = min(owned)
        tasks.StopTask(messages.StopTaskRequest(task=stopped))
    elif stopped not in owned:
        break
watch.cancel()
assert len(owned) == DESIRED, owned
