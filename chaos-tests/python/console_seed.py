"""Fills an installation with the resources of a small online shop, for the console's tests and screenshots.

With `--containers`, the tasks run a real image that is built from the static `busybox` on PATH, and pass the health
checks of their load balancer. Without it, the data suits the `sim` runtime. `--traffic` only sends requests to the shop,
until it is interrupted, so that the charts have data.
"""

import argparse
import gzip
import hashlib
import http.client
import io
import json
import math
import platform
import shutil
import tarfile
import time

import boto3
from ecs_client import ecs, service, until

HOSTILE = "<img src=x onerror=\"document.title='pwned'\"></td><script>document.title='pwned'</script>'&amp;"
# Serves HTTP, and writes a line that resembles an access log every two seconds.
APPLICATION = r"""#!/bin/busybox sh
/bin/busybox --install -s /bin
trap 'exit 0' TERM
echo "INFO  starting $1 $RELEASE"
[ "$1" = crash ] && { echo "ERROR cannot connect to postgres://db.shop:5432: connection refused" >&2; exit 1; }
[ "$1" = once ] && { echo "INFO  applied 3 migrations"; exit 0; }
httpd -p 8080 -h /www
echo "INFO  listening on 0.0.0.0:8080"
while sleep 2; do
  case $((RANDOM % 12)) in
    0) echo "WARN  slow query took $((400 + RANDOM % 900))ms: SELECT * FROM orders WHERE customer_id = $RANDOM" >&2 ;;
    1|2) echo "INFO  POST /api/cart/items 201 $((20 + RANDOM % 60))ms session=$RANDOM$RANDOM" ;;
    3) echo "INFO  POST /api/checkout 200 $((150 + RANDOM % 200))ms order=$RANDOM" ;;
    *) echo "INFO  GET /products/$((RANDOM % 900)) 200 $((3 + RANDOM % 30))ms" ;;
  esac
done
"""

iam, ecr, elb, ec2 = (boto3.client(name) for name in ("iam", "ecr", "elbv2", "ec2"))
logs, cloudwatch = boto3.client("logs"), boto3.client("cloudwatch")


def role(name, trusted, description, *actions):
    trust = {"Effect": "Allow", "Principal": {"Service": f"{trusted}.amazonaws.com"}, "Action": "sts:AssumeRole"}
    document = lambda statement: json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    created = iam.create_role(RoleName=name, Description=description, AssumeRolePolicyDocument=document(trust))
    allowed = document({"Effect": "Allow", "Action": actions, "Resource": "*"})
    iam.put_role_policy(RoleName=name, PolicyName="permissions", PolicyDocument=allowed)
    return created["Role"]["Arn"]


def layer(has_program):
    files = {"bin/app": APPLICATION.encode(), "www/index.html": b"shop\n"}
    if has_program:
        with open(shutil.which("busybox"), "rb") as program:
            files["bin/busybox"] = program.read()
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            tar.addfile(entry, io.BytesIO(content))
    return archive.getvalue()


def repository(name, tags, archive):
    """Creates a repository with one image for each tag, and returns its URI."""
    uri = ecr.create_repository(repositoryName=name)["repository"]["repositoryUri"]
    digest = lambda content: "sha256:" + hashlib.sha256(content).hexdigest()

    def upload(media_type, content):
        started = ecr.initiate_layer_upload(repositoryName=name)
        upload = {"repositoryName": name, "uploadId": started["uploadId"]}
        for start in range(0, len(content), started["partSize"]):
            part = content[start : start + started["partSize"]]
            ecr.upload_layer_part(**upload, partFirstByte=start, partLastByte=start + len(part) - 1, layerPartBlob=part)
        ecr.complete_layer_upload(**upload, layerDigests=[digest(content)])
        return {"mediaType": f"application/vnd.oci.image.{media_type}", "digest": digest(content), "size": len(content)}

    layers = [upload("layer.v1.tar+gzip", gzip.compress(archive, compresslevel=1))]
    for tag in tags:
        config = {
            "architecture": "arm64" if platform.machine() == "aarch64" else "amd64",
            "os": "linux",
            "config": {"Entrypoint": ["/bin/app"], "Env": [f"RELEASE={tag}", "PATH=/bin"]},
            "rootfs": {"type": "layers", "diff_ids": [digest(archive)]},
        }
        manifest = {
            "schemaVersion": 2,
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": upload("config.v1+json", json.dumps(config).encode()),
            "layers": layers,
        }
        ecr.put_image(repositoryName=name, imageManifest=json.dumps(manifest), imageTag=tag)
    return uri


def load_balancer(port):
    """Creates a load balancer with two target groups, and returns the service's `loadBalancers` entry."""
    (vpc,) = (each["VpcId"] for each in ec2.describe_vpcs()["Vpcs"] if each["IsDefault"])
    subnets = [each["SubnetId"] for each in ec2.describe_subnets()["Subnets"] if each["VpcId"] == vpc]
    firewall = ec2.create_security_group(GroupName="shop-lb", Description="Clients of the shop", VpcId=vpc)["GroupId"]
    ec2.authorize_security_group_ingress(GroupId=firewall, IpProtocol="tcp", FromPort=port, ToPort=port, CidrIp="0.0.0.0/0")
    (balancer,) = elb.create_load_balancer(Name="shop", Subnets=subnets, SecurityGroups=[firewall])["LoadBalancers"]
    checks = {"HealthCheckIntervalSeconds": 10, "HealthCheckTimeoutSeconds": 8, "HealthyThresholdCount": 2}
    blue, green = (
        elb.create_target_group(Name=name, Protocol="HTTP", Port=8080, VpcId=vpc, **checks)["TargetGroups"][0]["TargetGroupArn"]
        for name in ("storefront-blue", "storefront-green")
    )
    missing = {"Type": "fixed-response", "FixedResponseConfig": {"StatusCode": "404"}}
    (listener,) = elb.create_listener(
        LoadBalancerArn=balancer["LoadBalancerArn"], Protocol="HTTP", Port=port, DefaultActions=[missing]
    )["Listeners"]
    weights = [{"TargetGroupArn": blue, "Weight": 100}, {"TargetGroupArn": green, "Weight": 0}]
    (rule,) = elb.create_rule(
        ListenerArn=listener["ListenerArn"],
        Priority=10,
        Conditions=[{"Field": "path-pattern", "Values": ["/*"]}],
        Actions=[{"Type": "forward", "ForwardConfig": {"TargetGroups": weights}}],
    )["Rules"]
    advanced = {
        "alternateTargetGroupArn": green,
        "productionListenerRule": rule["RuleArn"],
        "roleArn": role("shop-deployments", "ecs", "Shifts traffic during deployments", "elasticloadbalancing:*"),
    }
    return {"targetGroupArn": blue, "containerName": "app", "containerPort": 8080, "advancedConfiguration": advanced}


def services(is_real, port):
    execution = role("shop-execution", "ecs-tasks", "Pulls images and ships logs", "ecr:*", "logs:*")
    archive = layer(is_real)
    images = {
        name: repository(f"shop/{name}", tags, archive)
        for name, tags in {"storefront": ["2.13.0", "2.14.1", "2.15.0"], "backend": ["1.8.2", "1.9.0"]}.items()
    }
    for family, days in {"storefront": 30, "checkout": 90, "worker": 14, "inventory": 14, "jobs": 7}.items():
        logs.create_log_group(logGroupName=f"/ecs/{family}")
        logs.put_retention_policy(logGroupName=f"/ecs/{family}", retentionInDays=days)

    def register(family, image, command, cpu=64, memory=64, **environment):
        group = family if family in ("storefront", "checkout", "worker", "inventory") else "jobs"
        options = {"awslogs-group": f"/ecs/{group}", "awslogs-region": ecs.meta.region_name, "awslogs-stream-prefix": "ecs"}
        repository_name, tag = image.split(":")
        container = {
            "name": "app",
            "image": f"{images[repository_name]}:{tag}",
            "command": command,
            "cpu": cpu,
            "memory": memory,
            "portMappings": [{"containerPort": 8080}],
            "environment": [{"name": name, "value": value} for name, value in environment.items()],
            "logConfiguration": {"logDriver": "awslogs", "options": options},
        }
        registered = ecs.register_task_definition(family=family, executionRoleArn=execution, containerDefinitions=[container])
        return registered["taskDefinition"]["taskDefinitionArn"]

    def create(name, definition, count, team, **settings):
        tags = [{"key": "team", "value": team}, {"key": "environment", "value": "production"}]
        ecs.create_service(
            serviceName=name, taskDefinition=definition, desiredCount=count, tags=tags, propagateTags="SERVICE", **settings
        )

    register("storefront", "storefront:2.13.0", ["storefront"], CACHE_TTL="60")
    stable = register("storefront", "storefront:2.14.1", ["storefront"], CACHE_TTL="60", LOG_LEVEL="info")
    canary = {"strategy": "CANARY", "canaryConfiguration": {"canaryPercent": 20, "canaryBakeTimeInMinutes": 240}}
    # Simulated containers fail the health checks of a load balancer.
    routing = {"loadBalancers": [load_balancer(port)], "healthCheckGracePeriodSeconds": 120 if is_real else 86400}
    create("storefront", stable, 3, "web", **routing, deploymentConfiguration=canary)
    create("checkout", register("checkout", "backend:1.8.2", ["checkout"], 128, 96), 2, "payments")
    create("worker", register("worker", "backend:1.9.0", ["worker"], QUEUE="orders"), 1, "fulfilment")
    create("search-indexer", register("search-indexer", "backend:1.9.0", ["indexer"], 256, 262144), 2, "search")
    crash = register("inventory", "backend:1.9.0", ["crash"] if is_real else ["exit", "1"])
    ecs.run_task(taskDefinition=crash, startedBy="release-pipeline")
    migrate = register("migrate", "backend:1.9.0", ["once"] if is_real else ["echo", "INFO  applied 3 migrations"])
    ecs.run_task(taskDefinition=migrate, startedBy="release-pipeline")

    is_complete = lambda name: [each["rolloutState"] for each in service(name)["deployments"]] == ["COMPLETED"]
    until("checkout is deployed", lambda: is_complete("checkout"))
    ecs.update_service(service="checkout", taskDefinition=register("checkout", "backend:1.9.0", ["checkout"], 128, 128))
    if is_real:
        until("storefront is deployed", lambda: is_complete("storefront"))
        environment = {"CACHE_TTL": "300", "LOG_LEVEL": "info", "RECOMMENDATIONS": "on"}
        release = register("storefront", "storefront:2.15.0", ["storefront"], 64, 96, **environment)
        ecs.update_service(service="storefront", taskDefinition=release)
    return migrate


def scaling():
    client = boto3.client("application-autoscaling")
    for name, minimum, maximum in (("storefront", 3, 12), ("worker", 2, 8)):
        target = {"ServiceNamespace": "ecs", "ScalableDimension": "ecs:service:DesiredCount", "ResourceId": f"service/default/{name}"}
        client.register_scalable_target(**target, MinCapacity=minimum, MaxCapacity=maximum)
        tracking = {"TargetValue": 60, "PredefinedMetricSpecification": {"PredefinedMetricType": "ECSServiceAverageCPUUtilization"}}
        if name == "storefront":
            client.put_scaling_policy(
                **target, PolicyName="cpu-60", PolicyType="TargetTrackingScaling", TargetTrackingScalingPolicyConfiguration=tracking
            )
    steps = {"AdjustmentType": "ChangeInCapacity", "Cooldown": 86400, "StepAdjustments": [{"MetricIntervalLowerBound": 0, "ScalingAdjustment": 1}]}
    policy = client.put_scaling_policy(**target, PolicyName="backlog", PolicyType="StepScaling", StepScalingPolicyConfiguration=steps)
    now = time.time()
    depth = lambda minute: round(260 - 170 * math.sin(minute / 14) + 25 * math.sin(minute * 1.7))
    points = [{"MetricName": "QueueDepth", "Timestamp": now - 60 * minute, "Value": depth(minute)} for minute in range(120)]
    cloudwatch.put_metric_data(Namespace="Shop", MetricData=points)
    alarm = {"Period": 60, "EvaluationPeriods": 1, "ComparisonOperator": "GreaterThanThreshold", "Statistic": "Average"}
    cloudwatch.put_metric_alarm(
        AlarmName="orders-backlog", AlarmDescription="Orders wait for a worker", Namespace="Shop", MetricName="QueueDepth",
        Threshold=200, TreatMissingData="ignore", AlarmActions=[policy["PolicyARN"]], **alarm,
    )
    dimensions = [{"Name": "ClusterName", "Value": "default"}, {"Name": "ServiceName", "Value": "checkout"}]
    cloudwatch.put_metric_alarm(
        AlarmName="checkout-memory", Namespace="AWS/ECS", MetricName="MemoryUtilization", Dimensions=dimensions, Threshold=85, **alarm
    )
    ec2.create_launch_template(LaunchTemplateName="batch", LaunchTemplateData={"InstanceType": "t3.medium"})
    boto3.client("autoscaling").create_auto_scaling_group(
        AutoScalingGroupName="batch", LaunchTemplate={"LaunchTemplateName": "batch", "Version": "$Latest"},
        MinSize=0, MaxSize=10, AvailabilityZones=[f"{ecs.meta.region_name}{zone}" for zone in "ab"],
    )


def schedules_and_secrets(job):
    runner = role("shop-scheduler", "scheduler", "Starts scheduled tasks", "ecs:RunTask", "iam:PassRole")
    (cluster,) = ecs.describe_clusters(clusters=["default"])["clusters"]
    target = {"Arn": cluster["clusterArn"], "RoleArn": runner, "EcsParameters": {"TaskDefinitionArn": job}}
    for name, expression, state in (
        ("nightly-report", "cron(30 2 * * ? *)", "ENABLED"),
        ("expire-carts", "rate(6 hours)", "ENABLED"),
        ("reindex-search", "cron(0 4 ? * SUN *)", "DISABLED"),
    ):
        boto3.client("scheduler").create_schedule(
            Name=name, ScheduleExpression=expression, State=state, FlexibleTimeWindow={"Mode": "OFF"}, Target=target
        )
    secrets = boto3.client("secretsmanager")
    for name in ("shop/database", "shop/payment-gateway", "shop/session-key"):
        secrets.create_secret(Name=name, SecretString="first-secret-value")
    secrets.put_secret_value(SecretId="shop/database", SecretString="second-secret-value")


def send_traffic(port):
    (balancer,) = elb.describe_load_balancers(Names=["shop"])["LoadBalancers"]
    while True:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
        try:
            connection.request("GET", "/", headers={"Host": balancer["DNSName"]})
            connection.getresponse().read()
        except OSError as error:
            print(f"request failed: {error}")
        connection.close()
        time.sleep(1 / (1.5 + math.sin(time.time() / 200)))


def seed(is_real=False, port=8088):
    ecs.create_cluster(clusterName="staging")
    schedules_and_secrets(services(is_real, port))
    scaling()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--containers", action="store_true")
    parser.add_argument("--traffic", action="store_true")
    parser.add_argument("--port", type=int, default=8088, help="the load balancer's port")
    options = parser.parse_args()
    send_traffic(options.port) if options.traffic else seed(options.containers, options.port)
