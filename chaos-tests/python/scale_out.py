"""Checks that a capacity provider scales out under load and scales in afterwards."""

import time

import boto3

TIMEOUT_S = 120

ecs = boto3.client("ecs")


def until(description, condition):
    """Polls until `condition` returns a truthy value, and returns that value."""
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        found = condition()
        if found:
            return found
        time.sleep(0.2)
    raise AssertionError(f"timed out waiting until: {description}")


def instances():
    arns = ecs.list_container_instances(status="ACTIVE")["containerInstanceArns"]
    return ecs.describe_container_instances(containerInstances=arns)["containerInstances"] if arns else []


created = ecs.create_capacity_provider(
    name="workers",
    autoScalingGroupProvider={
        "autoScalingGroupArn": "workers",
        "managedScaling": {"status": "ENABLED", "targetCapacity": 100, "instanceWarmupPeriod": 1},
        "managedTerminationProtection": "ENABLED",
    },
)["capacityProvider"]
assert created["status"] == "ACTIVE", created
strategy = [{"capacityProvider": "workers", "weight": 1}]
ecs.put_cluster_capacity_providers(
    cluster="default", capacityProviders=["workers"], defaultCapacityProviderStrategy=strategy
)
ecs.register_task_definition(
    family="load", containerDefinitions=[{"name": "app", "image": "busybox:1", "cpu": 1024, "memory": 64}]
)
assert instances() == []

response = ecs.run_task(taskDefinition="load", count=10)
assert response["failures"] == [], response["failures"]
tasks = [task["taskArn"] for task in response["tasks"]]
assert {task["lastStatus"] for task in response["tasks"]} == {"PROVISIONING"}, response["tasks"]
assert {task["capacityProviderName"] for task in response["tasks"]} == {"workers"}


def all_running():
    described = ecs.describe_tasks(tasks=tasks)["tasks"]
    return all(task["lastStatus"] == "RUNNING" for task in described)


until("all tasks run", all_running)
fleet = instances()
assert len(fleet) > 1 or fleet[0]["registeredResources"][0]["integerValue"] >= 10 * 1024, fleet
assert all(instance["capacityProviderName"] == "workers" for instance in fleet), fleet
print(f"scaled out to {len(fleet)} instances for 10 tasks")

for task in tasks:
    ecs.stop_task(task=task, reason="no more load")
until("idle instances are removed", lambda: not instances())
print("scaled in to 0 instances")
ecs.put_cluster_capacity_providers(cluster="default", capacityProviders=[], defaultCapacityProviderStrategy=[])
deleted = ecs.delete_capacity_provider(capacityProvider="workers")["capacityProvider"]
assert deleted["status"] == "INACTIVE", deleted
