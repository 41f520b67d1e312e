"""Checks Fargate tasks on an installation without a machine driver. Arguments: CHECK IMAGE."""

import json
import os
import pty
import subprocess
import sys

import boto3
from botocore.exceptions import ClientError
from ecs_client import ecs, until

CLUSTER = "shop"
GROUP = "/ecs/shop"
iam = boto3.client("iam")
logs = boto3.client("logs")
check, image = sys.argv[1:]


def network():
    subnets = boto3.client("ec2").describe_subnets()["Subnets"]
    return {"awsvpcConfiguration": {"subnets": [subnet["SubnetId"] for subnet in subnets]}}


def register(family, command, container=(), **members):
    role = iam.get_role(RoleName="shop")["Role"]["Arn"]
    options = {"awslogs-group": GROUP, "awslogs-region": ecs.meta.region_name, "awslogs-stream-prefix": "app"}
    log = {"logDriver": "awslogs", "options": options}
    main = {"name": "main", "image": image, "command": command, "logConfiguration": log, **dict(container)}

    sizes = {"cpu": "256", "memory": "512", "networkMode": "awsvpc"}
    roles = {"executionRoleArn": role, "taskRoleArn": role}
    ecs.register_task_definition(family=family, containerDefinitions=[main], **{**sizes, **roles, **members})
    return family


def create_service(name, definition):
    launch = {"launchType": "FARGATE", "networkConfiguration": network(), "enableExecuteCommand": True}
    ecs.create_service(cluster=CLUSTER, serviceName=name, taskDefinition=definition, desiredCount=1, **launch)


def service(name):
    return ecs.describe_services(cluster=CLUSTER, services=[name])["services"][0]


def event(name, text):
    messages = lambda: [each["message"] for each in service(name)["events"] if text in each["message"]]
    return until(f"{name} reports {text!r}", messages)[0]


def start(definition, **members):
    launch = {"launchType": "FARGATE", "networkConfiguration": network()}
    [task] = ecs.run_task(cluster=CLUSTER, taskDefinition=definition, **launch, **members)["tasks"]
    return task["taskArn"]


def output(arn):
    """Waits until a task has stopped, and returns its log."""
    describe = lambda: ecs.describe_tasks(cluster=CLUSTER, tasks=[arn])["tasks"][0]
    until("the task has stopped", lambda: describe()["lastStatus"] == "STOPPED")
    task = describe()
    assert task["stopCode"] == "EssentialContainerExited" and "containerInstanceArn" not in task, task

    stream = "app/main/" + arn.rsplit("/")[-1]
    events = lambda: logs.filter_log_events(logGroupName=GROUP, logStreamNamePrefix=stream)["events"]
    return "\n".join(each["message"] for each in until("the task has logged", events))


def waits():
    statement = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "ecs-tasks.amazonaws.com"}}
    iam.create_role(RoleName="shop", AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": statement}))
    for policy in ["service-role/AmazonECSTaskExecutionRolePolicy", "CloudWatchFullAccess"]:
        iam.attach_role_policy(RoleName="shop", PolicyArn=f"arn:aws:iam::aws:policy/{policy}")

    for group in [GROUP, "/exec"]:
        logs.create_log_group(logGroupName=group)
    sessions = {"logging": "OVERRIDE", "logConfiguration": {"cloudWatchLogGroupName": "/exec"}}
    ecs.create_cluster(clusterName=CLUSTER, configuration={"executeCommandConfiguration": sessions})

    create_service("web", register("web", ["serve"]))
    print(event("web", "role fargate"))


def limits_disks():
    default = register("default", ["capacity", "/"])
    mount = {"mountPoints": [{"sourceVolume": "data", "containerPath": "/data"}]}
    filler = register("filler", ["exhaust", "/data/file"], mount, volumes=[{"name": "data", "configuredAtLaunch": True}])
    volume = {"sizeInGiB": 1, "roleArn": iam.get_role(RoleName="shop")["Role"]["Arn"]}

    expected = {
        start(default): "capacity 20 GiB",
        start(default, overrides={"ephemeralStorage": {"sizeInGiB": 22}}): "capacity 22 GiB",
        start(filler, volumeConfigurations=[{"name": "data", "managedEBSVolume": volume}]): "No space left on device",
    }
    for task, text in expected.items():
        assert text in output(task), (text, output(task))

    try:
        start(filler, volumeConfigurations=[{"name": "data", "managedEBSVolume": {**volume, "snapshotId": "snap-1"}}])
        raise AssertionError("a snapshot should be refused")
    except ClientError as error:
        assert "snapshotId" in str(error), error


def restricts_tasks():
    variables = output(start(register("variables", ["environment"])))
    for name in ["ECS", "SECRETS_MANAGER", "CLOUDWATCH", "CLOUDWATCH_LOGS", "SSM", "STS"]:
        assert f"AWS_ENDPOINT_URL_{name}=" in variables, variables
    assert "AWS_ENDPOINT_URL=" not in variables and "AWS_ENDPOINT_URL_S3" not in variables, variables

    assert "mounted" not in output(start(register("mount", ["mount", "/etc"]))).split(), "a task has mounted"
    try:
        start(register("privileged", ["serve"], {"privileged": True}))
        raise AssertionError("a privileged task should be refused")
    except ClientError as error:
        assert "does not support launch_type FARGATE" in str(error), error


def logs_sessions():
    """Runs `aws ecs execute-command` with AWS's Session Manager plugin, which needs a terminal."""
    [task] = ecs.list_tasks(cluster=CLUSTER, serviceName="web")["taskArns"]
    command = ["ecs", "execute-command", "--cluster", CLUSTER, "--task", task, "--interactive"]
    command = [sys.executable, "-m", "awscli", *command, "--command", "/guest say ahoy"]
    _, terminal = pty.openpty()
    variables = {**os.environ, "SSL_CERT_FILE": os.environ["AWS_CA_BUNDLE"]}

    printed = subprocess.check_output(command, stdin=terminal, env=variables, text=True, timeout=120)
    assert "ahoy" in printed, printed
    until("the transcript is stored", lambda: logs.filter_log_events(logGroupName="/exec", filterPattern="ahoy")["events"])


def runs():
    until("the service runs", lambda: service("web")["runningCount"] == 1)
    limits_disks()
    restricts_tasks()
    logs_sessions()

    create_service("huge", register("huge", ["serve"], cpu="16384", memory="122880"))
    print(event("huge", "Fargate pool"))
    ecs.delete_service(cluster=CLUSTER, service="huge", force=True)


{"waits": waits, "runs": runs}[check]()
