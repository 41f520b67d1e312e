"""Measures how the cost and the latency of the leader's control loops depend on the number of services.

    cargo xtask bench control-loops [--barque BINARY...] [--services 10,1000] [--seconds 20] [--rounds 10]

Each service has a target group, a scalable target, a step scaling policy and an alarm. The benchmark requires boto3.
"""

import argparse
import collections
import concurrent.futures
import json
import os
import pathlib
import random
import re
import statistics
import time
import urllib.request

import boto3
import botocore.config

from launcher import Launcher, until

CONCURRENT_CALLS = 16
# The quota of listeners of one load balancer.
LISTENERS_MAX = 50
WRITES_PER_S = 10

Usage = collections.namedtuple("Usage", "elapsed_s cpu_s passes")


class Installation:
    """One master and one simulated instance. Services have no tasks until their alarms fire."""

    def __init__(self, launcher, binary, ports_from):
        dev = launcher.dev(binary, masters=1, ports_from=ports_from)
        self.url = dev["aws"]
        self.stat = pathlib.Path("/proc", str(dev["masters"][0]["pid"]), "stat")

        session = boto3.Session(dev["access_key_id"], dev["secret_access_key"], region_name=dev["region"])
        config = botocore.config.Config(max_pool_connections=CONCURRENT_CALLS, retries={"max_attempts": 10})
        client = lambda name: session.client(name, endpoint_url=self.url, config=config)
        self.cloudwatch = client("cloudwatch")
        self.ecs = client("ecs")
        self.elb = client("elbv2")
        self.scaling = client("application-autoscaling")
        self.ssm = client("ssm")

        # A zone gets its default subnet when its first instance registers.
        launcher.fleet(binary, dev["grpc"], "node", "us-east-1a", 1)
        ec2 = client("ec2")
        self.subnets = launcher.until("a subnet exists", lambda: ec2.describe_subnets()["Subnets"])

    def populate(self, count):
        container = {"name": "main", "image": "any", "memory": 16, "portMappings": [{"containerPort": 80}]}
        self.ecs.register_task_definition(family="load", containerDefinitions=[container])

        subnets = [subnet["SubnetId"] for subnet in self.subnets]
        create = lambda first: self.elb.create_load_balancer(Name=f"load-{first}", Subnets=subnets)["LoadBalancers"][0]
        balancers = [create(first)["LoadBalancerArn"] for first in range(0, count, LISTENERS_MAX)]

        with concurrent.futures.ThreadPoolExecutor(CONCURRENT_CALLS) as pool:
            # Consecutive services use different load balancers, so that their transactions rarely conflict.
            list(pool.map(lambda number: self.create_service(number, balancers[number % len(balancers)]), range(count)))

    def create_service(self, number, balancer):
        name = f"load-{number}"
        created = self.elb.create_target_group(Name=name, Protocol="HTTP", Port=80, VpcId=self.subnets[0]["VpcId"])
        group = created["TargetGroups"][0]["TargetGroupArn"]
        actions = [{"Type": "forward", "TargetGroupArn": group}]
        self.elb.create_listener(LoadBalancerArn=balancer, Protocol="HTTP", Port=12000 + number, DefaultActions=actions)

        attachment = {"targetGroupArn": group, "containerName": "main", "containerPort": 80}
        self.ecs.create_service(serviceName=name, taskDefinition="load", desiredCount=0, loadBalancers=[attachment])

        target = {
            "ServiceNamespace": "ecs",
            "ResourceId": f"service/default/{name}",
            "ScalableDimension": "ecs:service:DesiredCount",
        }
        self.scaling.register_scalable_target(**target, MinCapacity=0, MaxCapacity=1)
        steps = [{"MetricIntervalLowerBound": 0, "ScalingAdjustment": 1}]
        configuration = {"AdjustmentType": "ChangeInCapacity", "Cooldown": 0, "StepAdjustments": steps}
        policy = self.scaling.put_scaling_policy(
            **target, PolicyName=name, PolicyType="StepScaling", StepScalingPolicyConfiguration=configuration
        )

        self.cloudwatch.put_metric_alarm(
            AlarmName=name,
            AlarmActions=[policy["PolicyARN"]],
            Namespace="Benchmark",
            MetricName=name,
            Statistic="Average",
            Period=60,
            EvaluationPeriods=1,
            Threshold=50,
            ComparisonOperator="GreaterThanThreshold",
            TreatMissingData="ignore",
        )

    def passes(self):
        """Returns the pass count of each loop. The result is empty if the binary lacks the metric."""
        with urllib.request.urlopen(f"{self.url}/metrics") as response:
            samples = re.findall(r'^barque_control_loop_passes\{loop="(.+)"\} (\S+)', response.read().decode(), re.M)
        return collections.Counter({name: float(count) for name, count in samples})

    def cpu_s(self):
        fields = self.stat.read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def usage_during(self, action):
        # A scrape costs more with more services, so both scrapes are outside the measured period.
        passes = self.passes()
        cpu_s = self.cpu_s()
        started_s = time.monotonic()

        action()
        return Usage(time.monotonic() - started_s, self.cpu_s() - cpu_s, self.passes() - passes)

    def write(self, count):
        started_s = time.monotonic()
        for number in range(1, count + 1):
            self.ssm.put_parameter(Name=f"unrelated-{number}", Value="any", Type="String")
            time.sleep(max(0, started_s + number / WRITES_PER_S - time.monotonic()))

    def scale_out(self, name):
        """Returns the seconds from the start of SetAlarmState until the service's desired count has changed."""
        # A random pause keeps the rounds from synchronizing with a periodic loop.
        time.sleep(random.random())
        data = json.dumps({"recentDatapoints": [100]})
        desired_count = lambda: self.ecs.describe_services(services=[name])["services"][0]["desiredCount"]

        started_s = time.monotonic()
        self.cloudwatch.set_alarm_state(AlarmName=name, StateValue="ALARM", StateReason="Load", StateReasonData=data)
        until(f"the service {name} scales out", desired_count, interval_s=0.005)
        return time.monotonic() - started_s


def report(name, value):
    print(f"  {name:<44} {value}", flush=True)


def measure(installation, count, options):
    setup = installation.usage_during(lambda: installation.populate(count))
    report("setup", f"{setup.elapsed_s:.0f} s")
    time.sleep(options.settle_seconds)

    idle = installation.usage_during(lambda: time.sleep(options.seconds))
    report("idle leader", f"{idle.cpu_s / idle.elapsed_s:.1%} of a core")

    writes = options.seconds * WRITES_PER_S
    busy = installation.usage_during(lambda: installation.write(writes))
    # Slow writes lengthen the period, and with it the idle work that the period includes.
    scale = busy.elapsed_s / idle.elapsed_s
    report("CPU time per unrelated write, above idle", f"{(busy.cpu_s - idle.cpu_s * scale) / writes * 1000:.1f} ms")

    extra = {name: round(passes - idle.passes[name] * scale) for name, passes in busy.passes.items()}
    grown = ", ".join(f"{name} +{passes}" for name, passes in extra.items() if passes > 0) or "none"
    report(f"passes above idle during {writes} writes", grown if installation.passes() else "not exposed")

    # Each round scales another service, so that no earlier scaling activity delays it.
    latencies_s = [installation.scale_out(f"load-{number}") for number in range(min(count, options.rounds))]
    report("alarm to desired count, median", f"{statistics.median(latencies_s) * 1000:.0f} ms")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", nargs="+", help="built by xtask, unless you pass --barque PATH...")
    parser.add_argument("--services", default="10,1000", help="numbers of services, separated by commas")
    for name, default in {"seconds": 20, "settle-seconds": 10, "rounds": 10, "ports-from": 28410}.items():
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()

    for count in map(int, options.services.split(",")):
        for binary in options.binaries:
            print(f"{binary}, {count} services", flush=True)
            with Launcher() as launcher:
                measure(Installation(launcher, binary, options.ports_from), count, options)


main()
