"""Uses Run Command with boto3. The arguments are a scratch directory and the endpoint of each master."""

import itertools
import pathlib
import sys
import time

import boto3
from botocore.config import Config
from botocore.exceptions import WaiterError

directory = pathlib.Path(sys.argv[1])
masters = [boto3.client("ssm", endpoint_url=url, config=Config(retries={"max_attempts": 0})) for url in sys.argv[2:]]
ssm, ecs = masters[0], boto3.client("ecs")
AGENTS = ["agent-1", "agent-2", "agent-3"]


def until(description, observe):
    deadline = time.monotonic() + 60
    while not (value := observe()):
        assert time.monotonic() < deadline, f"timed out waiting until {description}"
        time.sleep(0.05)
    return value


def send(script, client=ssm, parameters=None, **members):
    parameters = {"commands": [script], "workingDirectory": [str(directory)], **(parameters or {})}
    if "Targets" not in members:
        members["InstanceIds"] = ["agent-1"]
    return client.send_command(DocumentName="AWS-RunShellScript", Parameters=parameters, **members)["Command"]["CommandId"]


def result(command_id):
    """Returns whether the waiter succeeded, and the invocation on the first agent."""
    key = {"CommandId": command_id, "InstanceId": "agent-1"}
    try:
        ssm.get_waiter("command_executed").wait(**key, WaiterConfig={"Delay": 0.05, "MaxAttempts": 1200})
    except WaiterError as error:
        assert "terminal failure state" in str(error), error
        return False, error.last_response
    return True, ssm.get_command_invocation(**key)


def finished(command_id):
    """Returns the status of a command and the sorted details of its invocations."""
    complete = [{"key": "ExecutionStage", "value": "Complete"}]
    (command,) = until("the command ends", lambda: ssm.list_commands(CommandId=command_id, Filters=complete)["Commands"])
    invocations = ssm.list_command_invocations(CommandId=command_id, Details=True)["CommandInvocations"]
    return command["Status"], sorted(each["StatusDetails"] for each in invocations)


nodes = ssm.describe_instance_information()["InstanceInformationList"]
assert sorted((node["InstanceId"], node["PingStatus"]) for node in nodes) == [(name, "Online") for name in AGENTS], nodes
for arn in ecs.list_container_instances()["containerInstanceArns"]:
    ecs.tag_resource(resourceArn=arn, tags=[{"key": "role", "value": "web"}])
web = [{"Key": "tag:role", "Values": ["web"]}]

slow = send("sleep 1000", parameters={"executionTimeout": ["1"]})
cancelled = send("touch started; sleep 1000")
everywhere = send("echo run >> everywhere", Targets=web)
failing = send("echo run >> failing; exit 3", Targets=web, MaxConcurrency="1", MaxErrors="1")
until("the script starts", (directory / "started").exists)
ssm.cancel_command(CommandId=cancelled)

# On AWS, this call may fail with InvocationDoesNotExist (boto3 issue 2701).
for sender, reader in itertools.permutations(masters, 2):
    greeting = send("echo h\u00e9llo; echo warning >&2", client=sender)
    reader.get_command_invocation(CommandId=greeting, InstanceId="agent-1")
is_success, invocation = result(greeting)
assert is_success and invocation["ResponseCode"] == 0, invocation
assert (invocation["StandardOutputContent"], invocation["StandardErrorContent"]) == ("h\u00e9llo\n", "warning\n"), invocation

is_success, invocation = result(slow)
assert (is_success, invocation["Status"], invocation["StatusDetails"]) == (False, "TimedOut", "ExecutionTimedOut"), invocation
assert finished(cancelled) == ("Cancelled", ["Cancelled"])
assert finished(everywhere) == ("Success", ["Success"] * 3)
assert finished(failing) == ("Failed", ["Failed", "Failed", "Terminated"])
assert [(directory / name).read_text().count("run") for name in ["everywhere", "failing"]] == [3, 2]
assert sum(len(page["Commands"]) for page in ssm.get_paginator("list_commands").paginate(MaxResults=3)) == 10
