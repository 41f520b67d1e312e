"""Runs a web server task and then a service through boto3 and its waiters.

Arguments: the image, and "real" if containers are real and can serve HTTP, or "simulated".
"""

import sys
import time
import urllib.request

import boto3
import botocore.exceptions
from ecs_client import ecs, wait

image, real = sys.argv[1], sys.argv[2] == "real"


def page(port, retry_s=60):
    """Returns the page on a host port. Retries, because a task is RUNNING before its server listens."""
    deadline = time.monotonic() + retry_s
    while True:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=10) as response:
                return response.read().decode()
        except OSError:
            if time.monotonic() >= deadline:
                raise
            time.sleep(0.1)


def register(version):
    response = ecs.register_task_definition(
        family="web",
        networkMode="bridge",
        containerDefinitions=[
            {
                "name": "main",
                "image": image,
                "memory": 32,
                "essential": True,
                "command": ["serve", "80", version],
                "portMappings": [{"containerPort": 80, "hostPort": 0, "protocol": "tcp"}],
                "stopTimeout": 5,
            }
        ],
    )
    return response["taskDefinition"]["taskDefinitionArn"]


def ports(task):
    return [binding["hostPort"] for container in task["containers"] for binding in container["networkBindings"]]


def check_task():
    register("1")
    ran = ecs.run_task(taskDefinition="web", startedBy="story")
    assert ran["failures"] == [], ran
    arn = ran["tasks"][0]["taskArn"]
    wait("tasks_running", tasks=[arn])
    task = ecs.describe_tasks(tasks=[arn])["tasks"][0]
    assert task["lastStatus"] == "RUNNING" and task["startedBy"] == "story", task
    (port,) = ports(task)
    assert port >= 32768, task
    if real:
        assert "version 1" in page(port), page(port)
    ecs.stop_task(task=arn, reason="test finished")
    wait("tasks_stopped", tasks=[arn])
    task = ecs.describe_tasks(tasks=[arn])["tasks"][0]
    assert task["stopCode"] == "UserInitiated", task
    assert task["stoppedReason"] == "test finished", task
    # The real test binary handles SIGTERM and exits with code 0.
    assert task["containers"][0]["exitCode"] == (0 if real else 143), task
    times = [task[name] for name in ["createdAt", "startedAt", "stoppingAt", "stoppedAt"]]
    assert times == sorted(times), task
    if real:
        try:
            page(port, retry_s=0)
            raise AssertionError("the port should be closed after the task stops")
        except OSError:
            pass


def running(service):
    arns = ecs.list_tasks(serviceName=service)["taskArns"]
    return ecs.describe_tasks(tasks=arns)["tasks"]


def check_service():
    ecs.create_service(serviceName="web", taskDefinition="web", desiredCount=3)
    wait("services_stable", services=["web"])
    assert len(running("web")) == 3
    second = register("2")
    ecs.update_service(service="web", taskDefinition=second, desiredCount=4)
    wait("services_stable", services=["web"])
    service = ecs.describe_services(services=["web"])["services"][0]
    assert service["runningCount"] == 4 and len(service["deployments"]) == 1, service
    assert service["deployments"][0]["rolloutState"] == "COMPLETED", service
    tasks = running("web")
    assert {task["taskDefinitionArn"] for task in tasks} == {second}, tasks
    if real:
        for task in tasks:
            assert "version 2" in page(ports(task)[0])
    ecs.update_service(service="web", desiredCount=0)
    wait("services_stable", services=["web"])
    ecs.delete_service(service="web")
    wait("services_inactive", services=["web"])
    assert ecs.list_services()["serviceArns"] == []


def check_pagination():
    for number in range(5):
        ecs.register_task_definition(
            family=f"page-{number}", containerDefinitions=[{"name": "main", "image": image, "memory": 8}]
        )
    pages = list(ecs.get_paginator("list_task_definitions").paginate(PaginationConfig={"PageSize": 3}))
    arns = [arn for each in pages for arn in each["taskDefinitionArns"]]
    assert [len(each["taskDefinitionArns"]) for each in pages] == [3, 3, 1] and len(set(arns)) == 7, pages


def check_invalid_credentials():
    for arguments, code in [
        ({"aws_secret_access_key": "x" * 40}, "InvalidSignatureException"),
        ({"aws_access_key_id": "AKIANOBODYHASTHISKEY"}, "UnrecognizedClientException"),
    ]:
        try:
            credentials = boto3.Session().get_credentials()
            keys = {"aws_access_key_id": credentials.access_key, "aws_secret_access_key": credentials.secret_key}
            boto3.client("ecs", **{**keys, **arguments}).list_clusters()
            raise AssertionError(f"expected {code}")
        except botocore.exceptions.ClientError as error:
            assert error.response["Error"]["Code"] == code, error


check_task()
check_service()
check_pagination()
check_invalid_credentials()
