"""Exercises the endpoint with botocore: calls, paginators, waiters and typed errors. The crate's tests run it."""

import datetime

import botocore.exceptions
import botocore.session

session = botocore.session.get_session()
ecs = session.create_client("ecs")


def waiter(name):
    waiter = ecs.get_waiter(name)
    waiter.config.delay = 0.1
    return waiter


def assert_rejected(call, code, **arguments):
    try:
        call(**arguments)
    except botocore.exceptions.ClientError as error:
        assert error.response["Error"]["Code"] == code, error
        assert error.response["ResponseMetadata"]["RequestId"]
        return error
    raise AssertionError(f"{call} was not rejected with {code}")


for name in ["one", "two", "three"]:
    ecs.create_cluster(clusterName=name, tags=[{"key": "größe", "value": "ä / b"}])
pages = list(ecs.get_paginator("list_clusters").paginate(PaginationConfig={"PageSize": 2}))
assert [len(page["clusterArns"]) for page in pages] == [2, 2], pages
described = ecs.describe_clusters(clusters=["one"], include=["TAGS"])["clusters"][0]
assert described["tags"] == [{"key": "größe", "value": "ä / b"}], described

registered = ecs.register_task_definition(
    family="web",
    containerDefinitions=[{"name": "app", "image": "busybox:1", "memory": 64, "portMappings": [{"containerPort": 80}]}],
)["taskDefinition"]
assert isinstance(registered["registeredAt"], datetime.datetime)

tasks = ecs.run_task(taskDefinition="web", count=2)["tasks"]
arns = [task["taskArn"] for task in tasks]
waiter("tasks_running").wait(tasks=arns)
running = ecs.describe_tasks(tasks=arns)["tasks"][0]
assert running["containers"][0]["lastStatus"] == "RUNNING" and running["startedAt"] >= running["createdAt"], running
for arn in arns:
    ecs.stop_task(task=arn, reason="done")
waiter("tasks_stopped").wait(tasks=arns)
stopped = ecs.describe_tasks(tasks=arns)["tasks"][0]
assert stopped["stopCode"] == "UserInitiated" and stopped["stoppedReason"] == "done", stopped

ecs.create_service(serviceName="web", taskDefinition="web", desiredCount=0)
waiter("services_stable").wait(services=["web"])
assert ecs.delete_service(service="web")["service"]["status"] in ("DRAINING", "INACTIVE")

assert isinstance(
    assert_rejected(ecs.run_task, "ClusterNotFoundException", cluster="nope", taskDefinition="web"),
    ecs.exceptions.ClusterNotFoundException,
)
assert_rejected(ecs.run_task, "InvalidParameterException", taskDefinition="web", count=99)
assert_rejected(ecs.describe_task_definition, "ClientException", taskDefinition="nope")
assert_rejected(ecs.delete_capacity_provider, "ClientException", capacityProvider="nope")
assert_rejected(ecs.tag_resource, "InvalidParameterException", resourceArn="arn", tags=[])

ssm = session.create_client("ssm")
assert "TokenValue" not in ssm.resume_session(SessionId="gone"), "an ended session should not be resumable"
assert_rejected(ssm.terminate_session, "DoesNotExistException", SessionId="gone")

unknown_key = session.create_client("ecs", aws_access_key_id="AKIAUNKNOWN", aws_secret_access_key="x" * 40)
assert_rejected(unknown_key.list_clusters, "UnrecognizedClientException")
wrong_region = session.create_client("ecs", region_name="eu-west-1")
assert_rejected(wrong_region.list_clusters, "InvalidSignatureException")
large = "x" * (2 << 20)
assert_rejected(ecs.create_cluster, "RequestEntityTooLargeException", clusterName=large)
print("ok")
