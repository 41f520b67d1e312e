"""Exercises every boto3 paginator and waiter for ECS, except the daemon waiters, whose operations are unsupported."""

import boto3
import botocore.exceptions
from ecs_client import ecs, register, wait

UNSUPPORTED = {"list_gateways", "list_gateway_routes", "list_gateway_cluster_associations"}


def create_resources():
    for name in ["blue", "green"]:
        ecs.create_cluster(clusterName=name)
    for family in ["web", "job", "cron"]:
        register(family, ["serve"])
    for name in ["one", "two", "three"]:
        ecs.create_service(serviceName=name, taskDefinition="web", desiredCount=1)
    return [task["taskArn"] for task in ecs.run_task(taskDefinition="job", count=3)["tasks"]]


def check(name, key, size=2, **arguments):
    """Checks that small pages yield the same items in the same order as pages of the default size."""
    paginator = ecs.get_paginator(name)
    pages = [page[key] for page in paginator.paginate(PaginationConfig={"PageSize": size}, **arguments)]
    expected = [item for page in paginator.paginate(**arguments) for item in page[key]]
    assert len(expected) > size, f"{name}: {len(expected)} items fit on one page"
    assert [item for page in pages for item in page] == expected, f"{name}: {pages}"
    assert {len(page) for page in pages[:-1]} == {size}, f"{name}: {pages}"


def error_code(name):
    try:
        list(ecs.get_paginator(name).paginate())
    except botocore.exceptions.ClientError as error:
        return error.response["Error"]["Code"]
    return None


tasks = create_resources()
checked = {
    "list_account_settings": ("settings", {"effectiveSettings": True}),
    "list_attributes": ("attributes", {"targetType": "container-instance"}),
    "list_clusters": ("clusterArns", {}),
    "list_container_instances": ("containerInstanceArns", {}),
    "list_services": ("serviceArns", {}),
    "list_task_definition_families": ("families", {}),
    "list_task_definitions": ("taskDefinitionArns", {}),
    "list_tasks": ("taskArns", {}),
}
for name, (key, arguments) in checked.items():
    check(name, key, **arguments)
pages = list(ecs.get_paginator("list_services_by_namespace").paginate(namespace="none"))
assert [page["serviceArns"] for page in pages] == [[]], pages
for name in UNSUPPORTED:
    code = error_code(name)
    assert code == "UnsupportedFeatureException", f"{name}: {code}"
# Detects paginators that a later service model adds.
known = boto3.Session()._session.get_component("data_loader").load_service_model("ecs", "paginators-1")["pagination"]
assert len(known) == len(checked) + 1 + len(UNSUPPORTED), known.keys()

names = ["one", "two", "three"]
wait("tasks_running", tasks=tasks)
wait("services_stable", services=names)
for task in tasks:
    ecs.stop_task(task=task)
wait("tasks_stopped", tasks=tasks)
for name in names:
    ecs.delete_service(service=name, force=True)
wait("services_inactive", services=names)
waiters = {name for name in ecs.waiter_names if not name.startswith("daemon")}
assert waiters == {"tasks_running", "services_stable", "tasks_stopped", "services_inactive"}, waiters
for name, arguments in [("tasks_running", {"tasks": tasks}), ("services_stable", {"services": ["none"]})]:
    try:
        wait(name, **arguments)
        raise AssertionError(f"{name} should have reached a failure state")
    except botocore.exceptions.WaiterError as error:
        assert "terminal failure" in str(error), error
