"""Checks the ports and addresses of load balancers beside the service `web`, which has port 80.

The arguments are the image, the floating address that all share, the spare one, and an IPv6 address of the hosts.
"""

import socket
import sys
import urllib.request

import boto3
from botocore.exceptions import ClientError
from ecs_client import until

IMAGE, SHARED, SPARE, IPV6 = sys.argv[1:]
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
ec2, ecs, classic, elb = (boto3.client(name) for name in ["ec2", "ecs", "elb", "elbv2"])

SUBNETS = ec2.describe_subnets()["Subnets"]
VPC = SUBNETS[0]["VpcId"]
GROUP = ec2.create_security_group(GroupName="open", Description="open", VpcId=VPC)["GroupId"]
EVERYONE = {"IpProtocol": "-1", "IpRanges": [{"CidrIp": "0.0.0.0/0"}], "Ipv6Ranges": [{"CidrIpv6": "::/0"}]}
ec2.authorize_security_group_ingress(GroupId=GROUP, IpPermissions=[EVERYONE])
PLACE = {"Subnets": [subnet["SubnetId"] for subnet in SUBNETS], "SecurityGroups": [GROUP]}


def fetch(host, port):
    try:
        return OPENER.open(urllib.request.Request(f"http://{host}:{port}/", headers={"Host": "www.example.com"}), timeout=5).read().decode()
    except OSError as error:
        return str(error)


def wait_for(version, host, port):
    until(f"{host}:{port} serves {version}", lambda: f"version {version}" in fetch(host, port), 90)


def refusal(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        print(error)
        return str(error)
    raise AssertionError(f"accepted {arguments}")


def create_balancer(name, port, kind="application", **settings):
    """Returns the arguments of a listener that forwards to a new target group."""
    protocol = "HTTP" if kind == "application" else "TCP"
    balancer = elb.create_load_balancer(Name=name, Type=kind, **PLACE, **settings)["LoadBalancers"][0]["LoadBalancerArn"]
    group = elb.create_target_group(Name=name, Protocol=protocol, Port=port, VpcId=VPC)["TargetGroups"][0]["TargetGroupArn"]
    return {"LoadBalancerArn": balancer, "Protocol": protocol, "Port": port, "DefaultActions": [{"Type": "forward", "TargetGroupArn": group}]}


def service(name, port, balancer=None, mode="bridge"):
    """Returns the arguments of a service whose tasks have `port` as their host port."""
    mappings = [{"containerPort": port, "hostPort": port}]
    container = {"name": "main", "image": IMAGE, "memory": 32, "command": ["web", str(port), name], "portMappings": mappings}
    ecs.register_task_definition(family=name, networkMode=mode, containerDefinitions=[container])
    balancers = [balancer | {"containerName": "main", "containerPort": port}] if balancer else []
    return {"serviceName": name, "taskDefinition": name, "desiredCount": 2, "loadBalancers": balancers}


def group_of(listener):
    return {"targetGroupArn": listener["DefaultActions"][0]["TargetGroupArn"]}


# A second load balancer on port 80 gets the spare address, and its tasks have the host port 80.
prod = create_balancer("prod", 80)
elb.create_listener(**prod)
ecs.create_service(**service("prod", 80, group_of(prod)))
wait_for("prod", SPARE, 80)
assert "version stubborn" in fetch(SHARED, 80)

assert "ingress_spare_addresses" in refusal(elb.create_listener, **create_balancer("third", 80, "network"))
assert "host port 80/tcp" in refusal(ecs.create_service, **service("on-host", 80, group_of(prod), "host"))

listeners = [{"Protocol": "TCP", "LoadBalancerPort": 81, "InstancePort": 81}]
classic.create_load_balancer(LoadBalancerName="old", Listeners=listeners, **PLACE)
ecs.create_service(**service("old", 81, {"loadBalancerName": "old"}))
wait_for("old", SHARED, 81)

# The check names port 81, but must reach the task, and not the listener that has taken that port.
check = {"Target": "TCP:81", "Interval": 5, "Timeout": 2, "UnhealthyThreshold": 2, "HealthyThreshold": 2}
classic.configure_health_check(LoadBalancerName="old", HealthCheck=check)
deaf = {"name": "main", "image": IMAGE, "memory": 32, "command": ["web", "9", "deaf"], "portMappings": [{"containerPort": 81, "hostPort": 81}]}
ecs.register_task_definition(family="deaf", containerDefinitions=[deaf])
ecs.update_service(service="old", taskDefinition="deaf")
events = lambda: ecs.describe_services(services=["old"])["services"][0]["events"]
until("a task that does not listen is unhealthy", lambda: any("unhealthy" in event["message"] for event in events()), 90)
wait_for("old", SHARED, 81)

both = create_balancer("both", 82, IpAddressType="dualstack")
elb.create_listener(**both)
ecs.create_service(**service("both", 82, group_of(both)))
wait_for("both", f"[{IPV6}]", 82)
with socket.socket(socket.AF_INET6) as probe:
    assert probe.connect_ex((IPV6, 80)) != 0, "only a dualstack load balancer listens on IPv6"

ecs.create_service(**service("plain", 83))
until("a task has port 83", lambda: ecs.describe_services(services=["plain"])["services"][0]["runningCount"], 90)
assert "has the host port 83/tcp" in refusal(elb.create_listener, **both | {"Port": 83})

for name in ["prod", "old", "both", "plain"]:
    ecs.delete_service(service=name, force=True)
