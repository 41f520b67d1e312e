"""Checks EFS with real containers on two instances. Arguments: STORAGE IMAGE.

With the storage `local`, the tasks run on Fargate. With `nfs`, they run on the instances of the cluster `default`.
IMAGE is that of shell_image.py.
"""

import json
import subprocess
import sys

import boto3
from ecs_client import ecs, until

storage, image = sys.argv[1:]
ec2 = boto3.client("ec2")
efs = boto3.client("efs")
iam = boto3.client("iam")

subnets = [subnet["SubnetId"] for subnet in ec2.describe_subnets()["Subnets"]]
[clients, others, servers] = [
    ec2.create_security_group(GroupName=name, Description=name)["GroupId"] for name in ["clients", "others", "servers"]
]
nfs = {"IpProtocol": "tcp", "FromPort": 2049, "ToPort": 2049, "UserIdGroupPairs": [{"GroupId": clients}]}
ec2.authorize_security_group_ingress(GroupId=servers, IpPermissions=[nfs])

trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "ecs-tasks.amazonaws.com"}}
role = iam.create_role(RoleName="app", AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": trust}))
role = role["Role"]["Arn"]
iam.attach_role_policy(RoleName="app", PolicyArn="arn:aws:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy")


def create_file_system(token):
    id = efs.create_file_system(CreationToken=token)["FileSystemId"]
    efs.create_mount_target(FileSystemId=id, SubnetId=subnets[0], SecurityGroups=[servers])
    return id


def start(script, volume, instance=None, group=clients, **container):
    """Starts a task that runs `script` with the volume at /data, and returns its ARN."""
    mounts = [{"sourceVolume": "data", "containerPath": "/data"}] if volume else []
    volumes = [{"name": "data", "efsVolumeConfiguration": volume}] if volume else []
    main = {"name": "main", "image": image, "command": [script], "memory": 64, "mountPoints": mounts, **container}
    definition = {"family": "files", "containerDefinitions": [main], "volumes": volumes}

    if storage == "local":
        ecs.register_task_definition(**definition, executionRoleArn=role, networkMode="awsvpc", cpu="256", memory="512")
        network = {"awsvpcConfiguration": {"subnets": subnets, "securityGroups": [group]}}
        started = ecs.run_task(taskDefinition="files", launchType="FARGATE", networkConfiguration=network)
    else:
        ecs.register_task_definition(**definition, networkMode="none")
        started = ecs.start_task(taskDefinition="files", containerInstances=[instances[instance or 0]])

    assert started["failures"] == [], started
    return started["tasks"][0]["taskArn"]


def describe(arn):
    return ecs.describe_tasks(tasks=[arn])["tasks"][0]


def stopped(arn):
    return until("the task has stopped", lambda: (task := describe(arn))["lastStatus"] == "STOPPED" and task)


def succeeds(*arns):
    for task in map(stopped, arns):
        assert task["containers"][0].get("exitCode") == 0, task


def is_refused(arn, reason):
    task = stopped(arn)
    assert task["stopCode"] == "TaskFailedToStart" and reason in task["stoppedReason"], task


def through_access_point(path):
    owner = {"OwnerUid": 1000, "OwnerGid": 2000, "Permissions": "750"}
    root = {"Path": path, "CreationInfo": owner}
    point = efs.create_access_point(FileSystemId=id, PosixUser={"Uid": 1000, "Gid": 2000}, RootDirectory=root)
    return {**whole, "transitEncryption": "ENABLED", "authorizationConfig": {"accessPointId": point["AccessPointId"]}}


instances = ecs.list_container_instances()["containerInstanceArns"]
assert len(instances) == 2, instances
id = create_file_system("data")
whole = {"fileSystemId": id}

# Each task ends only after it has seen the other's file, so they run at the same time.
meet = "echo {0} > /data/{0}; until ls /data | grep {1} && grep {1} /data/{1}; do sleep 0.2; done"
succeeds(start(meet.format("first", "second"), whole, 0), start(meet.format("second", "first"), whole, 1))
print(f"two tasks share a file system on {storage} storage")

app = through_access_point("/apps/shop")
succeeds(start('[ "$(ls /data)" = "" ]; echo kept > /data/own', app, 0))
succeeds(start('[ "$(stat -c %u:%g:%a /data/apps/shop)" = 1000:2000:750 ]; [ "$(stat -c %u /data/apps/shop/own)" = 1000 ]; '
               "ln -s / /data/out; ln -s apps /data/link", whole, 1))
succeeds(start("grep kept /data/own", {**whole, "rootDirectory": "/apps/shop"}, 1))

is_refused(start("true", app, user="0"), "requires the user 1000:2000")
is_refused(start("true", {**whole, "rootDirectory": "/missing"}), "/missing must be a directory")
is_refused(start("true", {**whole, "rootDirectory": "/out/etc"}), "without symbolic links")
is_refused(start("true", {**whole, "rootDirectory": "/.."}), "must be a directory")
is_refused(start("true", through_access_point("/link/new")), "without symbolic links")
if storage == "local":
    is_refused(start("true", whole, group=others), "admits the task to TCP port 2049")

readers = {"Effect": "Allow", "Principal": "*", "Action": "elasticfilesystem:ClientMount", "Resource": "*"}
efs.put_file_system_policy(FileSystemId=id, Policy=json.dumps({"Version": "2012-10-17", "Statement": readers}))
succeeds(start("grep kept /data/own; touch /data/new 2>&1 | grep Read-only", app))
is_refused(start("true", whole), "ClientRootAccess")
efs.delete_file_system_policy(FileSystemId=id)

if storage == "nfs":
    # The rule drops the packets of both hosts.
    firewall = lambda rules: subprocess.run(["nft", rules], check=True)
    firewall("add table ip dead; add chain ip dead input { type filter hook input priority 0; }; "
             "add rule ip dead input tcp dport 2049 drop")
    blocked = start("grep first /data/first", whole, 1)
    succeeds(start("true", None, 1))
    assert describe(blocked)["lastStatus"] == "PENDING", describe(blocked)
    firewall("delete table ip dead")
    succeeds(blocked)
    print("a dead server blocks no other task")

# The data outlives its mount targets for as long as a task uses it.
last = start("while :; do grep kept /data/own; sleep 0.2; done", app, stopTimeout=2)
until("the task runs", lambda: describe(last)["lastStatus"] == "RUNNING")
for target in efs.describe_mount_targets(FileSystemId=id)["MountTargets"]:
    efs.delete_mount_target(MountTargetId=target["MountTargetId"])
efs.delete_file_system(FileSystemId=id)

succeeds(start('[ "$(ls /data)" = "" ]; touch /data/remaining', {"fileSystemId": create_file_system("other")}))
assert describe(last)["lastStatus"] == "RUNNING", describe(last)
assert efs.describe_file_systems(FileSystemId=id)["FileSystems"][0]["LifeCycleState"] == "deleting"

ecs.stop_task(task=last)
until("the file system is gone", lambda: len(efs.describe_file_systems()["FileSystems"]) == 1)
