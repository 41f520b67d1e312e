"""Logs in to a cluster with the AWS CLI and kubectl, as its creator, as a user and as a role.

Usage: eks_logins.py DEV_JSON SCRATCH_DIR

It creates the cluster `shop`, unless that exists.
"""

import datetime
import json
import os
import subprocess
import sys
from unittest import mock

import boto3
from awscli.customizations.eks.get_token import STSClientFactory, TokenGenerator
from botocore.session import Session
from eks_client import create_role, eks, iam, push_kubernetes_images, until

CLUSTER, SCRATCH = "shop", sys.argv[2]
POLICY = "arn:aws:eks::aws:cluster-access-policy/"


def run(command, environment):
    return subprocess.run(command, env={**os.environ, **environment}, capture_output=True, text=True)


def aws(environment, *arguments):
    result = run([sys.executable, "-m", "awscli", *arguments], environment)
    assert result.returncode == 0, result.stderr
    return result.stdout


class Login:
    """A kubeconfig from `update-kubeconfig`, with the environment in which kubectl runs `aws eks get-token`."""

    def __init__(self, name, key=None, *options):
        home = os.path.join(SCRATCH, name)
        path = os.path.dirname(sys.executable) + os.pathsep + os.environ["PATH"]
        self.environment = {"HOME": home, "KUBECONFIG": f"{home}/config", "PATH": path}
        if key:
            self.environment.update(AWS_ACCESS_KEY_ID=key["AccessKeyId"], AWS_SECRET_ACCESS_KEY=key["SecretAccessKey"])
        aws(self.environment, "eks", "update-kubeconfig", "--name", CLUSTER, *options)

    def kubectl(self, *arguments):
        return run(["kubectl", *arguments], self.environment)

    def allowed(self, *arguments):
        result = self.kubectl(*arguments)
        assert result.returncode == 0, (arguments, result.stderr)
        return result.stdout

    def refused(self, reason, *arguments):
        result = self.kubectl(*arguments)
        assert result.returncode != 0 and reason in result.stderr.lower(), (arguments, result)

    def user(self):
        return json.loads(self.allowed("auth", "whoami", "-o", "json"))["status"]["userInfo"]

    def token(self, cluster=CLUSTER):
        credential = json.loads(aws(self.environment, "eks", "get-token", "--cluster-name", cluster))
        return "--token=" + credential["status"]["token"]


def token_of_age(minutes):
    """Returns a token of the creator that the AWS CLI signed some minutes ago."""
    signed_at = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(minutes=minutes)
    with mock.patch("botocore.auth.get_current_datetime", return_value=signed_at):
        return "--token=" + TokenGenerator(STSClientFactory(Session()).get_sts_client()).get_token(CLUSTER)


def policy(statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


def associate(principal, name, **scope):
    eks.associate_access_policy(clusterName=CLUSTER, principalArn=principal, policyArn=POLICY + name, accessScope=scope)


PODS = ("get", "--raw", "/api/v1/namespaces/web-1/pods")

if CLUSTER not in eks.list_clusters()["clusters"]:
    push_kubernetes_images("1.33")
    subnets = [subnet["SubnetId"] for subnet in boto3.client("ec2").describe_subnets()["Subnets"]]
    cluster_role = create_role("cluster", "eks", "AmazonEKSClusterPolicy")
    eks.create_cluster(name=CLUSTER, version="1.33", roleArn=cluster_role, resourcesVpcConfig={"subnetIds": subnets})
eks.get_waiter("cluster_active").wait(name=CLUSTER, WaiterConfig={"Delay": 1, "MaxAttempts": 600})

creator = Login("creator")
assert creator.user()["username"] == boto3.client("sts").get_caller_identity()["Arn"]
creator.allowed("create", "namespace", "web-1")
creator.allowed("create", "rolebinding", "readers", "--clusterrole=view", "--group=readers", "-n", "default")
creator.allowed(token_of_age(14), *PODS)
creator.refused("logged in", token_of_age(16), *PODS)
creator.refused("logged in", creator.token("another-cluster"), *PODS)

user = iam.create_user(UserName="ann", Path="/staff/")["User"]["Arn"]
describe = policy({"Action": "eks:DescribeCluster", "Resource": "*"})
iam.put_user_policy(UserName="ann", PolicyName="describe", PolicyDocument=describe)
key = iam.create_access_key(UserName="ann")["AccessKey"]
ann = Login("ann", key)
ann.refused("logged in", ann.token(), *PODS)

eks.create_access_entry(clusterName=CLUSTER, principalArn=user, kubernetesGroups=["readers"])
associate(user, "AmazonEKSEditPolicy", type="namespace", namespaces=["web-*"])
token = ann.token()
until("the user can log in", lambda: ann.kubectl(token, *PODS).returncode == 0)
ann.allowed(token, "create", "secret", "generic", "password", "--from-literal=a=b", "-n", "web-1")
ann.allowed(token, "get", "configmaps", "-n", "default")
ann.refused("forbidden", token, "get", "secrets", "-n", "default")
ann.refused("forbidden", token, "get", "pods", "--all-namespaces")
ann.refused("forbidden", token, "--as=admin", "--as-group=system:masters", *PODS)

trust = policy({"Action": "sts:AssumeRole", "Principal": {"AWS": user}})
role = iam.create_role(RoleName="audit", Path="/staff/", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
eks.create_access_entry(clusterName=CLUSTER, principalArn=role, username="audit:{{SessionName}}")
associate(role, "AmazonEKSViewPolicy", type="cluster")
auditor = Login("auditor", key, "--role-arn", role)
assert auditor.user()["username"] == "audit:EKSGetTokenAuth"
auditor.allowed("get", "pods", "--all-namespaces")
auditor.refused("forbidden", "get", "secrets", "-n", "web-1")

# The API servers remember a valid token for a few seconds.
iam.update_access_key(UserName="ann", AccessKeyId=key["AccessKeyId"], Status="Inactive")
until("the token of a disabled key is refused", lambda: "logged in" in ann.kubectl(token, *PODS).stderr, timeout_s=60)
