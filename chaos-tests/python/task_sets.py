"""An external deployment controller that shifts between blue and green task sets and rolls back once."""

import botocore.exceptions
from ecs_client import ecs, register, service, tasks, until, wait

SCOPE = {"cluster": "default", "service": "web"}


def task_set(arn):
    described = ecs.describe_task_sets(**SCOPE, taskSets=[arn])
    return described["taskSets"][0] if described["taskSets"] else None


def steady(arn, running):
    def is_steady():
        current = task_set(arn)
        return current["stabilityStatus"] == "STEADY_STATE" and current["runningCount"] == running

    return until(f"{arn} runs {running} tasks", is_steady)


def create(definition, percent, name):
    scale = {"value": percent, "unit": "PERCENT"}
    created = ecs.create_task_set(**SCOPE, taskDefinition=definition, externalId=name, scale=scale)["taskSet"]
    assert created["status"] == "ACTIVE" and created["externalId"] == name, created
    return created["taskSetArn"]


first, second = register("web", ["serve"]), register("web", ["serve"])
created = ecs.create_service(serviceName="web", desiredCount=4, deploymentController={"type": "EXTERNAL"})["service"]
assert created["deploymentController"] == {"type": "EXTERNAL"} and created["taskSets"] == [], created
assert "taskDefinition" not in created and created["deployments"] == [], created

blue = create(first, 100.0, "blue")
ecs.update_service_primary_task_set(**SCOPE, primaryTaskSet=blue)
steady(blue, 4)
assert service("web")["taskDefinition"] == first
assert {task["startedBy"] for task in tasks(serviceName="web")} == {task_set(blue)["id"]}

# ECS rounds 30% of 4 up to 2.
green = create(second, 30.0, "green")
steady(green, 2)
assert task_set(green)["computedDesiredCount"] == 2
assert task_set(blue)["runningCount"] == 4, "the primary task set should be untouched"

# Roll back: deleting green does not affect blue.
try:
    ecs.delete_task_set(**SCOPE, taskSet=green)
    raise AssertionError("deleting a task set with tasks should require force")
except botocore.exceptions.ClientError as error:
    assert error.response["Error"]["Code"] == "InvalidParameterException", error
deleted = ecs.delete_task_set(**SCOPE, taskSet=green, force=True)["taskSet"]
assert deleted["status"] == "DRAINING", deleted
until("green is deleted", lambda: task_set(green) is None)
steady(blue, 4)

# The next green task set becomes the primary.
green = create(second, 100.0, "green")
steady(green, 4)
ecs.update_service_primary_task_set(**SCOPE, primaryTaskSet=green)
ecs.update_task_set(**SCOPE, taskSet=blue, scale={"value": 0.0, "unit": "PERCENT"})
steady(blue, 0)
ecs.delete_task_set(**SCOPE, taskSet=blue)
until("blue is deleted", lambda: task_set(blue) is None)
current = service("web")
assert current["taskDefinition"] == second and current["runningCount"] == 4, current
assert [each["status"] for each in current["taskSets"]] == ["PRIMARY"], current

ecs.delete_service(service="web", force=True)
wait("services_inactive", services=["web"])
