"""Checks that a rolling deployment stays within its bounds and that a failed deployment rolls back."""

from ecs_client import ecs, register, service, tasks, until, wait

DESIRED, MIN_RUNNING, MAX_TOTAL = 4, 2, 6


def counts():
    """Returns the number of running tasks and the number of running or pending tasks."""
    current = service("web")
    return current["runningCount"], current["runningCount"] + current["pendingCount"]


def primary():
    (found,) = [each for each in service("web")["deployments"] if each["status"] == "PRIMARY"]
    return found


def within_bounds_until(description, done):
    def check():
        running, total = counts()
        assert running >= MIN_RUNNING, f"{running} tasks are running, expected at least {MIN_RUNNING}"
        assert total <= MAX_TOTAL, f"{total} tasks exist, expected at most {MAX_TOTAL}"
        return done()

    return until(description, check)


def rolled_out(definition):
    current = service("web")
    (only, *others) = current["deployments"]
    return (
        not others
        and only["taskDefinition"] == definition
        and only["rolloutState"] == "COMPLETED"
        and current["runningCount"] == DESIRED
    )


def history():
    """Returns the full descriptions of the service's deployments, newest first."""
    listed = ecs.list_service_deployments(service="web")["serviceDeployments"]
    arns = [each["serviceDeploymentArn"] for each in listed]
    return ecs.describe_service_deployments(serviceDeploymentArns=arns)["serviceDeployments"]


first, second = register("web", ["serve"]), register("web", ["serve"])
ecs.create_service(
    serviceName="web",
    taskDefinition=first,
    desiredCount=DESIRED,
    deploymentConfiguration={
        "minimumHealthyPercent": 50,
        "maximumPercent": 150,
        "deploymentCircuitBreaker": {"enable": True, "rollback": True},
    },
)
wait("services_stable", services=["web"])

ecs.update_service(service="web", taskDefinition=second)
within_bounds_until("the second revision is rolled out", lambda: rolled_out(second))
assert {task["taskDefinitionArn"] for task in tasks(serviceName="web")} == {second}
latest = history()[0]
assert latest["status"] == "SUCCESSFUL", latest
number = primary()["id"].removeprefix("ecs-svc/")
assert number in latest["targetServiceRevision"]["arn"], (number, latest)
healthy = {task["taskArn"] for task in tasks(serviceName="web")}

broken = register("web", ["exit", "1"])
ecs.update_service(service="web", taskDefinition=broken)
assert primary()["taskDefinition"] == broken
within_bounds_until("the broken revision is rolled back", lambda: rolled_out(second))
assert healthy & {task["taskArn"] for task in tasks(serviceName="web")}, "some healthy tasks should survive"
latest = history()[0]
assert latest["status"] == "ROLLBACK_SUCCESSFUL", latest
messages = [event["message"] for event in service("web")["events"]]
assert any("rolling back" in message for message in messages), messages

ecs.delete_service(service="web", force=True)
wait("services_inactive", services=["web"])
