"""A custom scheduler that polls the List and Describe operations and places tasks only with StartTask."""

from ecs_client import ecs, register, tasks, until

DESIRED = 7
NAME = "my-scheduler"


def free_memory(instance):
    (memory,) = [each["integerValue"] for each in instance["remainingResources"] if each["name"] == "MEMORY"]
    return memory


def schedule():
    """Starts each missing task on the instance with the most free memory. Returns whether all tasks are running."""
    owned = tasks(startedBy=NAME)
    missing = DESIRED - len(owned)
    for _ in range(missing):
        arns = ecs.list_container_instances(status="ACTIVE")["containerInstanceArns"]
        instances = ecs.describe_container_instances(containerInstances=arns)["containerInstances"]
        emptiest = max(instances, key=free_memory)
        started = ecs.start_task(
            taskDefinition="job", containerInstances=[emptiest["containerInstanceArn"]], startedBy=NAME
        )
        assert not started["failures"], started
    return missing == 0 and all(task["lastStatus"] == "RUNNING" for task in owned)


register("job", ["serve"])
until("the scheduler reaches the desired count", schedule)
per_instance = {}
for task in tasks(startedBy=NAME):
    per_instance[task["containerInstanceArn"]] = per_instance.get(task["containerInstanceArn"], 0) + 1
assert sorted(per_instance.values()) == [2, 2, 3], per_instance
stopped = tasks(startedBy=NAME)[0]["taskArn"]
ecs.stop_task(task=stopped)
until("the scheduler replaces the stopped task", schedule)
assert stopped not in {task["taskArn"] for task in tasks(startedBy=NAME)}
