"""Reproduces the calls with which Terraform creates, updates and deletes a service with `wait_for_steady_state`."""

import datetime
import re

import boto3
from ecs_client import ecs, register, until

CLUSTER = "default"


class Failed(Exception):
    """The provider would report a failed deployment."""


def find(name):
    """Returns the service, or None if it is missing."""
    response = ecs.describe_services(cluster=CLUSTER, services=[name], include=["TAGS"])
    if any(failure["reason"] == "MISSING" for failure in response["failures"]):
        return None
    (found,) = response["services"]
    return found


def deployment_of(name, primary, since):
    """Returns the deployment whose revision ARN contains the number of the PRIMARY deployment."""
    number = primary["id"].split("/")[1]
    listed = ecs.list_service_deployments(cluster=CLUSTER, service=name, createdAt={"after": since})
    for summary in listed["serviceDeployments"]:
        if number in summary["targetServiceRevisionArn"]:
            return summary["serviceDeploymentArn"]
    return None


def status_of(arn):
    (deployment,) = ecs.describe_service_deployments(serviceDeploymentArns=[arn])["serviceDeployments"]
    if deployment["status"] in ("STOPPED", "ROLLBACK_FAILED", "ROLLBACK_SUCCESSFUL"):
        raise Failed(deployment.get("statusReason", "Deployment failed"))
    return deployment["status"]


def steady(name, since, on_deployment=lambda arn: None):
    """Waits like the provider. Returns True if it tracked a deployment, and False if it compared task counts."""
    seen = {}

    def poll():
        service = find(name)
        if service is None or service["status"] != "ACTIVE":
            return None
        if "primary" not in seen:
            (seen["primary"],) = [each for each in service["deployments"] if each["status"] == "PRIMARY"]
        is_new = seen["primary"]["createdAt"] > since
        if service["deploymentController"]["type"] != "ECS" or not is_new:
            is_stable = len(service["deployments"]) == 1 and service["desiredCount"] == service["runningCount"]
            return "counts" if is_stable else None
        if not seen.get("arn"):
            seen["arn"] = deployment_of(name, seen["primary"], since)
            if not seen["arn"]:
                return None
            on_deployment(seen["arn"])
        return "deployment" if status_of(seen["arn"]) == "SUCCESSFUL" else None

    return until(f"{name} is steady", poll) == "deployment"


def now():
    return datetime.datetime.now(datetime.timezone.utc)


assert re.fullmatch(r"\d{12}", boto3.client("sts").get_caller_identity()["Account"])
(cluster,) = ecs.describe_clusters(clusters=[CLUSTER], include=["CONFIGURATIONS", "SETTINGS", "TAGS"])["clusters"]
assert cluster["status"] == "ACTIVE", cluster
assert find("shop") is None

first = register("shop", ["serve"])
read = ecs.describe_task_definition(taskDefinition=first, include=["TAGS"])["taskDefinition"]
assert read["status"] == "ACTIVE" and read["taskDefinitionArn"] == first, read
since = now()
ecs.create_service(
    cluster=CLUSTER,
    serviceName="shop",
    taskDefinition=first,
    desiredCount=2,
    deploymentController={"type": "ECS"},
    propagateTags="NONE",
    enableECSManagedTags=False,
    tags=[{"key": "by", "value": "terraform"}],
)
until("the service can be read", lambda: find("shop") and find("shop")["status"] == "ACTIVE")
assert steady("shop", since), "the wait for a new service should track its deployment"
assert find("shop")["tags"] == [{"key": "by", "value": "terraform"}]

since = now()
ecs.update_service(cluster=CLUSTER, service="shop", desiredCount=3)
assert not steady("shop", since), "changing the desired count should not create a deployment"
assert find("shop")["runningCount"] == 3

since, second = now(), register("shop", ["serve"])
ecs.update_service(cluster=CLUSTER, service="shop", taskDefinition=second, forceNewDeployment=False)
assert steady("shop", since)
assert find("shop")["taskDefinition"] == second

# The user presses Ctrl-C while waiting for a deployment whose tasks cannot be placed, so the provider rolls it back.
since, huge = now(), register("shop", ["serve"], memory=10_000_000)
ecs.update_service(cluster=CLUSTER, service="shop", taskDefinition=huge)


def interrupt(arn):
    ecs.stop_service_deployment(serviceDeploymentArn=arn, stopType="ROLLBACK")


try:
    steady("shop", since, interrupt)
    raise AssertionError("a rolled-back deployment should count as failed")
except Failed:
    pass
until("the service returns to the previous revision", lambda: find("shop")["taskDefinition"] == second)

ecs.update_service(cluster=CLUSTER, service="shop", desiredCount=0)
ecs.delete_service(cluster=CLUSTER, service="shop")
until("the service is INACTIVE", lambda: find("shop")["status"] == "INACTIVE")
