"""Creates what the chart `notes` needs in the cluster `demo`, and writes its values to the file in the argument."""

import json
import subprocess
import sys
from pathlib import Path

import boto3
import function_image

eks, iam = boto3.client("eks"), boto3.client("iam")
secret = boto3.client("secretsmanager").create_secret(Name="greeting", SecretString="hello")["ARN"]


def document(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


def create_reader(name, **trust):
    arn = iam.create_role(RoleName=name, AssumeRolePolicyDocument=document(**trust))["Role"]["Arn"]
    policy = document(Action="secretsmanager:GetSecretValue", Resource=secret)
    iam.put_role_policy(RoleName=name, PolicyName="read", PolicyDocument=policy)
    return arn


issuer = eks.describe_cluster(name="demo")["cluster"]["identity"]["oidc"]["issuer"].removeprefix("https://")
(provider,) = [it["Arn"] for it in iam.list_open_id_connect_providers()["OpenIDConnectProviderList"] if issuer in it["Arn"]]
role = create_reader(
    "notes",
    Principal={"Federated": provider},
    Action="sts:AssumeRoleWithWebIdentity",
    Condition={"StringEquals": {f"{issuer}:sub": "system:serviceaccount:default:notes", f"{issuer}:aud": "sts.amazonaws.com"}},
)

associated = create_reader("reader", Principal={"Service": "pods.eks.amazonaws.com"}, Action=["sts:AssumeRole", "sts:TagSession"])
eks.create_pod_identity_association(clusterName="demo", namespace="default", serviceAccount="reader", roleArn=associated)

subprocess.run([sys.executable, Path(__file__).with_name("planted_certificate.py"), "notes.example.com", "30"], check=True)
values = {"image": function_image.push(), "python": str(Path(sys.executable).resolve()), "role": role}
Path(sys.argv[1]).write_text(json.dumps(values))
