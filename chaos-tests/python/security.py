"""Tries to cross the boundaries between hosts, principals and teams.

    security.py BARQUE DEV_JSON [CASE...]

Every case runs, and the script fails if any of them does.
"""

import base64
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import traceback
import urllib.parse

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from console_client import ENDPOINT, Session, link, send
from ecs_client import until
from security_client import (
    AUTHORITY, BARQUE, DEV, DEV_FILE, MIB, Caller, Usage, allow, arn, certificate, deny, document,
    error_code, is_denied, role, root, user,
)

TIMEOUT_S = 40
ADDRESS = urllib.parse.urlsplit(ENDPOINT)
CASES = []
ecs = root["ecs"]


def case(function):
    CASES.append(function)
    return function


def define(family, caller=root, settings=None, **container):
    container = {"name": "main", "image": "story", "memory": 32, "command": ["sleep", "3600"], **container}
    return caller["ecs"].register_task_definition(family=family, containerDefinitions=[container], **(settings or {}))


def start(family, caller=root, **arguments):
    """Starts a task in the default cluster, and returns its ARN once it runs."""
    (task,) = caller["ecs"].run_task(taskDefinition=family, **arguments)["tasks"]
    status = lambda: ecs.describe_tasks(tasks=[task["taskArn"]])["tasks"][0]["lastStatus"]
    until("the task runs", lambda: status() == "RUNNING", TIMEOUT_S)
    return task["taskArn"]


def instances(cluster):
    arns = ecs.list_container_instances(cluster=cluster)["containerInstanceArns"]
    return ecs.describe_container_instances(cluster=cluster, containerInstances=arns)["containerInstances"] if arns else []


@contextlib.contextmanager
def agent(name, cluster, *options, identity=None, token=None):
    """Runs a simulated agent, and yields a function that returns its log."""
    directory = DEV_FILE.with_name(name)
    directory.mkdir(exist_ok=True)
    if identity:
        shutil.copy(identity, directory / "identity.pem")
    if token:
        directory.with_suffix(".token").write_text(token)
        options += ("--join-token-file", directory.with_suffix(".token"))

    master = DEV["grpc"][0].split("//")[1]
    settings = ["--name", name, "--cluster", cluster, "--zone", "us-east-1a", "--masters", master, "--runtime", "sim"]
    ports = ["--introspection-addr", "", "--monitoring-addr", "", "--ecs-config", os.devnull]
    log = directory.with_suffix(".log")
    with log.open("w") as output:
        arguments = [BARQUE, "agent", "--data-dir", directory, *settings, *ports, *options]
        process = subprocess.Popen(arguments, stdout=output, stderr=output, env={})
    try:
        yield log.read_text
    finally:
        process.kill()
        process.wait()


def token(*options):
    return root.barque("authority", "token", "--authority", AUTHORITY, *options).strip()


def assert_refused(log, cluster):
    until("the agent is refused or registered", lambda: "grant" in log() or instances(cluster), TIMEOUT_S)
    assert not instances(cluster), log()


@case
def deregistration_ends_the_identity_of_a_host():
    ecs.create_cluster(clusterName="other")
    before = {found["containerInstanceArn"] for found in instances("default")}
    with agent("leaving", "default", token=token()):
        added = lambda: {found["containerInstanceArn"] for found in instances("default")} - before
        (instance,) = until("the agent registers", added, TIMEOUT_S)
    ecs.deregister_container_instance(containerInstance=instance, force=True)

    with agent("moved", "other", identity=DEV_FILE.with_name("leaving") / "identity.pem") as log:
        assert_refused(log, "other")
    with agent("leaving", "default") as log:
        until("the agent is refused", lambda: "has no grant" in log(), TIMEOUT_S)
    with agent("leaving", "default", token=token()):
        assert until("the agent returns with a token", added, TIMEOUT_S) == {instance}
    ecs.deregister_container_instance(containerInstance=instance, force=True)

    records = [json.loads(line) for line in root.barque("audit", "export").splitlines()]
    registered = [record["principal"] for record in records if record["action"] == "ecs:RegisterContainerInstance"]
    assert f"agent/{instance.rsplit('/', 1)[1]}" in registered


@case
def host_gets_only_the_cluster_and_roles_of_its_token():
    for name in ("granted", "foreign"):
        ecs.create_cluster(clusterName=name)
    limited = token("--cluster", "granted")

    with agent("outside", "foreign", token=limited) as log:
        assert_refused(log, "foreign")
    with agent("member", "granted", "--group", "FARGATE", token=limited) as log:
        assert_refused(log, "granted")
    claims = json.dumps({"barque.capability.kubernetes-nodes": "true", "barque.machine-template": "true"})
    with agent("plain", "granted", "--ingress-address", "127.0.0.77", "--attributes", claims, token=limited):
        (instance,) = until("the agent registers", lambda: instances("granted"), TIMEOUT_S)
    names = {attribute["name"] for attribute in instance["attributes"]}
    assert not [name for name in names if re.search("ingress|kubernetes|template", name)], names


@case
def registration_through_the_aws_api_cannot_claim_a_role():
    register = user("registrar", allow("ecs:*"))["ecs"].register_container_instance
    resources = [{"name": name, "type": "INTEGER", "integerValue": 1} for name in ("CPU", "MEMORY")]
    for name in ("barque.ingress-address", "barque.address", "barque.machine-template"):
        assert is_denied(register, totalResources=resources, attributes=[{"name": name, "value": "192.0.2.1"}]), name


@case
def one_cluster_cannot_use_up_the_default_subnets():
    register = user("zoner", allow("ecs:*"))["ecs"].register_container_instance
    resources = [{"name": name, "type": "INTEGER", "integerValue": 1} for name in ("CPU", "MEMORY")]

    def join(cluster, zone):
        attributes = [{"name": "ecs.availability-zone", "value": zone}]
        return error_code(register, cluster=cluster, totalResources=resources, attributes=attributes) is None

    for cluster in ("zones-1", "zones-2"):
        ecs.create_cluster(clusterName=cluster)
    for expected in (6, 0):
        assert sum(join("zones-1", f"zone-{expected}-{number}") for number in range(20)) == expected
        for instance in instances("zones-1"):
            ecs.deregister_container_instance(cluster="zones-1", containerInstance=instance["containerInstanceArn"])

    assert join("zones-2", "us-east-1f")
    assert "us-east-1f" in {subnet["AvailabilityZone"] for subnet in root["ec2"].describe_subnets()["Subnets"]}


def connect(source):
    context = ssl.create_default_context(cafile=DEV["ca"])
    plain = socket.create_connection((ADDRESS.hostname, ADDRESS.port), TIMEOUT_S, (source, 0))
    return context.wrap_socket(plain, server_hostname=ADDRESS.hostname)


@case
def slow_clients_do_not_block_a_signed_call():
    head = "POST / HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: 99\r\n\r\nA"
    with contextlib.ExitStack() as connections:
        for number in range(600):
            connections.enter_context(connect(f"127.0.1.{1 + number % 5}")).sendall(head.encode())

        headers = {"Content-Type": "application/x-amz-json-1.1", "Host": ADDRESS.netloc}
        headers["X-Amz-Target"] = "AmazonEC2ContainerServiceV20141113.ListClusters"
        request = AWSRequest("POST", ENDPOINT, headers, b"{}")
        SigV4Auth(root.session.get_credentials(), "ecs", DEV["region"]).add_auth(request)
        lines = "".join(f"{name}: {value}\r\n" for name, value in request.headers.items())

        # The master answers `Expect` when it waits for the body, so the body certainly arrives late.
        signed = connections.enter_context(connect("127.0.0.1"))
        signed.sendall(f"POST / HTTP/1.1\r\n{lines}Content-Length: 2\r\nExpect: 100-continue\r\n\r\n".encode())
        responses = signed.makefile("rb")
        status = responses.readline()
        if b" 100 " in status:
            signed.sendall(b"{}")
            responses.readline()
            status = responses.readline()
        assert b" 200 " in status, status


@case
def denied_request_takes_little_memory():
    resources = [f"vpc-{number:017x}" for number in range(1000)]
    tags = [{"Key": f"{number:0128}", "Value": "v" * 256} for number in range(1000)]
    for caller in (user("tagless"), user("tagger", allow("ec2:CreateTags", arn("ec2", "subnet/*")))):
        with Usage() as usage:
            assert error_code(caller["ec2"].create_tags, Resources=resources, Tags=tags)
        assert usage.growth_bytes < 20 * MIB, usage.growth_bytes


@case
def nested_form_takes_little_memory():
    names = "&".join(f"{number}{'.' * 31}=" for number in range(1560))
    body = f"Action=AssumeRoleWithWebIdentity&Version=2011-06-15&{names}".encode()
    with Usage() as usage, connect("127.0.0.1") as connection:
        head = f"POST / HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {len(body)}"
        connection.sendall(f"{head}\r\n\r\n".encode() + body)
        assert b" 400 " in connection.makefile("rb").readline()
    assert usage.growth_bytes < 20 * MIB, usage.growth_bytes


@case
def costly_policy_is_not_evaluated():
    assumed = role("costly")

    def client(key):
        condition = {"StringLike": {key: "*" + "a" * 1700 + "b"}}
        return root.assume(assumed, Policy=document([allow("*"), deny("*", Condition=condition)]))["ecs"]

    session, tagging = client("ecs:propagate-tags"), client("aws:RequestTag/key")
    task = "0" * 32
    with Usage() as reference:
        for _ in range(200):
            session.describe_tasks(cluster="default", tasks=[task])

    # The member is no part of the operation, so the SDK would not send it.
    def add_member(request, **_):
        request.data = json.dumps({**json.loads(request.data), "propagateTags": "a" * 120_000}).encode()

    session.meta.events.register("before-sign.ecs.DescribeTasks", add_member)
    with Usage() as usage:
        error_code(session.describe_tasks, tasks=[task])
        tags = [{"key": "key", "value": "a" * 120_000}]
        assert error_code(tagging.create_cluster, clusterName="costly", tags=tags)
    assert usage.cpu_s < reference.cpu_s, (usage.cpu_s, reference.cpu_s)


@case
def denied_calls_of_any_operation_have_an_audit_budget():
    sts = user("noisy")["sts"]
    for number in range(250):
        arguments = {"RoleArn": arn("iam", f"role/r{number}"), "RoleSessionName": f"s{number}"}
        until("the call is denied, not throttled", lambda: is_denied(sts.assume_role, **arguments), TIMEOUT_S)

    # Records are written in order, so the last denial has been decided on once this one appears.
    error_code(ecs.delete_cluster, cluster="audit-marker")
    export = until("the marker is recorded", lambda: "audit-marker" in (text := root.barque("audit", "export")) and text)
    records = [json.loads(line) for line in export.splitlines()]
    assert 100 <= sum(record["principal"].endswith("user/noisy") for record in records) <= 105


@case
def one_user_cannot_use_up_a_quota():
    events = user("buses", allow("events:*", arn("events", "event-bus/a-*")))["events"]
    created = sum(error_code(events.create_event_bus, Name=f"a-{number}") is None for number in range(100))

    root["events"].create_event_bus(Name="administration")
    assert created >= 75, created
    user("other-buses", allow("events:*"))["events"].create_event_bus(Name="b-1")

    for name in ("c", "d", "e"):
        events = user(f"buses-{name}", allow("events:*"))["events"]
        for number in range(20):
            error_code(events.create_event_bus, Name=f"{name}-{number}")
    root["events"].create_event_bus(Name="reserved")


@case
def one_user_cannot_use_up_the_vpcs():
    ec2 = user("networks", allow("ec2:*"))["ec2"]
    created = []
    while error_code(lambda: created.append(ec2.create_vpc(CidrBlock="10.9.0.0/16")["Vpc"]["VpcId"])) is None:
        pass

    assert len(created) >= 150, len(created)
    user("other-networks", allow("ec2:*"))["ec2"].create_vpc(CidrBlock="10.9.0.0/16")
    for vpc in created:
        root["ec2"].delete_vpc(VpcId=vpc)
    ec2.create_vpc(CidrBlock="10.9.0.0/16")


@case
def lists_reveal_only_names():
    define("listed", environment=[{"name": "PASSWORD", "value": "hunter2"}])
    task = start("listed", overrides={"containerOverrides": [{"name": "main", "command": ["sleep", "4242"]}]})
    lister = user("lister", allow("ecs:List*"), deny("ecs:Describe*"))

    definitions = lister.barque("taskdef", "ls", "-o", "json")
    assert "listed" in definitions and "hunter2" not in definitions
    tasks = lister.barque("task", "ls", "-o", "json")
    assert task in tasks and "4242" not in tasks
    assert "listed" in lister.barque("taskdef", "ls")


@case
def aws_lists_omit_denied_resources():
    for name in ("open", "closed"):
        root["ssm"].put_parameter(Name=f"/listed/{name}/key", Value=name, Type="String")
        root["events"].put_rule(Name=f"listed-{name}", ScheduleExpression="rate(1 day)", Tags=[{"Key": "is", "Value": name}])
    by_tag = deny("*", Condition={"StringEquals": {"aws:ResourceTag/is": "closed"}})
    reader = user("reader", allow("*"), deny("ssm:GetParameter", arn("ssm", "parameter/listed/closed/*")), by_tag)

    parameters = reader["ssm"].get_parameters_by_path(Path="/listed", Recursive=True)["Parameters"]
    assert [parameter["Value"] for parameter in parameters] == ["open"]
    limited = user("path-reader", allow("*"), {"Effect": "Deny", "Action": "ssm:GetParameter", "NotResource": arn("ssm", "parameter/listed/open/*")})
    assert limited["ssm"].get_parameters_by_path(Path="/listed", Recursive=True)["Parameters"] == parameters
    assert [rule["Name"] for rule in reader["events"].list_rules(NamePrefix="listed")["Rules"]] == ["listed-open"]


@contextlib.contextmanager
def watch(caller, name, *options):
    """Follows `barque events`, and yields a function that returns its output."""
    path = DEV_FILE.with_name(name)
    with path.open("w") as output:
        process = subprocess.Popen(**caller.command("events", "--follow", *options), stdout=output, stderr=output)
    try:
        yield path.read_text
    finally:
        process.kill()
        process.wait()


@case
def watches_and_rows_are_filtered_by_object():
    for name in ("seen", "hidden"):
        ecs.create_cluster(clusterName=name)
        root["ssm"].put_parameter(Name=f"/{name}/key", Value=f"value-{name}", Type="String")
    member = user("member", allow("barque:*", arn("ecs", "cluster/seen")))
    almost = user("almost", allow("*"), deny("*", [arn("ecs", "cluster/hidden"), arn("ssm", "parameter/hidden/*")]))

    values = almost.barque("get", "ssm:parameter-version", "-o", "json")
    assert "value-seen" in values and "value-hidden" not in values

    define("watched")
    with watch(member, "member.log", "--cluster", "seen") as of_member, watch(almost, "almost.log") as of_almost:
        numbers = iter(range(1000))

        def both_have_seen_a_change():
            name = f"service-{next(numbers)}"
            for cluster in ("hidden", "seen"):
                ecs.create_service(cluster=cluster, serviceName=name, taskDefinition="watched", desiredCount=0)
            assert "not authorized" not in of_member()
            return of_member().count("service-") > 2 and of_almost().count("service-") > 6

        until("both watches report", both_have_seen_a_change, TIMEOUT_S)
    assert "hidden" not in of_almost() + of_member()
    assert "hidden/" not in almost.barque("events", "--since", "1h", "-o", "json")


@case
def certificate_without_a_policy_has_no_access():
    user("ann", allow("ecs:ListClusters"))
    for name in ("unknown", "Ann", "root"):
        assert Caller(None, certificate(name)).is_refused("cluster", "ls"), name
    assert user("new").is_refused("cluster", "ls")


@case
def root_certificate_recovers_from_a_lockout():
    locked = user("locked", allow("*"), deny("ecs:*", Sid="NoContainers"))
    assert "NoContainers" in locked.run("cluster", "ls").stderr, "an administrator learns the statement"
    assert "Sid" not in user("limited", deny("ecs:*", Sid="Secret")).run("cluster", "ls").stderr

    Caller(None, certificate("locked", "--root")).barque("user", "rm", "locked")


@case
def native_exec_respects_the_flag_of_the_task():
    define("closed")
    closed, opened = start("closed"), start("closed", enableExecuteCommand=True)
    forbid = deny("ecs:*", Condition={"Bool": {"ecs:enable-execute-command": "true"}})
    developer = user("developer", allow("ecs:*"))

    for caller in (developer, user("debugger", allow("*"), forbid)):
        assert caller.is_refused("exec", closed, "--", "true")
    assert not developer.is_refused("exec", opened, "--", "true")
    assert not root.is_refused("exec", closed, "--", "true")


@case
def deny_matches_or_is_rejected():
    group = root["ec2"].create_security_group(GroupName="guarded", Description="test")["GroupId"]
    cautious = user("cautious", allow("ec2:*"), deny("ec2:*", Condition={"StringEquals": {"ec2:SecurityGroupID": group}}))
    ssh = {"GroupId": group, "IpProtocol": "tcp", "FromPort": 22, "ToPort": 22, "CidrIp": "0.0.0.0/0"}
    assert is_denied(cautious["ec2"].authorize_security_group_ingress, **ssh)

    policy = document([deny("ec2:*", Condition={"StringEquals": {"ec2:Tenancy": "default"}})])
    assert error_code(root["iam"].create_policy, PolicyName="never", PolicyDocument=policy) == "MalformedPolicyDocument"


@case
def deny_on_a_subnet_covers_the_default_network():
    define("networked", settings={"networkMode": "awsvpc"})
    subnets = [subnet["SubnetId"] for subnet in root["ec2"].describe_subnets()["Subnets"]]
    runner = user("runner", allow("ecs:*"), deny("ecs:*", Condition={"ForAnyValue:StringEquals": {"ecs:subnet": subnets}}))
    assert is_denied(runner["ecs"].run_task, taskDefinition="networked")


def target_group(name):
    vpc = root["ec2"].describe_vpcs(Filters=[{"Name": "is-default", "Values": ["true"]}])["Vpcs"][0]["VpcId"]
    tags = [{"Key": "owner", "Value": name}]
    created = root["elbv2"].create_target_group(Name=name, Protocol="HTTP", Port=80, VpcId=vpc, Tags=tags)
    group = created["TargetGroups"][0]["TargetGroupArn"]

    subnets = root["ec2"].describe_subnets(Filters=[{"Name": "vpc-id", "Values": [vpc]}])["Subnets"]
    (balancer,) = root["elbv2"].create_load_balancer(Name=name, Subnets=[it["SubnetId"] for it in subnets])["LoadBalancers"]
    forward = [{"Type": "forward", "TargetGroupArn": group}]
    root["elbv2"].create_listener(LoadBalancerArn=balancer["LoadBalancerArn"], Protocol="HTTP", Port=80, DefaultActions=forward)
    return group


def create_service(caller, name, group, family="served", cluster="default"):
    balancers = [{"targetGroupArn": group, "containerName": "main", "containerPort": 80}]
    arguments = {"serviceName": name, "taskDefinition": family, "desiredCount": 0, "loadBalancers": balancers}
    return caller["ecs"].create_service(cluster=cluster, **arguments)


def awslogs(group):
    return {"logDriver": "awslogs", "options": {"awslogs-group": group, "awslogs-region": DEV["region"]}}


@case
def deny_on_a_referenced_resource_refuses_the_call():
    define("served", portMappings=[{"containerPort": 80}])
    group = target_group("referenced")
    by_tag = {"StringEquals": {"aws:ResourceTag/owner": "referenced"}}
    denials = [deny("elasticloadbalancing:*"), deny("*", group), deny("*", Condition=by_tag)]
    for number, denial in enumerate(denials):
        caller = user(f"joiner-{number}", allow("ecs:*"), denial)
        assert is_denied(create_service, caller=caller, name=f"joined-{number}", group=group), denial

    writer = user("writer", allow(["ecs:*", "events:*"]), deny(["logs:*", "ssm:*"]))
    assert is_denied(define, family="writer", caller=writer, logConfiguration=awslogs("/other/team"))
    assert is_denied(define, family="writer", caller=writer, secrets=[{"name": "KEY", "valueFrom": "/other/key"}])
    writer["events"].put_rule(Name="forward", EventPattern='{"source": ["x"]}')
    targets = [{"Id": "1", "Arn": arn("logs", "log-group:/aws/events/other")}]
    assert is_denied(writer["events"].put_targets, Rule="forward", Targets=targets)

    # As on AWS, a deployment role needs no permission of the other services.
    create_service(user("deployer", allow("ecs:*"), deny("ecs:DeleteCluster")), "deployed", group)


@case
def deny_covers_implicit_and_named_references():
    define("referring", settings={"networkMode": "awsvpc"})
    (vpc,) = root["ec2"].describe_vpcs(Filters=[{"Name": "is-default", "Values": ["true"]}])["Vpcs"]
    for number, resource in enumerate(["security-group/*", f"vpc/{vpc['VpcId']}"]):
        caller = user(f"implicit-{number}", allow("*"), deny("*", arn("ec2", resource)))
        assert is_denied(caller["ecs"].run_task, taskDefinition="referring"), resource

    hidden = [arn("cloudwatch", "alarm:b"), arn("events", "event-bus/b-1"), arn("ecs", "service/b/*")]
    caller = user("namer", allow("*"), deny("*", hidden))
    guarded = {"alarms": {"alarmNames": ["b"], "enable": True, "rollback": True}}
    service = {"serviceName": "guarded", "taskDefinition": "referring", "desiredCount": 0}
    assert is_denied(caller["ecs"].create_service, **service, deploymentConfiguration=guarded)
    assert is_denied(caller["events"].put_rule, Name="spy", EventBusName="b-1", EventPattern='{"source": ["x"]}')
    target = {"ServiceNamespace": "ecs", "ResourceId": "service/b/web", "ScalableDimension": "ecs:service:DesiredCount"}
    assert is_denied(caller["application-autoscaling"].deregister_scalable_target, **target)


@case
def conditional_deny_does_not_refuse_a_request_that_satisfies_it():
    define("conforming", settings={"networkMode": "awsvpc"})
    everything = arn("ecs", "*")
    caller = user(
        "conforming",
        allow("*"),
        deny("ecs:*", everything, Condition={"ArnNotEquals": {"ecs:cluster": arn("ecs", "cluster/default")}}),
        deny(["ecs:CreateService", "ec2:Create*"], Condition={"Null": {"aws:RequestTag/project": "true"}}),
        deny("ecs:UpdateService", everything, Condition={"StringNotEquals": {"aws:ResourceTag/project": "shop"}}),
    )

    service = {"serviceName": "conforming", "taskDefinition": "conforming", "desiredCount": 0}
    assert is_denied(caller["ecs"].create_service, **service)
    caller["ecs"].create_service(**service, tags=[{"key": "project", "value": "shop"}])
    caller["ecs"].update_service(service="conforming", desiredCount=0)


@case
def condition_keys_have_every_value_of_the_request():
    define("production", settings={"tags": [{"key": "stage", "value": "production"}]})
    caller = user(
        "conditioned",
        allow("*"),
        deny("events:PutRule", Condition={"ForAnyValue:StringEquals": {"events:source": "y"}}),
        deny("secretsmanager:*", Condition={"StringLike": {"secretsmanager:KmsKeyId": "alias/*"}}),
        deny("ecs:*", Condition={"StringEquals": {"aws:ResourceTag/stage": "production"}}),
        deny("ecs:CreateCluster", Condition={"ArnLike": {"aws:RequestTag/of": "arn:aws:ecs:*:*:task/*"}}),
    )

    assert is_denied(caller["events"].put_rule, Name="or", EventPattern='{"$or": [{"source": ["x"]}, {"source": ["y"]}]}')
    assert is_denied(caller["secretsmanager"].create_secret, Name="keyed", KmsKeyId="alias/aws/secretsmanager")
    assert is_denied(caller["ecs"].deregister_task_definition, taskDefinition="production:1")
    assert is_denied(caller["ecs"].create_cluster, clusterName="of", tags=[{"key": "of", "value": arn("ecs", "task/1")}])
    caller["ecs"].create_cluster(clusterName="of", tags=[{"key": "of", "value": "text"}])


@case
def task_without_a_role_cannot_write_to_the_groups_of_others():
    tenant = user("tenant", allow("ecs:*"))
    session = root.assume(role("broad"), Policy=document([allow("ecs:*")]))
    creator = user("group-creator", allow(["ecs:*", "logs:CreateLogGroup"]))
    logs = root["logs"]
    events = lambda group: logs.filter_log_events(logGroupName=group)["events"]
    agent_log = DEV_FILE.with_name("logs") / "agent-1.log"

    def run(caller, family, group, before=root, after=None):
        if before:
            before["logs"].create_log_group(logGroupName=group)
        define(family, caller, logConfiguration=awslogs(group), command=["echo", "line"])
        if after:
            after["logs"].create_log_group(logGroupName=group)
        caller["ecs"].run_task(taskDefinition=family)
        until("the write is decided", lambda: events(group) or group in agent_log.read_text(), TIMEOUT_S)
        return events(group)

    assert not run(tenant, "intruder", "/ecs/victim")
    assert not run(tenant, "payments", "/ecs/payments")
    assert not run(session, "narrowed", "/ecs/confidential")
    assert not run(creator, "borrower", "/ecs/lent")
    assert run(tenant, "tenant", "/ecs/tenant", before=None, after=root)
    assert run(creator, "shop-api", "/ecs/shop", before=creator)

    # The grant of a deleted family ends although one of its tasks was still running.
    logs.create_log_group(logGroupName="/ecs/former")
    define("retired", logConfiguration=awslogs("/ecs/former"))
    start("retired")
    ecs.deregister_task_definition(taskDefinition="retired:1")
    ecs.delete_task_definitions(taskDefinitions=["retired:1"])
    logs.delete_log_group(logGroupName="/ecs/former")
    assert not run(tenant, "retired", "/ecs/former")


@case
def registry_permissions_do_not_cover_the_images_of_eks():
    ecr = user("pusher", allow("ecr:*"))["ecr"]
    root["ecr"].create_repository(repositoryName="eks/node")

    assert is_denied(ecr.initiate_layer_upload, repositoryName="eks/node")
    assert is_denied(ecr.put_image, repositoryName="eks/node", imageManifest="{}", imageTag="1.34")
    assert is_denied(ecr.create_repository, repositoryName="eks/etcd")
    assert is_denied(ecr.create_pull_through_cache_rule, ecrRepositoryPrefix="eks", upstreamRegistryUrl="quay.io")
    ecr.list_images(repositoryName="eks/node")
    ecr.create_repository(repositoryName="eksample")


@case
def two_teams_of_the_guide_are_separate():
    guide = (pathlib.Path(__file__).parents[2] / "deploy/docs/concepts/security.md").read_text()
    (policy,) = re.findall(r"```json\n(.*?)```", guide, re.S)
    shared = root["iam"].create_policy(PolicyName="team", PolicyDocument=policy)["Policy"]["Arn"]
    teams = {}
    for name in ("red", "blue"):
        ecs.create_cluster(clusterName=name)
        team = user(f"{name}-developer", tags=[{"Key": "team", "Value": name}])
        root["iam"].attach_user_policy(UserName=f"{name}-developer", PolicyArn=shared)
        team["ssm"].put_parameter(Name=f"/{name}/key", Value=f"secret-{name}", Type="String")
        team["logs"].create_log_group(logGroupName=f"/ecs/{name}-web")
        environment = [{"name": "KEY", "value": f"secret-{name}"}]
        ports = [{"containerPort": 80}]
        define(f"{name}-web", team, environment=environment, portMappings=ports, logConfiguration=awslogs(f"/ecs/{name}-web"))
        group = target_group(f"{name}-web")
        create_service(team, "web", group, f"{name}-web", name)
        teams[name] = team, group

    (red, red_group), (_, blue_group) = teams["red"], teams["blue"]
    with agent("red-host", "red", token=token("--cluster", "red")):
        until("the team's host registers", lambda: instances("red"), TIMEOUT_S)
        assert red["ecs"].run_task(cluster="red", taskDefinition="red-web")["tasks"]
        assert "red-web" in red.barque("task", "ls", "--cluster", "red")

    assert "secret-red" in red.barque("taskdef", "show", "red-web", "-o", "json")
    assert "secret-blue" not in red.barque("taskdef", "ls", "-o", "json")
    assert is_denied(create_service, caller=red, name="thief", group=blue_group, family="red-web", cluster="red")
    assert is_denied(create_service, caller=red, name="copy", group=red_group, family="blue-web", cluster="red")
    assert is_denied(define, family="red-spy", caller=red, logConfiguration=awslogs("/ecs/blue-web"))
    assert is_denied(define, family="red-spy", caller=red, secrets=[{"name": "KEY", "valueFrom": "/blue/key"}])
    assert is_denied(define, family="blue-web", caller=red)
    assert red["ssm"].get_parameters_by_path(Path="/red")["Parameters"]
    metric = {"metricName": "Errors", "metricNamespace": "blue", "metricValue": "1"}
    metric_filter = {"filterName": "forged", "filterPattern": "", "metricTransformations": [metric]}
    providers = {"capacityProviders": ["blue"], "defaultCapacityProviderStrategy": []}
    for call, arguments in [
        (red["ecs"].describe_task_definition, {"taskDefinition": "blue-web"}),
        (red["ecs"].deregister_task_definition, {"taskDefinition": "blue-web:1"}),
        (red["ecs"].run_task, {"cluster": "blue", "taskDefinition": "red-web"}),
        (red["ecs"].list_services, {"cluster": "blue"}),
        (red["ecs"].update_service, {"cluster": "blue", "service": "web", "desiredCount": 1}),
        (red["ssm"].get_parameter, {"Name": "/blue/key"}),
        (red["ssm"].get_parameters_by_path, {"Path": "/blue"}),
        (red["logs"].filter_log_events, {"logGroupName": "/ecs/blue-web"}),
        (red["logs"].put_metric_filter, {"logGroupName": "/ecs/red-web", **metric_filter}),
        (red["ecs"].put_cluster_capacity_providers, {"cluster": "red", **providers}),
    ]:
        assert is_denied(call, **arguments), arguments
    for command in (["service", "ls"], ["task", "ls"], ["events"]):
        assert red.is_refused(*command, "--cluster", "blue"), command


def derived_credentials(caller, assumed):
    """Returns functions that report whether a role session, a cookie and a registry token of the caller still work."""
    session = caller.assume(assumed).assume(assumed)
    cookie = Session(link(caller.session.get_credentials()))
    basic = caller["ecr"].get_authorization_token()["authorizationData"][0]["authorizationToken"]
    assert base64.b64decode(basic).startswith(b"AWS:")
    return {
        "session": lambda: error_code(session["ecs"].list_clusters) is None,
        "cookie": lambda: cookie.get().status == 200,
        "token": lambda: send("GET", f"{ENDPOINT}/v2/", headers={"Authorization": f"Basic {basic}"}).status == 200,
    }


def working(credentials):
    return [name for name, works in credentials.items() if works()]


@case
def deleting_a_key_ends_what_it_obtained():
    leaked = user("leaked", allow("*"))
    credentials = derived_credentials(leaked, role("of-user"))
    assert working(credentials) == list(credentials)

    root["iam"].delete_access_key(UserName="leaked", AccessKeyId=leaked.session.get_credentials().access_key)
    assert working(credentials) == []


@case
def reactivating_a_key_does_not_revive_what_it_obtained():
    paused = user("paused", allow("*"))
    assumed = role("of-paused")
    credentials = derived_credentials(paused, assumed)

    for status in ("Inactive", "Active"):
        root["iam"].update_access_key(UserName="paused", AccessKeyId=paused.session.get_credentials().access_key, Status=status)
        assert working(credentials) == [], status
    assert working(derived_credentials(paused, assumed)) == list(credentials)


@case
def replacing_the_root_key_ends_what_it_obtained():
    """This case is the last, because the other cases use the root key."""
    credentials = derived_credentials(root, role("of-root"))
    assert working(credentials) == list(credentials)

    master = DEV["masters"][0]
    file = pathlib.Path(master["data_dir"]).with_suffix(".toml")
    file.write_text(file.read_text().replace(DEV["secret_access_key"], "x" * 40))
    os.kill(master["pid"], signal.SIGKILL)
    until("the master has ended", lambda: not pathlib.Path(f"/proc/{master['pid']}").exists(), TIMEOUT_S)
    until("the master is back", lambda: root.run("cluster", "ls").returncode == 0, TIMEOUT_S)
    assert working(credentials) == []


failed = []
for function in CASES:
    if function.__name__ in (sys.argv[3:] or [function.__name__]):
        try:
            function()
        except Exception:
            traceback.print_exc()
            failed.append(function.__name__)
assert not failed, f"these cases failed: {failed}"
