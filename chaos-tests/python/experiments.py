"""Injects every fault into a real container, through `aws fis` and through the task's own endpoints.

Arguments: an image from `shell_image.py`, the network mode, and `netem` if the kernel can delay packets.
"""

import json
import re
import subprocess
import sys
import urllib.request

import boto3
from ecs_client import ecs, tasks, until

IMAGE, MODE, *FEATURES = sys.argv[1:]
fis, iam = boto3.client("fis"), boto3.client("iam")

# The task runs what is posted to it. Its process `sleep` is restarted whenever it is killed.
SERVER = """mkdir -p /www/cgi-bin; printf '#!/bin/sh\\necho; eval "$(cat)" 2>&1\\n' >/www/cgi-bin/run; chmod +x /www/cgi-bin/run
    httpd -p 8080 -h /www; httpd -p 8081 -h /www; trap exit TERM
    while :; do echo started >>/starts; /bin/sleep 100000 & wait || :; done"""


def aws(*arguments):
    return json.loads(subprocess.check_output([sys.executable, "-m", "awscli", "fis", *arguments, "--output", "json"]))


class Task:
    def __init__(self, name, **settings):
        ports = [{"containerPort": 8080}, {"containerPort": 8081}]
        container = {"name": "main", "image": IMAGE, "memory": 64, "command": [SERVER], "portMappings": ports, "stopTimeout": 1}
        ecs.register_task_definition(family=name, networkMode=MODE, containerDefinitions=[container], **settings)

        subnets = [subnet["SubnetId"] for subnet in boto3.client("ec2").describe_subnets()["Subnets"]]
        network = {"networkConfiguration": {"awsvpcConfiguration": {"subnets": subnets}}} if MODE == "awsvpc" else {}
        ecs.create_service(serviceName=name, taskDefinition=name, desiredCount=1, **network)

        (task,) = until("the task runs", lambda: [it for it in tasks(serviceName=name) if it["lastStatus"] == "RUNNING"])
        (container,) = task["containers"]
        if MODE == "awsvpc":
            self.addresses = {port: (container["networkInterfaces"][0]["privateIpv4Address"], port) for port in (8080, 8081)}
        else:
            self.addresses = {it["containerPort"]: ("127.0.0.1", it["hostPort"]) for it in container["networkBindings"]}
        until("the task serves", lambda: self.responds(8080) and self.responds(8081))

    def run(self, script, port=8080, timeout_s=120):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return opener.open("http://%s:%d/cgi-bin/run" % self.addresses[port], script.encode(), timeout_s).read().decode()

    def responds(self, port):
        try:
            return self.run("echo hello", port, timeout_s=3) == "hello\n"
        except OSError:
            return False

    def ping(self, destination, count=3):
        """Returns the number of replies, and the shortest round trip in milliseconds."""
        output = self.run(f"ping -c {count} -i 0.05 -W 3 {destination}")
        times = [float(time_ms) for time_ms in re.findall(r"time=([\d.]+)", output)]
        return len(times), min(times, default=None)

    def fault(self, path, **members):
        """Calls an endpoint, and returns its status code and its body."""
        body = json.dumps(members)
        request = f"POST /${{ECS_AGENT_URI#http://*/}}/fault/v1/{path} HTTP/1.0\\r\\nContent-Length: {len(body)}\\r\\n\\r\\n"
        script = f"""printf "{request}%s" '{body}' >/request; nc 169.254.170.2 80 -e sh -c 'cat /request; cat >/response'"""
        head, _, body = self.run(f"{script}; cat /response").partition("\r\n\r\n")
        return int(head.split()[1]), json.loads(body)

    def cpu_ns(self):
        return json.loads(self.run("wget -qO- $ECS_CONTAINER_METADATA_URI_V4/stats"))["cpu_stats"]["cpu_usage"]["total_usage"]


def start(action, **parameters):
    template = {
        "description": action,
        "roleArn": role,
        "stopConditions": [{"source": "none"}],
        "targets": {"web": {"resourceType": "aws:ecs:task", "parameters": {"cluster": "default", "service": "web"}, "selectionMode": "ALL"}},
        "actions": {"fault": {"actionId": f"aws:ecs:{action}", "parameters": parameters, "targets": {"Tasks": "web"}}},
    }
    template_id = fis.create_experiment_template(**template)["experimentTemplate"]["id"]
    return fis.start_experiment(experimentTemplateId=template_id)["experiment"]["id"]


def finish(experiment_id, expected):
    """Waits until an experiment has ended with a status, and returns the reason."""
    until("the experiment ends", lambda: "endTime" in fis.get_experiment(id=experiment_id)["experiment"])
    state = fis.get_experiment(id=experiment_id)["experiment"]["state"]
    assert state["status"] == expected, state
    return state["reason"]


def check(description, is_impaired, action, **parameters):
    assert not is_impaired(), description
    experiment_id = start(action, duration="PT1H", **parameters)

    def is_in_effect():
        state = fis.get_experiment(id=experiment_id)["experiment"]["state"]
        assert state["status"] in ("initiating", "running"), state
        return is_impaired()

    until(description, is_in_effect)
    fis.stop_experiment(id=experiment_id)
    finish(experiment_id, "stopped")
    assert not is_impaired(), description
    print(f"{MODE}: {description}")


def check_processes():
    finish(start("task-kill-process", processName="sleep"), "completed")
    until("the process is killed once", lambda: web.run("cat /starts").count("started") == 2)
    assert other.run("cat /starts").count("started") == 1
    assert "it has: " in finish(start("task-kill-process", processName="barque", signal="SIGKILL"), "failed")

    # The task's own requests use a small part of this time.
    before_ns = web.cpu_ns()
    finish(start("task-cpu-stress", duration="PT8S", workers="1"), "completed")
    assert web.cpu_ns() - before_ns > 5e8
    print(f"{MODE}: the task has used {(web.cpu_ns() - before_ns) / 1e9:.1f} s of CPU time in 8 s")


def check_endpoints():
    blocked = {"Port": 8081, "Protocol": "tcp", "TrafficType": "ingress"}
    code, body = web.fault("network-blackhole-port/start", **blocked)
    assert code == 400 and "enableFaultInjection is not enabled" in body["Error"], body

    for verb, status, responds in [("status", "not-running", True), ("start", "running", False), ("status", "running", False), ("stop", "stopped", True)]:
        assert other.fault(f"network-blackhole-port/{verb}", **blocked) == (200, {"Status": status})
        assert other.responds(8081) == responds, verb

    slow = {"DelayMilliseconds": 500, "JitterMilliseconds": 0, "Sources": [peer]}
    assert other.fault("network-packet-loss/start", LossPercent=100, Sources=[peer]) == (200, {"Status": "running"})
    assert other.ping(peer)[0] == 0
    assert other.fault("network-latency/start", **slow) == (409, {"Error": "There is already one network packet loss fault running"})
    assert other.fault("network-packet-loss/stop") == (200, {"Status": "stopped"})
    assert other.ping(peer)[0] == 3

    assert other.fault("network-packet-loss/start", Sources=[peer]) == (400, {"Error": "required parameter LossPercent is missing"})
    assert other.fault("network-packet-loss/start", LossPercent=101, Sources=[peer])[0] == 400
    assert other.fault("network-blackhole-port/start", **blocked | {"Protocol": "icmp"})[0] == 400

    code, body = other.fault("network-packet-loss/start", LossPercent=1, Sources=[f"192.0.{n // 250}.{n % 250}" for n in range(700)])
    assert code == 400 and "length limit" in body["Error"], body

    code, body = other.fault("network-latency/start", **slow)
    if "netem" in FEATURES:
        assert code == 200 and other.ping(peer)[1] >= 500, body
        assert other.fault("network-latency/stop") == (200, {"Status": "stopped"})


def check_latency():
    """A delay sets a lower bound on every round trip, and the fastest of many without it is far below that."""
    is_slow = lambda: web.ping(other_address, 10)[1] >= 1000
    parameters = {"delayMilliseconds": "1000", "jitterMilliseconds": "0", "sources": OTHER_NAME}
    check("packets to a name are delayed", is_slow, "task-network-latency", **parameters)

    start("task-network-latency", duration="PT30S", **parameters)
    until("packets are delayed", is_slow)
    print(f"round trips with a delay of 1000 ms: {web.ping(other_address)[1]} ms; to another address: {web.ping(gateway)[1]} ms")
    assert web.ping(gateway, 10)[1] < 1000

    subprocess.run(["pkill", "-KILL", "-f", "barque (dev|server|agent)"], check=True)
    assert is_slow()
    until("the delay ends without masters and agents", lambda: not is_slow())


trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "fis.amazonaws.com"}}
role = iam.create_role(RoleName="fis", AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": trust}))["Role"]["Arn"]
iam.attach_role_policy(RoleName="fis", PolicyArn="arn:aws:iam::aws:policy/service-role/AWSFaultInjectionSimulatorECSAccess")
assert "aws:ecs:task-network-latency" in [action["id"] for action in aws("list-actions")["actions"]]

web, other = Task("web"), Task("other", enableFaultInjection=True)
address_of = lambda task: re.search(r"inet (\S+)/", task.run("ip -4 address show eth0"))[1]
peer, other_address = address_of(web), address_of(other)
gateway = web.run("ip route").split()[2]
OTHER_NAME = "other.default.barque.internal" if MODE == "awsvpc" else other_address

check_processes()
check("a port is blocked", lambda: web.responds(8080) and not web.responds(8081), "task-network-blackhole-port", port="8081", trafficType="ingress")
check("packets are lost", lambda: web.ping(other_address)[0] == 0, "task-network-packet-loss", lossPercent="100", sources=OTHER_NAME)
resolves = lambda: "Name:" in web.run("timeout 3 nslookup -type=a web.default.barque.internal 169.254.170.2")
check("DNS is blocked", lambda: not resolves(), "task-network-blackhole-port", port="53", protocol="udp", trafficType="egress")
check_endpoints()

newest = aws("list-experiments")["experiments"][0]
assert aws("get-experiment", "--id", newest["id"])["experiment"]["actions"]["fault"]["state"]["status"] == "stopped"

if "netem" in FEATURES:
    check_latency()
