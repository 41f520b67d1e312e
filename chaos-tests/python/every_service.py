"""Creates a resource in every AWS service, and reads it back. The arguments are the services that Barque serves besides
ECS, each as `SIGNING_NAME (API_VERSION)`."""

import io
import json
import sys
import time
import zipfile

import boto3
from certificates import certificate
from cryptography.hazmat.primitives.asymmetric import ec
from ecs_client import until

NAME = "sample"
ROLE = f"arn:aws:iam::000000000000:role/{NAME}"
FUNCTION = f"arn:aws:lambda:us-east-1:000000000000:function:{NAME}"
SUBNETS = [subnet["SubnetId"] for subnet in boto3.client("ec2").describe_subnets()["Subnets"]]
checked = set()


def check(service):
    """Runs the decorated function at once, with a client of the service."""

    def run(function):
        client = boto3.client(service)
        function(client)

        model = client.meta.service_model
        checked.add(f"{model.signing_name} ({model.api_version})")

    return run


@check("sns")
def _(sns):
    arn = sns.create_topic(Name=NAME, Attributes={"DisplayName": "Sample"})["TopicArn"]
    assert sns.get_topic_attributes(TopicArn=arn)["Attributes"]["DisplayName"] == "Sample"


@check("iam")
def role(iam):
    services = [f"{name}.amazonaws.com" for name in ("eks", "lambda", "scheduler")]
    principal = {"Service": services, "AWS": "arn:aws:iam::000000000000:root"}
    trust = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"}]}
    iam.create_role(RoleName=NAME, AssumeRolePolicyDocument=json.dumps(trust))
    iam.attach_role_policy(RoleName=NAME, PolicyArn="arn:aws:iam::aws:policy/AdministratorAccess")

    assert iam.get_role(RoleName=NAME)["Role"]["AssumeRolePolicyDocument"] == trust


@check("sts")
def session(sts):
    issued = sts.assume_role(RoleArn=ROLE, RoleSessionName="test")["Credentials"]
    assumed = boto3.Session(issued["AccessKeyId"], issued["SecretAccessKey"], issued["SessionToken"])

    assert assumed.client("sts").get_caller_identity()["Arn"].endswith(f"assumed-role/{NAME}/test")


@check("acm")
def imported_certificate(acm):
    arn = acm.import_certificate(**certificate(ec.generate_private_key(ec.SECP256R1())))["CertificateArn"]

    assert acm.describe_certificate(CertificateArn=arn)["Certificate"]["DomainName"] == "localhost"


@check("application-autoscaling")
def scalable_target(scaling):
    ecs = boto3.client("ecs")
    ecs.register_task_definition(family=NAME, containerDefinitions=[{"name": NAME, "image": NAME, "memory": 8}])
    ecs.create_service(serviceName=NAME, taskDefinition=NAME, desiredCount=0)

    target = {"ResourceId": f"service/default/{NAME}", "ScalableDimension": "ecs:service:DesiredCount"}
    scaling.register_scalable_target(ServiceNamespace="ecs", MinCapacity=0, MaxCapacity=3, **target)

    assert scaling.describe_scalable_targets(ServiceNamespace="ecs")["ScalableTargets"][0]["MaxCapacity"] == 3


@check("ec2")
def launch_template(ec2):
    ec2.create_launch_template(LaunchTemplateName=NAME, LaunchTemplateData={"InstanceType": "t3.small"})

    [version] = ec2.describe_launch_template_versions(LaunchTemplateName=NAME)["LaunchTemplateVersions"]
    assert version["LaunchTemplateData"]["InstanceType"] == "t3.small"


@check("autoscaling")
def group(autoscaling):
    launch = {"LaunchTemplate": {"LaunchTemplateName": NAME}, "VPCZoneIdentifier": SUBNETS[0]}
    autoscaling.create_auto_scaling_group(AutoScalingGroupName=NAME, MinSize=0, MaxSize=2, **launch)

    assert autoscaling.describe_auto_scaling_groups()["AutoScalingGroups"][0]["MaxSize"] == 2


@check("ecr")
def repository(ecr):
    ecr.create_repository(repositoryName=NAME, imageTagMutability="IMMUTABLE")

    assert ecr.describe_repositories(repositoryNames=[NAME])["repositories"][0]["imageTagMutability"] == "IMMUTABLE"


@check("elb")
def classic_load_balancer(elb):
    listener = {"Protocol": "TCP", "LoadBalancerPort": 8080, "InstanceProtocol": "TCP", "InstancePort": 80}
    elb.create_load_balancer(LoadBalancerName=NAME, Listeners=[listener], Subnets=SUBNETS, Scheme="internal")

    [described] = elb.describe_load_balancers()["LoadBalancerDescriptions"]
    assert described["ListenerDescriptions"][0]["Listener"] == listener


@check("elbv2")
def target_group(elbv2):
    vpc = boto3.client("ec2").describe_vpcs()["Vpcs"][0]["VpcId"]
    elbv2.create_target_group(Name=NAME, Protocol="HTTP", Port=80, VpcId=vpc, HealthCheckPath="/health")

    assert elbv2.describe_target_groups(Names=[NAME])["TargetGroups"][0]["HealthCheckPath"] == "/health"


@check("lambda")
def function(functions):
    code = io.BytesIO()
    with zipfile.ZipFile(code, "w") as archive:
        archive.writestr("main.py", "")
    functions.create_function(FunctionName=NAME, Role=ROLE, Runtime="python3.13", Handler="main.run", Code={"ZipFile": code.getvalue()})

    assert functions.get_function_configuration(FunctionName=NAME)["CodeSize"] == len(code.getvalue())


@check("events")
def rule(events):
    events.put_rule(Name=NAME, ScheduleExpression="rate(1 day)")

    assert events.describe_rule(Name=NAME)["ScheduleExpression"] == "rate(1 day)"


@check("scheduler")
def schedule(scheduler):
    timing = {"ScheduleExpression": "rate(1 day)", "FlexibleTimeWindow": {"Mode": "OFF"}, "State": "DISABLED"}
    scheduler.create_schedule(Name=NAME, Target={"Arn": FUNCTION, "RoleArn": ROLE}, **timing)

    assert scheduler.get_schedule(Name=NAME)["Target"]["Arn"] == FUNCTION


@check("logs")
def log_event(logs):
    stream = {"logGroupName": NAME, "logStreamName": NAME}
    logs.create_log_group(logGroupName=NAME)
    logs.create_log_stream(**stream)
    logs.put_log_events(logEvents=[{"timestamp": int(time.time() * 1000), "message": "hello"}], **stream)

    assert logs.get_log_events(**stream)["events"][0]["message"] == "hello"


@check("cloudwatch")
def metric(cloudwatch):
    cloudwatch.put_metric_data(Namespace=NAME, MetricData=[{"MetricName": "Depth", "Value": 7}])

    until("the metric is listed", lambda: cloudwatch.list_metrics(Namespace=NAME, MetricName="Depth")["Metrics"])


@check("secretsmanager")
def secret(secrets):
    secrets.create_secret(Name=NAME, SecretBinary=b"\0\xff")

    assert secrets.get_secret_value(SecretId=NAME)["SecretBinary"] == b"\0\xff"


@check("servicediscovery")
def namespace(cloud_map):
    cloud_map.create_http_namespace(Name=NAME)

    assert [namespace["Name"] for namespace in cloud_map.list_namespaces()["Namespaces"]] == [NAME]


@check("ssm")
def parameter(ssm):
    ssm.put_parameter(Name=NAME, Type="SecureString", Value="hello")

    assert ssm.get_parameter(Name=NAME, WithDecryption=True)["Parameter"]["Value"] == "hello"


@check("efs")
def file_system(efs):
    efs.create_file_system(CreationToken=NAME)

    assert [found["CreationToken"] for found in efs.describe_file_systems()["FileSystems"]] == [NAME]


@check("fis")
def template(fis):
    actions = {"wait": {"actionId": "aws:fis:wait", "parameters": {"duration": "PT1M"}}}
    fis.create_experiment_template(description=NAME, roleArn=ROLE, stopConditions=[{"source": "none"}], actions=actions)

    assert [found["description"] for found in fis.list_experiment_templates()["experimentTemplates"]] == [NAME]


@check("eks")
def cluster(eks):
    # The cluster never becomes active without images. The tests in `kubernetes::` run one.
    eks.create_cluster(name=NAME, version="1.33", roleArn=ROLE, resourcesVpcConfig={"subnetIds": SUBNETS})

    assert eks.describe_cluster(name=NAME)["cluster"]["version"] == "1.33"


assert checked == set(sys.argv[1:]), f"served or checked, but not both: {checked ^ set(sys.argv[1:])}"
