"""Rolls back a paused blue/green deployment, then repeats the deployment and lets it continue."""

from ecs_client import ecs, register, service, tasks, until, wait


def latest():
    """Returns the full description of the service's newest deployment."""
    (newest, *_) = ecs.list_service_deployments(service="web")["serviceDeployments"]
    arns = [newest["serviceDeploymentArn"]]
    (described,) = ecs.describe_service_deployments(serviceDeploymentArns=arns)["serviceDeployments"]
    return described


def pending_hooks():
    """Returns the IDs of the lifecycle hooks that await an action."""
    details = latest().get("lifecycleHookDetails", [])
    return [each["hookId"] for each in details if each["status"] == "AWAITING_ACTION"]


def running(definition):
    return {
        task["taskArn"]
        for task in tasks(serviceName="web")
        if task["taskDefinitionArn"] == definition and task["lastStatus"] == "RUNNING"
    }


def resolve_hook(action):
    """Waits for the pause, checks that both revisions are running, and resolves the hook with `action`."""
    (hook,) = until("the deployment pauses", pending_hooks)
    assert latest()["lifecycleStage"] == "POST_SCALE_UP", latest()
    assert len(running(blue)) == len(running(green)) == 3
    ecs.continue_service_deployment(
        serviceDeploymentArn=latest()["serviceDeploymentArn"], hookId=hook, action=action
    )


blue, green = register("web", ["serve"]), register("web", ["serve"])
ecs.create_service(
    serviceName="web",
    taskDefinition=blue,
    desiredCount=3,
    deploymentConfiguration={
        "strategy": "BLUE_GREEN",
        "bakeTimeInMinutes": 0,
        "lifecycleHooks": [{"targetType": "PAUSE", "lifecycleStages": ["POST_SCALE_UP"]}],
    },
)
wait("services_stable", services=["web"])
before = running(blue)

ecs.update_service(service="web", taskDefinition=green)
resolve_hook("ROLLBACK")
until("the deployment is rolled back", lambda: latest()["status"] == "ROLLBACK_SUCCESSFUL")
assert running(blue) == before and not running(green), "the rollback should leave the blue tasks untouched"
assert service("web")["taskDefinition"] == blue

ecs.update_service(service="web", taskDefinition=green)
resolve_hook("CONTINUE")
until("the deployment succeeds", lambda: latest()["status"] == "SUCCESSFUL")
until("the blue tasks stop", lambda: not running(blue))
assert len(running(green)) == 3
assert [each["taskDefinition"] for each in service("web")["deployments"]] == [green]

ecs.delete_service(service="web", force=True)
wait("services_inactive", services=["web"])
